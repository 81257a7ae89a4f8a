/**
 * The reasons for which a member must not collect garbage by itself: each stands for blocks without a pin that may still be needed.
 * This is pure. Times are Unix milliseconds.
 */
import type { ProblemCode } from '../../../src/problem-codes.ts'
import type { PeerId, Problem } from '../../../src/types.ts'
import { briefMs, hourMs } from './grace-rule.ts'
import type { OperatorDecision } from './pause-table.ts'

export interface Pause {
  /** Follows "because". */
  readonly reason: string
  /** When its cause last occurred. */
  readonly since: number
  /** `null` if it lasts as long as its cause. */
  readonly until: number | null
}

export interface PauseFacts {
  readonly self: PeerId
  readonly problems: readonly Pick<Problem, 'code' | 'since' | 'peers'>[]
  /** Those whose content is at risk. `waitedMs`: for how long its author has kept this member from a collection that was due. */
  readonly massRemovals: readonly { readonly last: number; readonly waitedMs: number }[]
  /** When a call last stored blocks that the peer cannot list, or the present time while a long one runs. */
  readonly unknownUploadAt: number | undefined
  /** When a customer last stored blocks before this peer started. They get their minute even on a nearly full member. */
  readonly provisionalAt?: number | undefined
  /** The last `flotilla recover`. */
  readonly recoveredAt: number | undefined
}

/** Time to find out which pins only the lost peers knew, and to pin them again. */
const recoveryMs = 7 * 24 * hourMs
/** One mass removal is reported for this long. An author who keeps making them is doing routine work. */
export const massRemovalWaitMs = 24 * hourMs
/** A pause that was lifted further in the future than this was lifted by a wrong clock. */
const clockSkewMs = 60_000

const storedReason = 'an upload or a restore has stored blocks that it may pin later'

/** Any Kubo may have the last blocks of such pins. */
const clusterProblems: Partial<Record<ProblemCode, string>> = {
  'pins-lost-everywhere': 'some pins have no complete copy',
  'holders-unreachable': 'the holders of some pins do not answer',
  'state-differs': 'the peers differ in what is pinned',
  'log-entry-skipped': 'a damaged change of the pins was skipped'
}
/** These pause only the members that they are about. */
const memberProblems: Partial<Record<ProblemCode, string>> = {
  'pins-lost': 'lost copies are being fetched again',
  'pins-unreadable': 'some copies cannot be read',
  'kubo-shared': 'the Kubo also gets the uploads of another peer'
}

/** The pause that an operator has set, if it lasts. */
export function operatorPause(decision: OperatorDecision | undefined, nowMs: number): readonly Pause[] {
  const pause = decision?.pause
  if (!pause || hasEnded(pause, nowMs)) return []
  return [{ ...pause, reason: `an operator has asked for it${pause.reason && ` (${pause.reason})`}` }]
}

/** Whether a pause that the cluster keeps by itself has neither ended nor been lifted. */
export function isInForce(pause: Pause, decision: OperatorDecision | undefined, nowMs: number): boolean {
  const { resumedAt = 0 } = decision ?? {}
  const isLifted = pause.since < resumedAt && resumedAt <= nowMs + clockSkewMs
  return !isLifted && !hasEnded(pause, nowMs)
}

/** The pauses that the cluster keeps by itself, also those that are no longer {@link isInForce}. */
export function automaticPausesOf(facts: PauseFacts): readonly Pause[] {
  const { self, problems, massRemovals, unknownUploadAt, provisionalAt, recoveredAt } = facts
  const ofProblems = problems.flatMap(({ code, since, peers }) => {
    const reason = clusterProblems[code] ?? (peers.includes(self) ? memberProblems[code] : undefined)
    return reason === undefined ? [] : { reason, since, until: null }
  })
  const ofRemovals = massRemovals
    .filter(({ waitedMs }) => waitedMs < massRemovalWaitMs)
    .map(({ last }) => ({ reason: 'a mass removal may have to be undone', since: last, until: null }))
  return [
    ...ofProblems,
    ...ofRemovals,
    ...timed('the cluster was recovered from a lost majority', recoveredAt, recoveryMs),
    ...timed(storedReason, unknownUploadAt, hourMs),
    ...timed(storedReason, provisionalAt, briefMs)
  ]
}

function timed(reason: string, since: number | undefined, ms: number): readonly Pause[] {
  return since === undefined ? [] : [{ reason, since, until: since + ms }]
}

function hasEnded({ until }: Pause, nowMs: number): boolean {
  return until !== null && until <= nowMs
}
