/**
 * `flotilla up`: runs a private cluster on this machine, with an IPFS node for each peer. Processes that end unexpectedly are reported, not
 * restarted.
 */

import { randomBytes } from 'node:crypto'
import { join, relative, resolve } from 'node:path'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { cannotStart, invalid, isFault, messageOf } from '../../src/errors.ts'
import { aborted } from '../../src/runtime/lifetime.ts'
import { Secret } from '../../src/secret.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import { counted } from '../../src/text/counted.ts'
import type { Overview, PeerId } from '../../src/types.ts'
import { command } from '../command.ts'
import type { ConfigChanges } from '../config/config.ts'
import { environment } from '../config/environment.ts'
import { configFileOf, loadConfig } from '../config/file.ts'
import type { CommonOptions } from '../connection.ts'
import { makePrivateFolder } from '../files.ts'
import { lockFolder } from '../folder/lock.ts'
import { exists, identityOf, initFolder } from '../folder/peer-folder.ts'
import { noteLine, noteWrapped, printJson, printLine, printLines, roleOf, shellWord, tableOf } from '../output.ts'
import { isReady } from '../probe.ts'
import { stopSignals } from '../stop-signals.ts'
import { openInBrowser } from './browser.ts'
import { type Consensus, consensusOf, endpointOf, startEtcd } from './etcd.ts'
import { kuboIsUp } from './local-kubo.ts'
import { builtIn, chooseProgram } from './nodes/choice.ts'
import { checkedLayouts, type PeerLayout, withoutKubo } from './nodes/layout.ts'
import { moveIntoKubos } from './nodes/migration.ts'
import { folderOf, startIpfsNode } from './nodes/start.ts'
import { Child, type UnexpectedExit } from './processes.ts'

interface UpOptions extends CommonOptions {
  readonly peers: number
  readonly dir: string
  readonly 'base-port': number
  readonly ipfs?: string | undefined
  readonly 'build-kubo': boolean
  readonly open: boolean
  readonly consensus?: Consensus | undefined
}

export const upCommand = command({
  builder: parser =>
    parser
      .option('peers', { type: 'number', default: 3, describe: 'Number of peers, each with its own Kubo (1 to 9)' })
      .option('dir', {
        type: 'string',
        path: 'folder',
        default: '.flotilla',
        describe: 'Data folder; pins survive a restart with the same folder'
      })
      .option('base-port', {
        type: 'number',
        default: 9094,
        describe:
          'Peer k uses the ports from here + 10k: REST, IPFS proxy +1, libp2p +2, pinning service +3, gateway +4, Kubo RPC +5, Kubo gateway +6, swarm +7'
      })
      .option('ipfs', {
        type: 'string',
        path: 'file',
        describe: 'Path of the Kubo program [default: $KUBO_BIN, ipfs on PATH, or an official build that is fetched once]'
      })
      .option('build-kubo', {
        type: 'boolean',
        default: false,
        describe: 'If there is no Kubo, build it from source with Go, which takes minutes. Otherwise a small built-in IPFS node is used'
      })
      .option('consensus', {
        choices: ['raft', 'etcd'] as const,
        describe: 'Consensus engine: raft, or etcd, whose server is started too [default: as in the folder, else raft]'
      })
      .option('open', { type: 'boolean', default: false, describe: 'Open the dashboard in the browser when all peers are ready' })
      .hide('host')
      .example('$0 up', 'three peers on ports 9094 to 9121')
      .example('$0 up --dir other --base-port 20000', 'a second cluster on the same machine')
      .epilogue(
        'Runs until Ctrl-C. With --json it prints one line when all are ready. A process that dies is reported, not restarted; each peer ' +
          'can be started alone: FLOTILLA_PATH=.flotilla/peer-1 flotilla daemon.'
      ),
  handler: async options => {
    const isWithin = (value: number, max: number) => Number.isInteger(value) && value >= 1 && value <= max
    if (!isWithin(options.peers, 9) || !isWithin(options['base-port'], 65_400))
      throw invalid('expected --peers from 1 to 9 and --base-port from 1 to 65400')
    await up(options)
  }
})

/** The child processes and tasks that end with `up`. */
interface Running {
  readonly peers: Child[]
  /** The IPFS nodes, and etcd. They end after the peers. */
  readonly nodes: Child[]
  readonly tasks: Promise<void>[]
}

interface Ready {
  readonly layout: PeerLayout
  /** The path of the Kubo program. `null`: the built-in node. */
  readonly kubo: string | null
  readonly id: PeerId
  readonly role: string
  readonly isVoter: boolean
  readonly pid: number
  /** `null` if an earlier version made the folder. */
  readonly gateway: string | null
}

const startMs = 60_000
/** The flags in the second line of `bin.js`. On machines with much memory, V8 would use 128 MiB for young objects. */
const daemonFlags = ['--min-semi-space-size=8', '--max-semi-space-size=8']
/** Also in the second line of `bin.js`. glibc would make a heap for each of a dozen threads, and return little of its memory. */
const allocatorVariables = { MALLOC_ARENA_MAX: '2' }
/** Both times together are below the five seconds in which Ctrl-C should end everything. */
const peerGraceMs = 3_000
const nodeGraceMs = 1_500

async function up(options: UpOptions): Promise<void> {
  const stop = new AbortController()
  const ending = new AbortController()
  const running: Running = { peers: [], nodes: [], tasks: [] }
  for (const name of stopSignals()) {
    process.on(name, () => {
      if (stop.signal.aborted) for (const child of [...running.peers, ...running.nodes]) child.kill()
      stop.abort(new Error(`stopped by ${name}`))
    })
  }
  await makePrivateFolder(resolve(options.dir))
  await using _lock = await lockFolder(resolve(options.dir))
  try {
    const ready = await start(options, running, { say: noteWrapped, signal: AbortSignal.any([stop.signal, ending.signal]) })
    announce(ready, options)
    const page = pageOf(ready)
    if (options.open) openInBrowser(page, () => noteLine(`no browser could be opened: open ${page} in yours`))
    // An event listener does not keep the process alive, a timer does.
    using _alive = setInterval(() => {}, 1 << 30)
    await aborted(stop.signal)
  } catch (error) {
    if (!stop.signal.aborted) throw error
  } finally {
    ending.abort(new Error('stopped'))
    if (running.nodes.length > 0) noteLine('stopping …')
    await Promise.all(running.peers.map(child => child.stop(peerGraceMs)))
    await Promise.all(running.nodes.map(child => child.stop(nodeGraceMs)))
    await Promise.allSettled(running.tasks)
  }
}

async function start(
  options: UpOptions,
  { peers, nodes, tasks }: Running,
  { say, signal }: { say: (line: string) => void; signal: AbortSignal }
): Promise<Ready[]> {
  const layouts = await checkedLayouts(options)
  const consensus = await consensusOf(layouts, options.consensus)
  const { kubo, download } = await chooseProgram(layouts, { ...options, say, signal })
  tasks.push(download)
  if (kubo === null) {
    say(`Using flotilla's built-in IPFS node. It is for a first try on this machine alone, and slower than Kubo.`)
    say('To switch to Kubo, install it and start this again: all pins move into it.')
  }
  say(`starting ${counted(layouts.length, 'peer')} in ${options.dir} …`)
  const identities = await prepare(layouts, consensus)
  const onExit = ({ name, folder, how, lastLines }: UnexpectedExit) => {
    const command = folder.startsWith(join(resolve(options.dir), 'peer-'))
      ? `FLOTILLA_PATH=${shellWord(folder)} flotilla daemon`
      : kubo !== null &&
        layouts.some(({ kuboFolder }) => kuboFolder === folder) &&
        `IPFS_PATH=${shellWord(folder)} ${shellWord(kubo)} daemon`
    const again = command ? ` Start it again with "${command}".` : ''
    say(`${name} ended ${how}; it is not restarted.${again} The end of ${join(folder, 'log')}:`)
    for (const line of lastLines.split('\n')) noteLine(`  ${line}`)
  }
  if (consensus === 'etcd') nodes.push(await startEtcd(layouts, { dir: options.dir, signal, onExit }))
  for (const layout of layouts) nodes.push(await startIpfsNode(layout, { kubo, flags: daemonFlags, onExit }))
  await Promise.all(layouts.map(layout => kuboIsUp(layout.kubo.rpc, AbortSignal.any([signal, AbortSignal.timeout(startMs)]))))
  if (kubo !== null) await moveIntoKubos(layouts, { say, signal })
  const limit = AbortSignal.any([signal, AbortSignal.timeout(startMs)])
  // The running program, `cli/bin.js`, at the path at which the package is installed.
  const program = process.argv[1] ?? ''
  const started = new Map<PeerLayout, Child>()
  const addressOf = (layout: PeerLayout, number: number) => `/ip4/127.0.0.1/tcp/${layout.libp2p}/p2p/${identities[number]}`
  for (const [number, layout] of layouts.entries()) {
    // The first peer founds the cluster. Members ignore these addresses.
    const others = layouts.map(addressOf).filter((_, other) => other !== number)
    const child = await Child.start({
      name: layout.name,
      folder: layout.folder,
      command: process.execPath,
      args: [...daemonFlags, program, 'daemon', ...(number === 0 ? [] : ['--bootstrap', others.join(',')])],
      variables: { ...daemonVariables(), ...(kubo === null && { CLUSTER_PEERNAME: nameOf(layout, kubo) }), FLOTILLA_PATH: layout.folder },
      locksFolder: true,
      onExit
    })
    peers.push(child)
    started.set(layout, child)
  }
  const ready = await Promise.all(
    layouts.map((layout, number) =>
      whenReady(layout, { id: identities[number] as PeerId, child: started.get(layout), peers: layouts.length, signal: limit })
    )
  )
  signal.throwIfAborted()
  return ready.map(one => ({ ...one, kubo }))
}

/** Makes complete folders, so that each peer can also be started alone. @returns the peer ids */
async function prepare(layouts: readonly PeerLayout[], consensus: Consensus): Promise<PeerId[]> {
  // Peers that are added to an existing cluster need its secret.
  let secret: Secret<Uint8Array> | null = new Secret<Uint8Array>(randomBytes(32))
  for (const { folder } of layouts)
    if (await exists(configFileOf(folder))) secret = (await loadConfig(configFileOf(folder), {})).config.cluster.secret
  const ids: PeerId[] = []
  for (const layout of layouts) {
    // The variables are ignored, because CLUSTER_ID and others are for a single peer.
    const identity = (await exists(configFileOf(layout.folder)))
      ? await identityOf(layout.folder, {})
      : (await initFolder(layout.folder, settingsOf(layout, { secret, layouts, consensus }), { force: false, variables: {} })).identity
    ids.push(identity.id)
  }
  return ids
}

function settingsOf(
  layout: PeerLayout,
  { secret, layouts, consensus }: { secret: Secret<Uint8Array> | null; layouts: readonly PeerLayout[]; consensus: Consensus }
): ConfigChanges {
  const local = (port: number) => parseMultiaddr(`/ip4/127.0.0.1/tcp/${port}`)
  return {
    cluster: { peername: layout.name, secret, listenMultiaddress: [local(layout.libp2p)] },
    api: {
      restapi: { httpListenMultiaddress: [local(layout.rest)] },
      ipfsproxy: { listenMultiaddress: [local(layout.proxy)], nodeMultiaddress: local(layout.kubo.rpc) },
      pinsvcapi: { httpListenMultiaddress: [local(layout.pinning)] },
      gateway: {
        httpListenMultiaddress: [local(layout.gateway)],
        nodeMultiaddress: [layout, ...layouts.filter(other => other !== layout)].map(({ kubo }) => local(kubo.gateway))
      }
    },
    ipfsConnector: { ipfshttp: { nodeMultiaddress: local(layout.kubo.rpc) } },
    ...(consensus === 'etcd' && { consensus: { etcd: { endpoints: [endpointOf(layouts)] } } })
  }
}

async function whenReady(
  layout: PeerLayout,
  { id, child, peers, signal }: { id: PeerId; child: Child | undefined; peers: number; signal: AbortSignal }
): Promise<Omit<Ready, 'kubo'>> {
  const address = `/ip4/127.0.0.1/tcp/${layout.rest}`
  await using client = new FlotillaClient({ address })
  const log = join(layout.folder, 'log')
  let needsLogin = false
  for (let why = ''; ;) {
    if (child && !child.isRunning) throw cannotStart(`${layout.name} did not start: see ${log}`)
    if (signal.aborted && !needsLogin)
      throw cannotStart(`${layout.name} was not ready within ${startMs / 1_000} s.${why && ` It says: ${why}`} See ${log}`)
    const overview: Overview | undefined = await client.overview({ signal }).catch(error => {
      needsLogin ||= isFault(error, 'unauthorized')
      if (!signal.aborted) why = `${messageOf(error)}.`
      return undefined
    })
    if (overview !== undefined) why = overview.problems[0] ?? ''
    // The probe also fails for a full Kubo, so its timeout is no reason to stop the cluster.
    const isUp = needsLogin && (signal.aborted || (await isReady({ address })))
    const own = isUp ? { role: 'member', isVoter: false } : overview && readyPeer(overview, { id, peers })
    if (own !== undefined) {
      const { gateway } = (await loadConfig(configFileOf(layout.folder), {})).config.api
      return {
        layout,
        id,
        role: own.role,
        isVoter: own.isVoter,
        pid: child?.pid ?? 0,
        gateway: gateway && `http://127.0.0.1:${layout.gateway}`
      }
    }
    await new Promise(done => setTimeout(done, 50))
  }
}

/** The peer whose overview this is, once it knows a leader, has caught up, has the reports of all `peers`, and its Kubo answers. */
export function readyPeer(overview: Overview, { id, peers }: { id: PeerId; peers: number }): Overview['peers'][number] | undefined {
  const own = overview.peers.find(peer => peer.id === id)
  // Peers that agree by etcd have no votes.
  const isWhole = overview.voters === 0 ? overview.peers.length >= peers : own?.isVoter && overview.voters >= peers
  // Tokens and the trash need the version of every member, which comes with its first report.
  const haveReported = overview.peers.every(({ role, appliedIndex }) => role !== 'unreachable' && appliedIndex !== null)
  const hasCaughtUp = !overview.problemDetails?.some(({ code }) => code === 'not-ready')
  return overview.leader !== null && hasCaughtUp && isWhole && haveReported && own?.kuboError === '' ? own : undefined
}

function pageOf([first]: readonly Ready[]): string {
  return `http://127.0.0.1:${first?.layout.rest}`
}

function nameOf({ name }: PeerLayout, kubo: string | null): string {
  return kubo === null ? `${name}${withoutKubo}` : name
}

function announce(ready: readonly Ready[], { json }: UpOptions): void {
  if (json) {
    const peers = ready.map(({ layout, id, role, pid, gateway, kubo }) => ({
      name: nameOf(layout, kubo),
      id,
      role,
      pid,
      rest: `http://127.0.0.1:${layout.rest}`,
      door: `/ip4/127.0.0.1/tcp/${layout.proxy}`,
      pinning: `http://127.0.0.1:${layout.pinning}`,
      kubo: `http://127.0.0.1:${layout.kubo.rpc}`,
      gateway,
      dir: layout.folder,
      kuboDir: folderOf(layout, kubo),
      node: kubo === null ? builtIn : 'kubo'
    }))
    return printJson({ event: 'ready', peers })
  }
  printLines(process.stdout.isTTY ? portTable(ready) : fullTables(ready))
  printLine()
  printLine(`The dashboard is at ${pageOf(ready)}`)
  const [first] = ready
  const host = first === undefined || first.layout.rest === 9094 ? '' : ` --host /ip4/127.0.0.1/tcp/${first.layout.rest}`
  printLine()
  printLine('Try:')
  printLine(`  npx flotilla add --wait README.md${host}`)
  printLine(`  npx flotilla deploy ./dist --name books${host}`)
  printLine(`  npx flotilla status${host}`)
  if (first?.kubo) printLine(`  ipfs --api /ip4/127.0.0.1/tcp/${first.layout.proxy} pin ls --names`)
  if (first?.gateway) printLine(`  open ${first.gateway}/ipfs/<cid> in a browser`)
  printLine()
  printLine('Ctrl-C stops everything; the next start comes back with all pins.')
}

const portHeads = ['NAME', 'ROLE', 'REST', 'IPFS PROXY', 'GATEWAY', 'KUBO RPC']

/** It fits into 80 columns. */
function portTable(ready: readonly Ready[]): readonly string[] {
  return [
    '',
    'Ports on 127.0.0.1:',
    ...tableOf(
      portHeads,
      ready.map(one => portRow(one, ''))
    )
  ]
}

function fullTables(ready: readonly Ready[]): readonly string[] {
  const rows = ready.map(one => [...portRow(one, '127.0.0.1:'), relative(process.cwd(), one.layout.folder)])
  const ids = ready.map(({ layout, kubo, id }) => [nameOf(layout, kubo), id])
  return [...tableOf([...portHeads, 'DATA FOLDER'], rows), '', ...tableOf(['NAME', 'PEER ID'], ids)]
}

function portRow({ layout, kubo, role, isVoter, gateway }: Ready, prefix: string): readonly string[] {
  const ports = [layout.rest, layout.proxy, gateway === null ? null : layout.gateway, layout.kubo.rpc]
  return [nameOf(layout, kubo), roleOf({ role, isVoter }), ...ports.map(port => (port === null ? '' : `${prefix}${port}`))]
}

/** Without CLUSTER_PEERNAME, CLUSTER_ID and others, which are for a single peer and would be the same for all. */
function daemonVariables(): Readonly<Record<string, string | undefined>> {
  const variables = Object.entries(environment()).filter(([name]) => !name.startsWith('CLUSTER_'))
  return { ...allocatorVariables, ...Object.fromEntries(variables) }
}
