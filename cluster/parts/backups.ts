/** Builds the calls for backups. */
import type { ClusterApi } from '../../src/api.ts'
import { Ledger } from '../content/backups/ledger.ts'
import { Restoration, type RestoreParts } from '../content/backups/restore.ts'
import { saveState } from '../content/backups/save.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type BackupsParts = Pick<ClusterApi, 'saveState' | 'restoreState' | 'reportBackup' | 'expectBackups'>

export function buildBackups(
  { pinset, agreed, emit }: Core,
  { features, nowMs }: PeersParts,
  { rules, names }: Pick<RestoreParts, 'rules' | 'names'>
): BackupsParts {
  const { consensus, requireState } = agreed
  const shared = { consensus, pinset, features, nowMs, requireState, emit }
  const ledger = new Ledger(shared)
  return {
    saveState: options => saveState({ ...shared, ledger }, options),
    restoreState: (page, options) => new Restoration({ ...shared, ledger, rules, names }, page, options).run(),
    reportBackup: (report, options) => ledger.report(report, options),
    expectBackups: (withinMs, options) => ledger.expect(withinMs, options)
  }
}
