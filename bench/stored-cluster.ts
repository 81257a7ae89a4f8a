/** Three peers with real Kubos that hold many small pins. Pinning them one by one would take hours, so the folders are prepared once and copied. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { cp, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { initFolder } from '../cli/folder/peer-folder.ts'
import { kuboIsUp } from '../cli/up/local-kubo.ts'
import type { Block } from '../src/blocks/types.ts'
import { FlotillaClient } from '../src/client/node-client.ts'
import { batches } from '../src/runtime/batches.ts'
import type { PeerHealth } from '../src/types.ts'
import { DaemonProcess } from '../test/support/daemon-process.ts'
import { blockOf } from '../test/support/dags.ts'
import { emptyRepository, kuboProgram, prepareTestKubo, TestKubo } from '../test/support/kubo.ts'
import { kuboClient } from '../test/support/kubo-client.ts'
import { examplePin } from '../test/support/pins.ts'

const run = promisify(execFile)
const hourMs = 3_600_000
/** One pin in so many is dead: no Kubo has its block. */
const deadEvery = 100
const portOffsets = { rest: 0, proxy: 1, peers: 2, pinning: 3, rpc: 5, gateway: 6, swarm: 7 } as const
const machines = [0, 1, 2] as const

interface StoredSettings {
  readonly folder: string
  readonly pins: number
  /** The first of 30 ports. */
  readonly basePort: number
  /** The `flotilla` to run. */
  readonly program: string
}

export class StoredCluster implements AsyncDisposable {
  readonly pins: number
  readonly deadPins: number
  readonly peers: DaemonProcess[] = []
  readonly kubos: DaemonProcess[] = []
  readonly #settings: StoredSettings

  private constructor(settings: StoredSettings) {
    this.#settings = settings
    this.pins = settings.pins
    this.deadPins = Math.ceil(settings.pins / deadEvery)
  }

  /** Leaves a stopped cluster in the folder, unless it has one. Each dead pin has failed on each peer. */
  static async prepare(settings: StoredSettings): Promise<void> {
    const { folder, pins, basePort } = settings
    if (existsSync(join(folder, 'port'))) return
    const content = join(folder, 'content')
    if (!existsSync(join(content, 'datastore'))) await fillRepository(content, pins)
    {
      await using cluster = new StoredCluster(settings)
      await cluster.#found(content)
    }
    // The members know each other by these ports.
    await writeFile(join(folder, 'port'), String(basePort))
  }

  /** Starts a copy of a prepared cluster in `settings.folder`. */
  static async startCopy(prepared: string, settings: Omit<StoredSettings, 'basePort'>): Promise<StoredCluster> {
    await cp(prepared, settings.folder, { recursive: true, filter: path => !path.endsWith('/blocks') })
    const cluster = new StoredCluster({ ...settings, basePort: Number(await readFile(join(prepared, 'port'), 'utf8')) })
    await Promise.all(machines.map(number => linkBlocks(join(prepared, 'content'), cluster.folderOf('kubo', number))))
    await Promise.all(machines.map(number => cluster.startKubo(number)))
    await Promise.all(machines.map(number => cluster.startPeer(number)))
    await cluster.untilStatusIsTrue(0)
    await cluster.untilCopiesAreCounted(0)
    return cluster
  }

  folderOf(kind: 'peer' | 'kubo', number: number): string {
    return join(this.#settings.folder, `${kind}-${number}`)
  }

  address(number: number, port: keyof typeof portOffsets): string {
    return `/ip4/127.0.0.1/tcp/${this.#port(number, port)}`
  }

  client(number: number): FlotillaClient {
    return new FlotillaClient({ address: this.address(number, 'rest') })
  }

  /** What a peer says about itself. */
  async health(number: number): Promise<PeerHealth | undefined> {
    await using client = this.client(number)
    const { peers, answeredBy } = await client.overview()
    return peers.find(({ id }) => id === answeredBy)
  }

  async follower(): Promise<number> {
    return (await this.health(2))?.role === 'leader' ? 1 : 2
  }

  async startKubo(number: number): Promise<void> {
    const env = { ...process.env, IPFS_PATH: this.folderOf('kubo', number) }
    this.kubos[number] = new DaemonProcess([await kuboProgram(), 'daemon'], { env })
    await kuboIsUp(this.#port(number, 'rpc'), AbortSignal.timeout(300_000))
  }

  /** Stops a Kubo, and removes all but its identity and configuration. */
  async emptyKubo(number: number): Promise<void> {
    await this.kubos[number]?.kill()
    await run('rm', ['-r', join(this.folderOf('kubo', number), 'blocks')])
    await emptyRepository(await kuboProgram(), this.folderOf('kubo', number))
  }

  /** Returns once the peer is ready. The first lines of the program are a shell script that sets the sizes of the heap. */
  async startPeer(number: number, { joins = false, isPreparing = false } = {}): Promise<void> {
    const env = {
      ...process.env,
      FLOTILLA_PATH: this.folderOf('peer', number),
      CLUSTER_SECRET: '5c'.repeat(32),
      CLUSTER_PEERNAME: `peer-${number}`,
      CLUSTER_MDNSINTERVAL: '0s',
      ...(isPreparing && { CLUSTER_FLOTILLA_TAKEOVERPINS: 'true' }),
      CLUSTER_LISTENMULTIADDRESS: this.address(number, 'peers'),
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: this.address(number, 'rest'),
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: this.address(number, 'proxy'),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: this.address(number, 'pinning'),
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: this.address(number, 'rpc'),
      CLUSTER_IPFSPROXY_NODEMULTIADDRESS: this.address(number, 'rpc')
    }
    const words = joins ? ['--bootstrap', this.address(0, 'peers')] : []
    const peer = new DaemonProcess(['sh', this.#settings.program, 'daemon', ...words], { env })
    this.peers[number] = peer
    await peer.logs('ready')
  }

  /** Waits until a peer shows that all three have compared their records with Kubo, have the good pins, and lack only the dead ones. */
  async untilStatusIsTrue(number: number): Promise<void> {
    await using client = this.client(number)
    const isTrue = ({ pinned, failed, recordsAgeMs }: PeerHealth, pins: number) =>
      pinned === pins - this.deadPins && failed === this.deadPins && recordsAgeMs != null
    await this.until(async () => {
      const { peers, pins } = await client.overview()
      if (pins >= this.pins && peers.every(peer => isTrue(peer, pins))) return true
      return `pinned/queued/failed ${peers.map(({ pinned, queued, failed }) => `${pinned}/${queued}/${failed}`).join(' ')}`
    })
  }

  /** Waits until the leader has counted that only the dead pins have too few copies. */
  async untilCopiesAreCounted(number: number): Promise<void> {
    await using client = this.client(number)
    await this.until(async () => (await client.shortage())?.short === this.deadPins || 'the leader counts copies')
  }

  /** Polls rarely, because each poll counts as CPU time of the peer. @param check returns `true`, or how far the work is */
  async until(check: () => Promise<true | string>): Promise<void> {
    const startMs = performance.now()
    for (let shownMs = 0; ;) {
      const progress = await check()
      const waitedMs = performance.now() - startMs
      if (progress === true) return
      if (waitedMs > hourMs) throw new Error(`not done after an hour: ${progress}`)
      if (waitedMs - shownMs > 30_000) {
        say(this.pins, progress)
        shownMs = waitedMs
      }
      await sleep(Math.min(2_000, 100 + waitedMs / 50))
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.peers.map(peer => peer.stop()))
    await Promise.all(this.kubos.map(kubo => kubo.stop()))
  }

  /** The pins are agreed while the Kubos are stopped. The first sweep then takes over Kubo's pins, without a call for each. */
  async #found(content: string): Promise<void> {
    say(this.pins, 'founding the cluster')
    await Promise.all(machines.map(number => this.#makeFolders(number, content)))
    for (const number of machines) await this.startPeer(number, { joins: number > 0 })
    await using client = this.client(0)
    const pins = numbersBelow(this.pins).map(number => ({ ...examplePin, cid: blockAt(number).cid }))
    await Array.fromAsync(client.importPins(Readable.from(pins)))
    await Promise.all(this.peers.map(peer => peer.stop()))
    await Promise.all(machines.map(number => this.startKubo(number)))
    await Promise.all(machines.map(number => this.startPeer(number, { isPreparing: true })))
    say(this.pins, 'waiting until the dead pins have failed')
    await this.untilStatusIsTrue(0)
  }

  async #makeFolders(number: number, content: string): Promise<void> {
    const [peer, kubo] = [this.folderOf('peer', number), this.folderOf('kubo', number)]
    await run('rm', ['-rf', peer, kubo])
    await initFolder(peer, {}, { force: true, variables: {} })
    const ports = { rpc: this.#port(number, 'rpc'), gateway: this.#port(number, 'gateway'), swarm: this.#port(number, 'swarm') }
    await prepareTestKubo(await kuboProgram(), kubo, ports)
    for (const name of ['blocks', 'datastore']) await rm(join(kubo, name), { recursive: true })
    await cp(join(content, 'datastore'), join(kubo, 'datastore'), { recursive: true })
    await linkBlocks(content, kubo)
  }

  #port(number: number, port: keyof typeof portOffsets): number {
    return this.#settings.basePort + 10 * number + portOffsets[port]
  }
}

export function say(pins: number, text: string): void {
  console.error(`${new Date().toISOString().slice(11, 19)} ${pins} pins: ${text}`)
}

/** Kubo syncs its disk for each pin, so the repository is filled in memory. */
async function fillRepository(folder: string, pins: number): Promise<void> {
  await using kubo = await TestKubo.start({ within: '/dev/shm' })
  await using rpc = kuboClient(kubo.address, { timeoutMs: hourMs })
  const good = numbersBelow(pins).filter(number => number % deadEvery !== 0)
  let stored = 0
  for await (const blocks of batches(good.map(blockAt), 1_000)) {
    if (stored % 20_000 === 0) say(pins, `filling a Kubo, ${stored} so far`)
    const cids = blocks.map(({ cid }) => cid)
    await rpc.batches.write(blocks, { purpose: 'restore' })
    await rpc.pinTogether(cids, { isQuiet: true })
    stored += blocks.length
  }
  await kubo.stop()
  await mkdir(folder, { recursive: true })
  await run('cp', ['-r', join(kubo.folder, 'blocks'), join(kubo.folder, 'datastore'), folder])
  await run('rm', ['-r', join(kubo.folder, 'blocks')])
}

/** Kubo never changes a file of its blockstore in place, so repositories can share them by hard links. */
async function linkBlocks(from: string, to: string): Promise<void> {
  await run('cp', ['-rl', join(from, 'blocks'), to])
}

function blockAt(number: number): Block {
  return blockOf(Buffer.alloc(1_024, `file ${number} `))
}

function* numbersBelow(count: number): Generator<number> {
  for (let number = 0; number < count; number++) yield number
}
