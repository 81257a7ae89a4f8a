/**
 * Refuses an upload that cannot get its copies, before Kubo has a byte of it. That spares the client the transfer. It also keeps a manual pin
 * of the same content: Kubo would replace that pin by the one of the upload, which a later refusal removes.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Pin } from '../../src/types.ts'
import type { Candidate } from '../placement/allocator.ts'
import { requirePeers } from '../placement/replication.ts'
import { type KnownPeer, minimumOf } from './enough-copies.ts'
import { stuckMs } from './wait.ts'

export interface UploadHoldersParts {
  readonly members: () => readonly KnownPeer[]
  readonly candidates: () => readonly Candidate[]
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
}

const pollMs = 100

/** Sick members get as long to recover as in a wait for copies. @throws ClusterError `not_enough_peers` */
export async function requireHolders(
  { members, candidates, clock }: UploadHoldersParts,
  { replicationMin, replicationMax: max }: Pick<Pin, 'replicationMin' | 'replicationMax'>,
  { signal }: Abortable
): Promise<void> {
  const min = replicationMin > 0 ? replicationMin : minimumOf({ replicationMin, replicationMax: max, allocations: [] }, members())
  // The Kubo that takes the upload is enough for one copy, and reports its own faults.
  if (min === 1) return
  const endMs = clock.monotonicMs() + stuckMs
  for (;;) {
    try {
      return requirePeers({ min, max }, candidates())
    } catch (error) {
      const mayRecover = members().some(({ unavailable }) => unavailable?.isSick)
      if (!mayRecover || clock.monotonicMs() >= endMs) throw error
    }
    await clock.sleep(pollMs, { signal })
  }
}
