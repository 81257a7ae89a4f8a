/**
 * Finds peers that are silent. At rest the beats are rare, because most links have a sign of life in each of them anyway, and every question costs both peers a
 * turn. A peer that does not answer has its last beats sooner, so that a frozen one is given up within two seconds.
 */
import { type Clock, everyCoalesced } from '../../src/runtime/clock.ts'
import type { InboundLink } from './inbound-link.ts'
import type { LinkKeeper } from './link-keeper.ts'

const beatMs = 500
const shortBeatMs = 200
/** FailureDetector without a sign of life after which a link is given up. The peer is asked in all but the first. */
const silentBeatsMax = 4
/** With more members than this, each gets only every second beat, or fewer: so the questions of a peer do not grow with their number. */
export const membersFew = 9
/**
 * A beat that comes this much too late says that this process stood still, and nothing about its peers: their answers wait to be read. So it does not count.
 * At most a few in a row: a process that is always busy must give up dead links soon, too, because TCP tries again less and less often on them.
 */
const lateMs = 500
const lateBeatsMax = 2

export interface Beating {
  readonly keepers: () => readonly Pick<LinkKeeper, 'beat' | 'clearAway' | 'isSilent'>[]
  readonly served: () => readonly Pick<InboundLink, 'beat'>[]
}

export class FailureDetector implements Disposable {
  readonly #clock: Clock
  readonly #links: Beating
  readonly #beats: Disposable
  #shortBeats: Disposable | undefined
  #count = 0
  readonly #delay: Delay
  #shortDelay: Delay

  constructor(clock: Clock, links: Beating) {
    this.#clock = clock
    this.#links = links
    this.#delay = this.#shortDelay = new Delay(clock, beatMs)
    this.#beats = everyCoalesced(clock, beatMs, () => this.#beat())
  }

  [Symbol.dispose](): void {
    this.#beats[Symbol.dispose]()
    this.#shortBeats?.[Symbol.dispose]()
  }

  #beat(): void {
    const isLate = this.#delay.isLate()
    for (const link of this.#links.served()) link.beat()
    const keepers = this.#links.keepers()
    const every = Math.max(1, Math.round(keepers.length / membersFew))
    this.#count++
    for (const [place, keeper] of keepers.entries()) {
      keeper.clearAway()
      // Silent ones have the short beats, if there are any.
      const hasTurn = (this.#count + place) % every === 0 && !(this.#shortBeats && keeper.isSilent)
      if (!isLate && hasTurn) keeper.beat(silentBeatsMax)
    }
    // Among dozens, one is always busy for a second, and all would dial it anew just then.
    if (every > 1 || this.#shortBeats !== undefined || !this.#isAnyoneSilent) return
    this.#shortDelay = new Delay(this.#clock, shortBeatMs)
    this.#shortBeats = this.#clock.every(shortBeatMs, () => this.#shortBeat())
  }

  #shortBeat(): void {
    if (!this.#shortDelay.isLate()) for (const keeper of this.#links.keepers()) if (keeper.isSilent) keeper.beat(silentBeatsMax)
    if (this.#isAnyoneSilent) return
    this.#shortBeats?.[Symbol.dispose]()
    this.#shortBeats = undefined
  }

  get #isAnyoneSilent(): boolean {
    return this.#links.keepers().some(({ isSilent }) => isSilent)
  }
}

/** Whether the beats of one timer come late. */
class Delay {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #everyMs: number
  #lastMs: number
  #lateBeats = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, everyMs: number) {
    this.#clock = clock
    this.#everyMs = everyMs
    this.#lastMs = clock.monotonicMs()
  }

  /** Call it once a beat. */
  isLate(): boolean {
    const nowMs = this.#clock.monotonicMs()
    const isLate = nowMs - this.#lastMs > this.#everyMs + lateMs
    this.#lastMs = nowMs
    this.#lateBeats = isLate ? this.#lateBeats + 1 : 0
    return isLate && this.#lateBeats <= lateBeatsMax
  }
}
