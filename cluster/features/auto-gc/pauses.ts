/**
 * The reasons for which a member must not collect garbage by itself: each stands for blocks without a pin that may still be needed.
 * This is pure. Times are Unix milliseconds.
 */
import type { ProblemCode } from '../../../src/problem-codes.ts'
import type { PeerId, Problem } from '../../../src/types.ts'
import { briefMs, doubtMsOf, type Fullness, hourMs } from './grace-rule.ts'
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
  readonly fullness: Fullness
  /** A mass removal whose pins are not in the trash. `waitedMs`: for how long such removals have held up a collection that was due. */
  readonly unlistedRemoval: { readonly last: number; readonly waitedMs: number } | undefined
  /** When a call last stored blocks that the peer cannot list, or the present time while a long one runs. */
  readonly unknownUploadAt: number | undefined
  /** When a customer last stored blocks before this peer started. They get their minute even on a nearly full member. */
  readonly provisionalAt?: number | undefined
  /** The last `flotilla recover`. */
  readonly recoveredAt: number | undefined
}

/** Time to find out which pins only the lost peers knew, and to pin them again. */
const recoveryMs = 7 * 24 * hourMs
/** Mass removals that go on for longer are routine work. */
const massRemovalWaitMs = 24 * hourMs
/** Time to find the missing blocks of lost pins, without which a collection cannot tell the blocks below them from garbage. */
const lostMs = 24 * hourMs
/** A pause that was lifted further in the future than this was lifted by a wrong clock. */
const clockSkewMs = 60_000

const storedReason = 'an upload or a restore has stored blocks that it may pin later'

interface ProblemRule {
  readonly reason: string
  /** It pauses only the members that it is about. */
  readonly isOfMember?: true
  /** The longest pause. A problem about single pins has one, because a collection keeps the blocks that those are known to need. */
  readonly limitMs?: (fullness: Fullness) => number
}

const lostMsOf = ({ isOutOfRoom }: Fullness): number => (isOutOfRoom ? 0 : lostMs)

const problemRules: Partial<Record<ProblemCode, ProblemRule>> = {
  'holders-unreachable': { reason: 'the holders of some pins do not answer', limitMs: doubtMsOf },
  'pins-lost-everywhere': { reason: 'some pins have no complete copy', limitMs: lostMsOf },
  'pins-lost': { reason: 'lost copies are being fetched again', isOfMember: true, limitMs: lostMsOf },
  'pins-unreadable': { reason: 'some copies cannot be read', isOfMember: true, limitMs: lostMsOf },
  'state-differs': { reason: 'the peers differ in what is pinned' },
  'log-entry-skipped': { reason: 'a damaged change of the pins was skipped' },
  'kubo-shared': { reason: 'the Kubo also gets the uploads of another peer', isOfMember: true }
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
  const { self, problems, fullness, unlistedRemoval, unknownUploadAt, provisionalAt, recoveredAt } = facts
  const ofProblems = problems.flatMap(({ code, since, peers }) => {
    const rule = problemRules[code]
    if (rule === undefined || (rule.isOfMember && !peers.includes(self))) return []
    const limitMs = rule.limitMs?.(fullness)
    return limitMs === 0 ? [] : { reason: rule.reason, since, until: limitMs === undefined ? null : since + limitMs }
  })
  const isRemovalAwaited = unlistedRemoval !== undefined && unlistedRemoval.waitedMs < massRemovalWaitMs
  return [
    ...ofProblems,
    ...(isRemovalAwaited ? [{ reason: 'a mass removal may have to be undone', since: unlistedRemoval.last, until: null }] : []),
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
