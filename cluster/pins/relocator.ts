/** Gives pins the holders that they lack, many in one entry of the log. */
import { batches } from '../../src/runtime/batches.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { findMax } from '../copies/endpoints.ts'
import type { CopyVerifier } from '../copies/verify.ts'
import { asPresent, type Candidate, canTake, placementOf, relocate } from '../placement/allocator.ts'
import { afterFetching, asTargets, type CopySize, hasRoomFor } from '../placement/room.ts'
import type { PinOperation } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import { agreeSeveral } from './bulk-changes.ts'
import { inEntries } from './entries.ts'
import { withHolders } from './holders.ts'
import type { Pins } from './pins.ts'

export interface RelocatorParts {
  readonly pins: Pick<Pins, 'agree'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly verifier: Pick<CopyVerifier, 'among'>
  /** All members, as placement sees them. */
  readonly candidates: () => readonly Candidate[]
  /** Rows that one change may write. */
  readonly rowsMax: number
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
}

export interface RelocateOptions extends Abortable {
  /**
   * `gone`, the default: a holder is not a member or is leaving, or there are fewer than the minimum. `lost` also replaces holders that are
   * lost or drained. `filling` gives pins as many holders as their maximum allows.
   */
  readonly cause?: 'gone' | 'lost' | 'filling'
  /** Pins that are fetched sooner than the other members are asked whether they already have them. */
  readonly cheap?: ReadonlySet<Cid>
  /** With it, a pin goes only where it fits before moves stop. Without it, a pin that has no such place goes to any member that is not full. */
  readonly room?: {
    /** All members, with the space that earlier moves leave. */
    readonly members: () => readonly Candidate[]
    readonly sizeOf: (cid: Cid) => CopySize | undefined
  }
}

export interface Relocated {
  readonly before: Pin
  readonly after: Pin
}

export interface SizedPin extends CopySize {
  readonly pin: Pin
}

/** Another call may change a pin after it was read. Its move is then decided again, at most this often in all. */
const attemptsMax = 8

export class Relocator {
  readonly #parts: RelocatorParts

  constructor(parts: RelocatorParts) {
    this.#parts = parts
  }

  /**
   * Pins that need no other holders stay as they are, and so does one that others keep changing.
   *
   * @returns the moves, each as soon as it is agreed, because a later one may fail
   * @throws ClusterError as `Pins.pin`
   */
  async *relocate(cids: readonly Cid[], options: RelocateOptions = {}): AsyncIterable<Relocated> {
    this.#parts.requireState()
    for await (const batch of batches(new Set(cids), findMax)) {
      let open: readonly Cid[] = batch
      for (let attempt = 1; open.length > 0 && attempt <= attemptsMax; attempt++)
        open = yield* this.agree(await this.#plan(open, options), options)
    }
  }

  async #plan(cids: readonly Cid[], { cause = 'gone', cheap, room, signal }: RelocateOptions): Promise<readonly Relocated[]> {
    const { pinset } = this.#parts
    signal?.throwIfAborted()
    const pins = (await Promise.all(cids.map(cid => pinset.get(cid)))).filter(pin => pin !== undefined)
    let members = (room?.members ?? this.#parts.candidates)()
    if (cause === 'gone') members = members.map(asPresent)
    const holdersOf = (pin: Pin, targets: readonly Candidate[], having: readonly PeerId[] = []): readonly PeerId[] =>
      relocate(placementOf(pin, targets, having), { isFilling: cause === 'filling' })
    const moving = pins.filter(pin => holdersOf(pin, members) !== pin.allocations).map(pin => ({ ...room?.sizeOf(pin.cid), pin }))

    // Peers that already have a copy are preferred: nothing has to be fetched, and it may be the only one.
    const costly = moving.filter(({ pin }) => !cheap?.has(pin.cid))
    const otherCopies = await this.findOtherCopies(costly, { signal })
    const planned: Relocated[] = []
    for (const { pin, bytes, missingBytes } of moving) {
      const found = otherCopies.get(pin.cid) ?? []
      const copy = { bytes, missingBytes, having: [...pin.allocations, ...found] }
      const targets = asTargets(members, copy)
      let holders = holdersOf(pin, targets, found)
      // A peer must be removable even if the others have reached the threshold at which moves stop. Those with room still come first.
      if (!room) holders = holdersOf(pin, members, [...found, ...holders.filter(id => targets.some(one => one.id === id && canTake(one)))])
      if (holders === pin.allocations) continue
      planned.push({ before: pin, after: withHolders(pin, holders) })
      members = afterFetching(members, holders, copy)
    }
    return planned
  }

  /**
   * For each pin, the members that could become holders and may have a copy. They are not asked if the answer would change nothing.
   * @param pins at most `findMax`
   */
  findOtherCopies(pins: readonly SizedPin[], options: Abortable): Promise<ReadonlyMap<Cid, readonly PeerId[]>> {
    const { verifier, candidates } = this.#parts
    const takers = candidates().filter(member => asTargets([member], { having: [member.id] }).every(canTake))
    const asked = new Map<Pin, readonly PeerId[]>()
    for (const { pin, bytes } of pins) {
      const others = takers.filter(({ id }) => !pin.allocations.includes(id))
      const hasNoChoice = others.length <= 1 && others.every(member => hasRoomFor(member, { bytes }))
      if (!hasNoChoice)
        asked.set(
          pin,
          others.map(({ id }) => id)
        )
    }
    return verifier.among(asked, options)
  }

  /** Yields each change once it is agreed. @returns the pins that were changed by others meanwhile */
  async *agree(planned: readonly Relocated[], { signal }: Abortable): AsyncGenerator<Relocated, readonly Cid[]> {
    const { pins, pinset, rowsMax } = this.#parts
    const changes = planned.map(({ before, after }) => ({
      before,
      operation: { type: 'pin', pin: after, basedOn: before.version } as const
    }))
    const agree = async (operation: PinOperation) => (await pins.agree(operation, { signal })).result
    const conflicts: Cid[] = []
    for (const entry of inEntries(changes, { rowsMax })) {
      const operations = entry.map(({ operation }) => operation)
      const [first, second] = operations
      const outcomes =
        first && !second ? [(await agree(first)).status] : await agreeSeveral({ type: 'several', operations, call: null }, agree)
      for (const [at, { before }] of entry.entries()) {
        const after = outcomes[at] === 'done' ? await pinset.get(before.cid) : null
        if (after === null) conflicts.push(before.cid)
        else if (after !== undefined) yield { before, after }
      }
    }
    return conflicts
  }
}
