/** The one list of features. Every peer runs all of them, because every peer must apply every change of the agreed state. */

import type { Table } from '../state/tables/table.ts'
import type { Core } from '../wiring/core.ts'
import type { Hooks } from '../wiring/hooks.ts'
import { buildAdvice } from './advice/advice-feature.ts'
import { buildAutoGc } from './auto-gc/auto-gc-feature.ts'
import { pauseTable } from './auto-gc/pause-table.ts'
import { buildBackup } from './backup/backup-feature.ts'
import { backupTable } from './backup/backup-table.ts'
import { targetTable } from './backup/target-table.ts'
import { autoBalanceTable } from './balance/auto-balance-table.ts'
import { buildBalance } from './balance/balance-feature.ts'
import { balanceTable } from './balance/balance-table.ts'
import { buildBlockIndex } from './block-index/block-index-feature.ts'
import { buildCapacity } from './capacity/capacity-feature.ts'
import { buildConfig } from './config/config-feature.ts'
import { configTable } from './config/config-table.ts'
import { buildCustomers } from './customers/customers-feature.ts'
import { buildExpiry } from './expiry/expiry-feature.ts'
import { buildFeed } from './feed/feed-feature.ts'
import { buildFollowers } from './followers/followers-feature.ts'
import { publicationTable } from './followers/publication-table.ts'
import { buildGateway } from './gateway/gateway-feature.ts'
import { buildIpns } from './ipns/ipns-feature.ts'
import { buildLocalContent } from './local-content/local-content-feature.ts'
import { nameTable } from './names/name-table.ts'
import { buildNames } from './names/names-feature.ts'
import { removedNameTable } from './names/removed-names.ts'
import { buildSearch } from './search/search-feature.ts'
import { denyTable } from './takedown/deny-table.ts'
import { buildTakedown } from './takedown/takedown-feature.ts'
import { buildTrash } from './trash/trash-feature.ts'

/** The agreed tables of all features. The list is static, because a stopped peer applies its log without building any feature. */
export const tables: readonly Table[] = [
  publicationTable,
  denyTable,
  nameTable,
  backupTable,
  balanceTable,
  targetTable,
  removedNameTable,
  configTable,
  pauseTable,
  autoBalanceTable
]

/** Builds each feature after those that it needs. */
export function buildFeatures(core: Core) {
  const advice = buildAdvice(core)
  const capacity = buildCapacity(core)
  const config = buildConfig(core)
  const search = buildSearch(core)
  const feed = buildFeed(core)
  const balance = buildBalance(core, config)
  const trash = buildTrash(core)
  const autoGc = buildAutoGc(core, { trash, isWanted: balance.wantsCollection })
  const blockIndex = buildBlockIndex(core)
  const takedown = buildTakedown(core, { blockIndex, trash })
  const denials = takedown.hook
  const ipns = buildIpns(core)
  const names = buildNames(core, { ipns, denials, trash })
  const gateway = buildGateway(core, { blockIndex, names, denials })
  const expiry = buildExpiry(core)
  const customers = buildCustomers(core, { config, names, expiry })
  const backup = buildBackup(core, {
    rules: takedown.rules,
    names: names.names,
    objectionToRow: config.objectionToRow,
    marks: balance.marks
  })
  const followers = buildFollowers(core, { ipns, restoredLists: backup.restoredLists })
  const localContent = buildLocalContent(core, followers)

  const all = [
    advice,
    capacity,
    search,
    feed,
    balance,
    trash,
    autoGc,
    blockIndex,
    takedown,
    ipns,
    followers,
    names,
    gateway,
    expiry,
    customers,
    backup,
    localContent,
    config
  ] as const
  const hooks: Hooks = {
    denials,
    policy: config.policy,
    quotas: customers.hook,
    trash: trash.hook,
    balance: balance.hook,
    locate: blockIndex.locate,
    suspendAutoGc: autoGc.suspendAutoGc,
    ...names.hooks
  }
  return {
    all,
    hooks,
    accessTo: customers.accessTo,
    content: gateway.content,
    awaitPolicy: config.awaitPolicy,
    noteCertificate: expiry.noteCertificate
  }
}
