/** Tells the members in the same place from distant ones. It measures only while it is asked, so an idle peer makes no calls. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { PeerId } from '../../src/types.ts'
import { empty, endpoint } from './endpoint.ts'
import type { Rpc } from './rpc.ts'

/** COMPAT(0.7.0): its peers do not serve this, and so count as distant. That also keeps them from being sent shared polls. */
const ping = endpoint('peer/ping', { request: empty, response: empty, timeoutMs: 5_000 })

/** A member is near once it has answered this quickly. A busy machine is slow only now and then. */
const nearMs = 10
/** The pause after a slower answer, as a multiple of its time. */
const pauseFactor = 20
const pauseAfterErrorMs = 10_000

export class Distances {
  readonly #rpc: Rpc
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** For the present connection to each member. `nextMs` is the earliest time of the next ping. */
  readonly #known = new Map<PeerId, { isNear: boolean; nextMs: number }>()

  constructor({ rpc, clock }: { readonly rpc: Rpc; readonly clock: Pick<Clock, 'monotonicMs'> }) {
    this.#rpc = rpc
    this.#clock = clock
  }

  start(): Disposable {
    ping.serve(this.#rpc, () => null)
    return this.#rpc.onConnection(peer => this.#known.delete(peer))
  }

  /** `false` until a ping has shown it. */
  isNear(peer: PeerId): boolean {
    const known = this.#known.get(peer) ?? { isNear: false, nextMs: Number.NEGATIVE_INFINITY }
    this.#known.set(peer, known)
    if (!known.isNear && this.#clock.monotonicMs() >= known.nextMs && this.#rpc.isConnected(peer)) void this.#measure(peer, known)
    return known.isNear
  }

  /** Members that are away do not count. */
  areNear(members: readonly PeerId[]): boolean {
    return members.every(peer => peer === this.#rpc.self || !this.#rpc.isConnected(peer) || this.isNear(peer))
  }

  /** Never rejects. */
  async #measure(peer: PeerId, known: { isNear: boolean; nextMs: number }): Promise<void> {
    known.nextMs = Number.POSITIVE_INFINITY
    const startMs = this.#clock.monotonicMs()
    const hasAnswered = (await ping.callOr(this.#rpc, peer, null, { fallback: () => undefined })) === null
    const endMs = this.#clock.monotonicMs()
    known.isNear = hasAnswered && endMs - startMs < nearMs
    known.nextMs = endMs + (hasAnswered ? pauseFactor * (endMs - startMs) : pauseAfterErrorMs)
  }
}
