/** Which snapshot a restore takes. */
import { blockCid } from '../../src/blocks/cids.ts'
import { refused } from '../../src/errors.ts'
import { counted } from '../../src/text/counted.ts'
import type { Cid } from '../../src/types.ts'
import { formatUtc } from '../output.ts'
import type { Snapshot } from './repository/catalog.ts'
import { snapshotsBeforeDrops } from './repository/drops.ts'
import type { Repository } from './repository/repository.ts'
import { ignoring } from './repository/target.ts'

export interface Choice {
  readonly id?: string | undefined
  /** Unix milliseconds. */
  readonly at?: number | undefined
  readonly prefix: string
  readonly cids: readonly Cid[]
  readonly withoutKeys?: boolean | undefined
}

const namedDropsMax = 3
const seeList = 'see flotilla backup ls'

/**
 * Without an id: the latest snapshot up to `at` that covers the prefix, or that has all the CIDs.
 * @param onNote told about a later snapshot that is passed over, and about an earlier one from before a large drop
 * @throws ClusterError `refused` if there is none, or if an earlier one has what it lacks
 */
export async function chooseSnapshot(
  repository: Pick<Repository, 'snapshots' | 'roots'>,
  { id, at, prefix, cids, withoutKeys = false }: Choice,
  onNote: (text: string) => void
): Promise<Snapshot> {
  const { snapshots } = repository
  if (snapshots.length === 0) throw refused('the backup has no snapshot yet')
  if (id !== undefined) return snapshots.find(snapshot => snapshot.id === id) ?? fail(`the backup has no snapshot ${id}: ${seeList}`)
  const early = snapshots.filter(({ time }) => at === undefined || time <= at).reverse()
  if (early.length === 0) throw refused(`the backup has no snapshot of that time: its first is of ${formatUtc(snapshots[0]?.time ?? 0)}`)
  if (cids.length > 0) return withCids(repository, early, { prefix, cids, onNote })
  const covering = early.filter(snapshot => prefix.startsWith(snapshot.prefix))
  // The backup of one customer has nothing else.
  const isOneSeries = early.every(snapshot => snapshot.prefix === early[0]?.prefix && snapshot.prefix.startsWith(prefix))
  const fitting = isOneSeries ? early : covering
  if (fitting.length === 0)
    throw refused(`the snapshots of this backup are limited to other prefixes: give --prefix or --snapshot, ${seeList}`)
  // A timer may have saved the empty cluster that is about to be restored.
  const readable = fitting.filter(snapshot => snapshot.state !== 'unreadable' && !isOutdated(snapshot, fitting))
  const chosen = readable.find(({ pins }) => pins > 0) ?? readable[0] ?? fail(`no snapshot can be read: ${seeList}`)
  requireNoBetter(chosen, readable.slice(readable.indexOf(chosen) + 1), { withoutKeys })
  for (const later of fitting.slice(0, fitting.indexOf(chosen)))
    onNote(`The later snapshot ${later.id} ${whyPassedOver(later)}, and is passed over.`)
  const confirmed = readable.find(({ isUnconfirmed, pins }) => !isUnconfirmed && pins > 0)
  if (chosen.isUnconfirmed && confirmed)
    onNote(`The last snapshot that a majority has confirmed is of ${formatUtc(confirmed.time)}: --snapshot ${confirmed.id} restores it.`)
  const drops = snapshotsBeforeDrops(snapshots.slice(0, snapshots.indexOf(chosen) + 1))
  for (const { id, time } of readable.filter(({ id }) => drops.has(id)).slice(0, namedDropsMax))
    onNote(`${counted(drops.get(id) ?? 0, 'pin')} went after ${formatUtc(time)}. If that was an accident, use --snapshot ${id}.`)
  return chosen
}

/** Whether an unconfirmed snapshot is known to have an older state than one that was made before it, as from a peer that was cut off. */
export function isOutdated(snapshot: Snapshot, others: readonly Snapshot[]): boolean {
  const { isUnconfirmed, logIndex, sequence, cluster } = snapshot
  if (!isUnconfirmed || logIndex === undefined) return false
  const earlier = others.filter(other => other.sequence < sequence && other.state !== 'unreadable')
  return earlier.some(other => other.cluster === cluster && isSameCluster(other, snapshot) && (other.logIndex ?? 0) > logIndex)
}

function whyPassedOver({ state, pins }: Snapshot): string {
  if (state === 'unreadable') return 'cannot be read'
  return pins === 0 ? 'has no pins' : 'was made from a peer that had fallen behind'
}

/** A restore of `chosen` would report success without what only an earlier snapshot has. @param earlier the latest first */
function requireNoBetter(chosen: Snapshot, earlier: readonly Snapshot[], { withoutKeys }: { readonly withoutKeys: boolean }): void {
  const described = ({ id, time, pins }: Snapshot) => `${id} (${formatUtc(time)}, ${counted(pins, 'pin')})`
  const other = earlier.find(one => one.pins > 0 && !isSameCluster(one, chosen))
  if (other !== undefined && !other.origins.some(origin => chosen.continues.includes(origin)))
    throw refused(
      `the snapshot ${described(chosen)} is of another cluster than ${described(other)}, and may lack what that has: choose with --snapshot`
    )
  const lacking = (what: string, better: Snapshot, otherWay = '') =>
    refused(
      `the snapshot ${chosen.id} lacks the ${what} that ${described(better)} has: restore both with --snapshot, the earlier one first${otherWay}`
    )
  const withState = earlier.find(({ parts }) => 'state' in parts)
  if (!('state' in chosen.parts) && withState !== undefined) throw lacking('tokens, names, published pinsets and deny rules', withState)
  const keyed = earlier.find(({ keys, parts }) => keys !== 'left_out' && 'state' in parts)
  if (chosen.keys === 'left_out' && keyed?.keys === 'saved' && !withoutKeys)
    throw lacking('private keys', keyed, ', or give --without-keys')
}

/** By the origin, which a forced recovery keeps and a new setup does not. Where one has none, by the id. */
export function isSameCluster(one: Snapshot, other: Snapshot): boolean {
  // A snapshot that was made before the cluster could agree on an origin has the id in its place.
  const [first, second] = [one, other].map(({ origins: [origin], cluster }) => (origin === cluster ? undefined : origin))
  return first === undefined || second === undefined ? one.cluster === other.cluster : first === second
}

/** The snapshot of a narrower prefix lacks the other owners, so it is taken only if no other has the CIDs. */
async function withCids(
  repository: Pick<Repository, 'roots'>,
  latestFirst: readonly Snapshot[],
  { prefix, cids, onNote }: Pick<Choice, 'prefix' | 'cids'> & { readonly onNote: (text: string) => void }
): Promise<Snapshot> {
  const unseen = new Map(cids.map(cid => [blockCid(cid), cid]))
  const hasAll = async (snapshot: Snapshot) => {
    const wanted = new Set(cids.map(blockCid))
    for await (const { cid } of repository.roots(snapshot)) {
      if (!wanted.delete(blockCid(cid))) continue
      unseen.delete(blockCid(cid))
      if (wanted.size === 0) return true
    }
    return false
  }
  let narrower: Snapshot | undefined
  for (const snapshot of latestFirst) {
    const isCovering = prefix.startsWith(snapshot.prefix)
    if (!isCovering && (narrower !== undefined || !snapshot.prefix.startsWith(prefix))) continue
    const isFound = await hasAll(snapshot).catch(ignoring('unreadable'))
    if (isFound === undefined) onNote(`The snapshot ${snapshot.id} cannot be read, and is passed over.`)
    if (!isFound) continue
    if (isCovering && narrower)
      onNote(`The later snapshot ${narrower.id} has only the requests under ${narrower.prefix}, and is passed over.`)
    if (isCovering) return snapshot
    narrower = snapshot
  }
  if (narrower !== undefined) {
    onNote(`The snapshot ${narrower.id} has only the requests under ${narrower.prefix}: other owners are not restored.`)
    return narrower
  }
  const [cid] = unseen.values()
  if (cid === undefined) throw refused('no snapshot has all these CIDs: restore them one by one')
  throw refused(`no snapshot has a pin of ${cid}: for a file inside a folder, give the CID of the folder's pin`)
}

function fail(message: string): never {
  throw refused(message)
}
