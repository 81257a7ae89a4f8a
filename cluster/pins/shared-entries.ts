/** Has the changes of several calls agreed in one log entry, if they are proposed in the same turn of the event loop. Each change keeps its own outcome. */
import { isFault } from '../../src/errors.ts'
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import { type Share, SharedStep, whenAllAbort } from '../../src/runtime/shared-step.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { OperationResult, PinOperation, SingleChange } from '../state/operations.ts'
import type { Quota } from '../state/tables/tokens.ts'
import { EntrySize, isFull } from './entries.ts'

export interface SharedEntriesParts {
  readonly agree: (operation: PinOperation, options: Abortable) => Promise<{ readonly index: number; readonly result: OperationResult }>
  /** Rows that one entry may write. */
  readonly rowsMax: number
}

/** The changes of one call. They fit into one entry. */
export interface Proposal {
  readonly changes: readonly { readonly operation: SingleChange; readonly before: Pin | undefined }[]
  readonly isRemoval: boolean
  /** It is a condition of the whole entry, which is then not shared. */
  readonly quota: Quota | undefined
}

export interface Agreed {
  readonly index: number
  /** For each change. */
  readonly areDone: readonly boolean[]
}

type Caller = Share<Proposal, Agreed>

export class SharedEntries {
  readonly #parts: SharedEntriesParts
  readonly #step = new SharedStep<Proposal, Agreed>(
    callers => {
      for (const entry of this.#entriesOf(callers)) void this.#propose(entry)
    },
    { spansTurn: true }
  )

  constructor(parts: SharedEntriesParts) {
    this.#parts = parts
  }

  /**
   * An entry is abandoned only if all its callers abort. Until then one that pins gets the outcome in spite of its abort: it would
   * otherwise remove the only copy of an upload whose pin is still to be agreed.
   *
   * @throws as `Pins.agree`
   */
  agree(proposal: Proposal, { signal }: Abortable): Promise<Agreed> {
    const agreed = this.#step.take(proposal, { signal })
    return proposal.isRemoval ? unlessAborted(agreed, signal) : agreed
  }

  /** A transaction of etcd may write a key only once, so the pins of an entry are distinct. */
  *#entriesOf(callers: readonly Caller[]): Iterable<readonly Caller[]> {
    let entry: Caller[] = []
    let size = new EntrySize(this.#parts)
    const cids = new Set<Cid>()
    for (const caller of callers) {
      const { changes, isRemoval, quota } = caller.item
      if (quota !== undefined || caller.signal?.aborted) {
        yield [caller]
        continue
      }
      const own = changes.map(({ operation }) => (operation.type === 'pin' ? operation.pin.cid : operation.cid))
      const fits = entry[0]?.item.isRemoval === isRemoval && !own.some(cid => cids.has(cid)) && size.hasRoomFor(changes)
      if (entry.length > 0 && !fits) {
        yield entry
        entry = []
        size = new EntrySize(this.#parts)
        cids.clear()
      }
      entry.push(caller)
      size.add(changes)
      for (const cid of own) cids.add(cid)
    }
    if (entry.length > 0) yield entry
  }

  /** Never rejects. */
  async #propose(entry: readonly Caller[]): Promise<void> {
    const operations = entry.flatMap(({ item }) => item.changes.map(({ operation }) => operation))
    try {
      using all = whenAllAbort(entry)
      const { index, result } = await this.#parts.agree(combined(operations, entry[0]?.item.quota), { signal: all.signal })
      const areDone = (result.status === 'several' ? result.outcomes : [result.status]).map(status => status === 'done')
      for (const { item, resolve } of entry) resolve({ index, areDone: areDone.splice(0, item.changes.length) })
    } catch (error) {
      // After these errors nothing was applied, and a single change may be the cause.
      const mayBeOfOne = isFault(error, 'invalid') || isFault(error, 'refused') || isFull(error)
      for (const caller of entry)
        if (mayBeOfOne && entry.length > 1) void this.#propose([caller])
        else caller.reject(error)
    }
  }
}

/** A single change lets its holders look it up in Kubo while it is being agreed. */
function combined(operations: readonly SingleChange[], quota: Quota | undefined): PinOperation {
  const [only, another] = operations
  if (only === undefined || another !== undefined) return { type: 'several', operations, call: null, ...(quota && { quota }) }
  return only.type === 'pin' && quota ? { ...only, quota } : only
}
