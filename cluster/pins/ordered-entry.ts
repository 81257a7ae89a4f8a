/** Decides changes of pins in their order, and has them agreed in one log entry, up to the first that is refused. */
import type { Scoped } from '../../src/api/call-options.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Turn } from '../../src/runtime/turn.ts'
import type { Pin } from '../../src/types.ts'
import type { SingleChange } from '../state/operations.ts'
import type { Quota } from '../state/tables/tokens.ts'
import { entryMax, inEntries, isFull } from './entries.ts'
import type { Addition, PinHooks } from './pin-hooks.ts'
import type { SharedEntries } from './shared-entries.ts'

export interface OrderedEntryParts {
  readonly entries: Pick<SharedEntries, 'agree'>
  readonly readBarrier: (options: Abortable) => Promise<void>
  readonly hooks: () => Pick<PinHooks, 'quotas'>
  /** Rows that one entry may write. */
  readonly rowsMax: number
}

/** The changes of one batch are of one call, so they have one scope, and are all removals or none. */
export interface Change<Answer> extends Scoped, Abortable {
  readonly turn: Turn | undefined
  readonly isRemoval: boolean
  /** Reads the pin as it is now. @throws ClusterError if the change is not possible */
  decide(): Promise<Decision<Answer>>
}

export interface Decision<Answer> {
  /** `null` if the pin needs no change. */
  readonly operation: SingleChange | null
  readonly before: Pin | undefined
  readonly addition?: Addition | undefined
  /** Called when only the agreement is left. */
  readonly onChecked?: (() => void) | undefined
  /** The result for the caller, once the operation was applied at `index`. */
  readonly answer: (index: number) => Answer
}

/** `overtaken` is a conflict after which a later change of the entry was applied. */
export type Outcome<Answer> =
  | { readonly status: 'done' | 'conflict' | 'overtaken'; readonly decision: Decision<Answer>; readonly index: number }
  | { readonly status: 'failed'; readonly error: unknown }

type Proposal<Answer> = Decision<Answer> & { readonly operation: SingleChange }

/** An `AgreeBatch`: it returns at least the outcome of the first change, or throws its error. */
export async function agreeInOrder<Answer>(
  parts: OrderedEntryParts,
  changes: readonly Change<Answer>[]
): Promise<readonly Outcome<Answer>[]> {
  const call = changes[0] as Change<Answer> // no batch is empty
  const taken = changes.slice(0, entryMax)
  // If this peer lags, it would learn too late that a pin is gone, when the removals behind it are agreed.
  if (call.isRemoval && taken.length > 1) await parts.readBarrier({ signal: call.signal })
  const proposals: Proposal<Answer>[] = []
  let last: Outcome<Answer> | undefined
  for (const change of taken) {
    try {
      const decision = await change.decide()
      const { operation, before } = decision
      if (operation === null) last = { status: 'done', decision, index: before?.version ?? 0 }
      else proposals.push({ ...decision, operation })
    } catch (error) {
      last = { status: 'failed', error }
    }
    if (last) break
  }
  const [entry] = inEntries(proposals, { rowsMax: parts.rowsMax })
  const outcomes = entry ? await agreeWithinQuota(parts, entry, call) : []
  return last && outcomes.length === proposals.length ? [...outcomes, last] : outcomes
}

/** The entry ends before the first change that the quota refuses. That one is checked again in the next batch. */
async function agreeWithinQuota<Answer>(
  parts: OrderedEntryParts,
  entry: readonly Proposal<Answer>[],
  call: Change<Answer>
): Promise<readonly Outcome<Answer>[]> {
  const { scope, signal } = call
  const additions = entry.flatMap(({ addition }) => addition ?? [])
  using permit = scope && additions.length > 0 ? await parts.hooks().quotas.enter(scope, additions, { signal }) : undefined
  const refusalOf = ({ addition }: Proposal<Answer>) => addition && permit?.refusals[additions.indexOf(addition)]
  const refused = entry.find(refusalOf)
  if (refused !== undefined && refused === entry[0]) throw refusalOf(refused)
  const allowed = refused ? entry.slice(0, entry.indexOf(refused)) : entry
  for (const { onChecked } of allowed) onChecked?.()
  try {
    return await propose(parts, allowed, { call, quota: permit?.quota })
  } catch (error) {
    // A full etcd takes only deletions, so a later change must not fail the first.
    if (!isFull(error) || allowed.length === 1) throw error
    return await propose(parts, allowed.slice(0, 1), { call, quota: permit?.quota })
  }
}

async function propose<Answer>(
  { entries }: OrderedEntryParts,
  entry: readonly Proposal<Answer>[],
  { call, quota }: { readonly call: Change<Answer>; readonly quota: Quota | undefined }
): Promise<readonly Outcome<Answer>[]> {
  // A pin that may be dropped can only be rolled back if its outcome is known.
  const isAbortable = call.isRemoval || (entry.length === 1 && call.turn?.isFirst !== false)
  if (!isAbortable) call.signal?.throwIfAborted()
  const proposal = { changes: entry, isRemoval: call.isRemoval, quota }
  const { index, areDone } = await entries.agree(proposal, { signal: isAbortable ? call.signal : undefined })
  const lastDone = areDone.lastIndexOf(true)
  return entry.map((decision, at) => {
    const status = areDone[at] ? 'done' : at < lastDone ? 'overtaken' : 'conflict'
    return { status, decision, index }
  })
}
