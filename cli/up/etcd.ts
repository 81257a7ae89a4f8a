/** A single-member etcd for `flotilla up --consensus etcd`. A folder keeps the consensus engine with which it was made. */
import { mkdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { cannotStart } from '../../src/errors.ts'
import { requestOnce } from '../../src/request-once.ts'
import { configFileOf, loadConfig } from '../config/file.ts'
import { exists } from '../folder/peer-folder.ts'
import type { PeerLayout } from './nodes/layout.ts'
import { Child, type UnexpectedExit } from './processes.ts'
import { variablesFor } from './program-variables.ts'

export type Consensus = 'raft' | 'etcd'

/** Ports of etcd, as offsets from the REST port of the first peer. */
const [clientOffset, peerOffset] = [8, 9]
const startMs = 20_000

/** What peers of a new folder get as `consensus.etcd.endpoints`. */
export function endpointOf([first]: readonly PeerLayout[]): string {
  return `http://127.0.0.1:${(first?.rest ?? 0) + clientOffset}`
}

/** The consensus engine of the folder. @throws ClusterError `cannot_start` if `wanted` is the other one */
export async function consensusOf([first]: readonly PeerLayout[], wanted: Consensus | undefined): Promise<Consensus> {
  const file = configFileOf(first?.folder ?? '')
  if (!(await exists(file))) return wanted ?? 'raft'
  const { endpoints } = (await loadConfig(file, {})).config.consensus.etcd
  const known: Consensus = endpoints.length > 0 ? 'etcd' : 'raft'
  if (wanted === undefined || wanted === known) return known
  throw cannotStart(`the peers in this folder agree by ${known}, not by ${wanted}: leave out --consensus, or choose another --dir`)
}

/** Starts etcd, and returns once it answers. */
export async function startEtcd(
  layouts: readonly PeerLayout[],
  { dir, signal, onExit }: { readonly dir: string; readonly signal: AbortSignal; readonly onExit: (death: UnexpectedExit) => void }
): Promise<Child> {
  const folder = join(resolve(dir), 'etcd')
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const [client, peer] = [endpointOf(layouts), `http://127.0.0.1:${(layouts[0]?.rest ?? 0) + peerOffset}`]
  const options = {
    '--name': 'flotilla',
    '--data-dir': join(folder, 'data'),
    '--listen-client-urls': client,
    '--advertise-client-urls': client,
    '--listen-peer-urls': peer,
    '--initial-advertise-peer-urls': peer,
    '--initial-cluster': `flotilla=${peer}`,
    // By default, etcd keeps its whole history until it reaches its quota.
    '--auto-compaction-mode': 'periodic',
    '--auto-compaction-retention': '1h'
  }
  const child = await Child.start({
    name: 'etcd',
    folder,
    command: 'etcd',
    args: Object.entries(options).flat(),
    variables: variablesFor('etcd'),
    locksFolder: false,
    onExit
  })
  const limit = AbortSignal.any([signal, AbortSignal.timeout(startMs)])
  while (!(await isHealthy(client))) {
    if (child.pid === 0)
      throw cannotStart('the program etcd is not on the PATH: install it (etcd-server in Debian), or leave out --consensus etcd')
    if (!child.isRunning || limit.aborted) {
      await child.stop(0)
      signal.throwIfAborted()
      throw cannotStart(`etcd did not start: see ${join(folder, 'log')}`)
    }
    await new Promise(done => setTimeout(done, 50))
  }
  return child
}

async function isHealthy(endpoint: string): Promise<boolean> {
  const { hostname: host, port } = new URL(endpoint)
  const request = { path: '/health', signal: AbortSignal.timeout(1_000) }
  const answer = await requestOnce({ host, port: Number(port), tls: false }, request).catch(() => undefined)
  return answer?.status === 200
}
