/**
 * Who keeps what. Followers do not know each other. The publisher announces how many of them have each pin, and how much room they have. Everybody takes
 * what is missing, the rarest first, each missing copy with a chance that fits his room, so that on average one follower takes it.
 *
 * The same code runs in followers and in the simulation of ten thousand of them.
 */

export interface Announced {
  /** How many copies of everything fit into the space of all. */
  readonly level: number
  /** The room of followers who have at least 2^k bytes of it, for each k. */
  readonly rooms: readonly number[]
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
  /** Bytes that he gives. */
  readonly space: number
  /** Bytes of the pins that he has or has chosen, also of those that are no longer in the list. */
  readonly used: number
  readonly has: (position: number) => boolean
  /** Positions of the pins that he has or has chosen. */
  readonly pins: Iterable<number>
  /** Pins that he never takes. */
  readonly isRefused?: ((position: number) => boolean) | undefined
  /** Bytes that he takes at most in this round. */
  readonly bytesMax: number
}

export interface Choice {
  readonly taken: readonly number[]
  /** Pins that others have, too, and that make room. */
  readonly dropped: readonly number[]
}

/** Followers fill this part of their space. The rest is for pins that grow the list before others are dropped. */
export const budget = 0.9
/** A pin of this size fits only where there is much room, so the chance is by the room of those alone. */
const largeBytes = 2 ** 30
/** With fewer missing copies than this part of the pins, those are left that followers with room have already. So others take them, too. */
const settledShare = 0.05
/** Random looks for a pin that fills free room, in one round. */
const fillTriesMax = 50_000

/** How many copies of everything fit. Nobody can hold more than one copy of a pin. */
export function levelOf(spaces: Iterable<number>, total: number): number {
  let level = 0
  for (const space of spaces) level += total === 0 ? 1 : Math.min(1, (space * budget) / total)
  return level
}

/** @param rooms of all followers */
export function roomsOf(rooms: Iterable<number>): readonly number[] {
  const all = Array.from({ length: 53 }, () => 0)
  for (const room of rooms) for (let k = 0; k < all.length && room >= 2 ** k; k++) all[k] = (all[k] ?? 0) + room
  return all
}

/** What is the same for all followers who decide by one announcement. */
export class Round {
  readonly #pins: Pins
  readonly #announced: Announced
  /** Pins that lack at least k + 1 copies. */
  readonly #small: number[][] = []
  readonly #large: number[][] = []
  readonly #isSettled: boolean
  /** The last pins with fewer copies than fit for every pin. */
  readonly #last: readonly number[]

  constructor(pins: Pins, announced: Announced) {
    this.#pins = pins
    this.#announced = announced
    let missing = 0
    const few: number[] = []
    for (let at = 0; at < pins.sizes.length; at++) {
      const lists = (pins.sizes[at] ?? 0) >= largeBytes ? this.#large : this.#small
      if (this.#copies(at) < Math.floor(announced.level)) few.push(at)
      for (let lack = this.#target(at) - this.#copies(at); lack > 0; lack--) {
        ;(lists[lack - 1] ??= []).push(at)
        missing++
      }
    }
    this.#last = few.length < Math.max(1, pins.sizes.length * settledShare) ? few : []
    this.#isSettled = missing < Math.max(1, pins.sizes.length * settledShare)
  }

  /** Bytes that a follower would still take: free ones, and those of pins of which there are more copies than needed. */
  roomOf({ space, used, pins }: Pick<Own, 'space' | 'used' | 'pins'>): number {
    let surplus = 0
    // Pins that have left the list take space, too, but nobody wants less of the present ones for that.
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
    const room = this.roomOf(own)
    // Whoever has space for everything gets everything in the end, so nobody has to be asked to leave him a part.
    const isForAll = space * budget >= this.#pins.total
    const chanceFor = (size: number) => (isForAll ? 1 : chanceOf(room, this.#roomFor(size)))
    const taken = new Set<number>()
    const dropped = new Set<number>()
    let { used } = own
    let came = 0
    const has = (at: number) => taken.has(at) || (own.has(at) && !dropped.has(at))
    /** Pins of which there are more copies than needed. Each of their holders thinks the same, so only some give way. */
    let spare: number[] | undefined
    const makeRoom = (size: number) => {
      if (used + size <= space) return true
      const isLarge = size >= largeBytes
      spare ??= [...own.pins].filter(at => this.#copies(at) > this.#target(at) && random() < 1 - this.#target(at) / this.#copies(at))
      // Few have room for a large pin, so they give all that others have, too.
      const candidates = isLarge ? [...own.pins].filter(at => !dropped.has(at) && this.#copies(at) > this.#target(at)) : spare
      const going: number[] = []
      let left = used + size
      while (left > space) {
        const at = candidates.pop()
        if (at === undefined) break
        if (dropped.has(at) || this.#size(at) >= largeBytes) continue
        going.push(at)
        left -= this.#size(at)
      }
      if (left > space) return false
      for (const at of going) dropped.add(at)
      used = left - size
      return true
    }
    const take = (at: number) => {
      const size = this.#size(at)
      if (has(at) || dropped.has(at) || size > space || came + size > Math.max(bytesMax, size) || isRefused(at) || !makeRoom(size)) return
      taken.add(at)
      used += size
      came += size
    }
    // The rarest first. All is over once enough has come.
    for (const large of this.#large.toReversed())
      for (const at of large ?? []) {
        const size = this.#size(at)
        if (came < bytesMax && room >= size && random() < chanceFor(size)) take(at)
      }
    const chance = chanceFor(1)
    for (const small of this.#small.toReversed())
      for (let at = skipped(chance, random); small && at < small.length && came < bytesMax; at += 1 + skipped(chance, random))
        take(small[at] ?? 0)
    // From the part of the space that is not filled. By his part of all space, on average one takes it.
    const part = Math.min(1, (space * budget) / this.#pins.total) / this.#announced.level
    for (let at = skipped(part, random); at < this.#last.length && came < bytesMax; at += 1 + skipped(part, random)) {
      const pin = this.#last[at] ?? 0
      if (room < this.#size(pin)) take(pin)
    }
    // The announcement may be from before he came, and then nothing seems to be missing.
    if (isForAll) for (let at = 0; at < this.#pins.sizes.length && came < bytesMax; at++) take(at)
    else if (this.#isSettled) this.#fill(own, { used: () => used, came: () => came, take, random })
    return { taken: [...taken], dropped: [...dropped] }
  }

  /** Nearly nothing is missing: whoever has room takes further copies by chance. */
  #fill(
    { space, bytesMax }: Own,
    { used, came, take, random }: { used: () => number; came: () => number; take: (at: number) => void; random: () => number }
  ): void {
    const count = this.#pins.sizes.length
    for (let tries = 0; tries < Math.min(count, fillTriesMax) && used() < space * (budget - 0.02) && came() < bytesMax; tries++) {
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

  /** The room of all followers that a pin of this size fits into. */
  #roomFor(size: number): number {
    const { rooms } = this.#announced
    const k = Math.log2(Math.max(1, size))
    return rooms[Math.ceil(k)] || rooms[Math.floor(k)] || 0
  }
}

/** A follower whose room the publisher does not know yet has a chance like everybody else. */
function chanceOf(room: number, all: number): number {
  return Math.min(0.999999, room / Math.max(room, all, 1))
}

/** How many in a row are left out if each is taken with `chance`. One random number instead of one for each. */
function skipped(chance: number, random: () => number): number {
  return chance <= 0 ? Number.POSITIVE_INFINITY : Math.floor(Math.log(1 - random()) / Math.log(1 - chance))
}
