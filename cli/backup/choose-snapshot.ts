/** Which snapshot a restore takes. */
import { blockCid } from '../../src/content/blocks/cids.ts'
import { refused } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import { momentOf } from '../output.ts'
import type { Snapshot } from './repository/catalog.ts'
import type { Repository } from './repository/repository.ts'
import { ignoring } from './repository/target.ts'

export interface Choice {
  readonly id?: string | undefined
  /** Unix milliseconds. */
  readonly at?: number | undefined
  readonly prefix: string
  readonly cids: readonly Cid[]
}

const seeList = 'see flotilla backup ls'

/**
 * Without an id: the latest snapshot up to `at` that covers the prefix, or that has all the CIDs.
 * @param onNote told about a later snapshot that is passed over
 * @throws ClusterError `refused` if there is none
 */
export async function chooseSnapshot(
  repository: Pick<Repository, 'snapshots' | 'roots'>,
  { id, at, prefix, cids }: Choice,
  onNote: (text: string) => void
): Promise<Snapshot> {
  const { snapshots } = repository
  if (snapshots.length === 0) throw refused('the backup has no snapshot yet')
  if (id !== undefined) return snapshots.find(snapshot => snapshot.id === id) ?? fail(`the backup has no snapshot ${id}: ${seeList}`)
  const early = snapshots.filter(({ time }) => at === undefined || time <= at).reverse()
  if (early.length === 0) throw refused(`the backup has no snapshot of that time: its first is of ${momentOf(snapshots[0]?.time ?? 0)}`)
  if (cids.length > 0) return withCids(repository, early, cids)
  const covering = early.filter(snapshot => prefix.startsWith(snapshot.prefix))
  // The backup of one customer has nothing else.
  const isOneSeries = early.every(snapshot => snapshot.prefix === early[0]?.prefix && snapshot.prefix.startsWith(prefix))
  const fitting = isOneSeries ? early : covering
  if (fitting.length === 0)
    throw refused(`the snapshots of this backup are limited to other prefixes: give --prefix or --snapshot, ${seeList}`)
  // A timer may have saved the empty cluster that is about to be restored.
  const readable = fitting.filter(({ state }) => state !== 'unreadable')
  const chosen = readable.find(({ pins }) => pins > 0) ?? readable[0] ?? fail(`no snapshot can be read: ${seeList}`)
  for (const { id, state } of fitting.slice(0, fitting.indexOf(chosen)))
    onNote(`The later snapshot ${id} ${state === 'unreadable' ? 'cannot be read' : 'has no pins'}, and is passed over.`)
  return chosen
}

async function withCids(repository: Pick<Repository, 'roots'>, latestFirst: readonly Snapshot[], cids: readonly Cid[]): Promise<Snapshot> {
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
  for (const snapshot of latestFirst) if (await hasAll(snapshot).catch(ignoring('unreadable'))) return snapshot
  const [cid] = unseen.values()
  throw refused(cid === undefined ? 'no snapshot has all these CIDs: restore them one by one' : `no snapshot has a pin of ${cid}`)
}

function fail(message: string): never {
  throw refused(message)
}
