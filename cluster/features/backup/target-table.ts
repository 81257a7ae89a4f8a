/** What the cluster knows of each backup target, by its id. Times are Unix milliseconds. */
import { z } from 'zod'
import type { BackupReport } from '../../../src/types.ts'
import { defineTable } from '../../state/tables/generic-table.ts'

const whole = z.int().nonnegative()

const shape = z.object({
  /** The last run of `create`, also one that failed. */
  last: z.object({ endedAt: whole, durationMs: whole, isComplete: z.boolean(), pins: whole, missingPins: whole, target: z.string() }),
  /** The last run that made a snapshot. */
  saved: z.object({ endedAt: whole, missingPins: whole }).nullable(),
  completeAt: whole.nullable(),
  /** Whether `create` has run on it more than once. */
  isRepeated: z.boolean(),
  /** `null`: as for the whole cluster. */
  expected: z.object({ withinMs: whole, since: whole }).nullable(),
  /** The commands whose last run has failed. Commands and causes are any text, so that a later version can add some. */
  failures: z.array(z.object({ command: z.string(), cause: z.string(), endedAt: whole })),
  damagedSnapshots: whole,
  heldSnapshots: whole
})

export type AgreedTarget = z.infer<typeof shape>

export const targetTable = defineTable({ name: 'backup-targets', value: shape, isInBackup: false, afterEtcdRestore: 'roll back' })

/**
 * The cause for a run that has saved all content, and is still incomplete, because it lacks the private keys. It is kept among the failures,
 * so that peers of 0.8.0 report it too.
 */
export const keysCause = 'keys'

export function runOf({ durationMs, isComplete, pins, missingPins, target, failure }: BackupReport, endedAt: number): AgreedTarget['last'] {
  return { endedAt, durationMs, isComplete: isComplete && missingPins === 0 && failure === undefined, pins, missingPins, target }
}

/** When the last complete backup began. Runs may overlap, so the one that ends last need not be the newest. */
export function completeAtAfter(before: number | null, { isComplete, endedAt, durationMs }: AgreedTarget['last']): number | null {
  return isComplete ? Math.max(before ?? 0, endedAt - durationMs) : before
}

/** Only `create` makes a row, because the target of a check or a prune may hold the backup of another cluster. */
export function withReport(row: AgreedTarget | undefined, report: BackupReport, endedAt: number): AgreedTarget | undefined {
  if (report.command !== undefined) return row && withOutcome(row, report, { cause: report.failure, endedAt })
  const last = runOf(report, endedAt)
  const { isComplete, missingPins } = last
  const failure = report.failure ?? (isComplete || missingPins > 0 ? undefined : keysCause)
  const before = row ?? { saved: null, completeAt: null, expected: null, failures: [], damagedSnapshots: 0, heldSnapshots: 0 }
  const saved = report.failure === undefined ? { endedAt, missingPins } : before.saved
  return withOutcome(
    { ...before, last, saved, isRepeated: row !== undefined, completeAt: completeAtAfter(before.completeAt, last) },
    report,
    { cause: failure, endedAt }
  )
}

function withOutcome(
  row: AgreedTarget,
  report: BackupReport,
  { cause, endedAt }: { readonly cause: string | undefined; readonly endedAt: number }
): AgreedTarget {
  const { command = 'create', damagedSnapshots = row.damagedSnapshots, heldSnapshots = row.heldSnapshots } = report
  const failures = row.failures.filter(failure => failure.command !== command)
  if (cause !== undefined) failures.push({ command, cause, endedAt })
  return { ...row, failures, damagedSnapshots, heldSnapshots }
}
