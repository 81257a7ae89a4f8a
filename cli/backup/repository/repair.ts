/** Fetches what older snapshots lack, also for pins that have been removed since, as far as a source still has it. */
import type { BlockSink, BlockSource } from '../../../src/blocks/types.ts'
import { walk } from '../../../src/blocks/walk.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Snapshot } from './catalog.ts'
import type { SnapshotDraft } from './draft.ts'
import { isReadable, neededRoots } from './parts.ts'
import type { Repository } from './repository.ts'

/**
 * Walks the snapshots that are damaged or unverified, before the commit of `draft`, which records the result.
 * @param options.sink one that passes its calls on to that of the draft
 * @returns those that were damaged or still are, each with the number of its pins that still lack blocks
 */
export async function repairOlder(
  repository: Repository,
  draft: SnapshotDraft,
  { sources, sink = draft.sink, signal }: Abortable & { readonly sources: readonly BlockSource[]; readonly sink?: BlockSink }
): Promise<readonly { readonly snapshot: Snapshot; readonly damagedPins: number }[]> {
  const outcomes = []
  for (const snapshot of repository.snapshots.filter(({ state }) => state === 'damaged' || state === 'unverified')) {
    if (!(await isReadable(repository.target, snapshot, { signal }))) {
      draft.verdicts.set(snapshot.id, 'unreadable')
      continue
    }
    const saved = async function* () {
      for await (const { cid, isDirect, missing } of neededRoots(repository.target, snapshot, { signal }))
        if (missing === undefined) yield { cid, mode: isDirect ? 'direct' : 'recursive' } as const
    }
    let damagedPins = 0
    for await (const { missing } of walk(saved(), { sources, sink, signal })) if (missing.length > 0) damagedPins++
    draft.verdicts.set(snapshot.id, damagedPins)
    if (snapshot.state === 'damaged' || damagedPins > 0) outcomes.push({ snapshot, damagedPins })
  }
  return outcomes
}
