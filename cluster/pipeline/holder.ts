/** The side of a holder: finds the pipeline for a pin, and waits while that brings its blocks. */

import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, FetchProgress, PeerId } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Rpc } from '../net/rpc.ts'
import { type Candidate, holds } from '../placement/allocator.ts'
import { isKuboUp } from '../reports/availability.ts'
import type { Pinset } from '../state/pinset.ts'
import type { FollowOptions, Pipelines } from '../tracker/pipelined-fetch.ts'
import { announceRoot, askSupply, followRoot, supplies } from './endpoints.ts'
import type { LinkProbe } from './link-probe.ts'

export interface PipelineHolderParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly kubo: Pick<Kubo, 'sizeOf'>
  readonly probe: Pick<LinkProbe, 'hasSpareRate'>
  readonly candidates: () => readonly Candidate[]
  /** The operator has limited the rate of repairs, which a holder cannot tell from new pins. So no fetch is sped up. */
  readonly isRateLimited: boolean
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** With less to fetch, interrupting `pin/add` costs more than a pipeline saves. */
const restBytesMin = 8 << 20
/** The pace of a pipeline is judged over this time, which several batches take on a slow link. */
const paceMs = 20_000
/** A pipeline has one source, and Bitswap may have many. But its rate is known only roughly. */
const paceShareMin = 0.6

export class PipelineHolder implements Pipelines {
  readonly #parts: PipelineHolderParts
  readonly #announced = new Recent<Cid, PeerId>(2_000)

  constructor(parts: PipelineHolderParts) {
    this.#parts = parts
  }

  start(): void {
    announceRoot.serve(this.#parts.rpc, (root, { from }) => {
      this.#announced.set(root, from)
      return null
    })
  }

  takeAnnounced(root: Cid): PeerId | undefined {
    const source = this.#announced.get(root)
    this.#announced.delete(root)
    return source
  }

  /** All holders choose the same member, because they get the same answers in the same order. */
  async findSource(root: Cid, { bytes }: FetchProgress, { signal }: Abortable): Promise<PeerId | undefined> {
    const { rpc, pinset, kubo, candidates, probe, isRateLimited } = this.#parts
    if (isRateLimited) return undefined
    const pin = await pinset.get(root)
    // Only files and folders state a size.
    const size = await kubo.sizeOf(root, { isOffline: true, signal }).catch(() => Number.POSITIVE_INFINITY)
    if (pin === undefined || size - (bytes ?? 0) < restBytesMin) return undefined
    const running = candidates().filter(isKuboUp)
    const ask = async ({ id }: Candidate) => ({ id, supply: await askSupply.callOr(rpc, id, root, { signal, fallback: () => undefined }) })
    const answers = await Promise.all(running.filter(({ id }) => id !== rpc.self).map(ask))
    const best = supplies.findLast(supply => answers.some(answer => answer.supply === supply))
    if (best === undefined || best === 'none') return undefined
    const sources = answers.filter(({ supply }) => supply === best).map(({ id }) => id)
    const receivers = 1 + answers.filter(({ id, supply }) => supply !== undefined && supply !== best && holds(id, pin)).length
    const [source] = sources.toSorted()
    if (source === undefined || best === 'sending') return source
    // With as many sources as receivers, Bitswap has each member send the content once too.
    if (receivers <= sources.length) return undefined
    return (await probe.hasSpareRate(source, { signal })) ? undefined : source
  }

  async follow(source: PeerId, root: Cid, { bitswapBytesPerSecond, onProgress, signal }: FollowOptions): Promise<void> {
    const { rpc, clock } = this.#parts
    let last = { nodes: 0, bytes: 0 }
    let judged = { bytes: 0, atMs: clock.monotonicMs() }
    for (let mayStart = bitswapBytesPerSecond !== undefined; ; mayStart = false) {
      const received = await followRoot.callOr(rpc, source, { root, mayStart }, { signal, fallback: () => null })
      if (received === null) return
      if (received.nodes > last.nodes) onProgress(received)
      last = received
      const atMs = clock.monotonicMs()
      if (atMs - judged.atMs < paceMs) continue
      const bytesPerSecond = (1_000 * (received.bytes - judged.bytes)) / (atMs - judged.atMs)
      if (bytesPerSecond <= paceShareMin * (bitswapBytesPerSecond ?? 0)) return
      judged = { bytes: received.bytes, atMs }
    }
  }
}
