/**
 * The rule that says which blocks without a pin are garbage. This is pure. Times are Unix milliseconds.
 *
 * Each entry has a grace period. A pin that is agreed before that period ends may link to its blocks, and nobody can tell until the pin
 * has a complete copy. So the entry stays beyond its period while such a pin makes progress, and for {@link doubtMsOf} afterwards.
 */
import type { Cause, GraceEntry } from '../../space/grace-periods.ts'

/** A reason to keep every entry whose grace period lasted until `since` or longer. */
export interface Claim {
  readonly since: number
  /** The prefix of a customer. On a nearly full member, the claim covers only that customer's entries. */
  readonly owner?: string | undefined
}

export interface Fullness {
  readonly isNearlyFull: boolean
  /** The member is about to refuse uploads. See `isOutOfRoom` in `gc-decision.ts`. */
  readonly isOutOfRoom: boolean
}

export interface GraceSituation {
  /** When the search for pins without a complete copy began. It may have missed later ones. */
  readonly searchedAt: number
  readonly claims: readonly Claim[]
  readonly isNearlyFull: boolean
}

export const hourMs = 3_600_000
/** Time for a client to pin what it has just stored. */
export const briefMs = 60_000
const doubtMs = { withRoom: hourMs, nearlyFull: 60_000 } as const

/** For how long after its last progress a pin without a complete copy keeps the blocks that it only may need. */
export function doubtMsOf({ isNearlyFull, isOutOfRoom }: Fullness): number {
  if (isOutOfRoom) return 0
  return isNearlyFull ? doubtMs.nearlyFull : doubtMs.withRoom
}

export function graceMsOf(cause: Cause, isNearlyFull: boolean): number {
  if (cause === 'stored') return hourMs
  if (cause === 'provisional') return isNearlyFull ? briefMs : hourMs
  return 0
}

export function isKept({ cause, since, owner }: GraceEntry, { searchedAt, claims, isNearlyFull }: GraceSituation): boolean {
  const until = since + graceMsOf(cause, isNearlyFull)
  if (until >= searchedAt) return true
  // A member with room also waits for a client that removes the old version first, and then pins the new one.
  if (!isNearlyFull) return claims.some(claim => claim.since <= since + hourMs)
  return claims.some(claim => claim.since <= until && (claim.owner === undefined || isRelated(claim.owner, owner)))
}

/** The claim that may cover blocks which no entry names. A collection has to wait for it, because it cannot leave them out. */
export function claimOnUnknown<Found extends Claim>(
  { cause, since }: Pick<GraceEntry, 'cause' | 'since'>,
  { claims, isNearlyFull }: { readonly claims: readonly Found[]; readonly isNearlyFull: boolean }
): Found | undefined {
  return mayStopCollections(cause, isNearlyFull) ? claims.find(claim => claim.since <= since + graceMsOf(cause, isNearlyFull)) : undefined
}

/** Whether unknown blocks of this cause keep a member from collecting. */
export function mayStopCollections(cause: Cause, isNearlyFull: boolean): boolean {
  return !isNearlyFull || cause === 'stored' || cause === 'removed'
}

/** One prefix may lie under another. */
function isRelated(prefix: string, other: string | undefined): boolean {
  return other !== undefined && (prefix.startsWith(other) || other.startsWith(prefix))
}
