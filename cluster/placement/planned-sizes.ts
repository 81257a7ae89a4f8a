/** The bytes in a plan. The holders are asked for the sizes of the first pins that move, and the others count with an average. */
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { PeerId, Pin, PlannedBytes } from '../../src/types.ts'
import type { Candidate } from './allocator.ts'
import { bytesWithoutRoom, type CountedGroup, groupsByKubo, kuboKeyOf, pinsIn, roomForMoves } from './move-estimates.ts'

export interface PlannedSizesParts {
  readonly candidates: readonly Candidate[]
  /** See `sizesAtHolders`. */
  readonly measure: (pins: readonly Pin[], options: Abortable & { readonly isStated: true }) => Promise<readonly (number | null)[]>
}

interface Change {
  readonly added: readonly PeerId[]
  readonly removed: readonly PeerId[]
}

/** Pins whose holders change in the same way, and the first of them. */
interface Batch extends Change {
  readonly pin: Pin
  pins: number
}

/** What one call to a holder may ask for. */
const measuredMax = 200
/** A plan does not wait longer for a sick holder. */
const measureMs = 8_000

export class PlannedSizes {
  readonly #parts: PlannedSizesParts
  /** Each pin that is measured is a batch of its own. These come first. */
  readonly #batches = new Map<string, Batch>()
  /** The size of each member's repository, divided by its pins. */
  readonly #averages = new Map<PeerId, number>()

  constructor(parts: PlannedSizesParts, groups: Iterable<CountedGroup>) {
    this.#parts = parts
    const byKubo = groupsByKubo(groups, parts.candidates)
    for (const member of parts.candidates) {
      const pins = pinsIn(byKubo.get(kuboKeyOf(member)) ?? [])
      if (member.usedBytes !== undefined && pins > 0) this.#averages.set(member.id, member.usedBytes / pins)
    }
  }

  add(pin: Pin, change: Change): void {
    const key = this.#batches.size < measuredMax ? pin.cid : `${pin.allocations} ${change.added} ${change.removed}`
    const batch = this.#batches.get(key) ?? { pin, ...change, pins: 0 }
    batch.pins++
    this.#batches.set(key, batch)
  }

  /** @returns the bytes of each member, or `undefined` if nothing is known of the size of some pins */
  async total({ signal }: Abortable): Promise<ReadonlyMap<PeerId, PlannedBytes> | undefined> {
    const { candidates } = this.#parts
    const batches = await this.#sized({ signal })
    if (batches === undefined) return undefined
    const bytesOf = (id: PeerId, side: keyof Change): number =>
      Math.round(sum(batches.map(batch => (batch[side].includes(id) ? batch.pins * batch.bytesEach : 0))))
    const peers = candidates.map(member => {
      const [gains, room] = [bytesOf(member.id, 'added'), Math.floor(roomForMoves(member))]
      return { id: member.id, gains, losses: bytesOf(member.id, 'removed'), room, overflow: Math.max(0, gains - room) }
    })
    // What overflows one member goes to another, as far as these have room.
    const moves = batches.map(({ pin, added, pins, bytesEach }) => ({ holders: pin.allocations, copies: pins * added.length, bytesEach }))
    const missingShare = Math.min(1, bytesWithoutRoom(moves, candidates) / Math.max(1, sum(peers.map(({ overflow }) => overflow))))
    return new Map(peers.map(({ id, overflow, ...bytes }) => [id, { ...bytes, excess: Math.ceil(overflow * missingShare) }]))
  }

  async #sized({ signal }: Abortable): Promise<readonly (Batch & { readonly bytesEach: number })[] | undefined> {
    const batches = [...this.#batches.values()]
    const sample = batches.slice(0, measuredMax).map(({ pin }) => pin)
    const sizes = await this.#parts
      .measure(sample, { isStated: true, signal: deadline(measureMs, signal) })
      .catch(() => sample.map(() => null))
    signal?.throwIfAborted()
    const known = sizes.flatMap(size => size ?? [])
    const ofSample = known.length > 0 ? [sum(known) / known.length] : []
    const sized = batches.map((batch, at) => {
      // A sample can miss a few huge pins, and a holder's average can be that of many small ones that stay. So the larger counts.
      const ofHolder = [...batch.removed, ...batch.pin.allocations].flatMap(id => this.#averages.get(id) ?? []).slice(0, 1)
      return { ...batch, bytesEach: sizes[at] ?? Math.max(...ofSample, ...ofHolder) }
    })
    return sized.every(({ bytesEach }) => Number.isFinite(bytesEach)) ? sized : undefined
  }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}
