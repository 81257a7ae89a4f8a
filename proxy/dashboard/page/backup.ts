/** The age of the last complete backup. If backups stop or fail, that is among the problems. */

import { durationInWords, formatDateTime, plural, sanitize } from '../../../src/status/format.ts'
import type { BackupStatus } from '../../../src/types.ts'
import { section } from './components.ts'
import { type Child, h } from './dom.ts'

export function backupSection(status: BackupStatus | undefined): Child {
  if (status === undefined) return false
  const { completeAt, ageMs, last, dueAt } = status
  const age =
    completeAt === null || ageMs === null
      ? ['There is no complete backup. ', h('code', 'flotilla backup create'), ' makes one.']
      : ['The last complete backup is ', h('b', durationInWords(ageMs)), ` old: ${formatDateTime(completeAt)}.`]
  const run =
    last?.isComplete && h('small', `${plural(last.pins, 'pin')}, to ${last.target === 'folder' ? 'a folder' : sanitize(last.target)}`)
  return section('Backup', run, h('p', age, last !== null && dueAt === null && ' No further backups are expected.'))
}
