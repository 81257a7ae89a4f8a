/** Builds the calls for backups. */
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import type { Core } from '../../parts/core.ts'
import type { PeersParts } from '../../parts/peers.ts'
import { Ledger } from './ledger.ts'
import { Restoration, type RestoreParts } from './restore.ts'
import { saveState } from './save.ts'

export type BackupsParts = Pick<ClusterApi, 'saveState' | 'restoreState' | 'reportBackup' | 'expectBackups'>

export function buildBackups(
  { pinset, agreed, emit }: Core,
  { capabilities, nowMs }: PeersParts,
  { rules, names }: Pick<RestoreParts, 'rules' | 'names'>
): BackupsParts {
  const { consensus, requireState } = agreed
  const shared = { consensus, pinset, capabilities, nowMs, requireState, emit }
  const ledger = new Ledger(shared)
  return {
    saveState: options => saveState({ ...shared, ledger }, options),
    restoreState: (page, options) => new Restoration({ ...shared, ledger, rules, names }, page, options).run(),
    reportBackup: (report, options) => ledger.report(report, options),
    expectBackups: (withinMs, options) => ledger.expect(withinMs, options)
  }
}
