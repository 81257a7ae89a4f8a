/** Detects, for each target, that backups have stopped, failed, are incomplete or damaged. A cluster that never made one has no problem. */

import { defaultBackupWithinMs } from '../../../src/api/backup.ts'
import { counted } from '../../../src/text/counted.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { BackupFailure, BackupStatus } from '../../../src/types.ts'
import { type DetectedProblem, detected } from '../../health/problem.ts'
import { type AgreedBackups, backupTable } from './backup-table.ts'
import type { LedgerParts } from './ledger.ts'
import { type AgreedTarget, keysCause, targetTable } from './target-table.ts'

type Parts = Pick<LedgerParts, 'pinset' | 'nowMs'>

interface WatchedTarget extends AgreedTarget {
  readonly id: string
  /** For messages. */
  readonly name: string
  readonly dueAt: number | null
}

const seeOutput = 'its output says why'
const causes: ReadonlyMap<string, string> = new Map<BackupFailure, string>([
  ['full', 'the target is full'],
  ['denied', 'the target refuses access'],
  ['unreadable', 'the target cannot be read'],
  ['empty', 'the target is suddenly empty, so check that its disk is mounted'],
  ['passphrase', 'the passphrase is not that of the earlier snapshots'],
  ['unrecorded', 'it found damage, but could not mark it in the target for repair']
])

export function backupStatus(parts: Parts): BackupStatus {
  const { expected = null, completeAt = null, last = null } = parts.pinset.table(backupTable) ?? {}
  const ageMs = completeAt === null ? null : Math.max(0, parts.nowMs() - completeAt)
  const targets = watchedTargets(parts).map(({ id, last: { target }, completeAt, saved, dueAt }) => ({
    id,
    target,
    completeAt,
    savedAt: saved?.endedAt ?? null,
    dueAt
  }))
  return { completeAt, ageMs, last, dueAt: dueAfter(last, expected), ...(targets.length > 0 && { targets }) }
}

export function backupProblems(parts: Parts): readonly DetectedProblem[] {
  const [status, targets, nowMs] = [backupStatus(parts), watchedTargets(parts), parts.nowMs()]
  const ofTargets = targets.flatMap(target => [...targetProblems(target, nowMs)])
  const hasAllRuns = [...parts.pinset.table(targetTable).values()].some(({ last }) => last.endedAt >= (status.last?.endedAt ?? 0))
  if (hasAllRuns && targets.length > 0) return ofTargets
  // STORED(0.3.0): the runs that it recorded name no target.
  return [...clusterProblems(status, nowMs), ...ofTargets]
}

export function backupNotes(parts: Parts): readonly string[] {
  const advice = 'If the pins were removed on purpose, "flotilla backup prune TARGET --remove ID" frees the space'
  return watchedTargets(parts)
    .filter(({ heldSnapshots }) => heldSnapshots > 0)
    .map(
      ({ name, heldSnapshots }) =>
        `The backup in ${name} keeps ${counted(heldSnapshots, 'snapshot')} from before a large drop of pins. ${advice}.`
    )
}

/** A target that never got a snapshot may be a typing mistake, so it counts only as long as runs keep trying it. */
function watchedTargets({ pinset, nowMs }: Parts): readonly WatchedTarget[] {
  const common = pinset.table(backupTable)?.expected ?? null
  const rows = pinset.table(targetTable)
  const lastCompleteAt = Math.max(0, ...rows.values().map(({ completeAt }) => completeAt ?? 0))
  const all = Array.from(rows, ([id, row]) => {
    const name = `the target ${id} (${row.last.target})`
    const dueAt = dueAfter(row.saved ?? row.last, row.expected ?? common)
    // A disk that was used once, or a folder for each date, is not expected again while backups go on elsewhere.
    const isSuperseded = !row.isRepeated && row.expected === null && lastCompleteAt > row.last.endedAt
    return { ...row, id, name, dueAt: isSuperseded && nowMs() > (dueAt ?? 0) ? null : dueAt }
  })
  return all.filter(({ saved, dueAt }) => saved !== null || nowMs() <= (dueAt ?? 0)).sort((one, other) => (one.id < other.id ? -1 : 1))
}

function dueAfter(run: { readonly endedAt: number } | null, expected: AgreedBackups['expected']): number | null {
  const withinMs = expected === null ? defaultBackupWithinMs : expected.withinMs
  const since = Math.max(run?.endedAt ?? 0, expected?.since ?? 0)
  return withinMs === null || since === 0 ? null : since + withinMs
}

/** Each condition is a problem of its own, so that one which lasts does not keep the next from being announced. */
function* targetProblems(target: WatchedTarget, nowMs: number): Iterable<DetectedProblem> {
  const { id, name, saved, dueAt, damagedSnapshots: snapshots } = target
  const attributes = { about: id, urgency: 'act' } as const
  if (snapshots > 0) {
    const what = `The backup in ${name} has ${counted(snapshots, 'damaged snapshot')}`
    const advice = [
      'the next backup repairs what the cluster still has',
      'If damage stays, "flotilla backup check TARGET" names it, and a prune with --remove gives a snapshot up'
    ]
    yield detected('backup-damaged', { ...attributes, figures: { snapshots } }, what, ...advice)
  }
  if (dueAt === null) return
  yield* failedRuns(target)
  if (saved === null) return
  const { endedAt, missingPins: pins } = saved
  if (nowMs > dueAt) {
    const what = `No backup has reached ${name} since ${second(endedAt)}`
    const advice = `If its backups are rarer, or it is retired, say so with "flotilla backup expect <duration|never> --target ${id}"`
    yield detected('backups-stopped', attributes, what, 'check the job that runs "flotilla backup create TARGET"', advice)
  }
  if (pins > 0) {
    const what = `The backup of ${second(endedAt)} in ${name} lacks the content of ${counted(pins, 'pin')}`
    yield detected('backup-incomplete', { ...attributes, figures: { pins } }, what, seeOutput, lastComplete(target))
  } else if (target.failures.some(({ cause }) => cause === keysCause)) {
    const what = `The backup of ${second(endedAt)} in ${name} lacks the private keys, so a restore would lose the IPNS names`
    yield detected(
      'backup-incomplete',
      { ...attributes, figures: { pins } },
      what,
      'give "flotilla backup create TARGET" a --passphrase-file'
    )
  }
}

/** While `create` fails, the other commands mostly fail for the same reason, and are not reported. */
function failedRuns({ id, name, completeAt, ...target }: WatchedTarget): readonly DetectedProblem[] {
  const failures = target.failures.filter(({ cause }) => cause !== keysCause)
  const ofCreate = failures.filter(({ command }) => command === 'create')
  return (ofCreate.length > 0 ? ofCreate : failures).map(({ command, cause, endedAt }) => {
    const what = `The ${command === 'create' ? 'backup' : command} of ${second(endedAt)} in ${name} has failed`
    const advice = [
      causes.get(cause) ?? seeOutput,
      command === 'create' ? lastComplete({ completeAt }) : `The next ${command} that succeeds, with --host or FLOTILLA_HOST, ends this`,
      `If the target is retired, run "flotilla backup expect never --target ${id}"`
    ]
    return detected('backup-failed', { about: `${id} ${command}`, urgency: 'act' }, what, ...advice)
  })
}

function clusterProblems({ completeAt, last, dueAt }: BackupStatus, nowMs: number): readonly DetectedProblem[] {
  if (dueAt === null) return []
  const complete = lastComplete({ completeAt })
  if (nowMs > dueAt) {
    const what = last === null ? 'No backup was made in the expected time' : `No backup has ended since ${second(last.endedAt)}`
    const advice = [
      'check the job that runs "flotilla backup create TARGET"',
      ...(last?.isComplete === false ? [complete] : []),
      'If backups are rarer, or have ended on purpose, say so with "flotilla backup expect <duration|never>"'
    ]
    return [detected('backups-stopped', { urgency: 'act' }, what, ...advice)]
  }
  if (last === null || last.isComplete) return []
  const { missingPins: pins, endedAt } = last
  const what = `The backup of ${second(endedAt)} ${pins === 0 ? 'has failed' : `lacks the content of ${counted(pins, 'pin')}`}`
  return [detected('backup-incomplete', { urgency: 'act', figures: { pins } }, what, seeOutput, complete)]
}

function lastComplete({ completeAt }: Pick<BackupStatus, 'completeAt'>): string {
  return completeAt === null ? 'There is no complete backup' : `The last complete one is from ${second(completeAt)}`
}

function second(ms: number): string {
  return formatTime(ms - (ms % 1_000))
}
