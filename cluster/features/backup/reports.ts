/** Records how backups end and how often they are expected: for each target, and in one more row for the whole cluster. */
import { backupTargetIdPattern, type ExpectBackupsOptions } from '../../../src/api/backup.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { invalid, refused } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { formatDuration } from '../../../src/text/codec.ts'
import type { BackupReport } from '../../../src/types.ts'
import type { RowWriter } from '../../peers/row-writer.ts'
import { backupTable } from './backup-table.ts'
import type { BackupLedger, LedgerParts } from './ledger.ts'
import { type AgreedTarget, completeAtAfter, runOf, targetTable, withReport } from './target-table.ts'

export interface ReportsParts extends Pick<LedgerParts, 'pinset' | 'nowMs' | 'emit'> {
  readonly ledger: Pick<BackupLedger, 'change'>
  readonly rows: Pick<RowWriter, 'change'>
}

const withinMsMin = 60_000
const withinMsMax = 400 * 86_400_000
/** Beyond this number, a target without a snapshot is forgotten, or else the one with the oldest run. */
export const targetsMax = 64

export class Reports {
  readonly #parts: ReportsParts

  constructor(parts: ReportsParts) {
    this.#parts = parts
  }

  async report(report: BackupReport, { author, signal }: Signed = {}): Promise<void> {
    const { ledger, rows, nowMs, emit } = this.#parts
    const { scope, command, target, targetId } = report
    if (!/^(folder|s3:\/\/[\w.-]{0,63})$/i.test(target)) throw invalid('the target of a backup is "folder", or s3:// and a bucket')
    requireTargetId(targetId)
    if (scope === 'limited' && command === undefined) return
    const last = runOf(report, nowMs())
    if (targetId !== undefined) {
      await rows.change(targetTable, targetId, row => withReport(row, report, last.endedAt), { signal })
      const ranked = this.#latestFirst().toSorted(([, one], [, other]) => Number(one.saved === null) - Number(other.saved === null))
      for (const [id] of ranked.slice(targetsMax)) await rows.change(targetTable, id, () => undefined, { signal })
    }
    if (command !== undefined) return
    await ledger.change(row => ({ ...row, last, completeAt: completeAtAfter(row.completeAt, last) }), { signal })
    emit('backup ended', `${last.isComplete ? 'a complete' : 'an incomplete'} backup has ended`, { author })
  }

  async expect(withinMs: number | null, { targetId, author, signal }: ExpectBackupsOptions & Signed = {}): Promise<void> {
    const { ledger, nowMs, emit } = this.#parts
    if (withinMs !== null && !(withinMs >= withinMsMin && withinMs <= withinMsMax))
      throw invalid('a backup can be expected within a minute at least, and 400 days at most')
    requireTargetId(targetId)
    const since = nowMs()
    const expected = withinMs === null ? null : { withinMs: Math.round(withinMs), since }
    if (targetId === undefined) await ledger.change(row => ({ ...row, expected: expected ?? { withinMs: null, since } }), { signal })
    else if (expected === null) await this.#forget(targetId, { signal })
    else await this.#changeKnown(targetId, row => ({ ...row, expected }), { signal })
    const text = withinMs === null ? 'no backups are expected' : `a backup is expected every ${formatDuration(withinMs)}`
    emit('backups expected', targetId === undefined ? text : `${text} in the target ${targetId}`, { author })
  }

  async #forget(id: string, options: Abortable): Promise<void> {
    const { ledger, pinset } = this.#parts
    await this.#changeKnown(id, () => undefined, options)
    // A failure of the forgotten target would otherwise stay as the last run of the whole cluster.
    const last = this.#latestFirst()[0]?.[1].last
    if (last && pinset.table(backupTable)?.last?.isComplete === false) await ledger.change(row => ({ ...row, last }), options)
  }

  async #changeKnown(id: string, edit: (row: AgreedTarget) => AgreedTarget | undefined, options: Abortable): Promise<void> {
    const { rows } = this.#parts
    if (!(await rows.change(targetTable, id, row => row && edit(row), options)))
      throw refused(`the cluster knows no backup target with the id ${id}: "flotilla health --json" lists those that it knows`)
  }

  #latestFirst(): readonly (readonly [string, AgreedTarget])[] {
    return [...this.#parts.pinset.table(targetTable)].sort(([, one], [, other]) => other.last.endedAt - one.last.endedAt)
  }
}

function requireTargetId(id: string | undefined): void {
  if (id !== undefined && !backupTargetIdPattern.test(id)) throw invalid('the id of a backup target has eight hexadecimal digits')
}
