/** Gives pins the holders that they lack, many in one entry of the log. */
import { batches } from '../../src/runtime/batches.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { findMax } from '../copies/endpoints.ts'
import type { CopyVerifier } from '../copies/verify.ts'
import { asPresent, type Candidate, canTake, placementOf, relocate } from '../placement/allocator.ts'
import type { PinOperation } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import { agreeSeveral, inEntries } from './bulk-changes.ts'
import { withHolders } from './holders.ts'
import type { Pins } from './pins.ts'

export interface RelocatorParts {
  readonly pins: Pick<Pins, 'agree'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly verifier: Pick<CopyVerifier, 'among'>
  /** All members, as placement sees them. */
  readonly candidates: () => readonly Candidate[]
  /** Whether every member has the capability `changes`. */
  readonly canBatch: () => boolean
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
}

export interface Relocated {
  readonly before: Pin
  readonly after: Pin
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

  async #plan(cids: readonly Cid[], { cause = 'gone', cheap, signal }: RelocateOptions): Promise<readonly Relocated[]> {
    const { pinset, verifier } = this.#parts
    signal?.throwIfAborted()
    const pins = (await Promise.all(cids.map(cid => pinset.get(cid)))).filter(pin => pin !== undefined)
    const candidates = cause === 'gone' ? this.#parts.candidates().map(asPresent) : this.#parts.candidates()
    const holdersOf = (pin: Pin, preferred: readonly PeerId[] = []): readonly PeerId[] =>
      relocate(placementOf(pin, candidates, preferred), { isFilling: cause === 'filling' })
    const planned = pins.map(pin => ({ pin, holders: holdersOf(pin) })).filter(({ pin, holders }) => holders !== pin.allocations)

    // Peers that already have a copy are preferred: nothing has to be fetched, and it may be the only one.
    const takers = candidates.filter(canTake).map(({ id }) => id)
    const choices = planned.map(({ pin }) => [pin, takers.filter(id => !pin.allocations.includes(id))] as const)
    const having = await verifier.among(new Map(choices.filter(([{ cid }, free]) => free.length > 1 && !cheap?.has(cid))), { signal })
    return planned.map(({ pin, holders }) => {
      const preferred = having.get(pin.cid)
      return { before: pin, after: withHolders(pin, preferred ? holdersOf(pin, preferred) : holders) }
    })
  }

  /** Yields each change once it is agreed. @returns the pins that were changed by others meanwhile */
  async *agree(planned: readonly Relocated[], { signal }: Abortable): AsyncGenerator<Relocated, readonly Cid[]> {
    const { pins, pinset, canBatch, rowsMax } = this.#parts
    const changes = planned.map(({ before, after }) => ({
      before,
      operation: { type: 'pin', pin: after, basedOn: before.version } as const
    }))
    const agree = async (operation: PinOperation) => (await pins.agree(operation, { signal })).result
    const conflicts: Cid[] = []
    for (const entry of inEntries(changes, { rowsMax })) {
      const operations = entry.map(({ operation }) => operation)
      const outcomes = await agreeSeveral({ type: 'several', operations, call: null }, { canBatch: entry.length > 1 && canBatch(), agree })
      for (const [at, { before }] of entry.entries()) {
        const after = outcomes[at] === 'done' ? await pinset.get(before.cid) : null
        if (after === null) conflicts.push(before.cid)
        else if (after !== undefined) yield { before, after }
      }
    }
    return conflicts
  }
}
