/**
 * The distance to each member, as the shortest round trip of a ping on the present connection. A new connection is measured at once. Later a
 * member is pinged only while its distance is asked for and it is not known to be near, so an idle peer makes no calls.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import { empty, endpoint } from './endpoint.ts'
import type { Rpc } from './rpc.ts'

const ping = endpoint('peer/ping', { request: empty, response: empty, timeoutMs: 5_000 })

/** A member is near once it has answered this quickly. A busy machine is slow only now and then. */
const nearMs = 10
/** A member is distant if it has answered this many pings, and none of them within this time. */
const distant = { pings: 8, ms: 50 } as const
/** The pause after an answer that was slower than `nearMs`, as a multiple of its time. */
const pauseFactor = 20
const pauseAfterErrorMs = 10_000
/** A new connection has this many chances to be pinged. They outlast `pauseAfterErrorMs`, because a member that is still starting fails the first ping. */
const firstPings = { count: 15, intervalMs: 1_000 } as const

export interface DistancesParts {
  readonly rpc: Rpc
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
  readonly tasks: Pick<Tasks, 'run'>
}

interface Measurement {
  /** The shortest round trip. It is absent until a ping was answered. */
  leastMs?: number
  answers: number
  /** The earliest time of the next ping, on the monotonic clock. */
  nextMs: number
}

export class Distances {
  readonly #rpc: Rpc
  readonly #clock: DistancesParts['clock']
  readonly #tasks: DistancesParts['tasks']
  readonly #measurements = new Map<PeerId, Measurement>()

  constructor({ rpc, clock, tasks }: DistancesParts) {
    this.#rpc = rpc
    this.#clock = clock
    this.#tasks = tasks
  }

  start(): Disposable {
    ping.serve(this.#rpc, () => null)
    return this.#rpc.onConnection((peer, isUp) => {
      this.#measurements.delete(peer)
      if (isUp) this.#tasks.run('distance of a member', signal => this.#measureNew(peer, signal))
    })
  }

  /** The shortest round trip so far, or `undefined` until a ping was answered. Asking may start another ping. */
  roundTripMs(peer: PeerId): number | undefined {
    const known = this.#measurements.getOrInsert(peer, { answers: 0, nextMs: Number.NEGATIVE_INFINITY })
    if (this.#clock.monotonicMs() >= known.nextMs && this.#rpc.isConnected(peer)) void this.#measure(peer, known)
    return known.leastMs
  }

  /** Whether a ping has shown that the member is in the same place. */
  isNear(peer: PeerId): boolean {
    return (this.roundTripMs(peer) ?? nearMs) < nearMs
  }

  /** Whether several pings have shown that the member is far away. A member can be neither near nor distant. */
  isDistant(peer: PeerId): boolean {
    return (this.roundTripMs(peer) ?? 0) >= distant.ms && (this.#measurements.get(peer)?.answers ?? 0) >= distant.pings
  }

  /** Whether all connected members are near. */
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

  /** Pings the member once, and sets the time of the next ping. It never rejects. */
  async #measure(peer: PeerId, known: Measurement): Promise<void> {
    known.nextMs = Number.POSITIVE_INFINITY
    const startMs = this.#clock.monotonicMs()
    const hasAnswered = (await ping.callOr(this.#rpc, peer, null, { fallback: () => undefined })) === null
    const endMs = this.#clock.monotonicMs()
    if (!hasAnswered) {
      known.nextMs = endMs + pauseAfterErrorMs
      return
    }
    const tookMs = endMs - startMs
    known.answers++
    known.leastMs = Math.min(known.leastMs ?? tookMs, tookMs)
    if (tookMs >= nearMs) known.nextMs = endMs + pauseFactor * tookMs
  }
}
