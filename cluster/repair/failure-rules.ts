/** The one table that says, by cause, what happens to a holder that cannot make its copy. `holder-replacer.ts` applies it. */
import type { Threshold } from '../reports/member-space.ts'

/**
 * | cause | the holder | found by |
 * |---|---|---|
 * | `sick` | or its Kubo has stopped working before the copy of a recent pin was complete | `sick-holders.ts`, or a call that waits |
 * | `failing` | keeps failing, although another member has the content | `failing-copies.ts` |
 * | `full` | has no room for the copy | its own `tracker/space-guard.ts` |
 * | `optional move` | was added only as a better place, and has not completed its copy | `spreader.ts`, or a balance |
 */
export type FailureCause = 'sick' | 'failing' | 'full' | 'optional move'

export interface FailureRule {
  /**
   * - `replace`: another member gets the copy. A chosen peer stays a holder beside its stand-in, and keeps trying.
   * - `give away`: the same, but a chosen peer is taken off too, which stops its fetch. So is a holder that the pin can do without.
   * - `take off`: the pin keeps its other holders, and gets no new one.
   */
  readonly action: 'replace' | 'give away' | 'take off'
  /** A pin that fails everywhere must not go from member to member. It moves {@link movesMax} times in this period, after each request. */
  readonly limitPeriodMs: number | null
  /** For a time, such a move avoids the members that have failed for these causes. After other failures it only prefers other members. */
  readonly backsOffAfter: readonly FailureCause[]
  /** The holder stays if `cluster.disable_repinning` is set. */
  readonly needsRepinning: boolean
  /** A holder in maintenance stays, unless a call waits for the copy. */
  readonly sparesMaintenance: boolean
  /** How far the copy may fill another member. A pin that a client has just made may use the room that is kept for clients. */
  readonly stopsAt: Threshold
}

export const movesMax = 3
const dayMs = 86_400_000
/** A pin that crashes each Kubo which fetches it would do so again on the next day. */
const forEver = Number.POSITIVE_INFINITY

export const failureRules: Readonly<Record<FailureCause, FailureRule>> = {
  sick: { action: 'replace', limitPeriodMs: forEver, backsOffAfter: [], needsRepinning: false, sparesMaintenance: true, stopsAt: 'full' },
  failing: {
    action: 'replace',
    limitPeriodMs: dayMs,
    backsOffAfter: ['failing'],
    needsRepinning: true,
    sparesMaintenance: true,
    stopsAt: 'moves stop'
  },
  full: { action: 'give away', limitPeriodMs: null, backsOffAfter: [], needsRepinning: false, sparesMaintenance: false, stopsAt: 'full' },
  'optional move': {
    action: 'take off',
    limitPeriodMs: null,
    backsOffAfter: ['failing', 'optional move'],
    needsRepinning: false,
    sparesMaintenance: false,
    stopsAt: 'moves stop'
  }
}
