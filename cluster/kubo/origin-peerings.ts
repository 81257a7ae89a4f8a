/**
 * Makes the origins of pins peerings for a short time, because Bitswap asks a node with a public address only then (see
 * `Swarm.setPeerings`). Once it has asked a node, it does so for as long as they are connected.
 */
import { isFault } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import type { Swarm } from './swarm.ts'

export interface OriginPeeringsParts {
  readonly swarm: Pick<Swarm, 'setPeerings'>
  readonly self: PeerId
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** Kubo's connection manager closes no peering. The oldest give way. */
const peeringsMax = 32
/** By then a stalled pin has called Kubo a second time. */
const lifetimeMs = 15_000
const idleMs = 86_400_000
const disposeMs = 1_000

export class OriginPeerings {
  readonly #parts: OriginPeeringsParts
  /** When each ends, on the monotonic clock. The oldest comes first. */
  readonly #untilMs = new Map<string, number>()
  readonly #wakeup = new Wakeup()
  /** Its first run removes what a crash has left. */
  readonly worker: Worker = {
    name: 'peerings of origins',
    intervalMs: idleMs,
    wakeup: this.#wakeup,
    work: signal => this.#expire({ signal }),
    tearDown: () => this.#removeAll()
  }

  constructor(parts: OriginPeeringsParts) {
    this.#parts = parts
  }

  /** Call it only once Kubo is connected to the origin. The peering gets no address, so Kubo learns of none to dial. */
  async add(origin: Multiaddr, options: Abortable): Promise<void> {
    const [, id] = /\/(?:p2p|ipfs)\/(\w+)$/.exec(origin) ?? []
    if (id === undefined) return
    const isFirst = this.#untilMs.size === 0
    this.#untilMs.delete(id)
    this.#untilMs.set(id, this.#parts.clock.monotonicMs() + lifetimeMs)
    for (const oldest of [...this.#untilMs.keys()].slice(0, -peeringsMax)) this.#untilMs.delete(oldest)
    if (isFirst) this.#wakeup.wake()
    await this.#apply(options)
  }

  async #expire(options: Abortable): Promise<number> {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const [id, untilMs] of this.#untilMs) if (untilMs <= nowMs) this.#untilMs.delete(id)
    // A Kubo that refuses the command has none of these peerings.
    const isSettled = await this.#apply(options).then(
      () => true,
      error => isFault(error, 'kubo_error')
    )
    return isSettled && this.#untilMs.size === 0 ? idleMs : lifetimeMs / 3
  }

  async #removeAll(): Promise<void> {
    if (this.#untilMs.size === 0) return
    this.#untilMs.clear()
    await this.#apply({ signal: deadline(disposeMs) }).catch(() => {})
  }

  #apply(options: Abortable): Promise<void> {
    return this.#parts.swarm.setPeerings(`origins-${this.#parts.self}`, () => new Set(this.#untilMs.keys()), options)
  }
}
