/** `flotilla pin add|ls`, and the list of all `pin` commands. */

import type { Json } from '../../../src/api/json/fields.ts'
import { pinToJson } from '../../../src/api/json/pins.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid } from '../../../src/errors.ts'
import { cidsInFile, targetsInFile } from '../../../src/pin-files/pin-files.ts'
import { hasRequests, ownedRequestsOf, requestedFactors, withoutReserved } from '../../../src/pin-requests.ts'
import { typedCid, typedTarget } from '../../../src/text/typed-cid.ts'
import type { Pin, PinFilter } from '../../../src/types.ts'
import { group } from '../../command.ts'
import { forEachItem, inputItems, warnIfIndirect } from '../../input-items.ts'
import { parsePastTime, pastTimeFormats } from '../../option-values.ts'
import { formatUtc, printEach, printJson, printLine, printLines, sizeOrDash, visible } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { foundPins } from '../../pin-pages.ts'
import { pinEditCommand } from './edit.ts'
import { pinExplainCommand } from './explain.ts'
import { allocationsOf, pinOptionsOf, withPinOptions } from './options.ts'
import { pinCancelCommand, pinRecoverCommand } from './recover.ts'
import { pinRemoveCommand } from './remove.ts'
import { describeRequests, formatFactors, ownerCount, pinRequestsCommand } from './requests.ts'
import { largestMax, largestOf, type SizedPin, withSizes } from './sizes.ts'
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
          'CIDs (bafybei…, Qm…), paths (/ipfs/<cid>/a/b, /ipns/<name>), ipfs://… or gateway URLs; all get the same options; - reads a list from stdin'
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
    await using input = await inputItems(options.targets, { parseArgument: typedTarget, parseList: bytes => targetsInFile(bytes) })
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
  describe: 'List pins; "status" shows their copies',
  builder: parser =>
    parser
      .positional('cids', {
        type: 'string',
        array: true,
        describe: 'List only these pins, with all details on a terminal; - reads a list from stdin'
      })
      .option('owner', { type: 'string', describe: 'Only pins under the prefix of this token' })
      .option('name', { type: 'string', describe: 'Only pins with exactly this name' })
      .option('name-prefix', { type: 'string', alias: 'prefix', describe: 'Only pins whose names begin with this text, sorted by name' })
      .option('search', {
        type: 'string',
        describe: 'Only pins with this text anywhere in their names; case-insensitive'
      })
      .conflicts('search', ['name', 'name-prefix'])
      .option('since', { type: 'string', alias: 'after', describe: `Only pins added at this time or later: ${pastTimeFormats}` })
      .option('until', {
        type: 'string',
        alias: 'before',
        describe: 'Only pins added at this time or earlier; the same formats as --since'
      })
      .option('order', { choices: ['oldest', 'newest'] as const, describe: 'Sort by the time at which the pins were added' })
      .option('limit', { type: 'number', describe: 'Maximum number of pins to list' })
      .option('size', { type: 'boolean', describe: 'Also show the estimated size of one copy of each pin' })
      .option('largest', { type: 'number', describe: 'Only this many pins, the largest first; asks for the size of every pin' })
      .conflicts('largest', ['order', 'limit'])
      .example('$0 pin ls --order newest --limit 10', 'the latest ten pins')
      .example('$0 pin ls --largest 10', 'the ten pins that take the most space'),
  async handler({ largest, ...options }, client) {
    const filter = filterOf(options)
    if (largest !== undefined && !(Number.isInteger(largest) && largest >= 1 && largest <= largestMax))
      throw invalid(`--largest takes a number of pins from 1 to ${largestMax}`)
    if (largest !== undefined && options.cids?.length) throw invalid('give either CIDs or --largest, not both: --size shows their sizes')
    await using input = await inputItems(options.cids ?? [], { parseArgument: typedCid, parseList: cidsInFile })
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
          if (options.json) printJson(jsonOf(pin))
          // Scripts expect one line per pin, as in the full list.
          else if (!process.stdout.isTTY) printLine(lineOf(pin))
          else printLines([...(position === 0 ? [] : ['']), ...describePin(pin), ...requests])
        },
        json: options.json
      })
    // Printed as they arrive. A table would first need all pins, and there may be millions.
    const pins = options.search === undefined ? client.allocations(filter) : searchResults(client, { ...filter, search: options.search })
    const sized = options.size || largest ? withSizes(client, pins) : pins
    const textOf = (pin: SizedPin): string => (options.json ? JSON.stringify(jsonOf(pin)) : visible(lineOf(pin)))
    await printEach(largest ? await largestOf(sized, largest) : sized, textOf)
  }
})

/** All pages of a search. */
async function* searchResults(
  client: FlotillaClient,
  { owner, search, after, before, order, limit }: PinFilter & { readonly search: string }
): AsyncGenerator<Pin, void, undefined> {
  for await (const { size: _, ...pin } of foundPins(client, { owner, search, after, before, order, limit })) yield pin
}

type ListOptions = Pick<PinFilter, 'owner' | 'name' | 'namePrefix' | 'order' | 'limit'> &
  Record<'search' | 'since' | 'until', string | undefined>

function filterOf({ owner, name, namePrefix, search, since, until, order, limit }: ListOptions): PinFilter {
  if (limit !== undefined && !(Number.isInteger(limit) && limit >= 0)) {
    throw invalid('--limit takes a number of pins')
  }
  // An empty name mostly comes from an unset variable in a script. Listing all pins would be a wrong answer.
  if (name === '') throw invalid('--name is empty: expected the name of a pin, or no --name to list all pins')
  if (owner === '') throw invalid('--owner is empty: expected the name of a token with a prefix')
  if (search === '') throw invalid('--search is empty: leave it out to list all pins')
  if (namePrefix === '') throw invalid('--name-prefix is empty: leave it out to list all pins')
  return {
    owner,
    name,
    namePrefix,
    after: since === undefined ? undefined : parsePastTime('--since', since, 'start'),
    before: until === undefined ? undefined : parsePastTime('--until', until, 'end'),
    order,
    limit
  }
}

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

function jsonOf(pin: SizedPin): Json {
  return pin.size === undefined ? pinToJson(pin) : { ...pinToJson(pin), size: pin.size }
}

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
