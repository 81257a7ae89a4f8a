/**
 * Measures the spare rate of a link. A transfer may also be slow because of a processor or a disk, and a pipeline would then only add to
 * their work.
 */
import { addAbortSignal } from 'node:stream'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import type { Carrier } from '../net/carrier.ts'
import type { Rpc } from '../net/rpc.ts'
import { measureLink } from './endpoints.ts'

export interface LinkProbeParts {
  readonly rpc: Pick<Rpc, 'self' | 'handle'>
  readonly carrier: Pick<Carrier, 'open' | 'serve'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** A link that has this much to spare beside a transfer is not its limit. */
const spareBytesPerSecond = 24 << 20
const service = 'link probe'
const probeBytes = 1 << 20
const spareMs = (1_000 * probeBytes) / spareBytesPerSecond
/** A busy process can delay a probe, so it is repeated, unless it has taken this long. */
const slowMs = 5 * spareMs
const attemptsMax = 3
const timeoutMs = 2_000

export class LinkProbe {
  readonly #parts: LinkProbeParts

  constructor(parts: LinkProbeParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc, carrier } = this.#parts
    measureLink.serve(rpc, (_, { from, signal }) => this.hasSpareRate(from, { signal }))
    carrier.serve(service, stream => void stream.resume().end(Buffer.alloc(probeBytes)))
  }

  /** Of the link from that member to this one. `false` also if it cannot be measured. */
  async hasSpareRate(from: PeerId, { signal }: Abortable): Promise<boolean> {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const tookMs = await this.#receive(from, deadline(timeoutMs, signal)).catch(() => slowMs)
      if (tookMs <= spareMs) return true
      if (tookMs >= slowMs) break
    }
    return false
  }

  /** @returns the milliseconds from the first byte to the last, or until it is clear that the link is slow */
  async #receive(from: PeerId, signal: AbortSignal): Promise<number> {
    const { carrier, clock } = this.#parts
    const stream = await carrier.open(from, service, { signal })
    let startMs: number | undefined
    for await (const _ of addAbortSignal(signal, stream).end()) {
      startMs ??= clock.monotonicMs()
      if (clock.monotonicMs() - startMs >= slowMs) break
    }
    return clock.monotonicMs() - (startMs ?? 0)
  }
}
