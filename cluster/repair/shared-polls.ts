/**
 * Asks a new holder about all its small moves, and those without a source, in one call. A long poll for each would cost more than the
 * move, and would have the holder treat a thousand moves as pins that clients wait for.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import type { Copy } from '../copies/copy.ts'
import { queryPinsMax } from '../copies/endpoints.ts'
import type { CopiesView } from '../copies/view.ts'

interface SharedPollsParts {
  readonly view: Pick<CopiesView, 'read'>
  readonly clock: Pick<Clock, 'sleep'>
}

interface Waiting extends PromiseWithResolvers<Copy> {
  readonly pin: Pin
}

const roundMs = 500

export class SharedPolls {
  readonly #parts: SharedPollsParts
  /** The moves that wait for the next round at each holder, the oldest first. A holder is in the map while its rounds run. */
  readonly #waiting = new Map<PeerId, Waiting[]>()

  constructor(parts: SharedPollsParts) {
    this.#parts = parts
  }

  /** The status of the copy in the next round. @param options.signal must be the same for all calls that overlap */
  next(peer: PeerId, pin: Pin, { signal }: Abortable): Promise<Copy> {
    const waiting = { pin, ...Promise.withResolvers<Copy>() }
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
      while (queue.length > 0) {
        round = queue.splice(0, queryPinsMax)
        const copies = await view.read(peer, { pins: round.map(({ pin }) => pin) }, options)
        for (const { pin, resolve } of round) resolve(copies.statusOf(pin))
        await clock.sleep(roundMs, options)
      }
    } catch (error) {
      for (const { reject } of [...round, ...queue]) reject(error)
    } finally {
      this.#waiting.delete(peer)
    }
  }
}
