/**
 * Virtual time that advances by itself: whenever no promise callback is pending, it jumps to the next timer. While it runs, it owns the
 * timers, `Math.random` and the HTTP calls of the process (`test/sim-copies/platform.ts`), so a test runs the same way each time.
 */
import { setImmediate as nextTask } from 'node:timers/promises'
import type { Clock } from '../../src/runtime/clock.ts'
import { Agenda } from '../sim/agenda.ts'
import { clockOf } from '../sim/clock.ts'
import { Random } from '../sim/random.ts'
import { type Dispatch, takeOverPlatform } from '../sim-copies/platform.ts'

const startWallMs = 1_700_000_000_000

export class VirtualTime implements Disposable {
  readonly clock: Clock
  readonly #platform: Disposable
  #isOver = false

  constructor(dispatch: Dispatch) {
    const agenda = new Agenda()
    const clock = clockOf({
      pace: 1,
      later: (ms, work) => agenda.after(ms, work),
      get now() {
        return agenda.now
      }
    })
    this.clock = { ...clock, wallMs: () => startWallMs + agenda.now }
    this.#platform = takeOverPlatform(agenda, new Random(1), dispatch)
    void this.#run(agenda)
  }

  [Symbol.dispose](): void {
    if (!this.#isOver) this.#platform[Symbol.dispose]()
    this.#isOver = true
  }

  /** Throws if no timer is left, or after two days: the test then waits for something that will not happen. */
  async #run(agenda: Agenda): Promise<void> {
    for (await nextTask(); !this.#isOver; await nextTask()) {
      if (agenda.now > 2 * 86_400_000) throw new Error('the test has not ended after two days of virtual time')
      agenda.step()
    }
  }
}
