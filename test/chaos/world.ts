/** A cluster of real daemons under load, each in a network and on a disk of its own, and what can be asked of it as a whole. */

import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import { Random } from '../sim/random.ts'
import { PinStorm } from '../support/pin-storm.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'
import type { Bridge } from './bridge.ts'
import { Client } from './client.ts'
import { Disk, type DiskKind } from './disks.ts'
import { ChaosEtcd, type Engine, members } from './etcd.ts'
import { ChaosKubo } from './kubo.ts'
import { Load } from './load.ts'
import type { Nemesis } from './nemeses.ts'
import { type Build, ChaosPeer, type Death, makeFolders } from './peer.ts'
import { StatusWatch } from './status-watch.ts'

export interface WorldSettings {
  /** An empty folder. */
  readonly dir: string
  readonly seed: number
  readonly founders: number
  /** Peers that may join later. */
  readonly spare: number
  readonly disk: DiskKind
  readonly build: Build
  /** By which the peers agree. */
  readonly engine: Engine
  readonly trailingLogs: number | undefined
  /** Large pins that are there from the beginning. */
  readonly stock: number
  /** A Kubo for each founder, and content that is nowhere else. */
  readonly kubos: Nemesis['kubos']
  /** Whether promised durations are checked. */
  readonly isTimed: boolean
  readonly isLight: boolean
}

const workersPerPeer = 3
const readyMs = 60_000
const stockMs = 60_000
/** Between two tries of a client that waits for the cluster to go on. */
const tryMs = 100
/**
 * Kubos that collect garbage saturate the processors, which all machines of a round share. At equal priority, a timed round would mostly
 * measure how long a restarted peer waits in the run queue. An untimed round does not lower it: tests beside it would starve its Kubos.
 */
const collectingNiceness = 10

export class World implements AsyncDisposable {
  readonly bridge: Bridge
  readonly random: Random
  readonly load: Load
  /** Multiplies the timeouts after which something counts as hung. */
  readonly timeoutFactor: number
  readonly disks: readonly Disk[]
  /** All folders; the first ones found the cluster. */
  readonly peers: readonly ChaosPeer[]
  /** Processes that ended though nobody killed them. */
  readonly deaths: Death[] = []
  /** By the number of their peer. */
  readonly kubos: ChaosKubo[] = []
  etcd: ChaosEtcd | undefined
  storm: PinStorm | undefined
  watch: StatusWatch | undefined
  readonly #clients: readonly Client[]

  private constructor(bridge: Bridge, peers: readonly ChaosPeer[], disks: readonly Disk[], deaths: Death[], settings: WorldSettings) {
    this.bridge = bridge
    this.random = new Random(settings.seed)
    this.load = new Load(`${settings.seed}`, this.random.fork())
    if (settings.isLight) this.load.rate = 'throttled'
    this.timeoutFactor = settings.isTimed ? 1 : 4
    this.peers = peers
    this.disks = disks
    this.deaths = deaths
    this.#clients = peers.map(({ url }) => new Client(url))
  }

  /** Ready, and under load. */
  static async start(bridge: Bridge, settings: WorldSettings): Promise<World> {
    const etcd = settings.engine === 'etcd' ? await ChaosEtcd.start(settings.dir, bridge.last(members)) : undefined
    const folders = await makeFolders(settings.dir, { ...settings, etcd: etcd?.endpoints })
    const disks: Disk[] = []
    for (const { folder } of folders) disks.push(await Disk.mount(folder, settings.disk))
    const deaths: Death[] = []
    const { build } = settings
    const peers = folders.map(folder => new ChaosPeer(folder, { build, onDeath: death => deaths.push(death) }))
    const world = new World(bridge, peers, disks, deaths, settings)
    world.etcd = etcd
    try {
      const founders = peers.slice(0, settings.founders)
      const niceness = settings.isTimed && settings.kubos === 'collected' ? collectingNiceness : 0
      if (settings.kubos) for (const { number } of founders) world.kubos.push(await ChaosKubo.prepare(number, settings.dir, { niceness }))
      await Promise.all(world.kubos.map(kubo => kubo.start()))
      await world.#begin(founders, settings)
      return world
    } catch (error) {
      await world[Symbol.asyncDispose]()
      throw error
    }
  }

  async #begin(founders: readonly ChaosPeer[], { stock, kubos, isLight }: WorldSettings): Promise<void> {
    for (const peer of founders) peer.start()
    const waits = await this.resumed(founders, { sinceMs: performance.now(), limitMs: readyMs })
    if (waits.includes(null)) throw new Error(`the cluster is not ready within ${readyMs / 1_000} s`)
    this.load.hasLinearizableReads = await this.client(founders[0] as ChaosPeer).knowsConsistency(this.load.freshKey(), deadline(readyMs))
    if (stock > 0) await this.client(founders[0] as ChaosPeer).stock(stock, deadline(stockMs))
    // Calls find out what happened to a Kubo: peers must notice it without them as well.
    const isQuiet = kubos === 'watched' && this.random.chance(0.5)
    if (!isQuiet) for (const peer of founders) this.addClients(peer)
    if (kubos === 'watched') {
      const peers = this.kubos.map(kubo => {
        const { id, name, proxy, url: rest } = founders[kubo.number] as ChaosPeer
        return { id, name, proxy, rest, kubo }
      })
      this.watch = new StatusWatch(peers, { random: this.random.fork(), timeoutFactor: this.timeoutFactor, isQuiet })
      return this.watch.start()
    }
    const [first, ...others] = this.kubos.map(({ number, url }) => {
      const { id, proxy, url: rest } = founders[number] as ChaosPeer
      return { id, proxy, rest, kubo: url }
    })
    if (first === undefined) return
    // With etcd, a peer takes pins before it has links to the others, and an upload needs a second member.
    const members = founders.map(({ url }) => ({ client: () => new FlotillaClient({ address: url }) }))
    await settled(members, { ignoresKubos: true })
    this.storm = new PinStorm([first, ...others], this.random.fork(), { isLight })
    await this.storm.start()
  }

  /** Puts clients in front of a peer. */
  addClients(peer: ChaosPeer): void {
    for (let worker = 0; worker < workersPerPeer; worker++) this.load.work(peer.name, this.client(peer))
  }

  client(peer: ChaosPeer): Client {
    return this.#clients[peer.number] as Client
  }

  /** Those whose process runs, whether or not it is frozen. */
  get running(): readonly ChaosPeer[] {
    return this.peers.filter(({ isRunning }) => isRunning)
  }

  /** The leader that most peers report. @throws Error if there is none */
  leader(): Promise<ChaosPeer> {
    return until('a peer leads', async () => {
      const awake = this.running.filter(({ isFrozen }) => !isFrozen)
      const answers = await Promise.all(
        awake.map(peer =>
          this.client(peer)
            .leader(deadline(1_000))
            .catch(() => null)
        )
      )
      const votes = Map.groupBy(
        answers.filter(id => id !== null),
        id => id
      )
      const [first] = [...votes].toSorted(([, a], [, b]) => b.length - a.length)
      return this.running.find(({ id }) => id === first?.[0])
    })
  }

  /**
   * Tries to pin through each of the peers, again and again, until it is acknowledged.
   * @returns milliseconds from `sinceMs` to the first acknowledgement; `null` where there is none within the limit
   */
  resumed(
    peers: readonly ChaosPeer[],
    { sinceMs, limitMs }: { readonly sinceMs: number; readonly limitMs: number }
  ): Promise<(number | null)[]> {
    return Promise.all(peers.map(peer => this.#firstPin(peer, sinceMs, sinceMs + limitMs)))
  }

  async #firstPin(peer: ChaosPeer, sinceMs: number, endMs: number): Promise<number | null> {
    const isOver = new AbortController()
    let first: number | null = null
    const tries = new Set<Promise<void>>()
    while (first === null && performance.now() < endMs) {
      const signal = AbortSignal.any([isOver.signal, deadline(Math.max(1, Math.ceil(endMs - performance.now())))])
      const one = this.load.pin(peer.name, this.client(peer), this.load.freshKey(), signal).then(answer => {
        if (answer.type === 'done') first ??= performance.now() - sinceMs
        tries.delete(one)
      })
      tries.add(one)
      await Promise.race([one, sleep(tryMs)])
      if (first === null) await sleep(tryMs / 2)
    }
    isOver.abort()
    await Promise.all(tries)
    return first
  }

  /** How long a client waits for any answer to a pin. `null`: longer than the limit. */
  async answered(peer: ChaosPeer, limitMs: number): Promise<number | null> {
    const calledAt = performance.now()
    const answer = await this.load.pin(peer.name, this.client(peer), this.load.freshKey(), deadline(limitMs))
    const tookMs = performance.now() - calledAt
    return answer.type === 'unknown' && tookMs >= limitMs ? null : tookMs
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.watch?.[Symbol.asyncDispose]()
    for (const disk of this.disks) await disk.resume()
    await Promise.all([...this.peers, ...this.kubos].map(one => one.kill()))
    await this.etcd?.[Symbol.asyncDispose]()
    await this.load.stop()
    await Promise.all(this.#clients.map(client => client[Symbol.asyncDispose]()))
    await this.bridge.heal()
    for (const disk of this.disks) await disk[Symbol.asyncDispose]()
  }
}
