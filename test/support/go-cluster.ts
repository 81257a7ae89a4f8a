/**
 * Three machines that run ipfs-cluster 1.1.6 and then flotilla, with the same ports, names, identities, configuration and Kubos.
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { copyFile, mkdir, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { DaemonProcess, ownDaemon } from './daemon-process.ts'
import { type KuboConfig, TestKubo } from './kubo.ts'
import { ipfsClusterFolder } from './optional-programs.ts'
import { freeBase } from './ports.ts'
import { until } from './until.ts'

const run = promisify(execFile)

export interface Machine {
  readonly name: string
  readonly id: string
  /** Multiaddresses. */
  readonly rest: string
  readonly proxy: string
  readonly listen: string
  /** Home folder, with the folders of both programs at their default paths. */
  readonly home: string
  readonly kubo: TestKubo
}

export interface RunningCluster extends AsyncDisposable {
  readonly what: 'ipfs-cluster' | 'flotilla'
  readonly machines: readonly Machine[]
  readonly daemons: readonly DaemonProcess[]
}

/** Less than any disk has: ipfs-cluster does not look at the disk when it reports the free space. */
const limited = (config: KuboConfig) => Object.assign(config.Datastore ?? {}, { StorageMax: '5GB' })

export class Machines implements AsyncDisposable {
  readonly all: readonly Machine[]
  readonly folder: string
  readonly secret: string

  private constructor(all: readonly Machine[], { folder, secret }: { folder: string; secret: string }) {
    this.all = all
    this.folder = folder
    this.secret = secret
  }

  /**
   * @param consensus of ipfs-cluster. With `raft`, a pin without a name, expiry or metadata gets those of earlier pins, because each log
   *   entry is decoded into the same object (go-libp2p-raft 0.5.0, `FSM.Apply`).
   * @param special variables for `ipfs-cluster-service init` by the number of the machine
   */
  static async open(consensus: 'crdt' | 'raft', special: readonly Readonly<Record<string, string>>[] = []): Promise<Machines> {
    const folder = await mkdtemp(join(tmpdir(), 'flotilla-go-cluster-'))
    const secret = '07'.repeat(32)
    const base = await freeBase(3)
    const kubos: TestKubo[] = []
    try {
      for (const _ of [0, 1, 2]) kubos.push(await TestKubo.prepare({ configure: limited }))
      const all = await Promise.all(
        kubos.map(async (kubo, number) => {
          const at = (offset: number) => `/ip4/127.0.0.1/tcp/${base + 10 * number + offset}`
          const home = join(folder, `peer-${number}`)
          const own = join(home, '.ipfs-cluster')
          const variables = {
            IPFS_CLUSTER_PATH: own,
            CLUSTER_SECRET: secret,
            CLUSTER_PEERNAME: `peer-${number}`,
            CLUSTER_LISTENMULTIADDRESS: at(2),
            CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at(0),
            CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at(1),
            CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at(5),
            CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address,
            CLUSTER_IPFSPROXY_NODEMULTIADDRESS: kubo.address,
            CLUSTER_MDNSINTERVAL: '0s',
            CLUSTER_MONITORPINGINTERVAL: '2s',
            ...special[number]
          }
          await run(join(ipfsClusterFolder, 'ipfs-cluster-service'), ['init', '--consensus', consensus], {
            env: { ...process.env, ...variables }
          })
          const { id } = JSON.parse(await readFile(join(own, 'identity.json'), 'utf8')) as { id: string }
          return { name: `peer-${number}`, id, rest: at(0), proxy: at(1), listen: at(2), home, kubo }
        })
      )
      return new Machines(all, { folder, secret })
    } catch (error) {
      for (const kubo of kubos) await kubo[Symbol.asyncDispose]()
      await rm(folder, { recursive: true, force: true })
      throw error
    }
  }

  /** Starts empty Kubos, and connects them. */
  async startKubos(): Promise<void> {
    await this.stopKubos()
    // A Kubo that has never run has no id, and is empty.
    for (const { kubo } of this.all) if (kubo.id !== '') await kubo.empty()
    await Promise.all(this.all.map(({ kubo }) => kubo.run()))
    for (const { kubo } of this.all) {
      for (const other of this.all) {
        if (other.kubo !== kubo) await kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${other.kubo.swarm}/p2p/${other.kubo.id}`)
      }
    }
  }

  async stopKubos(): Promise<void> {
    await Promise.all(this.all.map(({ kubo }) => kubo.stop()))
  }

  /** Starts ipfs-cluster. Each peer gets the addresses of all others, because without mDNS they would not find each other. */
  async startIpfsCluster(): Promise<RunningCluster> {
    const addresses = this.all.map(({ listen, id }) => `${listen}/p2p/${id}`)
    const daemons: DaemonProcess[] = []
    for (const [number, { home }] of this.all.entries()) {
      const isNew = !['raft', 'pebble'].some(data => existsSync(join(home, '.ipfs-cluster', data)))
      const words = ['daemon', ...(number > 0 && isNew ? ['--bootstrap', String(addresses[0])] : [])]
      const env = { ...process.env, IPFS_CLUSTER_PATH: join(home, '.ipfs-cluster'), CLUSTER_PEERADDRESSES: addresses.join(',') }
      const daemon = new DaemonProcess([join(ipfsClusterFolder, 'ipfs-cluster-service'), ...words], { env })
      daemons.push(daemon)
      if (isNew) await daemon.says('** IPFS Cluster is READY **')
    }
    for (const [number, { name, rest }] of this.all.entries()) {
      await daemons[number]?.says('** IPFS Cluster is READY **')
      // ipfs-cluster needs these reports to choose holders.
      await until(`${name} knows the free space of all`, async () => (await metricOf(rest, 'freespace')) === this.all.length, 60_000)
    }
    return { what: 'ipfs-cluster', machines: this.all, daemons, [Symbol.asyncDispose]: () => stopAll(daemons) }
  }

  /** Starts the ipfs-cluster of one machine again. */
  startAlone({ home }: Machine): DaemonProcess {
    const env = { ...process.env, IPFS_CLUSTER_PATH: join(home, '.ipfs-cluster') }
    return new DaemonProcess([join(ipfsClusterFolder, 'ipfs-cluster-service'), 'daemon'], { env })
  }

  /** Starts flotilla in new folders that contain only `service.json` and `identity.json` of ipfs-cluster. */
  async startFlotilla(): Promise<RunningCluster> {
    const daemons: DaemonProcess[] = []
    const [first] = this.all
    for (const { home, name } of this.all) {
      const own = join(home, '.flotilla')
      await mkdir(own, { recursive: true })
      for (const file of ['service.json', 'identity.json']) await copyFile(join(home, '.ipfs-cluster', file), join(own, file))
      const words = name === first?.name ? [] : ['--bootstrap', String(first?.listen)]
      const daemon = new DaemonProcess([...ownDaemon, ...words], { env: { ...process.env, HOME: home } })
      daemons.push(daemon)
      await daemon.logs('ready')
    }
    const rest = urlOf(socketAddressOf(String(first?.rest)))
    await until('all peers know each other', async () => {
      const lines = (await (await fetch(`${rest}/peers`)).text()).trimEnd().split('\n')
      const known = lines.map(line => (JSON.parse(line) as { cluster_peers_addresses: readonly string[] }).cluster_peers_addresses.length)
      return known.length === this.all.length && known.every(others => others === this.all.length - 1)
    })
    return { what: 'flotilla', machines: this.all, daemons, [Symbol.asyncDispose]: () => stopAll(daemons) }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { kubo } of this.all) await kubo[Symbol.asyncDispose]()
    await rm(this.folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
}

/** Number of peers that report the metric; 3 if the API needs a password, because the other machines are asked too. */
async function metricOf(rest: string, name: string): Promise<number> {
  const answer = await fetch(`${urlOf(socketAddressOf(rest))}/monitor/metrics/${name}`)
  const metrics = (await answer.json()) as unknown
  return Array.isArray(metrics) ? metrics.length : 3
}

export async function stopAll(daemons: readonly DaemonProcess[]): Promise<void> {
  await Promise.all(daemons.map(daemon => daemon.stop(20_000)))
}
