/** When a member collects garbage by itself, unless it is paused. This is pure. Times are on one monotonic clock. */
import { nextBackoff } from '../../../src/runtime/backoff.ts'
import type { PeerId } from '../../../src/types.ts'
import { hasReached, type ReportedSpace, roomUntil } from '../../reports/member-space.ts'
import type { GcTimeouts } from '../../space/gc-guard.ts'
import { collectingMax } from '../../space/repositories.ts'
import type { Fullness } from './grace-rule.ts'

/** A member's last attempt to collect. */
export interface GcAttempt {
  readonly endMs: number
  readonly tookMs: number
  /** At its end. */
  readonly space: ReportedSpace
  /** The wait for the next attempt if nothing changes. 0 if this one has freed much. */
  readonly backoffMs: number
  /** The reason for that wait. */
  readonly backoff?: keyof typeof backoffs
  /** Failed attempts in a row, with this one. */
  readonly failures: number
  /** Whether the content of removed pins still takes space. */
  readonly hasRemovedContent?: boolean
  /** Attempts that have given up such content since the member last had room. */
  readonly releases?: number
  /** It was to give up such content, and has failed. */
  readonly wasReleaseInVain?: boolean
}

export interface GcSituation {
  readonly nowMs: number
  readonly space: ReportedSpace
  /** What running pins will take. It is not part of the free space. */
  readonly promisedBytes?: number
  readonly last: GcAttempt | undefined
  /** The copies that its Kubo has. */
  readonly copies: number
  /** The copies that have become garbage since the last attempt began. */
  readonly unpins: number
  /** Whether pins were removed since then. Their copies are no garbage yet. */
  readonly hasRemovals?: boolean
  /** A balance needs the space of its garbage, so the member collects although it may have room. */
  readonly isWanted?: boolean
}

/** A member that collects, or is about to. Of two claims, the earlier one wins. */
export interface GcClaim {
  readonly peer: PeerId
  /** Unix milliseconds. */
  readonly claimedAt: number
}

interface Backoff {
  readonly minMs: number
  readonly maxMs: number
  readonly nearlyFullMsMax?: number
}

/** After an attempt a member rests this many times as long, unless it is filling up. So it collects a tenth of the time at most. */
const restFactor = 9
/** Shares of the total space: a collection that frees less has freed little, and less growth is no reason for another. */
const littleShare = 0.05
const growthShareMin = 0.01
/** A collection reads all pins, so a few unpins among very many are worth one only when space is running out. */
const unpinShareMin = 0.01
/** By the outcome of an attempt. Each doubles while that outcome repeats. Blocks that were kept become garbage by themselves. */
const backoffs = {
  little: { minMs: 60_000, maxMs: 86_400_000 },
  keeping: { minMs: 5_000, maxMs: 600_000, nearlyFullMsMax: 60_000 },
  failure: { minMs: 2_000, maxMs: 600_000 }
} as const
/**
 * Free shares of the total space. Removed content is given up well before `nearly full`, so that it raises no alarm, even if uploads go on
 * until the collection has begun.
 */
const freeShares = { tight: 0.15, afterRelease: 0.2 } as const
/** Removed pins may share most of their blocks with others, so an attempt that has freed too little is followed by a larger one. */
const releaseFactor = 4
const releasesMax = 20
const drain = { minMs: 5_000, maxMs: 600_000 } as const

export function isCollectionDue(situation: GcSituation): boolean {
  const { nowMs, space, last, copies, unpins, isWanted = false } = situation
  const isShort = hasReached('short', space)
  if (!isShort && !isWanted) return false
  if (last === undefined || (isShort && hasFilledUp(last.space, space))) return true
  const mustRelease = bytesToRelease(situation) > 0
  if (mustRelease && last.hasRemovedContent && last.failures === 0) return true
  const restedMs = nowMs - last.endMs
  if (restedMs < restFactor * last.tookMs) return false
  const hasNewGarbage = isWanted || mustRelease || (unpins > 0 && (unpins >= unpinShareMin * copies || hasReached('nearly full', space)))
  return restedMs >= last.backoffMs || (hasNewGarbage && last.failures === 0)
}

/**
 * How much of the content of removed pins the next attempt gives up. That is nothing unless the member is nearly full, or its space is
 * tight and still filling up. A member's first attempt takes the other garbage.
 */
export function bytesToRelease({ space, last, hasRemovals }: Pick<GcSituation, 'space' | 'last' | 'hasRemovals'>): number {
  if (last === undefined || !(last.hasRemovedContent || hasRemovals) || !isTight(space)) return 0
  if (!hasReached('nearly full', space) && !hasFilledUp(last.space, space) && !last.wasReleaseInVain) return 0
  const lackingBytes = freeShares.afterRelease * totalOf(space) - (space.freeBytes ?? 0)
  return Math.max(1, lackingBytes) * releaseFactor ** Math.min(last.releases ?? 0, releasesMax)
}

/**
 * Whether the member has only the last room left, which a few uploads use up. What running pins will take does not count: a new version is
 * promised its whole size at first, and must not cost itself the blocks that it shares with the old one.
 */
export function isOutOfRoom({ space, promisedBytes = 0 }: Pick<GcSituation, 'space' | 'promisedBytes'>): boolean {
  return (roomUntil('moves stop', space) ?? 1) + promisedBytes <= 0
}

/** How full the next attempt takes the member to be. What pins only may need goes last, after an attempt that has kept it. */
export function fullnessOf(situation: Pick<GcSituation, 'space' | 'promisedBytes' | 'last'>): Fullness {
  const { space, last } = situation
  const wasOutOfRoom = last !== undefined && hasReached('moves stop', last.space)
  return { isNearlyFull: hasReached('nearly full', space), isOutOfRoom: wasOutOfRoom && isOutOfRoom(situation) }
}

/**
 * As many members collect at a time as for `flotilla ipfs gc`. One whose space is tight need not wait for a slow one, but never takes
 * the last member away from clients.
 * @param members those that answer
 */
export function hasTurn(own: GcClaim, others: readonly GcClaim[], { members, space }: { members: number; space: ReportedSpace }): boolean {
  const isAhead = ({ peer, claimedAt }: GcClaim) => claimedAt < own.claimedAt || (claimedAt === own.claimedAt && peer < own.peer)
  const limit = collectingMax(members) + (isTight(space) && members > 2 ? 1 : 0)
  return others.filter(isAhead).length < limit
}

/** How long the next attempt waits for running uploads, and then for fetches. Long ones need long waits, which others would notice. */
export function drainMsAfter(last: GcAttempt | undefined): number {
  return Math.min(drain.maxMs, drain.minMs * 2 ** (last?.failures ?? 0))
}

/** What the next attempt does not give way to. A member with room gives way to all work, and a nearly full one does so once. */
export function overridesAfter(last: GcAttempt | undefined, space: ReportedSpace): GcTimeouts['overrides'] {
  if (!hasReached('nearly full', space) || (last?.failures ?? 0) === 0) return undefined
  return drainMsAfter(last) === drain.maxMs ? 'uploads of customers' : 'fetches'
}

interface GcOutcome extends Pick<GcAttempt, 'endMs' | 'tookMs' | 'space' | 'wasReleaseInVain'> {
  /** The space at its start. */
  readonly before: ReportedSpace
  readonly hasFailed: boolean
  /** Whether it has kept blocks that may be garbage soon. */
  readonly hasKept?: boolean
  /** Whether it has kept the content of removed pins. That does not count for `hasKept`, because it stays for a day. */
  readonly hasKeptRemoved?: boolean
  /** Whether it has given up such content, or has failed because the list of it did not fit on the disk. */
  readonly hasReleased?: boolean
}

export function attemptAfter(last: GcAttempt | undefined, outcome: GcOutcome): GcAttempt {
  const { before, hasFailed, hasKept, hasKeptRemoved = false, hasReleased = false, ...ended } = outcome
  const hasRemovedContent = hasKeptRemoved || (hasFailed && last?.hasRemovedContent === true)
  const releases = isTight(ended.space) ? (last?.releases ?? 0) + Number(hasReleased) : 0
  const attempt = { ...ended, hasRemovedContent, releases }
  const freedBytes = (attempt.space.freeBytes ?? 0) - (before.freeBytes ?? 0)
  const failures = hasFailed ? (last?.failures ?? 0) + 1 : 0
  if (!hasFailed && freedBytes >= littleShare * totalOf(before)) return { ...attempt, backoffMs: 0, failures }
  const backoff = hasFailed ? 'failure' : hasKept ? 'keeping' : 'little'
  const { minMs, maxMs, nearlyFullMsMax = maxMs }: Backoff = backoffs[backoff]
  const earlierMs = last?.backoff === backoff ? last.backoffMs : 0
  const backoffMs = Math.max(minMs, nextBackoff(earlierMs, hasReached('nearly full', attempt.space) ? nearlyFullMsMax : maxMs))
  return { ...attempt, backoff, backoffMs, failures }
}

/**
 * Whether half of the room until the next threshold is gone, or the space has become tight. So attempts come closer together as a member
 * fills up, and its garbage is deleted before `health` calls it nearly full.
 */
function hasFilledUp(then: ReportedSpace, now: ReportedSpace): boolean {
  const grownBytes = (then.freeBytes ?? 0) - (now.freeBytes ?? 0)
  if (grownBytes < growthShareMin * totalOf(now)) return false
  const threshold = hasReached('nearly full', then) ? 'moves stop' : 'nearly full'
  return grownBytes >= (roomUntil(threshold, then) ?? 0) / 2 || (isTight(now) && !isTight(then))
}

function isTight(space: ReportedSpace): boolean {
  return hasReached('moves stop', space) || (space.freeBytes ?? Number.POSITIVE_INFINITY) <= freeShares.tight * totalOf(space)
}

function totalOf({ maxBytes = 0, totalBytes = maxBytes }: ReportedSpace): number {
  return totalBytes
}
