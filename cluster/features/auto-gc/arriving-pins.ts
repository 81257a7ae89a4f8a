/** Tells when a pin without a complete copy was agreed, and when it last made progress. Times are Unix milliseconds. */
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, Pin, PinStatus } from '../../../src/types.ts'
import type { PinChange } from '../../state/draft.ts'
import { type Claim, hourMs } from './grace-rule.ts'

export interface ArrivingPinsParts {
  /** Whether some Kubo has had all of the pin, as that of an upload has. */
  readonly hasArrived: (pin: Pin) => boolean
  readonly ownerOf: (pin: Pin) => string | undefined
  /** Those that the members report, and those of this one. */
  readonly longFetches: () => readonly (readonly [cid: string, fetchedMs: number])[]
  readonly nowMs: () => number
}

/** The lifetime of a pin that was removed before it had a complete copy. */
interface Unfinished {
  readonly agreedAt: number
  readonly removedAt: number
  readonly owner: string | undefined
}

/** What this peer has seen of a pin. */
interface Progress {
  /** The most blocks that a holder has reported. A holder reports none between its attempts. */
  readonly nodes: number
  /** See `PartialCopy`. It outlasts attempts, but is reported only for long fetches. */
  readonly fetchedMs: number
  readonly lastBlockAt: number
  readonly checkedAt: number
}

const rememberedMax = 20_000
const unfinished = { max: 2_000, ageMsMax: 30 * 24 * hourMs } as const
/** Arrivals are known some seconds late, so without a limit a stream of short-lived pins would look like one that never ends. */
const generationsMax = 16
/** Bounds how long before this peer has applied a pin it may have been agreed. A restart applies the last changes again. */
const lagMsMax = 300_000
/** Allows for the clock of the peer that has dated a pin. */
const clockSkewMs = 60_000

export class ArrivingPins {
  readonly #parts: ArrivingPinsParts
  readonly #agreedAt = new Recent<Cid, number>(rememberedMax)
  readonly #progress = new Map<Cid, Progress>()
  /** What the last call of {@link watch} has seen. It may miss pins, so it does not replace what collections have seen. */
  #watched = new Map<Cid, Progress>()
  #fetchedMs = new Map<string, number>()
  #unfinished: Unfinished[] = []

  constructor(parts: ArrivingPinsParts) {
    this.#parts = parts
  }

  /** Call it with each batch of changes. The date of a pin alone would not do: an import has old dates, and a repeated request renews it. */
  onPins(changes: readonly PinChange[]): void {
    for (const { cid, before, after } of changes) {
      if (after === undefined) {
        if (before !== undefined && !this.#parts.hasArrived(before)) this.#addUnfinished(before)
        this.#agreedAt.delete(cid)
        this.#progress.delete(cid)
        this.#watched.delete(cid)
      } else if (before === undefined) {
        const nowMs = this.#parts.nowMs()
        this.#agreedAt.set(cid, Math.min(nowMs, Math.max(after.timestamp, nowMs - lagMsMax)))
      } else if (after.timestamp !== before.timestamp) this.#agreedAt.set(cid, this.agreedAt(before))
    }
  }

  agreedAt({ cid, timestamp }: Pin): number {
    return this.#agreedAt.get(cid) ?? timestamp - clockSkewMs
  }

  /**
   * From when a claim has to count. A version may be replaced before it has arrived, and its successor then needs what it needed. So a pin
   * inherits the claims of its owner's pins that were unfinished when it was agreed, and have been removed since. That goes back an hour
   * at most, or dead and partial pins that come and go would keep all garbage for ever. Their progress is no criterion, because a pin that
   * is removed soon cannot be told from one that was getting blocks.
   */
  inheritedSince({ since, owner }: Claim): number {
    const own = this.#unfinished.filter(one => one.owner === owner)
    let earliest = since
    for (let generation = 0; generation < generationsMax; generation++) {
      const overlapping = own.filter(({ removedAt }) => removedAt >= earliest)
      earliest = Math.min(earliest, ...overlapping.map(({ agreedAt }) => agreedAt))
    }
    return Math.max(earliest, since - hourMs)
  }

  /** Call it before {@link idleMs} is asked about the pins. */
  onSearch(): void {
    this.#fetchedMs = new Map()
    for (const [cid, ms] of this.#parts.longFetches()) this.#fetchedMs.set(cid, (this.#fetchedMs.get(cid) ?? 0) + ms)
  }

  /** Forgets the pins that a complete search has not found. @param searchedAt when that search began */
  forgetComplete(searchedAt: number): void {
    for (const [cid, { checkedAt }] of this.#progress) if (checkedAt < searchedAt) this.#progress.delete(cid)
  }

  /**
   * Notes the progress of pins between collections. Otherwise a collection would have to give every pin that it sees for the first time a
   * whole period of doubt, and with a dead pin each week it would free nothing.
   * @param unfinished the copies that are queued, running or have failed
   */
  async watch(unfinished: AsyncIterable<PinStatus>): Promise<void> {
    const watched = new Map<Cid, Progress>()
    this.onSearch()
    for await (const status of unfinished) if (watched.set(status.cid, this.#progressOf(status.cid, status)).size === rememberedMax) break
    this.#watched = watched
  }

  /**
   * The time for which no holder has been seen to get further than any had before. Failures do not matter: a holder that is stopped or
   * keeps being interrupted never fails. A status does not tell when the last block came, so the time begins when this peer first looks.
   */
  idleMs(pin: Pin, status: PinStatus): number {
    const progress = this.#progressOf(pin.cid, status)
    const { nodes, fetchedMs, lastBlockAt, checkedAt } = progress
    // So many pins are a backlog or a list of dead CIDs, which must not keep all garbage for ever.
    if (!this.#progress.has(pin.cid) && this.#progress.size >= (nodes + fetchedMs === 0 ? 1 : 2) * rememberedMax)
      return Math.max(0, checkedAt - this.agreedAt(pin))
    this.#progress.set(pin.cid, progress)
    return checkedAt - lastBlockAt
  }

  #progressOf(cid: Cid, { peers }: PinStatus): Progress {
    const known = this.#latestProgress(cid)
    // Every attempt first counts the blocks that its holder has already, so only a higher figure than before is progress.
    const nodes = Math.max(known?.nodes ?? 0, ...peers.values().map(({ progress }) => progress?.nodes ?? 0))
    const fetchedMs = Math.max(known?.fetchedMs ?? 0, this.#fetchedMs.get(cid) ?? 0)
    const checkedAt = this.#parts.nowMs()
    const lastBlockAt = known?.nodes === nodes && known.fetchedMs === fetchedMs ? Math.min(known.lastBlockAt, checkedAt) : checkedAt
    return { nodes, fetchedMs, lastBlockAt, checkedAt }
  }

  #latestProgress(cid: Cid): Progress | undefined {
    const [searched, watched] = [this.#progress.get(cid), this.#watched.get(cid)]
    return (watched?.checkedAt ?? 0) > (searched?.checkedAt ?? 0) ? watched : (searched ?? watched)
  }

  /** Beyond the bound, the shortest lifetimes go, because they add least to a claim. */
  #addUnfinished(pin: Pin): void {
    const nowMs = this.#parts.nowMs()
    if (this.#unfinished.push({ agreedAt: this.agreedAt(pin), removedAt: nowMs, owner: this.#parts.ownerOf(pin) }) <= unfinished.max) return
    const recent = this.#unfinished.filter(({ removedAt }) => nowMs - removedAt < unfinished.ageMsMax)
    const lifetimeOf = ({ agreedAt, removedAt }: Unfinished): number => removedAt - agreedAt
    this.#unfinished = recent.sort((one, other) => lifetimeOf(other) - lifetimeOf(one)).slice(0, unfinished.max / 2)
  }
}
