/** `flotilla pin rm`: removes pins or single requests. It first says whose requests these are, and afterwards how to undo it. */

import { pinToJson } from '../../../src/api/json/pins.ts'
import type { TrashedRequest } from '../../../src/api/trash.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError, invalid, isFault } from '../../../src/errors.ts'
import { type ListOptions, listedInFile } from '../../../src/pin-files/pin-files.ts'
import { requestsOf, storedForm, withRequests } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { isPath, tryCid } from '../../../src/text/codec.ts'
import { counted } from '../../../src/text/counted.ts'
import { formatTime } from '../../../src/text/time.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath, OwnedRequest, Pin } from '../../../src/types.ts'
import { command } from '../../command.ts'
import { canAsk, confirm, yesOption } from '../../confirm.ts'
import { connect } from '../../connection.ts'
import { callsMax, forEachItem, type InputItems, inputItems } from '../../input-items.ts'
import { formatUtc, noteLine, ProgressLine, printJson, printLine, shellWord } from '../../output.ts'
import { ownerCount, requestsIn } from './requests.ts'
import { manualPinHint, withUnpinnedHint } from './unpinned-hints.ts'

interface Removal {
  readonly target: Cid | IpfsPath
  /** The ids of the requests that a list has shown. Absent: all requests. */
  readonly matched?: readonly string[] | undefined
}

export const pinRemoveCommand = command({
  command: ['rm <targets..>', 'remove <targets..>'],
  describe: 'Unpin CIDs from the cluster, for all owners or for one',
  builder: parser =>
    parser
      .positional('targets', { type: 'string', array: true, demandOption: true, describe: 'CIDs or paths; - reads a list from stdin' })
      .option('owner', { type: 'string', nargs: 1, describe: 'Remove only the requests under the prefix of this token' })
      .option('request', { type: 'string', nargs: 1, describe: 'Remove only the request with this id, from "pin requests"' })
      .conflicts('owner', 'request')
      .option('yes', {
        ...yesOption,
        describe: "Do not ask before removing other owners' requests"
      })
      .example('$0 pin rm --owner alice bafybei…', 'the CID stays pinned if others want it')
      .example('$0 pin ls --name-prefix b/ --json | $0 pin rm -', 'removes only the listed requests')
      .epilogue('"flotilla trash restore" undoes a removal.'),
  async handler({ owner, request, ...options }) {
    // An empty value mostly comes from an unset variable in a script.
    if (owner === '' || request === '')
      throw invalid(`--${owner === '' ? 'owner' : 'request'} is empty: leave it out to unpin for all owners`)
    await using input = await inputItems<Removal>(options.targets, { parseArgument: removalOf, parseList: removalsInFile })
    await using client = connect(options)
    const isChosen = (owner ?? request) !== undefined
    const warning = isChosen ? undefined : await warningBefore(client, input)
    if (warning !== undefined) {
      noteLine(warning)
      // A script that was started from a terminal often has only its output redirected.
      if (!options.yes && process.stdout.isTTY && canAsk(input)) await confirm('Remove them?', input)
    }
    const removed = new RemovedPins()
    const throughPaths = new AffectedOwners()
    try {
      await forEachItem(input, {
        async call({ target, matched }) {
          const ids = request === undefined ? matched : [request]
          const pin = await withUnpinnedHint(client, unpin(client, target, { ids, owner, removed }), input)
          if (isPath(target)) throughPaths.add(requestsIn(pin))
          return { pin, isPartial: (ids ?? owner) !== undefined, hint: await manualPinHint(client, pin.cid, input) }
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
      // Only the peer resolves a path, so its owners are not known before.
      const late = await describeAffected(client, throughPaths).catch(() => undefined)
      if (late !== undefined) noteLine(`This has removed ${late}.`)
      if ((warning ?? late) !== undefined || process.stderr.isTTY) for (const line of await removed.undoLines(client)) noteLine(line)
    }
  }
})

/** It does not say "unpinned", because other requests may keep the CID pinned. */
function removedRequests(pin: Pin): string {
  return `${counted(requestsIn(pin).length, 'request')} removed${pin.name && `  ${pin.name}`}`
}

function removalOf(argument: string): Removal {
  const target = typedTarget(argument)
  return { target: tryCid(/^\/ipfs\/([^/]+)\/?$/.exec(target)?.[1] ?? '') ?? target }
}

async function* removalsInFile(bytes: AsyncIterable<Uint8Array>, options?: ListOptions): AsyncIterable<Removal> {
  for await (const { cid, matched } of listedInFile(bytes, options)) yield { target: cid, matched }
}

/** @returns the pin with the removed requests */
async function unpin(
  client: FlotillaClient,
  target: Cid | IpfsPath,
  { ids, owner, removed }: { readonly ids: Removal['matched']; readonly owner: string | undefined; readonly removed: RemovedPins }
): Promise<Pin> {
  const pins: Pin[] = []
  let missing: unknown = invalid('the list names none of its requests')
  for (const request of ids ?? [undefined]) {
    try {
      pins.push(removed.add(await client.unpin(target, { request, owner })))
    } catch (error) {
      // A list can be given again after an interruption, so the other requests are still removed.
      if (!isFault(error, 'not_pinned')) throw error
      missing = error
    }
  }
  const [first, second] = pins
  if (first === undefined) throw missing
  return second === undefined ? first : withRequests(first, pins.map(storedForm).flatMap(requestsOf))
}

/** Counts the requests of customers, and those for CIDs that several owners want. */
class AffectedOwners {
  readonly counts = new Map<string, number>()

  /** @param requests all that are removed of one pin */
  add(requests: readonly OwnedRequest[]): void {
    const isShared = ownerCount(requests) > 1
    for (const { id, owner, createdBy } of requests) {
      // The base request is an operator's, unless its name is under the prefix of another token.
      const isCustomers = owner !== '' && (id !== 'base' || owner !== createdBy)
      if (isShared || isCustomers) this.counts.set(owner, (this.counts.get(owner) ?? 0) + 1)
    }
  }
}

async function warningBefore(client: FlotillaClient, input: InputItems<Removal>): Promise<string | undefined> {
  try {
    const affected = await affectedBy(client, input)
    const requests = await describeAffected(client, affected)
    return requests && `This removes ${requests}.${affected.counts.size > 1 ? ' With --owner or --request, the others keep theirs.' : ''}`
  } catch (error) {
    // A reverse proxy may pass removals and not this lookup. If the peer does not answer at all, that is the error.
    if (!(error instanceof ClusterError)) throw error
    await client.version()
    return `This may remove requests of other owners, who could not be looked up: ${error.message}`
  }
}

/** CIDs that are looked up at a time. */
const lookupMax = 400

async function affectedBy(client: FlotillaClient, { items, count }: InputItems<Removal>): Promise<AffectedOwners> {
  const affected = new AffectedOwners()
  using progress = new ProgressLine()
  let done = 0
  for await (const batch of batches(items, lookupMax)) {
    const byCid = new Map<Cid, Removal['matched']>()
    for (const { target, matched } of batch) {
      if (isPath(target)) continue
      const earlier = byCid.has(target) ? byCid.get(target) : []
      byCid.set(target, matched && earlier && [...earlier, ...matched])
    }
    for (const [cid, requests] of Map.groupBy(await Array.fromAsync(client.requestsFor([...byCid.keys()])), ({ cid }) => cid))
      affected.add(requests.filter(({ id }) => byCid.get(cid)?.includes(id) ?? true))
    done += batch.length
    if (done < count) progress.show(`looking up the owners: ${done} of ${count}`)
  }
  return affected
}

const namedOwnersMax = 10

/** `3 requests of 2 owners: alice (2), bob (1)`; `undefined` if the caller removes only its own. */
async function describeAffected(client: FlotillaClient, { counts }: AffectedOwners): Promise<string | undefined> {
  if (counts.size === 0) return undefined
  const { name, prefix } = await client.caller()
  if (prefix !== '' || (counts.size === 1 && counts.has(name))) return undefined
  const owners = [...counts].sort(([, one], [, other]) => other - one)
  const requests = counted(
    counts.values().reduce((sum, count) => sum + count),
    'request'
  )
  if (owners.length === 1) return `${requests} of ${owners[0]?.[0]}`
  const named = owners.slice(0, namedOwnersMax).map(([owner, count]) => `${owner || 'callers without a login'} (${count})`)
  const more = owners.length > namedOwnersMax ? ` and ${owners.length - namedOwnersMax} more` : ''
  return `${requests} of ${owners.length} owners: ${named.join(', ')}${more}`
}

/** Remembers the first removals, by which the trash tells when the command began on the clock of the cluster. */
class RemovedPins {
  readonly #cids = new Set<Cid>()
  #requests = 0

  add(pin: Pin): Pin {
    // Calls overlap, so the earliest removal is one of the first few that have ended.
    if (this.#cids.size < 2 * callsMax) this.#cids.add(pin.cid)
    if (this.#cids.has(pin.cid)) this.#requests += requestsOf(pin).length
    return pin
  }

  /** The command has time limits: without them, it would also restore what others have removed earlier or later. */
  async undoLines(client: FlotillaClient): Promise<readonly string[]> {
    if (this.#cids.size === 0) return []
    const notKept = [
      'The trash has not kept this, because a peer has a version without it. To undo it, pin again before Kubo collects garbage.'
    ]
    try {
      const cids = [...this.#cids]
      const first = (await Array.fromAsync(client.trash({ cids, limit: this.#requests }))).at(-1)
      if (first === undefined) return notKept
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
      return isFault(error, 'older_peers') ? notKept : ['To undo it, see "flotilla trash ls" and "flotilla trash restore".']
    }
  }
}

export function fateOfContent({ heldUntil }: Pick<TrashedRequest, 'heldUntil'>): string {
  return heldUntil === null
    ? 'Content that nobody else wants is deleted by the next garbage collection of the Kubos.'
    : `The Kubos keep the content until ${formatUtc(heldUntil)}.`
}
