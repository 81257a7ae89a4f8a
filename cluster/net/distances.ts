/** Tells the members in the same place from distant ones. It measures a new connection, and later only while it is asked, so an idle peer makes no calls. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import { empty, endpoint } from './endpoint.ts'
import type { Rpc } from './rpc.ts'

const ping = endpoint('peer/ping', { request: empty, response: empty, timeoutMs: 5_000 })

/** A member is near once it has answered this quickly. A busy machine is slow only now and then. */
const nearMs = 10
/** The pause after a slower answer, as a multiple of its time. */
const pauseFactor = 20
const pauseAfterErrorMs = 10_000
/** Chances to ping a new connection. They outlast `pauseAfterErrorMs`, because a member that is still starting fails the first ping. */
const firstPings = { count: 15, intervalMs: 1_000 } as const

export interface DistancesParts {
  readonly rpc: Rpc
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
  readonly tasks: Pick<Tasks, 'run'>
}

export class Distances {
  readonly #rpc: Rpc
  readonly #clock: DistancesParts['clock']
  readonly #tasks: DistancesParts['tasks']
  /** For the present connection to each member. `nextMs` is the earliest time of the next ping. */
  readonly #known = new Map<PeerId, { isNear: boolean; nextMs: number }>()

  constructor({ rpc, clock, tasks }: DistancesParts) {
    this.#rpc = rpc
    this.#clock = clock
    this.#tasks = tasks
  }

  start(): Disposable {
    ping.serve(this.#rpc, () => null)
    return this.#rpc.onConnection((peer, isUp) => {
      this.#known.delete(peer)
      if (isUp) this.#tasks.run('distance of a member', signal => this.#measureNew(peer, signal))
    })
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

  /** Measures before calls need the result: under full load, every ping waits so long that a near member looks distant. */
  async #measureNew(peer: PeerId, signal: AbortSignal): Promise<void> {
    for (let count = 0; count < firstPings.count; count++) {
      await this.#clock.sleep(firstPings.intervalMs, { signal })
      if (!this.#rpc.isConnected(peer) || this.isNear(peer)) return
    }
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
