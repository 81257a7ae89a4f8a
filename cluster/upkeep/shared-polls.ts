/**
 * Asks a new holder about all its small moves, and those without a source, in one call. A long poll for each would cost more than the move, and would put a thousand
 * moves in front of the holder's new pins.
 *
 * If a round finds no pin finished, the moves are probably queued behind other work. Then the oldest few do get a long poll, which
 * gives them priority as it does a client that waits.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { type Copy, notStarted } from '../copies/copy.ts'
import { queryPinsMax } from '../copies/endpoints.ts'
import type { CopiesView } from '../copies/view.ts'

interface SharedPollsParts {
  readonly view: Pick<CopiesView, 'copy' | 'read'>
  readonly clock: Pick<Clock, 'sleep'>
}

interface Waiting extends PromiseWithResolvers<Copy> {
  readonly pin: Pin
  /** Whether it is worth a place at the front of the holder's queue. */
  readonly isUrgent: boolean
}

const roundMs = 500
const prioritizedMax = 20

export class SharedPolls {
  readonly #parts: SharedPollsParts
  /** The moves that wait for the next round at each holder, the oldest first. A holder is in the map while its rounds run. */
  readonly #waiting = new Map<PeerId, Waiting[]>()

  constructor(parts: SharedPollsParts) {
    this.#parts = parts
  }

  /** The status of the copy in the next round. @param options.signal must be the same for all calls that overlap */
  next(peer: PeerId, pin: Pin, { isUrgent, signal }: Abortable & Pick<Waiting, 'isUrgent'>): Promise<Copy> {
    const waiting = { pin, isUrgent, ...Promise.withResolvers<Copy>() }
    const others = this.#waiting.get(peer)
    if (others) others.push(waiting)
    else void this.#poll(peer, [waiting], { signal })
    return waiting.promise
  }

  /** Never rejects. */
  async #poll(peer: PeerId, queue: Waiting[], options: Abortable): Promise<void> {
    const { view, clock } = this.#parts
    let round: readonly Waiting[] = []
    this.#waiting.set(peer, queue)
    try {
      await clock.sleep(roundMs, options)
      for (let prioritized: readonly Pin[] = []; queue.length > 0; ) {
        round = queue.splice(0, queryPinsMax)
        const copies = await view.read(peer, { pins: round.map(({ pin }) => pin) }, options)
        for (const { pin, resolve } of round) resolve(copies.statusOf(pin))
        const isPinned = (pin: Pin) => copies.statusOf(pin).status === 'pinned'
        const isMoving = round.some(({ pin }) => isPinned(pin) && !prioritized.includes(pin))
        const queued = isMoving ? [] : round.filter(({ pin, isUrgent }) => isUrgent && copies.statusOf(pin).status === 'pin_queued')
        prioritized = queued.slice(0, prioritizedMax).map(({ pin }) => pin)
        const polls = prioritized.map(pin =>
          view.copy(peer, pin, { known: notStarted, waitMs: roundMs, ignoresProgress: true, ...options })
        )
        await Promise.all([clock.sleep(roundMs, options), ...polls])
      }
    } catch (error) {
      for (const { reject } of [...round, ...queue]) reject(error)
    } finally {
      this.#waiting.delete(peer)
    }
  }
}
