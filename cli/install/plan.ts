/** Compares the machine with a complete installation, and lists the steps that are missing. Planning checks everything, and changes nothing. */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Invitation } from '../../src/api/json/invitation-line.ts'
import { cannotStart, invalid } from '../../src/errors.ts'
import type { Multiaddr } from '../../src/types.ts'
import { type Config, type ConfigChanges, rows } from '../config/config.ts'
import type { Variables } from '../config/environment.ts'
import { configFileOf, formatConfig, loadConfig, withValuesOfFiles } from '../config/file.ts'
import { hasSecretOf, newConfig } from '../config/new-config.ts'
import { changesFromVariables, parseConfig } from '../config/parse.ts'
import { installedFolder, installedVariablesFile, variablesIn } from '../folder/installed-folder.ts'
import { joinTargetOf, saveJoinTarget } from '../folder/invitation-file.ts'
import { initFolder } from '../folder/peer-folder.ts'
import { diskNotes, installedContent, kuboSteps, lacksOwnRepository, requireRunningKubo } from './kubo-service.ts'
import { type Machine, type Step, userSteps } from './machine.ts'
import { requireFlotilla } from './programs.ts'
import { type UnitName, unitPlan, unitState } from './units.ts'

export interface InstallOptions {
  readonly invitation?: Invitation | undefined
  /** The RPC address of a Kubo that already runs. */
  readonly kubo?: Multiaddr | undefined
  readonly content?: string | undefined
  readonly profile?: 'lan' | 'wan' | undefined
  /** Those of the caller. A new configuration takes their values. */
  readonly variables: Variables
}

interface PeerPlan {
  readonly steps: readonly Step[]
  readonly notes: readonly string[]
  /** What the service will run with. */
  readonly config: Config
}

export interface Plan extends PeerPlan {
  /** The services that must run in the end. Kubo's is not among them if the operator has set it up. */
  readonly services: readonly UnitName[]
}

const autoGcNote =
  'When Kubo runs short of space, the peer deletes the blocks that have no pin. To turn that off, set flotilla.auto_gc to false.'

/** @throws ClusterError `cannot_start`, `invalid` */
export async function planInstallation(machine: Machine, options: InstallOptions): Promise<Plan> {
  await requireFlotilla(machine)
  const folder = `${machine.root}${installedFolder}`
  const isNew = !existsSync(configFileOf(folder))
  const variables = await withValuesOfFiles(await variablesIn(`${machine.root}${installedVariablesFile}`))
  const createsKubo = await lacksOwnRepository(machine)
  const peer = await (isNew ? planNewPeer(folder, { ...options, createsKubo }, variables) : planExistingPeer(folder, options, variables))
  const namesKubo = namesOtherKubo(options, peer.config)
  const ownsKubo = (await installedContent(machine)) !== undefined || (isNew && !namesKubo)
  if (!ownsKubo && options.content !== undefined) throw invalid('this peer uses a Kubo that has its own folder: leave out --content')
  if (isNew && namesKubo) await requireRunningKubo(peer.config)
  const { isRunning } = await unitState(machine, 'flotilla')
  if (isNew && isRunning) throw cannotStart(`flotilla.service runs without ${configFileOf(folder)}: stop it first`)
  if (!isRunning) await requireFreePorts(machine, peer.config, { isNew })

  const isMember = ['membership.json', 'data'].every(name => existsSync(join(folder, name)))
  const units = [
    ...(ownsKubo ? [await unitPlan(machine, 'ipfs')] : []),
    await unitPlan(machine, 'flotilla', { mustRestart: options.invitation !== undefined && !isMember })
  ]
  const handOver: Step = { text: `Give ${folder} to the user flotilla`, apply: () => machine.run(['chown', '-RH', 'flotilla:', folder]) }
  return {
    config: peer.config,
    services: ownsKubo ? ['ipfs', 'flotilla'] : ['flotilla'],
    notes: [
      ...peer.notes,
      ...(ownsKubo
        ? await diskNotes(machine, options.content)
        : ['The peer makes Kubo sync and check its blocks. "flotilla health" says if Kubo needs a restart for that.']),
      ...units.flatMap(({ notes }) => notes)
    ],
    steps: [
      ...(ownsKubo ? await kuboSteps(machine, options.content) : []),
      ...(await userSteps(machine, 'flotilla')),
      ...peer.steps,
      ...(peer.steps.length > 0 || !isRunning ? [handOver] : []),
      ...units.flatMap(({ steps }) => steps)
    ]
  }
}

function namesOtherKubo({ kubo }: InstallOptions, { ipfsConnector }: Config): boolean {
  return kubo !== undefined || ipfsConnector.ipfshttp.nodeMultiaddress !== rows.ipfsConnector.ipfshttp.nodeMultiaddress.default
}

/** @param options.createsKubo unless the peer names another one */
async function planNewPeer(folder: string, options: InstallOptions & { createsKubo: boolean }, ofService: Variables): Promise<PeerPlan> {
  const { invitation, kubo, profile = 'lan', variables, createsKubo } = options
  const file = configFileOf(folder)
  if (existsSync(join(folder, 'data')))
    throw cannotStart(`${folder} has data, but no service.json: put that back, or move the folder aside`)
  if (invitation === undefined && (await joinTargetOf(folder)) !== undefined)
    throw cannotStart('an earlier installation was about to join a cluster: pass an invitation with --join')
  const { changes: usual, doubts } = newConfig(file, { variables, invitation, profile, addresses: [] })
  const configOf = (some: ConfigChanges): Config => parseConfig(formatConfig(some), { file, variables: ofService }).config
  // A Kubo that exists may have content that nobody has pinned.
  const isKuboNew = createsKubo && !namesOtherKubo(options, configOf(usual))
  const changes: ConfigChanges = {
    ...usual,
    // The service does not inherit the variables for etcd.
    consensus: { ...changesFromVariables(variables).consensus, ...usual.consensus },
    flotilla: { admission: 'invitation', autoBalance: 'if-new', ...(isKuboNew && { autoGc: true }), ...usual.flotilla },
    ...(kubo && { ipfsConnector: { ipfshttp: { ...usual.ipfsConnector?.ipfshttp, nodeMultiaddress: kubo } } })
  }
  const create: Step = {
    text: invitation ? `Create a peer that joins cluster ${invitation.clusterId}` : 'Create the first peer of a new cluster',
    async apply() {
      await mkdir(folder, { recursive: true, mode: 0o700 })
      // The configuration comes last. With it and without the invitation, the peer would found a second cluster.
      if (invitation) await saveJoinTarget(folder, invitation)
      await initFolder(folder, changes, { force: false, variables })
    }
  }
  const config = configOf(changes)
  return { steps: [create], notes: [...doubts, ...(config.flotilla.autoGc === true ? [autoGcNote] : [])], config }
}

async function planExistingPeer(folder: string, options: InstallOptions, ofService: Variables): Promise<PeerPlan> {
  const { invitation, kubo, profile, variables } = options
  const file = configFileOf(folder)
  const { config } = await loadConfig(file, ofService)
  const { nodeMultiaddress } = config.ipfsConnector.ipfshttp
  if (kubo !== undefined && kubo !== nodeMultiaddress)
    throw cannotStart(`this peer uses the Kubo at ${nodeMultiaddress}: leave out --kubo, or change node_multiaddress in ${file}`)
  if (invitation && !hasSecretOf(invitation, config))
    throw cannotStart(
      `this machine has a peer with another cluster's secret: to give it up, run "systemctl stop flotilla", and move ${folder} aside`
    )
  const hasSettings = profile !== undefined || Object.keys(variables).some(name => name.startsWith('CLUSTER_'))
  return {
    config,
    steps: invitation ? [{ text: 'Save the invitation', apply: () => saveJoinTarget(folder, invitation) }] : [],
    notes: hasSettings ? [`${file} stays as it is, so --profile and CLUSTER_* variables have no effect.`] : []
  }
}

async function requireFreePorts(machine: Machine, { cluster, api }: Config, { isNew }: { readonly isNew: boolean }): Promise<void> {
  const listeners = {
    CLUSTER_LISTENMULTIADDRESS: cluster.listenMultiaddress,
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: api.restapi?.httpListenMultiaddress,
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: api.ipfsproxy?.listenMultiaddress,
    // An existing peer may have been running without this port.
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: isNew ? api.pinsvcapi?.httpListenMultiaddress : []
  }
  for (const [variable, addresses = []] of Object.entries(listeners))
    for (const address of addresses) {
      const [, host, port] = /^\/ip[46]\/([^/]+)\/tcp\/(\d+)/.exec(address) ?? []
      if (host === undefined || (await machine.isPortFree(Number(port), host))) continue
      const advice = `stop the program that "ss -ltnp" shows there, or set ${variable} in ${installedVariablesFile}`
      throw cannotStart(`the peer cannot listen on ${address}: ${advice}`)
    }
}
