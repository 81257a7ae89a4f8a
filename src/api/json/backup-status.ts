/** The status of the backups as JSON. It is a part of the overview, so it is not with the calls in `../backup.ts`. */
import type { BackupStatus, BackupTargetStatus } from '../../types.ts'
import { component } from '../descriptions.ts'
import { field, object, optional } from './fields.ts'
import { flag, list, nullable, number, storedText, time, whole } from './values.ts'

export const runFields = {
  durationMs: field('duration_ms', whole),
  isComplete: field('is_complete', flag),
  pins: field('pins', whole),
  missingPins: field('missing_pins', whole),
  target: field('target', storedText)
}

const completeAt = field('complete_at', nullable(time))
const dueAt = field('due', nullable(time))

const targetJson = object<BackupTargetStatus>({
  id: field('id', storedText),
  target: runFields.target,
  completeAt,
  savedAt: field('saved_at', nullable(time)),
  dueAt
})

export const backupStatusJson = object<BackupStatus>({
  completeAt,
  ageMs: field('age_ms', nullable(number)),
  last: field('last', nullable(object<NonNullable<BackupStatus['last']>>({ endedAt: field('ended', time), ...runFields }))),
  dueAt,
  targets: optional('targets', list(targetJson))
})
component(backupStatusJson, 'BackupStatus', 'The backups of the whole cluster.', {
  complete_at: 'when the last complete one began; `null` if there was none',
  age_ms: 'the time since then',
  last: 'the last run, complete or not',
  due: 'when the next backup is overdue; `null` if none is expected',
  targets: 'the same for each target; `saved_at` is the end of its last snapshot, complete or not'
})
