/**
 * Detects peers that have stopped answering. Links are checked rarely, because most have traffic in every interval anyway, and each ping
 * wakes both processes. A suspected peer is checked at a shorter interval, so that a frozen one is dropped within two seconds.
 */
import { type Clock, everyCoalesced } from '../../src/runtime/clock.ts'
import type { InboundLink } from './inbound-link.ts'
import type { LinkKeeper } from './link-keeper.ts'

const tickMs = 500
const fastTickMs = 200
/** Ticks without traffic after which a link is dropped. The peer is pinged at all but the first. */
const silentTicksMax = 4
/** In a larger cluster each link gets only every second tick, or fewer, so that the rate of pings does not grow with its size. */
export const smallClusterMax = 9
/**
 * A tick that is this late means that this process was paused, and the answers of its peers may be waiting to be read, so it is ignored.
 * But only a few in a row: a process that is always busy must also drop dead links soon, because TCP backs off further and further on them.
 */
const lateMs = 500
const lateTicksMax = 2

export interface WatchedLinks {
  readonly keepers: () => readonly Pick<LinkKeeper, 'tick' | 'cleanUp' | 'isSuspected'>[]
  readonly served: () => readonly Pick<InboundLink, 'tick'>[]
}

export class FailureDetector implements Disposable {
  readonly #clock: Clock
  readonly #links: WatchedLinks
  readonly #ticks: Disposable
  #fastTicks: Disposable | undefined
  #count = 0
  readonly #pauses: PauseDetector
  #fastPauses: PauseDetector

  constructor(clock: Clock, links: WatchedLinks) {
    this.#clock = clock
    this.#links = links
    this.#pauses = this.#fastPauses = new PauseDetector(clock, tickMs)
    this.#ticks = everyCoalesced(clock, tickMs, () => this.#tick())
  }

  [Symbol.dispose](): void {
    this.#ticks[Symbol.dispose]()
    this.#fastTicks?.[Symbol.dispose]()
  }

  #tick(): void {
    const isLate = this.#pauses.isLate()
    for (const link of this.#links.served()) link.tick()
    const keepers = this.#links.keepers()
    const every = Math.max(1, Math.round(keepers.length / smallClusterMax))
    this.#count++
    for (const [index, keeper] of keepers.entries()) {
      keeper.cleanUp()
      // Suspected links are checked by the fast timer, if that runs.
      const isDue = (this.#count + index) % every === 0 && !(this.#fastTicks && keeper.isSuspected)
      if (!isLate && isDue) keeper.tick(silentTicksMax)
    }
    // No fast timer in a large cluster: some peer is always busy for a second, and all others would redial it just then.
    if (every > 1 || this.#fastTicks !== undefined || !this.#isAnySuspected) return
    this.#fastPauses = new PauseDetector(this.#clock, fastTickMs)
    this.#fastTicks = this.#clock.every(fastTickMs, () => this.#fastTick())
  }

  #fastTick(): void {
    if (!this.#fastPauses.isLate()) for (const keeper of this.#links.keepers()) if (keeper.isSuspected) keeper.tick(silentTicksMax)
    if (this.#isAnySuspected) return
    this.#fastTicks?.[Symbol.dispose]()
    this.#fastTicks = undefined
  }

  get #isAnySuspected(): boolean {
    return this.#links.keepers().some(({ isSuspected }) => isSuspected)
  }
}

/** Detects that a timer fires late because this process was paused. */
class PauseDetector {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #everyMs: number
  #lastMs: number
  #lateTicks = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, everyMs: number) {
    this.#clock = clock
    this.#everyMs = everyMs
    this.#lastMs = clock.monotonicMs()
  }

  /** Call it once a tick. */
  isLate(): boolean {
    const nowMs = this.#clock.monotonicMs()
    const isLate = nowMs - this.#lastMs > this.#everyMs + lateMs
    this.#lastMs = nowMs
    this.#lateTicks = isLate ? this.#lateTicks + 1 : 0
    return isLate && this.#lateTicks <= lateTicksMax
  }
}
