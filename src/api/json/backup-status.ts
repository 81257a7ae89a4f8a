/** The status of the backups as JSON. It is a part of the overview, so it is not with the calls in `../backup.ts`. */
import type { BackupStatus } from '../../types.ts'
import { component } from '../descriptions.ts'
import { field, object } from './fields.ts'
import { flag, nullable, number, storedText, time, whole } from './values.ts'

export const runFields = {
  durationMs: field('duration_ms', whole),
  isComplete: field('is_complete', flag),
  pins: field('pins', whole),
  missingPins: field('missing_pins', whole),
  target: field('target', storedText)
}

export const backupStatusJson = object<BackupStatus>({
  completeAt: field('complete_at', nullable(time)),
  ageMs: field('age_ms', nullable(number)),
  last: field('last', nullable(object<NonNullable<BackupStatus['last']>>({ endedAt: field('ended', time), ...runFields }))),
  dueAt: field('due', nullable(time))
})
component(backupStatusJson, 'BackupStatus', 'The backups of the whole cluster.', {
  complete_at: 'when the last complete one began; `null` if there was none',
  age_ms: 'the time since then',
  last: 'the last run, complete or not',
  due: 'from then on, backups count as stopped; `null` if none is expected'
})
