/**
 * The interfaces between consensus and the state. Raft agrees on a log: it passes committed operations to a `StateMachine`, and gets rows
 * to store. etcd agrees on rows: a `RowMachine` plans which rows an operation changes, and applies the rows that were committed.
 */
import type { Space } from './store/key-spaces.ts'
import type { Row, Rows, WriteOp } from './store/store.ts'

/** Size limit of one operation. It must fit into a message between peers, with a margin. */
export const operationBytesMax = 4 << 20

export interface Operation {
  readonly index: number
  readonly data: Uint8Array
}

/** A change of the state that is about to be stored. */
export interface Step {
  /** Rows to store, in one batch with the applied index. */
  readonly writes: readonly WriteOp[]
  /** Called once reads of the store see these writes, to wake everything that waits for a change. Must neither throw nor wait. */
  readonly committed: () => void
}

export interface Applied extends Step {
  /** One result for each operation, in order. */
  readonly results: readonly Uint8Array[]
  /** Operations that no peer can read. They have a result, and changed nothing. */
  readonly skipped?: readonly { readonly index: number; readonly cause: string }[]
}

/** Adds up the rows of a whole state. */
export interface Tally {
  add(rows: readonly Row[]): void
  /** Why the rows cannot be those that were written; `undefined` if they match their sums. */
  flaw(): string | undefined
}

interface Adopting {
  /** Reads a whole state that is about to replace this one. @returns a function that is called once it has; it must neither throw nor wait */
  adopt(state: Rows): Promise<() => void>
  /** Problems of the state that an administrator has to know, in whole sentences; usually empty. */
  readonly problems?: readonly string[]
}

/** Deterministic: no clock, no randomness, no network. */
export interface StateMachine extends Adopting {
  /**
   * Applies operations in log order, each exactly once. One call at a time. It may read the store, which holds everything applied before.
   */
  apply(operations: readonly Operation[]): Promise<Applied>
  /** Called with an operation that was proposed, so that its effects can be prepared. It may never be applied. */
  expect?(data: Uint8Array): void
  /** As in {@link RowMachine}. A machine without checksums has neither this nor a tally. */
  checksumWrite?: RowMachine['checksumWrite']
  tally?(): Tally
}

/** A precondition of a plan: a row that it has read must be unchanged. */
export type Guard =
  /** Index of the last change of the row; 0: there is none. */
  | { readonly key: Uint8Array; readonly changedAt: number }
  /** `null`: there is none. Used only for rows that never come back to an earlier value. */
  | { readonly key: Uint8Array; readonly value: Uint8Array | null }

/** What an operation would do to the agreed rows. */
export interface Plan {
  readonly guards: readonly Guard[]
  /** At most one for each key. Empty if nothing changes. */
  readonly writes: readonly WriteOp[]
  readonly result: Uint8Array
}

/** A committed row. Derived rows, such as secondary indexes, are not agreed: each peer builds its own. */
export interface AgreedRow {
  readonly key: Uint8Array
  /** `null`: it was deleted. */
  readonly value: Uint8Array | null
  /** Index of the change. */
  readonly index: number
}

/** A row to write back, if the last change of its key still has the index `changedAt`; 0: if there is none. */
export type MissingRow = WriteOp & { readonly type: 'put'; readonly changedAt: number }

export interface Restrictions {
  readonly rows: readonly MissingRow[]
  /** Ids of the peers that must be no members. */
  readonly removed: ReadonlySet<string>
}

export interface RowMachine extends Adopting {
  /** @param index above that of every row applied so far, and not above the one that the change will get */
  plan(data: Uint8Array, index: number): Promise<Plan>
  /** Applies rows in the order in which they were committed. One call at a time. @throws Error for a row that this version cannot read */
  applyRows(rows: readonly AgreedRow[]): Promise<Step>
  /** The row to store with `writes`, which are all that a batch changes in the state. @param index the applied index after the batch */
  checksumWrite(writes: readonly WriteOp[], index: number): Promise<WriteOp>
  /** A new machine on an empty space, to build a whole state there. */
  within(space: Space): Pick<RowMachine, 'applyRows'>
  /** Rows that must not get lost, and that are missing in another state. */
  missingIn(state: Pick<Rows, 'getMany' | 'rows'>): AsyncIterable<readonly MissingRow[]>
  /** Whether the row says who has access. An older version of it must not come back. */
  isAccessRow(key: Uint8Array): boolean
  /** All such rows. They are few enough to fit in memory. */
  accessRows(): Promise<readonly { readonly key: Uint8Array; readonly value: Uint8Array }[]>
  /** What keeps the same peers out of another state as out of this one. @param index of the last change of that state */
  restrictionsFor(state: Pick<Rows, 'rows'>, index: number): Promise<Restrictions>
}
