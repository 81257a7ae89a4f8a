/** The agreed settings, as they are stored. */
import { z } from 'zod'
import { areValidFactors, type Policy, type PolicyKey, type PolicyKeys } from '../../../src/policy.ts'
import { defineTable } from '../../state/tables/generic-table.ts'

/** Texts by their paths in `service.json`. The table accepts any, so that later versions can add keys and values. */
export type StoredConfig = Readonly<Record<string, string>>

export const configTable = defineTable<StoredConfig>({
  name: 'config',
  value: z.record(z.string(), z.string()),
  isInBackup: true,
  afterEtcdRestore: 'put back the latest rows',
  // One key that was set before the restore must not cost the others, such as `require_token`. The secret of this cluster may be in invitations
  // that were revoked, so no backup makes it admit peers.
  restoredRow(own, saved) {
    const added = Object.entries(saved).filter(
      ([path, text]) => own?.[path] === undefined && `${path}=${text}` !== 'flotilla.admission=secret'
    )
    return added.length === 0 ? own : { ...own, ...Object.fromEntries(added) }
  }
})

/** All keys share one row, so that they are checked and changed together. */
export const configRow = 'settings'

export interface ReadConfig {
  readonly stored: StoredConfig
  readonly policy: Partial<Policy>
  /** The stored keys that this version does not know, or whose values it does not accept. The file applies for them. */
  readonly ignored: readonly string[]
}

export function readConfig(stored: StoredConfig, keys: PolicyKeys): ReadConfig {
  const known = Object.entries<PolicyKey<unknown>>(keys)
  const values = known.map(([name, { path, kind }]) => [name, stored[path] === undefined ? undefined : kind.fromText(stored[path])])
  const read: Partial<Policy> = Object.fromEntries(values.filter(([, value]) => value !== undefined))
  const { replicationMin = 0, replicationMax = 0, ...withoutFactors } = read
  const policy = areValidFactors(replicationMin, replicationMax) ? read : withoutFactors
  const applied = known.filter(([name]) => name in policy).map(([, { path }]) => path)
  return { stored, policy, ignored: Object.keys(stored).filter(path => !applied.includes(path)) }
}
