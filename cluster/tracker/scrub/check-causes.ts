/** Why blocks are checked in the background, and what each cause may take. A cause is also a worker's name in the log and the metrics. */

export interface CauseRules {
  /** The causes that are at work divide the budget in proportion to their weights. `null`: the checks run at full speed. */
  readonly weight: number | null
  /** Checks that run side by side, so that a small site does not wait days for an archive. */
  readonly runningMax: number
  /** Checks in the queue, including the running ones. */
  readonly queuedMax: number
}

/** The most urgent cause comes first. The first two know of a bad block, whose repair cannot begin before the check has found it. */
export const checkCauses = {
  'unrecorded damage': { weight: null, runningMax: 4, queuedMax: 1_000 },
  'reported damage': { weight: null, runningMax: 2, queuedMax: 1_000 },
  'check after a start': { weight: 4, runningMax: 1, queuedMax: 1 },
  'failed reads': { weight: 2, runningMax: 1, queuedMax: 100 },
  'check after an update': { weight: 2, runningMax: 4, queuedMax: 1_000 },
  'scan of stored updates': { weight: 1, runningMax: 1, queuedMax: 1 },
  'postponed checks': { weight: 1, runningMax: 1, queuedMax: 1 },
  scrubber: { weight: 1, runningMax: 1, queuedMax: 1 }
} as const satisfies Record<string, CauseRules>

export type CheckCause = keyof typeof checkCauses
