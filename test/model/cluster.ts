/** Three real peers with their servers in this process, on a wall clock that the test can move forward. */
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { configFileOf, loadConfig } from '../../cli/config/file.ts'
import { peerSettings } from '../../cli/daemon/peer-settings.ts'
import { SecretFile } from '../../cli/daemon/secret-file.ts'
import { serverSettings } from '../../cli/daemon/server-settings.ts'
import { Timing } from '../../cli/daemon/timing.ts'
import { identityOf, initFolder } from '../../cli/folder/peer-folder.ts'
import { type Peer, startPeer, systemIo } from '../../cluster/peer.ts'
import { openServers } from '../../proxy/servers.ts'
import { type Clock, systemClock } from '../../src/runtime/clock.ts'
import { openLog } from '../../src/runtime/log.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { Port } from '../../src/types.ts'
import { EtcdServers, leaseSettings } from '../support/etcd.ts'
import { freeBase } from '../support/ports.ts'
import { partsOf } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'
import { ModelNode, type Published } from './node.ts'
import { defaultCopies, type File, holdHours } from './reference.ts'

export type Engine = 'raft' | 'etcd'
export const peerNumbers = [0, 1, 2] as const
export const hourMs = 3_600_000

const offsets = { rest: 0, proxy: 1, peers: 2, pinning: 3, node: 4 } as const
/** The background work that steps wait for runs more often than a configuration allows. */
const pace = { expiryIntervalMs: 50, reportIntervalMs: 200, publishing: { roundMs: 60_000, renewMs: 20, sampleMs: 3_600_000 } }

export class ModelCluster implements AsyncDisposable {
  readonly nodes: ModelNode[] = []
  readonly published: Published = { blocks: new Map(), records: new Map() }
  /** Errors that have stopped a peer. */
  readonly fatal: unknown[] = []
  /** For the reference model of each sequence. */
  readonly successors = new Map<File, Set<File>>()
  readonly clock: Clock
  hasUnpinDelay = false
  readonly #opened = new AsyncDisposableStack()
  readonly #running = new Map<number, { readonly peer: Peer; readonly parts: AsyncDisposable }>()
  readonly #secret = randomBytes(32).toString('hex')
  readonly #folder: string
  readonly #base: number
  #endpoints: readonly string[] = []
  #aheadMs = 0

  private constructor(folder: string, base: number) {
    this.#folder = folder
    this.#base = base
    const { now } = Date
    this.clock = { ...systemClock, wallMs: () => now() + this.#aheadMs }
    // The servers are given no clock, and the pinning service dates its requests itself.
    Date.now = this.clock.wallMs
    this.#opened.defer(async () => {
      Date.now = now
      await rm(folder, { recursive: true, force: true })
    })
  }

  static async start(engine: Engine): Promise<ModelCluster> {
    const cluster = new ModelCluster(await mkdtemp(join(tmpdir(), 'flotilla-model-')), await freeBase(peerNumbers.length))
    try {
      await cluster.#start(engine)
      return cluster
    } catch (error) {
      await cluster[Symbol.asyncDispose]()
      throw error
    }
  }

  url(number: number, port: Port): string {
    return `http://127.0.0.1:${this.#port(number, port)}`
  }

  /** For preparing and waiting. Steps and views go through the ports. */
  peer(number: number): Peer {
    const running = this.#running.get(number)
    if (running === undefined) throw new Error(`peer ${number} is not running`)
    return running.peer
  }

  /** Returns when every peer has applied all that was acknowledged. */
  async catchUp(): Promise<void> {
    await Promise.all(peerNumbers.map(number => Array.fromAsync(this.peer(number).allocations({ consistency: 'linearizable', limit: 0 }))))
  }

  /** Returns when every peer knows the new time. They learn it from each other's reports, and show it by an expired token. */
  async advance(hours: number): Promise<void> {
    await this.peer(0).changeToken('timer', { forMs: (hours - 0.5) * hourMs })
    await this.catchUp()
    this.#aheadMs += hours * hourMs
    for (const number of peerNumbers)
      await until('the peers agree on the time', async () => (await this.peer(number).token('timer')).isExpired)
  }

  async setUnpinDelay(): Promise<void> {
    await this.peer(0).changeConfig({ set: { unpin_delay: `${60 * holdHours}m` } })
    this.hasUnpinDelay = true
  }

  /** Gives all nodes the content again that a lifted deny rule has removed. */
  async restoreContent(files: readonly File[]): Promise<void> {
    await this.catchUp()
    for (const node of this.nodes) for (const file of files) await node.add(file)
  }

  async restart(number: number): Promise<void> {
    await this.#running.get(number)?.parts[Symbol.asyncDispose]()
    await this.#startPeer(number)
    await this.#untilComplete()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map(({ parts }) => parts[Symbol.asyncDispose]()))
    await this.#opened.disposeAsync()
  }

  async #start(engine: Engine): Promise<void> {
    if (engine === 'etcd') this.#endpoints = this.#opened.use(await EtcdServers.start()).endpoints
    for (const number of peerNumbers) {
      const options = { port: this.#port(number, 'node'), published: this.published }
      this.nodes.push(this.#opened.use(await ModelNode.start(join(this.#folder, `node-${number}`), options)))
      const folder = join(this.#folder, `peer-${number}`)
      await initFolder(folder, {}, { force: true, variables: {} })
      await mkdir(join(folder, 'data'), { recursive: true })
      await this.#startPeer(number)
    }
    await this.#untilComplete()
    await this.peer(0).addToken('timer', { may: 'read' })
  }

  async #startPeer(number: number): Promise<void> {
    const folder = join(this.#folder, `peer-${number}`)
    const variables = this.#variables(number)
    const { config } = await loadConfig(configFileOf(folder), variables)
    const settings = peerSettings(config, {
      folder,
      identity: await identityOf(folder),
      bootstrap: number === 0 || this.#endpoints.length > 0 ? [] : [parseMultiaddr(this.#address(0, 'peers'))],
      invitedBy: undefined,
      timing: new Timing(config),
      secrets: new SecretFile(configFileOf(folder), config, variables),
      wayToPins: null
    })
    const log = openLog({ level: process.env.MODEL_LOG ? 'info' : 'silent', name: `peer-${number}` })
    const onFatal = (error: unknown) => void this.fatal.push(error)
    await using parts = new AsyncDisposableStack()
    const peer = parts.use(
      await startPeer(
        {
          io: systemIo,
          clock: this.clock,
          log,
          onFatal,
          strayError: () => null,
          notify: undefined,
          onWait() {},
          onLeft() {},
          onRejoined() {}
        },
        { ...settings, ...pace }
      )
    )
    peer.offer(parts.use(await openServers({ ...partsOf(peer), log }, serverSettings(config, folder))).services)
    this.#running.set(number, { peer, parts: parts.move() })
  }

  #variables(number: number): Record<string, string> {
    return {
      CLUSTER_SECRET: this.#secret,
      CLUSTER_PEERNAME: `peer-${number}`,
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_LISTENMULTIADDRESS: this.#address(number, 'peers'),
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: this.#address(number, 'rest'),
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: this.#address(number, 'proxy'),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: this.#address(number, 'pinning'),
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: this.#address(number, 'node'),
      CLUSTER_IPFSPROXY_NODEMULTIADDRESS: this.#address(number, 'node'),
      // Also the longest time until a deferred removal of a copy is tried again.
      CLUSTER_PINRECOVERINTERVAL: '1s',
      CLUSTER_REPLICATIONFACTORMIN: String(defaultCopies[0]),
      CLUSTER_REPLICATIONFACTORMAX: String(defaultCopies[1]),
      // A busy machine must not cause an election in the middle of a step, whose outcome would then be unknown.
      CLUSTER_RAFT_HEARTBEATTIMEOUT: '2s',
      ...(this.#endpoints.length > 0 && { CLUSTER_ETCD_ENDPOINTS: this.#endpoints.join() }),
      ...(this.#endpoints.length > 0 && leaseSettings.lease && { CLUSTER_ETCD_LEASE: leaseSettings.lease })
    }
  }

  /** Until then a pin with three copies is refused, and a removal may skip the trash. */
  async #untilComplete(): Promise<void> {
    for (const number of peerNumbers)
      await until(`peer ${number} has a leader, and reports of all peers`, async () => {
        const { leader, peers } = await this.peer(number).overview()
        const able = peers.filter(({ lagEntries, kuboError, freeBytes }) => lagEntries !== null && kuboError === '' && freeBytes !== null)
        return leader !== null && able.length === peerNumbers.length
      })
  }

  #port(number: number, kind: keyof typeof offsets): number {
    return this.#base + 10 * number + offsets[kind]
  }

  #address(number: number, kind: keyof typeof offsets): string {
    return `/ip4/127.0.0.1/tcp/${this.#port(number, kind)}`
  }
}
