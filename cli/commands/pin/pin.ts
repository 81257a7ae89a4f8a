/** `flotilla pin add|ls`, and the list of all `pin` commands. */

import { invalid } from '../../../src/errors.ts'
import { cidsInFile, targetsInFile } from '../../../src/pin-files/pin-files.ts'
import { hasRequests, ownedRequestsOf, requestedFactors, withoutReserved } from '../../../src/pin-requests.ts'
import type { Pin } from '../../../src/types.ts'
import { group } from '../../command.ts'
import { forEachItem, inputItems, warnIfIndirect } from '../../input-items.ts'
import { formatUtc, printEach, printJson, printLine, printLines, sizeOrDash, visible } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedCid, namedTarget } from '../../pin-names.ts'
import { pinEditCommand } from './edit.ts'
import { pinExplainCommand } from './explain.ts'
import { listedPins, listingOf, sizedPinJson, withListOptions } from './listing.ts'
import { allocationsOf, pinOptionsOf, withPinOptions } from './options.ts'
import { pinCancelCommand, pinRecoverCommand } from './recover.ts'
import { pinRemoveCommand } from './remove.ts'
import { describeRequests, formatFactors, ownerCount, pinRequestsCommand } from './requests.ts'
import { type SizedPin, withSizes } from './sizes.ts'
import { withUnpinnedHint } from './unpinned-hints.ts'
import { pinUpdateCommand } from './update.ts'
import { printAgreed, waitAndPrint, waitOption, warnIfNotAllocated } from './wait.ts'

const addCommand = peerCommand({
  command: 'add <targets..>',
  describe: 'Pin CIDs, or the current content of paths',
  builder: parser =>
    withPinOptions(
      parser.positional('targets', {
        type: 'string',
        array: true,
        demandOption: true,
        describe:
          'CIDs (bafybei…, Qm…), names of pins, paths (/ipfs/<cid>/a/b, /ipns/<name>), ipfs://… or gateway URLs; all get the same options; - reads a list from stdin'
      })
    )
      .option('mode', {
        choices: ['recursive', 'direct'] as const,
        describe: 'recursive (the default) pins everything below the CID; direct pins only the one block'
      })
      .option('wait', waitOption)
      .example('$0 pin add bafybei…', 'returns when a majority of the peers has stored the pin')
      .example('$0 pin add --rmin 2 --rmax 2 --allocations peer-a,peer-b bafybei…', 'two copies on chosen peers')
      .example('$0 pin add --wait --rmin 2 --rmax 3 /ipns/docs.ipfs.tech', 'returns when there are two copies')
      .example('$0 pin add - < cids.txt', 'a list of CIDs; "state import" is faster, and also reads names')
      .example('$0 pin add --wait=all --meta owner=ann bafybei…', 'returns when all copies are complete'),
  async handler(options, client) {
    const wanted = { ...pinOptionsOf(options), ...(options.mode && { mode: options.mode }) }
    await using input = await inputItems(options.targets, {
      parseArgument: text => namedTarget(client, text),
      parseList: bytes => targetsInFile(bytes)
    })
    if (options.wait && input.count > awaitedMax)
      throw invalid(`--wait takes at most ${awaitedMax} pins: leave it out, and see "flotilla status" for the progress`)
    if (input.isList) warnIfIndirect(input.count)
    const asked = { ...wanted, ...(await allocationsOf(client, options)) }
    const awaited: Pin[] = []
    try {
      await forEachItem(input, {
        call: target => client.pin(target, asked),
        show: pin => {
          warnIfNotAllocated(pin, asked)
          if (options.wait) awaited.push(pin)
          else printAgreed(pin, options)
        },
        json: options.json
      })
    } catch (error) {
      // The pins stay, so they are printed although waiting has ended.
      for (const pin of awaited) printAgreed(pin, options)
      throw error
    }
    // Waiting in sequence costs no time: all pins are agreed, and the peers fetch them concurrently.
    for (const pin of awaited) await waitAndPrint(client, pin, { waitFor: options.wait ?? 'min', json: options.json })
  }
})

/** Most pins that `--wait` accepts, because they are kept in memory. */
export const awaitedMax = 10_000

const listCommand = peerCommand({
  command: ['ls [cids..]', 'list [cids..]'],
  describe: 'List pins with their CIDs and numbers of copies, for scripts; "flotilla ls" shows dates and sizes',
  builder: parser =>
    withListOptions(
      parser.positional('cids', {
        type: 'string',
        array: true,
        describe: 'List only the pins with these names or CIDs, with all details on a terminal; - reads a list from stdin'
      })
    )
      .option('size', { type: 'boolean', describe: 'Also show the estimated size of one copy of each pin' })
      .example('$0 pin ls --order newest --limit 10', 'the latest ten pins')
      .example('$0 pin ls --largest 10', 'the ten pins that take the most space'),
  async handler(options, client) {
    const filter = listingOf(options)
    if (filter.largest !== undefined && options.cids?.length)
      throw invalid('give either CIDs or --largest, not both: --size shows their sizes')
    await using input = await inputItems(options.cids ?? [], { parseArgument: text => namedCid(client, text), parseList: cidsInFile })
    if (input.count > 0 && filter.owner !== undefined)
      throw invalid('give either CIDs or --owner, not both: "flotilla pin requests" shows the owners of a CID')
    if (input.count > 0)
      return await forEachItem(input, {
        async call(cid) {
          const found = await withUnpinnedHint(client, client.allocation(cid), input)
          const [pin = found] = options.size ? await Array.fromAsync(withSizes(client, [found])) : []
          return { pin, requests: process.stdout.isTTY && !options.json ? await describeRequests(client, pin) : [] }
        },
        show: ({ pin, requests }, position) => {
          if (options.json) printJson(sizedPinJson(pin))
          // Scripts expect one line per pin, as in the full list.
          else if (!process.stdout.isTTY) printLine(lineOf(pin))
          else printLines([...(position === 0 ? [] : ['']), ...describePin(pin), ...requests])
        },
        json: options.json
      })
    const textOf = (pin: SizedPin): string => (options.json ? JSON.stringify(sizedPinJson(pin)) : visible(lineOf(pin)))
    await printEach(listedPins(client, filter, { hasSizes: options.size === true }), textOf)
  }
})

export const pinCommand = group('pin', [
  addCommand,
  pinRemoveCommand,
  pinUpdateCommand,
  pinEditCommand,
  listCommand,
  pinRequestsCommand,
  pinRecoverCommand,
  pinCancelCommand,
  pinExplainCommand
])

function lineOf(pin: SizedPin): string {
  // Only on a terminal, because scripts take the rest of the line as the name.
  const owners = process.stdout.isTTY && hasRequests(pin) ? ownerCount(ownedRequestsOf(pin)) : 1
  const size = pin.size === undefined ? '' : `  ${sizeOrDash(pin.size).padStart(10)}`
  return `${pin.cid}  ${formatFactors(requestedFactors(pin))}${size}${pin.name && `  ${pin.name}`}${owners > 1 ? `  (${owners} owners)` : ''}`
}

function describePin(pin: SizedPin): readonly string[] {
  const fields: readonly (readonly [string, string])[] = [
    ['cid', pin.cid],
    ['name', pin.name],
    ['mode', pin.type === 'pin' ? pin.mode : `${pin.mode} (${pin.type})`],
    ['copies', formatFactors(requestedFactors(pin))],
    ['size', pin.size === undefined ? '' : sizeOrDash(pin.size)],
    ...pin.allocations.map(peer => ['held by', peer] as const),
    ['added', formatUtc(pin.timestamp)],
    ['by', pin.createdBy ?? ''],
    ['expires', pin.expireAt === null ? 'never' : formatUtc(pin.expireAt)],
    ['replaces', pin.pinUpdate ?? ''],
    ...pin.origins.map(origin => ['origin', origin] as const),
    ...Object.entries(withoutReserved(pin.metadata)).map(([key, value]) => ['meta', `${key}=${value}`] as const)
  ]
  return fields.filter(([, value]) => value !== '').map(([key, value]) => `${key.padEnd(9)}${value}`)
}
