/** A Kubo and its peer on a host of `links-network.ts`. */
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { prepareKubo, setSetting } from '../cli/up/local-kubo.ts'
import { bin } from '../test/support/command.ts'
import type { Command, DaemonProcess } from '../test/support/daemon-process.ts'
import { kuboProgram } from '../test/support/kubo.ts'
import { ipfsClusterFolder } from '../test/support/optional-programs.ts'
import { type Host, shell } from './links-network.ts'

export const ipfs = await kuboProgram()

export function flotillaOf(system: string): string {
  return system === 'flotilla' ? bin : resolve(system, 'cli/bin.js')
}

interface MemberSettings {
  /** `kubo`, which has no peer, `ipfs-cluster`, `flotilla`, or the path of a checkout. */
  readonly system: string
  readonly replication: number
  /** The Kubo gets a file system of its own, in memory, which can be made full. */
  readonly isInMemory: boolean
  /** The Kubo has none of the recommended settings. */
  readonly hasDefaultKubo?: boolean
  /** A default Kubo gets `Datastore.HashOnRead` and no key cache, without which members do not relay reads to it. */
  readonly hashesOnRead?: boolean
  /** Of `flotilla init`. */
  readonly profile?: 'wan'
  /** Of ipfs-cluster. Default: Raft. */
  readonly consensus?: 'crdt'
}

export class Member implements AsyncDisposable {
  readonly host: Host
  readonly kuboFolder: string
  kubo: DaemonProcess | undefined
  peer: DaemonProcess | undefined
  peerId = ''
  #kuboId = ''
  readonly #peerFolder: string
  readonly #settings: MemberSettings

  constructor(host: Host, settings: MemberSettings) {
    this.host = host
    this.kuboFolder = join(tmpdir(), `kubo-${host.number}`)
    this.#peerFolder = join(tmpdir(), `peer-${host.number}`)
    this.#settings = settings
  }

  async init(): Promise<void> {
    const { system, isInMemory, hasDefaultKubo, hashesOnRead, profile, consensus = 'raft' } = this.#settings
    await mkdir(this.kuboFolder)
    if (isInMemory) shell('mount -t tmpfs tmpfs "$1"', this.kuboFolder)
    if (hasDefaultKubo) await this.host.run([ipfs, 'init', '--profile', 'test'], { env: this.#env })
    else await prepareKubo(ipfs, this.kuboFolder, { rpc: 5001, gateway: 8080, swarm: 4001 })
    const file = join(this.kuboFolder, 'config')
    const synced = (_: string, value: { type?: string } | null) => (value?.type === 'flatfs' ? { ...value, sync: true } : value)
    const config = JSON.parse(await readFile(file, 'utf8'), hasDefaultKubo ? undefined : synced)
    if (hasDefaultKubo) setSetting(config, 'Routing.Type', 'none')
    if (hashesOnRead) Object.assign(config.Datastore, { HashOnRead: true, BlockKeyCacheSize: 0 })
    setSetting(config, 'Addresses.API', '/ip4/0.0.0.0/tcp/5001')
    setSetting(config, 'Addresses.Swarm', [`/ip4/${this.host.address}/tcp/4001`])
    await writeFile(file, JSON.stringify(config))
    this.#kuboId = config.Identity.PeerID
    if (system === 'kubo') return
    const options = system === 'ipfs-cluster' ? ['--consensus', consensus] : []
    if (profile) options.push('--profile', profile)
    await this.host.run([...this.#program, 'init', ...options], { env: this.#env })
    this.peerId = JSON.parse(await readFile(join(this.#peerFolder, 'identity.json'), 'utf8')).id
  }

  /** @param others members that run. At its first start, the peer joins the first of them */
  async start(others: readonly Member[]): Promise<void> {
    const { system } = this.#settings
    this.kubo = this.host.start([ipfs, 'daemon'], this.#env)
    await this.kubo.says('Daemon is ready')
    for (const other of others) await this.askKubo(`swarm/connect?arg=/ip4/${other.host.address}/tcp/4001/p2p/${other.#kuboId}`)
    if (system === 'kubo') return
    const [first] = others
    const words = first && !this.peer ? ['--bootstrap', `/ip4/${first.host.address}/tcp/9096/p2p/${first.peerId}`] : []
    this.peer = this.host.start([...this.#program, 'daemon', ...words], this.#env)
    await (system === 'ipfs-cluster' ? this.peer.says('** IPFS Cluster is READY **') : this.peer.logs('ready'))
  }

  get daemons(): readonly DaemonProcess[] {
    return [this.kubo, this.peer].filter(daemon => daemon !== undefined)
  }

  async kill(): Promise<void> {
    await Promise.all(this.daemons.map(daemon => daemon.kill()))
  }

  askKubo(path: string): Promise<string> {
    return ask('POST', `http://${this.host.controlAddress}:5001/api/v0/${path}`)
  }

  async askPeer<T>(path: string): Promise<T> {
    return JSON.parse(await ask('GET', `http://${this.host.controlAddress}:9094${path}`))
  }

  /** Runs `ipfs` against the Kubo of this member. */
  ipfs(...words: readonly string[]): Promise<string> {
    return this.host.run([ipfs, '--api', '/ip4/127.0.0.1/tcp/5001', ...words])
  }

  /** Whether Kubo has every block. It checks their hashes too, because of `HashOnRead`. */
  readsOffline(cid: string): Promise<boolean> {
    return this.ipfs('--offline', 'dag', 'stat', '--progress=false', cid).then(
      () => true,
      () => false
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
    if (this.#settings.isInMemory) shell('umount "$1"', this.kuboFolder)
    for (const folder of [this.kuboFolder, this.#peerFolder]) await rm(folder, { recursive: true, force: true })
  }

  /** Started by the shell, flotilla gets the heap sizes that it has in production. */
  get #program(): Command {
    const { system } = this.#settings
    return system === 'ipfs-cluster' ? [join(ipfsClusterFolder, 'ipfs-cluster-service')] : ['sh', flotillaOf(system)]
  }

  /** Both kinds of peer read the same variables. */
  get #env(): NodeJS.ProcessEnv {
    return {
      CLUSTER_REPLICATIONFACTORMIN: String(this.#settings.replication),
      CLUSTER_REPLICATIONFACTORMAX: String(this.#settings.replication),
      ...process.env,
      PATH: [dirname(process.execPath), process.env.PATH].join(delimiter),
      IPFS_PATH: this.kuboFolder,
      FLOTILLA_PATH: this.#peerFolder,
      IPFS_CLUSTER_PATH: this.#peerFolder,
      CLUSTER_SECRET: '07'.repeat(32),
      CLUSTER_PEERNAME: `member-${this.host.number}`,
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_FLOTILLA_TRUSTEDNETWORKS: '0.0.0.0/0',
      CLUSTER_LISTENMULTIADDRESS: `/ip4/${this.host.address}/tcp/9096`,
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9094',
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9095',
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9097'
    }
  }
}

async function ask(method: string, url: string): Promise<string> {
  const answer = await fetch(url, { method })
  const text = await answer.text()
  if (!answer.ok) throw new Error(`${url}: ${text}`)
  return text
}
