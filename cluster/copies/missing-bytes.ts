/** Asks members how much of a pin their Kubos lack. A new version needs far less than it states on a member that has an older one. */
import { z } from 'zod'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { DagDifferences } from '../kubo/dag-differences.ts'
import { binaryCid, type Caller, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'

/** `bytes` is the size that the pin states. */
interface StatedPin {
  readonly cid: Cid
  readonly bytes: number
}

/** The members that give no estimate are left out. */
export type EstimateMissing = (pin: StatedPin, members: readonly PeerId[], options: Abortable) => Promise<ReadonlyMap<PeerId, number>>

/** An estimate fetches some inner blocks, and a repair waits for it. */
const estimateMs = 8_000

const missingBytes = endpoint('copies/missing-bytes', {
  request: tuple({ cid: binaryCid, bytes: z.number().nonnegative() }),
  response: z.number().nonnegative().nullable(),
  timeoutMs: estimateMs + 2_000
})

export function serveMissingBytes(rpc: Pick<Rpc, 'handle'>, differences: Pick<DagDifferences, 'estimateMissing'>): void {
  missingBytes.serve(rpc, async ({ cid, bytes }, { signal }) => {
    using limit = new AbortScope([signal], { ms: estimateMs })
    const estimate = await differences.estimateMissing(cid, bytes, limit).catch(() => null)
    limit.abort(new Error('the estimate has ended'))
    return estimate
  })
}

export function missingBytesAt(rpc: Caller): EstimateMissing {
  return async (pin, members, { signal }) => {
    const estimates = new Map<PeerId, number>()
    const ask = async (peer: PeerId): Promise<void> => {
      const bytes = await missingBytes.callOr(rpc, peer, pin, { signal, fallback: () => null })
      if (bytes !== null) estimates.set(peer, Math.min(bytes, pin.bytes))
    }
    await Promise.all(members.map(ask))
    return estimates
  }
}
