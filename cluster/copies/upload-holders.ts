/**
 * Refuses an upload that cannot get its copies, before Kubo has a byte of it. That spares the client the transfer. It also keeps a manual pin
 * of the same content: Kubo would replace that pin by the one of the upload, which a later refusal removes.
 */
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Pin } from '../../src/types.ts'
import { reasons } from '../reports/availability.ts'
import { countKubos, type KnownPeer, minimumOf } from './enough-copies.ts'
import { stuckMs } from './wait.ts'

export interface UploadHoldersParts {
  readonly members: () => readonly KnownPeer[]
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
}

type Factors = Pick<Pin, 'replicationMin' | 'replicationMax'>

const pollMs = 100

/** Sick members get as long to recover as in a wait for copies. @throws ClusterError `not_enough_peers` */
export async function requireHolders({ members, clock }: UploadHoldersParts, factors: Factors, { signal }: Abortable): Promise<void> {
  const endMs = clock.monotonicMs() + stuckMs
  for (;;) {
    const all = members()
    const wanted = factors.replicationMin > 0 ? factors.replicationMin : minimumOf({ ...factors, allocations: [] }, all)
    const unfit = all.filter(member => isUnfit(member, factors))
    const available = countKubos(all.filter(member => !unfit.includes(member)))
    // The Kubo that takes the upload is enough for one copy, and reports its own faults.
    if (wanted === 1 || available >= wanted) return
    if (countKubos(all) < wanted || clock.monotonicMs() >= endMs) {
      const causes = unfit.map(({ id, name, unavailable }) => `${name || id} ${unavailable?.text}`)
      const cause = countKubos(all) < wanted ? `the cluster has only ${countKubos(all)}` : causes.join(', and ')
      const message = `not enough peers: the upload needs ${wanted} with a Kubo of their own, but ${cause}. Nothing was stored`
      throw new ClusterError({ code: 'not_enough_peers', wanted, available }, message)
    }
    await clock.sleep(pollMs, { signal })
  }
}

/** A garbage collection ends by itself. A pin on every peer also goes to members that get no other new pins, such as cordoned ones. */
function isUnfit({ unavailable }: KnownPeer, { replicationMax }: Factors): boolean {
  if (unavailable === undefined || unavailable === reasons.kuboBlocked) return false
  if (unavailable.isSick || unavailable === reasons.full) return true
  return replicationMax !== -1 && [reasons.cordoned, reasons.drained, reasons.leaving, reasons.otherSwarm].some(one => one === unavailable)
}
