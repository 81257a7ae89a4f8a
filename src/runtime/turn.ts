/** The position of one root among those of a call. The proxy and the cluster share it, so that roots are agreed in batches and in order. */
import { unlessAborted } from './lifetime.ts'

/**
 * Has the first of `changes` agreed, with as many of the next ones as can share its log entry.
 * @returns their outcomes. The other changes are offered again
 * @throws the error of the first change
 */
export type AgreeBatch<Change, Outcome> = (changes: readonly Change[]) => Promise<readonly Outcome[]>

/** The argument is always `false`. It is part of the released type `PinCall`, so it cannot be removed. */
type Settle = (isLeftToKubo: boolean) => Promise<void>

/** What the cluster needs of a root's position. */
export interface Turn {
  /** Aborts with the call, and when the root is dropped. */
  readonly signal?: AbortSignal
  /** All earlier roots have succeeded, so this one can no longer be dropped. */
  readonly isFirst: boolean
  /** Rejects if the call ends before. */
  whenFirst(): Promise<void>
  /** Passes `change` to `agree` once each earlier root is agreed, or is in the same batch. All roots of a call give equivalent functions. */
  join<Change, Outcome>(change: Change, agree: AgreeBatch<Change, Outcome>): Promise<Outcome>
  /** For an upload that is not first: calls `settle` once it is, or once it was dropped and that has been handled. */
  defer(settle: Settle): void
}

interface Joined extends PromiseWithResolvers<unknown> {
  readonly change: unknown
  readonly agree: AgreeBatch<unknown, unknown>
}

/** A turn, with what its root and its window need of it. */
export class RootTurn implements Turn {
  readonly signal: AbortSignal
  isFirst = false
  /** Later roots need not wait for the agreement on this one. */
  hasPassed = false
  /** The change that waits for its outcome. */
  joined: Joined | undefined
  readonly #onChange: () => void
  readonly #first = Promise.withResolvers<void>()
  #undo: (() => Promise<void>) | undefined
  #settle: Settle | undefined

  constructor(signal: AbortSignal, onChange: () => void) {
    this.signal = signal
    this.#onChange = onChange
  }

  whenFirst(): Promise<void> {
    return unlessAborted(this.#first.promise, this.isFirst ? undefined : this.signal)
  }

  join<Change, Outcome>(change: Change, agree: AgreeBatch<Change, Outcome>): Promise<Outcome> {
    // The casts hold, because the roots of one call make changes of one type.
    const joined = { ...Promise.withResolvers(), change, agree: agree as Joined['agree'] }
    this.joined = joined
    this.#onChange()
    return joined.promise as Promise<Outcome>
  }

  defer(settle: Settle): void {
    this.#settle = settle
  }

  /** Call it once the root is agreed, if more work follows. */
  pass(): void {
    this.hasPassed = true
    this.#onChange()
  }

  /** @param undo is called if an earlier root fails. It must wait for a change that is under way, and never reject */
  onDrop(undo: () => Promise<void>): void {
    this.#undo = undo
  }

  async becomeFirst(): Promise<void> {
    this.isFirst = true
    this.#first.resolve()
    await this.#settle?.(false)
  }

  async drop(): Promise<void> {
    await this.#undo?.()
    await this.#settle?.(false)
  }
}
