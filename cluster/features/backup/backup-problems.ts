/** Detects that backups have stopped, or that the last one was incomplete. A cluster that never made one has neither problem. */

import { defaultBackupWithinMs } from '../../../src/api/backup.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { BackupStatus } from '../../../src/types.ts'
import { type DetectedProblem, detected } from '../../health/problem.ts'
import type { AgreedBackups } from './backup-table.ts'

export function backupStatus(row: AgreedBackups | null, nowMs: number): BackupStatus {
  const { expected = null, completeAt = null, last = null } = row ?? {}
  const withinMs = expected === null ? defaultBackupWithinMs : expected.withinMs
  const since = Math.max(last?.endedAt ?? 0, expected?.since ?? 0)
  const ageMs = completeAt === null ? null : Math.max(0, nowMs - completeAt)
  const dueAt = withinMs === null || since === 0 ? null : since + withinMs
  return { completeAt, ageMs, last, dueAt }
}

export function backupProblems({ completeAt, last, dueAt }: BackupStatus, nowMs: number): readonly DetectedProblem[] {
  if (dueAt === null) return []
  const second = (ms: number) => formatTime(ms - (ms % 1_000))
  const complete = completeAt === null ? 'There is no complete backup' : `The last complete one is from ${second(completeAt)}`
  if (nowMs > dueAt) {
    const what = last === null ? 'No backup was made in the expected time' : `No backup has ended since ${second(last.endedAt)}`
    const advice = [
      'check the job that runs "flotilla backup create"',
      ...(last?.isComplete === false ? [complete] : []),
      'If backups are rarer, or have ended on purpose, say so with "flotilla backup expect <duration|never>"'
    ]
    return [detected('backups-stopped', { urgency: 'act' }, what, ...advice)]
  }
  if (last === null || last.isComplete) return []
  const { missingPins: pins, endedAt } = last
  const what = `The backup of ${second(endedAt)} ${pins === 0 ? 'has failed' : `lacks the content of ${pins} ${pins === 1 ? 'pin' : 'pins'}`}`
  return [detected('backup-incomplete', { urgency: 'act', figures: { pins } }, what, 'its output says why', complete)]
}
