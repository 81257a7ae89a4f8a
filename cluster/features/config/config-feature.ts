/** Config: settings that are agreed once for all peers, and win over their files. `wiring/live-settings.ts` applies them to the core. */
import type { ConfigApi } from '../../../src/api/config.ts'
import type { AgreedPolicy } from '../../../src/policy.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { Author } from '../../../src/types.ts'
import { hasInvited } from '../../state/tables/invitations.ts'
import type { Table } from '../../state/tables/table.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { ConfigCalls } from './config-calls.ts'
import { ignoredSettings, loginNotes, policyNotes, tooFewMembers } from './config-health.ts'
import { type ConfigReport, configSection, loginFingerprints, type MemberConfig, ownValues } from './config-report.ts'
import { configRow, configTable, type ReadConfig, readConfig, type StoredConfig } from './config-table.ts'
import { LockoutGuard } from './lockout-guard.ts'
import { awaitPolicy } from './policy-wait.ts'

export interface ConfigFeature extends Feature<ConfigApi> {
  readonly policy: AgreedPolicy
  readonly guard: Pick<LockoutGuard, 'checkRevocation'>
  /** Why this author may not restore a row from a backup. */
  readonly objectionToRow: (table: Table, value: unknown, author: Author | undefined) => string | undefined
  readonly awaitPolicy: (options: Parameters<typeof awaitPolicy>[1]) => Promise<void>
}

export function buildConfig(core: Core): ConfigFeature {
  const { clock, log, pinset, network, rows, emit } = core
  const { consensus, engine } = core.agreed
  const { nowMs } = core.peers
  const settings = core.settings.policy
  const { keys } = settings
  const current = cachedConfig(core)
  const policy: AgreedPolicy = () => current().policy
  const { report, worker } = buildReport(core, current)
  const members = () => reportingMembers(core, report())
  const guard = new LockoutGuard({ consensus, pinset, keys, policy, members, nowMs })
  const calls = new ConfigCalls({ consensus, rpc: network, rows, guard, current, members, emit }, settings)
  return {
    api: {
      config: async () => calls.list(),
      changeConfig: (edit, options) => calls.change(edit, options)
    },
    policy,
    guard,
    // The restore has checked the value against the shape of its table.
    objectionToRow: (table, value, author) =>
      table === configTable ? guard.objectionToRestore(readConfig(value as StoredConfig, keys).policy, author) : undefined,
    awaitPolicy: options => awaitPolicy({ consensus, hasState: () => engine.consensus.hasState, clock, log }, options),
    health: {
      sections: [configSection.from(report)],
      problems: ({ peers, answering, checkEach }) => [...checkEach(answering, ignoredSettings), ...tooFewMembers(peers.length, policy())],
      notes: () => [...policyNotes(members(), settings, current().stored), ...loginNotes(members()), ...guard.expiryNotes()]
    },
    start: () => calls.start(),
    workers: [worker]
  }
}

/**
 * Every request reads the policy, so the row is parsed only when it has changed.
 *
 * An invitation contains the secret, so it could neither expire nor be revoked if the secret alone admitted a peer. The first one therefore
 * counts as `admission=invitation` for the cluster. It wins over the files, in which `init` has written `secret`. It is not stored in the row,
 * because a restore would then skip the saved settings, and would carry this one to a cluster that has made no invitation.
 */
function cachedConfig({ pinset, settings }: Core): () => ReadConfig {
  const none: StoredConfig = {}
  const { keys } = settings.policy
  const afterInvitation: StoredConfig = { [keys.admission.path]: 'invitation' }
  let last: { readonly row: StoredConfig; readonly implied: StoredConfig; readonly read: ReadConfig } | undefined
  return () => {
    const row = pinset.table(configTable).get(configRow) ?? none
    const implied = hasInvited(pinset.admission) ? afterInvitation : none
    if (last?.row !== row || last.implied !== implied) last = { row, implied, read: readConfig({ ...implied, ...row }, keys) }
    return last.read
  }
}

/** A worker computes the fingerprints, because their salt is known only once this peer has joined. */
function buildReport({ settings: { policy }, agreed }: Core, current: () => ReadConfig): { report: () => ConfigReport; worker: Worker } {
  const values = ownValues(policy)
  let logins: ConfigReport['logins'] = {}
  return {
    report: () => ({ values, logins, restLogin: policy.restLogin, ignored: current().ignored }),
    worker: {
      name: 'login fingerprints',
      intervalMs: 60_000,
      async work(): Promise<'done'> {
        logins = await loginFingerprints(policy, agreed.consensus.status().clusterId)
        return 'done'
      }
    }
  }
}

/** Members that have not reported yet are left out. */
function reportingMembers({ self, agreed, network, monitor }: Core, own: ConfigReport): readonly MemberConfig[] {
  const members = agreed.consensus.members.flatMap(({ id, name }) => {
    const report = id === self ? own : configSection.of(monitor.of(id)?.report)
    return report === undefined ? [] : { ...report, name: name || id, isAlive: id === self || network.isConnected(id) }
  })
  return members.sort((one, other) => (one.name < other.name ? -1 : 1))
}
