/** Turns committed entries into changes of the state: in order, each once, in one batch with the index up to which they are applied. */
import type { Raft } from '../../raft/raft.ts'
import type { Entry } from '../../raft/types.ts'
import type { Applied, Operation, StateMachine } from '../../state/state-machine.ts'
import type { Space } from '../../state/store/key-spaces.ts'
import type { WriteOp } from '../../state/store/store.ts'
import type { Outcome } from '../proposals/outcomes.ts'
import { type Sessions, type Stamp, unstamp } from '../proposals/sessions.ts'
import { markerWrites } from './marker.ts'
import type { LogStorage } from './storage.ts'

/**
 * Limits of one step, which applies one entry at least. They bound memory, and the time in which the peer does nothing else. Small steps
 * also keep short-lived objects out of V8's old generation.
 */
const entriesMax = 1_000
const bytesMax = 16 << 10

export interface Step {
  /** Index of the last entry of this step. */
  readonly index: number
  readonly writes: readonly WriteOp[]
  /** Every operation with its outcome, for the proposals that wait for them. */
  readonly outcomes: readonly { readonly stamp: Stamp; readonly outcome: Outcome }[]
  readonly skipped: NonNullable<Applied['skipped']>
  /** Call it once reads of the store see the writes, and before the next step. */
  readonly committed: () => void
}

interface NewOperation {
  readonly stamp: Stamp
  readonly operation: Operation
}

export interface ApplierParts {
  readonly machine: Pick<StateMachine, 'apply' | 'checksumWrite'>
  readonly sessions: Sessions
  readonly storage: LogStorage
  readonly state: { readonly current: Pick<Space, 'writes'> }
  readonly raft: Pick<Raft, 'cached' | 'termAt'>
}

const nothing = new Uint8Array()

export class Applier {
  readonly #parts: ApplierParts

  constructor(parts: ApplierParts) {
    this.#parts = parts
  }

  /**
   * Applies at least one entry from `from` on, and at most up to `to`. Nothing is stored yet.
   *
   * @throws Error if the log or an operation cannot be read: the peer cannot go on
   */
  async step(from: number, to: number): Promise<Step> {
    const { machine, sessions, state } = this.#parts
    const entries = await this.#entries(from, Math.min(to, from + entriesMax - 1))
    const { fresh, duplicates } = this.#admit(entries)
    const { applied, outcomes } = await this.#apply(fresh)
    for (const { stamp, outcome } of outcomes) sessions.record(stamp, outcome)
    const index = from + entries.length - 1
    const writes = [...applied.writes, ...sessions.writes(), ...markerWrites(entries)]
    if (machine.checksumWrite) writes.push(await machine.checksumWrite(writes, index))
    return {
      index,
      writes: state.current.writes(writes),
      outcomes: [...outcomes, ...duplicates],
      skipped: applied.skipped ?? [],
      committed: applied.committed
    }
  }

  #admit(entries: readonly Entry[]): { fresh: NewOperation[]; duplicates: { stamp: Stamp; outcome: Outcome }[] } {
    const fresh: NewOperation[] = []
    const duplicates: { stamp: Stamp; outcome: Outcome }[] = []
    for (const entry of entries) {
      if (entry.type !== 'normal') continue
      const { stamp, operation } = unstamp(entry.data)
      const admission = this.#parts.sessions.admit(stamp, entry.index)
      if (admission === 'new') fresh.push({ stamp, operation: { index: entry.index, data: operation } })
      // If the original has no outcome yet, it is in this step, and its outcome also answers the duplicate.
      else if (admission !== 'running' && admission !== null) duplicates.push({ stamp, outcome: admission })
    }
    return { fresh, duplicates }
  }

  async #apply(fresh: readonly NewOperation[]): Promise<{ applied: Applied; outcomes: { stamp: Stamp; outcome: Outcome }[] }> {
    // Empty operations are fences, or read barriers of older versions. They change nothing.
    const real = fresh.filter(({ operation }) => operation.data.length > 0).map(({ operation }) => operation)
    const applied = real.length === 0 ? nothingApplied : await this.#parts.machine.apply(real)
    let next = 0
    const outcomes = fresh.map(({ stamp, operation: { index, data } }) => {
      const result = data.length > 0 ? applied.results[next++] : nothing
      if (result === undefined) throw new Error('the state machine answers every operation')
      return { stamp, outcome: { index, result } }
    })
    return { applied, outcomes }
  }

  /** Entries from memory if `from` is there, else from disk. */
  async #entries(from: number, to: number): Promise<readonly Entry[]> {
    const { raft, storage } = this.#parts
    const recent: Entry[] = []
    for (let index = from, bytes = 0; index <= to && bytes < bytesMax; index++) {
      const entry = raft.cached(index)
      if (entry === undefined) break
      recent.push(entry)
      if (entry.type === 'normal') bytes += entry.data.length
    }
    if (recent.length > 0) return recent
    const stored = await storage.read(from, to, bytesMax)
    // The write in progress may be replacing entries that are still on disk. The terms in the core show which ones.
    const replaced = stored.findIndex(({ index, term }) => raft.termAt(index) !== term)
    if (replaced === 0) throw new Error(`entry ${from} on disk is not the one that was agreed`)
    return replaced === -1 ? stored : stored.slice(0, replaced)
  }
}

const nothingApplied: Applied = { writes: [], results: [], committed: () => {} }

/**
 * Whether this peer has caught up after a start. Its log may end in entries that were acknowledged to clients and are not in the state
 * yet. Only a leader can say which of them are committed. Until they are applied or replaced, reads of this peer would be outdated.
 */
export class CatchUp {
  #tail = 0
  #isDone = false
  readonly #done = Promise.withResolvers<void>()

  get isDone(): boolean {
    return this.#isDone
  }

  /** Resolves once this peer has caught up; never without a leader. */
  get done(): Promise<void> {
    return this.#done.promise
  }

  /** @param tail index of the last entry in the log at the start */
  begin(tail: number): void {
    this.#tail = tail
  }

  /**
   * @param lastIndex of the log now; lower than `tail` if a leader has replaced the end
   * @returns true once: when this peer has just caught up
   */
  check(applied: number, lastIndex: () => number): boolean {
    if (this.#isDone || applied < Math.min(this.#tail, lastIndex())) return false
    this.#isDone = true
    this.#done.resolve()
    return true
  }
}
