/**
 * Decides which pins a follower holds. Followers do not know each other. The publisher announces how many of them have each pin, and their
 * headroom: the bytes they would still accept. Each follower takes missing copies, rarest first, with a probability proportional to its
 * headroom, so that on average one follower takes each.
 *
 * The same code runs in followers and in the simulation of ten thousand of them.
 */

export interface Announced {
  /** The replication level: how many copies of the whole list fit into the space of all followers. */
  readonly level: number
  /** For each k, the total headroom of the followers that have at least 2^k bytes of it. */
  readonly headrooms: readonly number[]
  /** Copies of each pin, in the order of the list. */
  readonly copies: ArrayLike<number>
}

export interface Pins {
  readonly sizes: Float64Array
  /** The lower 32 bits of {@link hashes} decide which pins get one copy more than others. */
  readonly hashes: ArrayLike<number>
  /** Bytes of all pins. */
  readonly total: number
}

export interface Own {
  /** Bytes that the follower offers. */
  readonly space: number
  /** Bytes of its chosen pins, including delisted ones. */
  readonly used: number
  readonly has: (position: number) => boolean
  /** Positions of its chosen pins. */
  readonly pins: Iterable<number>
  /** Pins that it never takes. */
  readonly isRefused?: ((position: number) => boolean) | undefined
  /** The most bytes that it takes in this round. */
  readonly bytesMax: number
}

export interface Choice {
  readonly taken: readonly number[]
  /** Pins that are evicted to free space, because others have them too. */
  readonly dropped: readonly number[]
}

/** The share of their space that followers fill. The rest is for pins that are added to the list before others are dropped. */
export const budget = 0.9
/** A pin of this size fits on few followers, so its probability depends on the headroom of those alone. */
const largeBytes = 2 ** 30
/** Below this share of missing copies, the remaining pins are those that followers with headroom already hold. So full ones take them too. */
const settledShare = 0.05
/** Random attempts per round to find a pin that fills free space. */
const fillTriesMax = 50_000

/** The replication level. No follower can hold more than one copy of a pin. */
export function levelOf(spaces: Iterable<number>, total: number): number {
  let level = 0
  for (const space of spaces) level += total === 0 ? 1 : Math.min(1, (space * budget) / total)
  return level
}

/** Builds {@link Announced.headrooms}. @param headrooms one for each follower */
export function headroomsOf(headrooms: Iterable<number>): readonly number[] {
  const all = Array.from({ length: 53 }, () => 0)
  for (const headroom of headrooms) for (let k = 0; k < all.length && headroom >= 2 ** k; k++) all[k] = (all[k] ?? 0) + headroom
  return all
}

/** One round of decisions: the state that is the same for all followers that got the same announcement. */
export class Round {
  readonly #pins: Pins
  readonly #announced: Announced
  /** At index k, the pins that lack at least k + 1 copies. */
  readonly #small: number[][] = []
  readonly #large: number[][] = []
  readonly #isSettled: boolean
  /** The pins below the replication level, once only a few are left. */
  readonly #stragglers: readonly number[]

  constructor(pins: Pins, announced: Announced) {
    this.#pins = pins
    this.#announced = announced
    let missing = 0
    const few: number[] = []
    for (let at = 0; at < pins.sizes.length; at++) {
      const lists = (pins.sizes[at] ?? 0) >= largeBytes ? this.#large : this.#small
      if (this.#copies(at) < Math.floor(announced.level)) few.push(at)
      for (let deficit = this.#target(at) - this.#copies(at); deficit > 0; deficit--) {
        ;(lists[deficit - 1] ??= []).push(at)
        missing++
      }
    }
    this.#stragglers = few.length < Math.max(1, pins.sizes.length * settledShare) ? few : []
    this.#isSettled = missing < Math.max(1, pins.sizes.length * settledShare)
  }

  /** Bytes that a follower would still accept: its free space, plus its share of surplus copies. */
  headroomOf({ space, used, pins }: Pick<Own, 'space' | 'used' | 'pins'>): number {
    let surplus = 0
    // Delisted pins use space too, but must not reduce how much of the current list a follower wants.
    let listed = 0
    for (const at of pins) {
      listed += this.#size(at)
      const copies = this.#copies(at)
      if (copies > this.#target(at)) surplus += this.#size(at) * (1 - this.#target(at) / copies)
    }
    return Math.max(0, Math.min(space * budget - used, this.#pins.total - listed)) + surplus
  }

  /** @param random from 0 to 1 */
  choose(own: Own, random: () => number): Choice {
    const { space, bytesMax, isRefused = () => false } = own
    const headroom = this.headroomOf(own)
    // A follower with space for everything takes everything in the end, so it needs no coordination with the others.
    const fitsAll = space * budget >= this.#pins.total
    const chanceFor = (size: number) => (fitsAll ? 1 : chanceOf(headroom, this.#headroomFor(size)))
    const taken = new Set<number>()
    const dropped = new Set<number>()
    let { used } = own
    let takenBytes = 0
    const has = (at: number) => taken.has(at) || (own.has(at) && !dropped.has(at))
    /** Pins with surplus copies. Every holder sees the same surplus, so each evicts only with some probability. */
    let spare: number[] | undefined
    const evictFor = (size: number) => {
      if (used + size <= space) return true
      const isLarge = size >= largeBytes
      spare ??= [...own.pins].filter(at => this.#copies(at) > this.#target(at) && random() < 1 - this.#target(at) / this.#copies(at))
      // Few followers can fit a large pin, so they evict every surplus copy for it.
      const candidates = isLarge ? [...own.pins].filter(at => !dropped.has(at) && this.#copies(at) > this.#target(at)) : spare
      const evicted: number[] = []
      let left = used + size
      while (left > space) {
        const at = candidates.pop()
        if (at === undefined) break
        if (dropped.has(at) || this.#size(at) >= largeBytes) continue
        evicted.push(at)
        left -= this.#size(at)
      }
      if (left > space) return false
      for (const at of evicted) dropped.add(at)
      used = left - size
      return true
    }
    const take = (at: number) => {
      const size = this.#size(at)
      if (has(at) || dropped.has(at) || size > space || takenBytes + size > Math.max(bytesMax, size) || isRefused(at) || !evictFor(size))
        return
      taken.add(at)
      used += size
      takenBytes += size
    }
    // The rarest pins are taken first, until `bytesMax` is reached.
    for (const large of this.#large.toReversed())
      for (const at of large ?? []) {
        const size = this.#size(at)
        if (takenBytes < bytesMax && headroom >= size && random() < chanceFor(size)) take(at)
      }
    const chance = chanceFor(1)
    for (const small of this.#small.toReversed())
      for (let at = skipped(chance, random); small && at < small.length && takenBytes < bytesMax; at += 1 + skipped(chance, random))
        take(small[at] ?? 0)
    // Full followers use their reserve for the last pins, in proportion to their space, so that on average one takes each.
    const part = Math.min(1, (space * budget) / this.#pins.total) / this.#announced.level
    for (let at = skipped(part, random); at < this.#stragglers.length && takenBytes < bytesMax; at += 1 + skipped(part, random)) {
      const pin = this.#stragglers[at] ?? 0
      if (headroom < this.#size(pin)) take(pin)
    }
    // The announcement may predate this follower, and then nothing seems to be missing.
    if (fitsAll) for (let at = 0; at < this.#pins.sizes.length && takenBytes < bytesMax; at++) take(at)
    else if (this.#isSettled) this.#fill(own, { used: () => used, takenBytes: () => takenBytes, take, random })
    return { taken: [...taken], dropped: [...dropped] }
  }

  /** Once almost nothing is missing, a follower with free space takes extra copies at random. */
  #fill(
    { space, bytesMax }: Own,
    { used, takenBytes, take, random }: { used: () => number; takenBytes: () => number; take: (at: number) => void; random: () => number }
  ): void {
    const count = this.#pins.sizes.length
    for (let tries = 0; tries < Math.min(count, fillTriesMax) && used() < space * (budget - 0.02) && takenBytes() < bytesMax; tries++) {
      const at = Math.floor(random() * count)
      if (this.#copies(at) <= this.#target(at) && used() + this.#size(at) <= space * budget) take(at)
    }
  }

  #size(at: number): number {
    return this.#pins.sizes[at] ?? 0
  }

  #copies(at: number): number {
    return this.#announced.copies[at] ?? 0
  }

  /** Every pin gets the same number of copies, and some get one more. */
  #target(at: number): number {
    return Math.floor(this.#announced.level + ((this.#pins.hashes[at] ?? 0) % 2 ** 32) / 2 ** 32)
  }

  /** The total headroom of the followers that can fit a pin of this size. */
  #headroomFor(size: number): number {
    const { headrooms } = this.#announced
    const k = Math.log2(Math.max(1, size))
    return headrooms[Math.ceil(k)] || headrooms[Math.floor(k)] || 0
  }
}

/** `all` may not include this follower's headroom yet, so it is at least that. */
function chanceOf(headroom: number, all: number): number {
  return Math.min(0.999999, headroom / Math.max(headroom, all, 1))
}

/** A geometric sample: how many items to skip if each is taken with `chance`. It needs one random number instead of one per item. */
function skipped(chance: number, random: () => number): number {
  return chance <= 0 ? Number.POSITIVE_INFINITY : Math.floor(Math.log(1 - random()) / Math.log(1 - chance))
}
