/** Finds both systems on this machine, and checks that the migration can succeed. It changes nothing. */
import { existsSync } from 'node:fs'
import { readdir, realpath } from 'node:fs/promises'
import { homedir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import type { PeerIdentity } from '../../cluster/net/identity.ts'
import { cannotStart, invalid, tryParse } from '../../src/errors.ts'
import type { Config } from '../config/config.ts'
import { environment, pathIn } from '../config/environment.ts'
import { configFileOf, loadConfig, peerFolder, readText } from '../config/file.ts'
import { installedFolder, localPeer } from '../folder/installed-folder.ts'
import { lockOwnerOf } from '../folder/lock.ts'
import { identityFileOf, identityOf } from '../folder/peer-folder.ts'
import { thisMachine } from '../install/machine.ts'
import { requireFlotilla } from '../install/programs.ts'
import { type ConvertedConfig, configOfIpfsCluster, convertedConfig, requireLogins } from './converted-config.ts'
import { restApiOf } from './daemon-access.ts'
import { Journal, journalFolderOf, type MigrationState } from './journal.ts'
import { clusterVariablesIn, daemonOf, existingUnit, ipfsClusterDaemons, type RunningDaemon, type Service } from './services.ts'

export interface MigrationPlan {
  readonly journal: Journal
  readonly identity: PeerIdentity
  /** The configuration of flotilla, which on the way there has the ports and logins of ipfs-cluster. */
  readonly config: Config
  /** Set until that configuration is written. */
  readonly converted: ConvertedConfig | undefined
  readonly daemons: Readonly<Record<Service['name'], RunningDaemon | undefined>>
}

interface Found {
  readonly service: Service
  readonly daemon: RunningDaemon | undefined
}

interface PlanOptions {
  readonly isBack: boolean
  /** The folder of ipfs-cluster. */
  readonly named: string | undefined
}

/** @throws ClusterError `cannot_start`, `invalid` */
export async function planMigration({ isBack, named }: PlanOptions): Promise<MigrationPlan> {
  if (process.platform !== 'linux') throw cannotStart('this command needs Linux: docs/coming-from-ipfs-cluster.md has the steps by hand')
  const mayInstall = pathIn(environment(), 'FLOTILLA_PATH') === undefined
  const usual = mayInstall && existsSync(journalFolderOf(installedFolder)) ? installedFolder : (await localPeer()).folder
  const saved = await Journal.read(usual)
  const isResumed = saved?.isBack === isBack && saved.step !== 'planned'
  if (saved && saved.isBack !== isBack && !['planned', 'done'].includes(saved.step))
    throw cannotStart(
      `the migration ${isBack ? 'to flotilla' : 'back'} is not complete: finish it first, ${isBack ? 'without' : 'with'} --back`
    )

  const { service: ipfsCluster, daemon } = await findIpfsCluster(named, saved?.ipfsCluster)
  const isInstalled = isBack ? usual === installedFolder : mayInstall && ipfsCluster.unit !== null
  const folder = isResumed ? usual : isInstalled ? installedFolder : isBack ? usual : peerFolder()
  if (ipfsCluster.unit !== null || isInstalled) thisMachine()
  if (isInstalled && !isBack) await requireFlotilla(thisMachine())
  if ((await realpath(folder).catch(() => folder)) === ipfsCluster.folder)
    throw invalid(`flotilla needs another folder than ${folder}: unset IPFS_CLUSTER_PATH, and name that folder with --ipfs-cluster-path`)

  const found = await findFlotilla(folder, { isBack, isInstalled })
  const flotilla = isResumed ? saved.flotilla : found.service
  const identity = await identityOf(ipfsCluster.folder, ipfsCluster.variables)
  const state: MigrationState = isResumed
    ? saved
    : { isBack, step: 'planned', self: identity.id, ipfsCluster, flotilla, hasRaft: await hasRaft(ipfsCluster), peers: [] }
  const journal = new Journal(state)
  const converted = isBack || isResumed ? undefined : await convertedConfig(ipfsCluster, folder)
  const config =
    converted?.config ??
    (await (isBack && journal.has('agreed') && !existsSync(configFileOf(folder)) ? formerConfig(ipfsCluster) : configOf(flotilla)))
  const plan = { journal, identity, config, converted, daemons: { 'ipfs-cluster': daemon, flotilla: found.daemon } }
  await check(plan)
  return plan
}

/** The ports and logins with which ipfs-cluster runs again. */
export async function formerConfig(ipfsCluster: Service): Promise<Config> {
  return (await convertedConfig(ipfsCluster, ipfsCluster.folder)).config
}

async function configOf({ folder, variables }: Service): Promise<Config> {
  return (await loadConfig(configFileOf(folder), variables)).config
}

async function check({ journal, identity, config, daemons }: MigrationPlan): Promise<void> {
  const { isBack, hasRaft, flotilla, ipfsCluster } = journal.state
  const [from, to] = isBack ? [flotilla, ipfsCluster] : [ipfsCluster, flotilla]
  const [old, next] = [daemons[from.name], daemons[to.name]]
  if (old?.isClosed === false && journal.has('agreed'))
    throw cannotStart(`${from.name} was started again (process ${old.pid}), and what it changes now is not migrated: stop it first`)
  if (next?.isClosed === false && !journal.has('confirmed'))
    throw cannotStart(`${to.name} already runs (process ${next.pid}): stop it first`)
  if (journal.has('ready')) return
  restApiOf(config)
  if (old && (isBack || hasRaft) && (config.cluster.leaveOnShutdown || old.words.some(word => /^--?(leave|x)$/.test(word))))
    throw cannotStart(`${from.name} would leave its cluster when it stops: first run it without leave_on_shutdown`)
  if (existsSync(identityFileOf(flotilla.folder)) && (await identityOf(flotilla.folder, flotilla.variables)).id !== identity.id)
    throw cannotStart(`${flotilla.folder} and ${ipfsCluster.folder} belong to different peers${isBack ? '' : ': move the first aside'}`)
  if (isBack) return void (await formerConfig(ipfsCluster))
  if ((await readdir(join(flotilla.folder, 'data')).catch(() => [])).length > 0)
    throw cannotStart(`${flotilla.folder} has the data of a flotilla peer: move that folder aside`)
  requireLogins(config)
}

async function findFlotilla(folder: string, { isBack, isInstalled }: { isBack: boolean; isInstalled: boolean }): Promise<Found> {
  const pid = await lockOwnerOf(folder)
  const daemon = pid === undefined ? undefined : await daemonOf(pid)
  // The flags are those of `bin.js`.
  const program = [process.execPath, '--min-semi-space-size=8', '--max-semi-space-size=8', resolve(process.argv[1] ?? '')]
  const variables = !isBack ? {} : daemon?.isClosed === false ? daemon.variables : clusterVariablesIn((await localPeer()).variables)
  const unit = daemon?.unit ?? (isInstalled ? 'flotilla.service' : null)
  return { service: { name: 'flotilla', folder, program, variables, unit }, daemon }
}

async function findIpfsCluster(named: string | undefined, saved: Service | undefined): Promise<Found> {
  const running = await ipfsClusterDaemons()
  const isFolder = (folder: string): boolean => existsSync(configOfIpfsCluster(folder))
  const chosen = named ?? saved?.folder ?? pathIn(environment(), 'IPFS_CLUSTER_PATH')
  const usual = join(homedir(), '.ipfs-cluster')
  const guessed = chosen ?? (isFolder(usual) || running.size !== 1 ? usual : ([...running.keys()][0] ?? usual))
  if (!isFolder(guessed))
    throw cannotStart(`${guessed} has no configuration of ipfs-cluster: name its folder with --ipfs-cluster-path, or run this with sudo`)
  const folder = await realpath(guessed)
  const pid = running.get(folder)
  const daemon = pid === undefined ? undefined : await daemonOf(pid)
  if (saved?.folder === folder && daemon?.isClosed !== false) return { service: saved, daemon }
  const onPath = (environment().PATH ?? '').split(delimiter).map(path => resolve(path, 'ipfs-cluster-service'))
  const program = daemon?.executable ?? onPath.find(existsSync)
  if (program === undefined) throw cannotStart('ipfs-cluster does not run, and ipfs-cluster-service is not on the PATH: add its folder')
  const variables = daemon?.variables ?? clusterVariablesIn(environment())
  const unit = daemon ? daemon.unit : await existingUnit('ipfs-cluster.service')
  return { service: { name: 'ipfs-cluster', folder, program: [program], variables, unit }, daemon }
}

async function hasRaft({ folder }: Service): Promise<boolean> {
  const text = await readText(configOfIpfsCluster(folder))
  return Boolean(tryParse(() => JSON.parse(text).consensus.raft))
}
