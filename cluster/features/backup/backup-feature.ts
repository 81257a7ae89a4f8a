/** Backup: saves and restores the agreed state beside the pins, and notices when backups stop. `cli/backup` copies the content. */
import type { BackupApi } from '../../../src/api/backup.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { backupNotes, backupProblems, backupStatus } from './backup-problems.ts'
import { type AgreedBackups, backupTable } from './backup-table.ts'
import { BackupLedger } from './ledger.ts'
import { Reports } from './reports.ts'
import { Restoration, type RestoreParts } from './restore.ts'
import { saveState } from './save.ts'

export interface BackupFeature extends Feature<BackupApi> {
  readonly restoredLists: () => AgreedBackups['lists']
}

export function buildBackup(
  { pinset, storeCheck, agreed, peers, rows, emit }: Core,
  { rules, names, objectionToRow, marks }: Pick<RestoreParts, 'marks' | 'rules' | 'names' | 'objectionToRow'>
): BackupFeature {
  const { capabilities, nowMs } = peers
  const { consensus, requireState, isCutOff } = agreed
  const shared = { consensus, pinset, capabilities, marks, nowMs, requireState, emit }
  const ledger = new BackupLedger(shared)
  const reports = new Reports({ ...shared, ledger, rows })
  return {
    restoredLists: () => pinset.table(backupTable)?.lists ?? null,
    api: {
      async *saveState(options) {
        await storeCheck.passed()
        yield* saveState({ ...shared, ledger, isCutOff }, options)
      },
      restoreState: (page, options) => new Restoration({ ...shared, ledger, rows, rules, names, objectionToRow }, page, options).run(),
      reportBackup: (report, options) => reports.report(report, options),
      expectBackups: (withinMs, options) => reports.expect(withinMs, options)
    },
    health: {
      // The state of a peer that is out of touch may be old.
      problems: ({ consensus: { isReady, isAvailable } }) => (isReady && isAvailable ? backupProblems(shared) : []),
      notes: () => backupNotes(shared),
      overviewFields: () => ({ backup: backupStatus(shared) })
    }
  }
}
