/** `flotilla pin rm`: removes the caller's requests, or those that it names, and says how to undo it. */

import type { UnpinCall } from '../../../src/api/core.ts'
import { pinToJson } from '../../../src/api/json/pins.ts'
import type { TrashedRequest } from '../../../src/api/trash.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError, invalid, isFault } from '../../../src/errors.ts'
import { type ListOptions, listedInFile } from '../../../src/pin-files/pin-files.ts'
import { ownedRequestsOf, requestsOf, storedForm, withRequests } from '../../../src/pin-requests.ts'
import { counted } from '../../../src/text/counted.ts'
import { formatTime } from '../../../src/text/time.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath, Pin } from '../../../src/types.ts'
import { yesOption } from '../../confirm.ts'
import { callsMax, forEachItem, inputItems } from '../../input-items.ts'
import { formatUtc, noteLine, printJson, printLine, shellWord } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { isName, onlyVersion } from '../../pin-names.ts'
import { manualPinHint, withUnpinnedHint } from './unpinned-hints.ts'

interface Removal {
  readonly target: Cid | IpfsPath
  /** The ids of the requests that a list has shown. Absent: those that the options select. */
  readonly matched?: readonly string[] | undefined
}

export const pinRemoveCommand = peerCommand({
  command: ['rm <targets..>', 'remove <targets..>'],
  describe: 'Remove your requests for CIDs; a pin goes with its last request',
  builder: parser =>
    parser
      .positional('targets', {
        type: 'string',
        array: true,
        demandOption: true,
        describe: 'Names, CIDs or paths; - reads a list from stdin'
      })
      .option('owner', { type: 'string', nargs: 1, describe: 'Remove only the requests under the prefix of this token' })
      .option('request', { type: 'string', nargs: 1, describe: 'Remove only the request with this id, from "pin requests"' })
      .option('all', { type: 'boolean', describe: 'Also remove the requests of customers, names and the pinning service' })
      .conflicts('owner', 'request')
      .conflicts('all', ['owner', 'request'])
      // COMPAT(0.8.0): scripts pass this flag, because that release asked before it removed the requests of others.
      .option('yes', { ...yesOption, hidden: true })
      .example('$0 pin rm letters@1', 'the oldest version. A name alone is refused if it has several')
      .example('$0 pin rm --owner alice bafybei…', 'the CID stays pinned if others want it')
      .example('$0 pin ls --name-prefix b/ --json | $0 pin rm -', 'removes only the listed requests')
      .epilogue('"flotilla trash restore" undoes a removal.'),
  async handler({ owner, request, all: isAll, ...options }, client) {
    // An empty value mostly comes from an unset variable in a script.
    if (owner === '' || request === '')
      throw invalid(`--${owner === '' ? 'owner' : 'request'} is empty: leave it out to remove your own request`)
    await using input = await inputItems<Removal>(options.targets, {
      parseArgument: text => removalOf(client, text),
      parseList: removalsInFile
    })
    const removed = new RemovedPins()
    try {
      await forEachItem(input, {
        async call({ target, matched }) {
          const ids = request !== undefined ? [request] : isAll ? undefined : matched
          const pin = await withUnpinnedHint(client, unpin(client, target, { ids, owner, isAll, removed }), input)
          return { pin, isPartial: (ids ?? owner ?? pin.requestsLeft) !== undefined, hint: await manualPinHint(client, pin.cid, input) }
        },
        show({ pin, isPartial, hint }) {
          if (options.json) printJson(pinToJson(pin))
          else printLine(`${pin.cid}  ${isPartial ? removedRequests(pin) : 'unpinned'}`)
          if (hint !== undefined) noteLine(hint)
        },
        label: ({ target }) => target,
        json: options.json
      })
    } finally {
      if (isAll || removed.hasOthers || process.stderr.isTTY) for (const line of await removed.undoLines(client)) noteLine(line)
    }
  }
})

/** It does not say "unpinned", because other requests may keep the CID pinned. */
function removedRequests(pin: Pin): string {
  const left = pin.requestsLeft ? `, still pinned for ${counted(pin.requestsLeft, 'other')}` : ''
  return `${counted(ownedRequestsOf(pin).length, 'request')} removed${left}${pin.name && `  ${pin.name}`}`
}

async function removalOf(client: FlotillaClient, argument: string): Promise<Removal> {
  if (!isName(argument)) return { target: typedTarget(argument) }
  const { cid, matched } = await onlyVersion(client, argument)
  return { target: cid, matched }
}

async function* removalsInFile(bytes: AsyncIterable<Uint8Array>, options?: ListOptions): AsyncIterable<Removal> {
  for await (const { cid, matched } of listedInFile(bytes, options)) yield { target: cid, matched }
}

/** @returns the pin with the removed requests */
async function unpin(
  client: FlotillaClient,
  target: Cid | IpfsPath,
  { ids, removed, ...selection }: { readonly ids: Removal['matched']; readonly removed: RemovedPins } & Pick<UnpinCall, 'owner' | 'isAll'>
): Promise<Pin> {
  const pins: Pin[] = []
  let missing: unknown = invalid('the list names none of its requests')
  for (const request of ids ?? [undefined]) {
    try {
      pins.push(removed.add(await client.unpin(target, { request, ...selection })))
    } catch (error) {
      // A list can be given again after an interruption, so the other requests are still removed.
      if (!isFault(error, 'not_pinned')) throw error
      missing = error
    }
  }
  const last = pins.at(-1)
  if (last === undefined) throw missing
  return pins.length === 1 ? last : withRequests(last, pins.map(storedForm).flatMap(requestsOf))
}

/** Remembers the first removals, by which the trash tells when the command began on the clock of the cluster. */
class RemovedPins {
  /** Whether a request of a customer, a name or the pinning service was removed. */
  hasOthers = false
  readonly #cids = new Set<Cid>()
  #requests = 0

  add(pin: Pin): Pin {
    this.hasOthers ||= ownedRequestsOf(pin).some(({ id }) => id !== 'base')
    // Calls overlap, so the earliest removal is one of the first few that have ended.
    if (this.#cids.size < 2 * callsMax) this.#cids.add(pin.cid)
    if (this.#cids.has(pin.cid)) this.#requests += requestsOf(pin).length
    return pin
  }

  /** The command has time limits: without them, it would also restore what others have removed earlier or later. */
  async undoLines(client: FlotillaClient): Promise<readonly string[]> {
    if (this.#cids.size === 0) return []
    try {
      const cids = [...this.#cids]
      const first = (await Array.fromAsync(client.trash({ cids, limit: this.#requests }))).at(-1)
      if (first === undefined) return ['The trash does not have this. To undo it, pin again before Kubo collects garbage.']
      const { removedAt: since, removedBy } = first
      const one = cids.length === 1 ? cids : undefined
      const [last = first] = await Array.fromAsync(client.trash({ cids: one, removedBy: removedBy.name, since, limit: 1 }))
      const selection = [
        ...(one ?? ['--by', shellWord(removedBy.name)]),
        '--since',
        formatTime(since),
        '--until',
        formatTime(last.removedAt)
      ]
      return [`To undo it: flotilla trash restore ${selection.join(' ')}`, fateOfContent(first)]
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
      return ['To undo it, see "flotilla trash ls" and "flotilla trash restore".']
    }
  }
}

export function fateOfContent({ heldUntil }: Pick<TrashedRequest, 'heldUntil'>): string {
  return heldUntil === null
    ? 'Automatic garbage collections keep the content for a day while there is room. "flotilla ipfs gc" deletes it at once.'
    : `The Kubos keep the content until ${formatUtc(heldUntil)}.`
}
