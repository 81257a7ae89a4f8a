/**
 * Forms the sets in which concurrent uploads and unpins travel. A call to Kubo, a message or a write costs far more than one further root in
 * it, and roots that begin at the same moment share each of them (`src/runtime/shared-step.ts`).
 *
 * A root that arrives while a set of its kind is in flight waits for the end of that set, and begins with all others that have come by
 * then, or once they are many. So a lone call waits for nothing, and sets grow with the load. A set is no transaction: each root has its own checks and outcome,
 * and one that falls behind goes on alone.
 *
 * Between distant members a set spends its time on round trips, not on processors, so there no set waits for another. Nor do pins by CID
 * wait, because that gains nothing: those that arrive together share their entry, and each holder batches them.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { afterMicrotasks } from '../../src/runtime/shared-step.ts'
import type { Cid } from '../../src/types.ts'

export interface PinSetsParts {
  readonly areMembersNear: () => boolean
  readonly clock: Pick<Clock, 'monotonicMs' | 'every'>
}

/** Keeps a set in flight until it is disposed of. */
export interface Membership extends Disposable {
  /** The first root of the set. Small uploads are placed by it, so that they have the same holders. */
  readonly first: Cid
}

type Kind = 'uploads' | 'unpins'

interface PinSet {
  readonly first: Cid
  readonly started: PromiseWithResolvers<void>
  /** The roots whose calls will wait for Kubo only briefly, so that this wait counts as a step of the set. */
  readonly brief: Set<Cid>
  startMs: number
  /** Steps of its roots that have not ended. */
  steps: number
}

/** A set holds up the next one for at most this time after its start. By then, what is left of it has stalled. */
const flightMaxMs = 200
/** A set of this many roots waits for no other. More would save little, and its holders can work beside those of the earlier set. */
const fullSize = 32

export class PinSets {
  readonly #kinds: Readonly<Record<Kind, SetSequence>>

  constructor(parts: PinSetsParts) {
    this.#kinds = { uploads: new SetSequence(parts), unpins: new SetSequence(parts) }
  }

  /** Resolves when the set of the root begins. @param options.isBrief see {@link extendUpload} */
  join(kind: Kind, cid: Cid, { isBrief = false } = {}): Promise<Membership> {
    return this.#kinds[kind].join(cid, isBrief)
  }

  /** Keeps the set of a brief upload in flight while its call waits for the copies. */
  extendUpload(cid: Cid): Disposable | undefined {
    return this.#kinds.uploads.extend(cid)
  }
}

class SetSequence {
  readonly #parts: PinSetsParts
  #latest: PinSet | undefined
  #next: PinSet | undefined
  #timeout: Disposable | undefined

  constructor(parts: PinSetsParts) {
    this.#parts = parts
  }

  async join(cid: Cid, isBrief: boolean): Promise<Membership> {
    const set = this.#next ?? this.#open(cid)
    if (isBrief) set.brief.add(cid)
    const step = this.#beginStep(set)
    if (set.steps === fullSize) afterMicrotasks(() => this.#start(set))
    await set.started.promise
    return step
  }

  extend(cid: Cid): Disposable | undefined {
    return this.#latest?.brief.has(cid) ? this.#beginStep(this.#latest) : undefined
  }

  #open(first: Cid): PinSet {
    const { clock, areMembersNear } = this.#parts
    const set: PinSet = { first, started: Promise.withResolvers(), brief: new Set(), startMs: 0, steps: 0 }
    this.#next = set
    const leftMs = this.#latest?.steps ? this.#latest.startMs + flightMaxMs - clock.monotonicMs() : 0
    if (leftMs > 0 && areMembersNear()) this.#timeout = clock.every(leftMs, () => this.#start(set))
    else afterMicrotasks(() => this.#start(set))
    return set
  }

  #start(set: PinSet): void {
    if (set !== this.#next) return
    this.#timeout?.[Symbol.dispose]()
    this.#next = undefined
    this.#latest = set
    set.startMs = this.#parts.clock.monotonicMs()
    set.started.resolve()
  }

  #beginStep(set: PinSet): Membership {
    set.steps++
    const startNext = (): void => {
      if (set === this.#latest && set.steps === 0 && this.#next) this.#start(this.#next)
    }
    return {
      first: set.first,
      [Symbol.dispose]() {
        // The next step of the root begins within the same turn.
        if (--set.steps === 0) afterMicrotasks(startNext)
      }
    }
  }
}
