/** The script of ordinary use, in the order in which it runs. */
import { proxyPins, proxyRoutes, proxyUploads, repository, unavailableContent } from './script/ipfs-proxy.ts'
import { members, monitoring, settings, setup } from './script/operation.ts'
import { importsOverPins, pins, scripts, state, trash, uploads } from './script/pins.ts'
import { backups, followers, names, takedowns, tokens } from './script/sharing.ts'
import type { Chapter } from './steps.ts'

export const script: readonly Chapter[] = [
  monitoring,
  settings,
  setup,
  uploads,
  pins,
  trash,
  ...importsOverPins,
  state,
  ...scripts,
  proxyPins,
  proxyUploads,
  ...proxyRoutes,
  repository,
  tokens,
  backups,
  takedowns,
  names,
  followers,
  unavailableContent,
  // This chapter takes the cluster apart.
  members
]
