/** One member of the simulated cluster: its disk, its Kubo, and the processes that run the real `startPeer` on them. */

import { parseConfig } from '../../cli/config/parse.ts'
import { policySettings } from '../../cli/daemon/policy-settings.ts'
import type { Rpc } from '../../cluster/net/rpc.ts'
import { type Peer, startPeer, systemIo } from '../../cluster/peer.ts'
import type { Store } from '../../cluster/state/store/store.ts'
import type { PeerSettings } from '../../cluster/wiring/settings.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { clockOf } from '../sim/clock.ts'
import type { ModelKubo } from '../support/kubo-model/model-kubo.ts'
import type { SimulatedServer } from '../support/kubo-model/simulated-server.ts'
import type { MemoryRpc } from '../support/memory-rpc.ts'
import { MemoryDisk } from '../support/memory-store.ts'
import { ModelCarrier } from './carrier.ts'
import { addSpareBlock } from './content.ts'
import { type Host, hosts } from './replaced.ts'
import type { World } from './world.ts'

/** Start of each simulation, in Unix milliseconds. */
export const epochMs = Date.parse('2026-05-11T10:17:41Z')
export const yearMs = 365 * 86_400_000
export const requestTimeoutMs = 20_000

const never = new Promise<never>(() => {})

export class Member {
  /** It changes with the folder. */
  id: PeerId
  readonly name: string
  readonly addresses: readonly Multiaddr[]
  readonly kubo: ModelKubo
  readonly server: SimulatedServer
  /** Set while a process runs and has started. */
  peer: Peer | null = null
  /** When that process started. */
  startedMs = 0
  /** The longest time until it applies a committed entry, and until its answers reach other peers. */
  lagMs = 3
  latencyMs = 0
  /** How far its wall clock is ahead. */
  skewMs = 0
  /** How often other peers have begun to connect to its carrier. */
  dials = 0
  /** Called when its Kubo has run a `pin/add` or `pin/rm` for it. */
  onPinChanged: (() => void) | undefined
  readonly #world: World
  #disk = new MemoryDisk()
  #folders = 0
  #life: AbortController | null = null
  #rpc: MemoryRpc | undefined
  #carrier: ModelCarrier | undefined
  /** Aborts when the connection to another peer ends. */
  readonly #connections = new Map<PeerId, AbortController>()

  constructor(number: number, { kubo, server }: Pick<Member, 'kubo' | 'server'>, world: World) {
    this.name = `peer-${number}`
    this.id = (world.plan.ending === 'replacements' ? this.#newId() : this.name) as PeerId
    this.addresses = [`/dns4/${this.name}/tcp/9096` as Multiaddr]
    this.kubo = kubo
    this.server = server
    this.#world = world
  }

  get region(): string | undefined {
    return this.#world.plan.regions?.[this.#world.members.indexOf(this)]
  }

  get isRunning(): boolean {
    return this.#life !== null
  }

  async start(): Promise<void> {
    if (this.#life) return
    const world = this.#world
    this.#life = new AbortController()
    const life = this.#life.signal
    const clock = this.#clock(life)
    const name = `${this.name}-at-${world.agenda.now}`
    this.#carrier = new ModelCarrier(this.id, async (to, signal) => {
      const connection = this.#connections.get(to)
      const other = world.members.find(({ id }) => id === to)
      // The blocks of an archive stand for megabytes, which only the model of Bitswap takes time for.
      if (connection === undefined || other === undefined || life.aborted || world.archive) throw unreachable(to)
      other.dials++
      await clock.sleep(1 + other.latencyMs, { signal })
      return { carrier: other.#carrier, lost: connection.signal }
    })
    const host: Host = {
      name,
      addresses: this.addresses,
      store: this.#store(life, clock),
      openRpc: () => this.#openRpc(life, clock),
      access: { log: world.log, random: world.random, lagMs: () => this.lagMs },
      carrier: this.#carrier,
      dispatch: (path, handler, form) => this.server.dispatch({ name: this.id, life }, path, handler, form)
    }
    hosts.set(name, host)
    const onFatal = (error: unknown) => life.aborted || world.crash(error)
    const onRejoined = () => life.aborted || world.spawn(this.stop().then(() => this.start()))
    addSpareBlock(this.id)
    const peer = await startPeer(
      {
        io: systemIo,
        clock,
        log: this.#log(life),
        onFatal,
        strayError: () => null,
        notify: undefined,
        onWait() {},
        onLeft() {},
        onRejoined
      },
      this.#settings(name)
    )
    if (life.aborted) return
    this.peer = peer
    this.startedMs = world.agenda.now
  }

  /** As SIGKILL: its timers never fire, and what it still does reaches neither its disk, nor its Kubo, nor another peer. */
  kill(): void {
    if (!this.#life) return
    this.#life.abort()
    this.#life = null
    this.peer = null
    this.#world.network.close(this.id)
    this.#world.linksChanged()
  }

  /** Takes an image of its disk. @returns what kills its process and restores the image */
  saveDisk(): () => void {
    const image = this.#disk.copy()
    return () => {
      this.kill()
      this.#disk = image
    }
  }

  /** Kills its process, and gives it an empty folder with a new identity. @returns what brings the present folder back */
  swapFolder(): () => void {
    const { id } = this
    const restore = this.saveDisk()
    this.kill()
    this.#disk = new MemoryDisk()
    this.id = this.#newId()
    return () => {
      restore()
      this.id = id
    }
  }

  /** As a probe of `/health/ready`, with its timeout. */
  async isReady(): Promise<boolean> {
    return (await Promise.race([this.peer?.canTakePins(), this.#world.clock.sleep(3_000)])) === true
  }

  /** The notes of admission take only ids in base 58, which has no zero: the machine `peer-0` has the ids `peerA1`, `peerA2` and so on. */
  #newId(): PeerId {
    return `peer${'ABCDE'[Number(this.name.at(-1))]}${++this.#folders}` as PeerId
  }

  /** As SIGTERM. */
  async stop(): Promise<void> {
    const [peer, life] = [this.peer, this.#life]
    if (!peer) return
    this.peer = null
    await peer[Symbol.asyncDispose]()
    if (life === this.#life) this.kill()
  }

  /** Ends the calls over connections that are lost, and announces new ones. */
  updateConnections(): void {
    for (const { id } of this.#world.members) {
      const isUp = id !== this.id && this.#world.reaches(this.id, id)
      if (isUp === this.#connections.has(id)) continue
      this.#connections.get(id)?.abort(unreachable(id))
      if (isUp) this.#connections.set(id, new AbortController())
      else this.#connections.delete(id)
      if (this.#life) for (const listener of this.#rpc?.connectionListeners ?? []) listener(id, isUp)
    }
  }

  #clock(life: AbortSignal): Clock {
    const { agenda } = this.#world
    const clock = clockOf({
      pace: 1,
      get now() {
        return agenda.now
      },
      later: (delay, work) => agenda.after(delay, () => life.aborted || work())
    })
    return { ...clock, wallMs: () => epochMs + agenda.now + this.skewMs }
  }

  /** Reads see a write at once. Writes and some reads take time, so that other work can come in between. */
  #store(life: AbortSignal, clock: Clock): Store {
    const { random } = this.#world
    const store = this.#disk.open({
      get isOver() {
        return life.aborted
      }
    })
    const delay = () => clock.sleep(random.chance(0.1) ? random.between(1, 100) : 1)
    let batch: { readonly atMs: number; readonly written: Promise<void> } | undefined
    return {
      ...store,
      get(key) {
        const value = store.get(key)
        return random.chance(0.1) ? delay().then(() => value) : value
      },
      // As in the real store, writes of one moment mostly share a batch, so the roots of a set go on together.
      write(ops, options) {
        const done = store.write(ops, options)
        const atMs = clock.monotonicMs()
        if (batch?.atMs !== atMs || random.chance(0.1)) batch = { atMs, written: delay() }
        return batch.written.then(() => done)
      }
    }
  }

  #openRpc(life: AbortSignal, clock: Clock): Rpc {
    const { network, random, members } = this.#world
    if (!life.aborted) this.#rpc = network.open(this.id)
    const rpc = this.#rpc as MemoryRpc // a process opens its store first, which takes no time, so it has not been killed yet
    const [call, send] = [rpc.call.bind(rpc), rpc.send.bind(rpc)]
    rpc.send = (...args) => !life.aborted && send(...args)
    rpc.call = async (to, method, payload, { signal } = {}) => {
      if (life.aborted) return never
      const connection = this.#connections.get(to)
      if (connection === undefined) throw unreachable(to)
      using limit = new AbortScope([signal, connection.signal])
      const answer = await unlessAborted(call(to, method, payload, limit), limit.signal)
      const latencyMs = members.find(({ id }) => id === to)?.latencyMs ?? 0
      if (latencyMs > 0) await clock.sleep(random.between(1, latencyMs), limit)
      return answer
    }
    this.#world.linksChanged()
    return rpc
  }

  /** Warnings go into the trace. An error that is no `ClusterError` is a mistake in the program. */
  #log(life: AbortSignal): Log {
    const warn = ({ err, ...fields }: { readonly err?: unknown }, event: string) => {
      if (life.aborted) return
      this.#world.note(`${this.id} logs: ${event} ${JSON.stringify(fields)}`)
      if (err !== undefined && !(err instanceof ClusterError)) this.#world.crash(err)
    }
    const debug = ({ shape }: { readonly shape?: string }, event: string) => {
      if (event === 'blocks are streamed from members') this.#world.count(`streams of ${shape}`)
    }
    const log = { debug, info() {}, warn, error: warn, fatal: warn, child: (): unknown => log }
    return log as unknown as Log // the product always passes fields first
  }

  /** The intervals that are minutes by default are shorter here, so that a seed sees many of them. */
  #settings(name: string): PeerSettings {
    const { plan, archive } = this.#world
    // These are for the parts that `replaced.ts` replaces.
    const unused = { store: {}, raft: {}, joining: {}, network: { identity: { id: this.id } } } as unknown as Pick<
      PeerSettings,
      'store' | 'raft' | 'joining' | 'network'
    >
    const isBalanced = plan.ending === 'automatic balances'
    return {
      ...unused,
      policy: policySettings(
        parseConfig(`{"flotilla":{"auto_balance":${isBalanced}}}`, { file: 'service.json', variables: {} }).config,
        {}
      ),
      wayToPins: null,
      exposure: { withoutPassword: 'none', isGatewayUnrestricted: false },
      isTokenRequired: false,
      isPinnedOnly: false,
      demotesSilentVoters: true,
      scrubIntervalMs: 86_400_000,
      massRemovalThreshold: 0,
      autoGc: isBalanced || plan.ending === 'small disks' || plan.ending === 'collections',
      name: this.name,
      version: '1.0.0',
      dataFolder: name,
      secrets: { present: null, hindrance: async () => '', keep: async () => {} },
      mdnsIntervalMs: 0,
      etcd: null,
      kubo: {
        api: `/dns4/${name}/tcp/5001`,
        requestTimeoutMs,
        pinTimeoutMs: archive ? 120_000 : 24_000,
        unpinTimeoutMs: requestTimeoutMs,
        authorization: null,
        checksDisk: true
      },
      proxyKubo: null,
      gateway: null,
      tracker: { priorityMaxAgeMs: 86_400_000, priorityMaxRetries: 5, takesOver: false, ...plan.tracker },
      pins: { replicationMin: 1, replicationMax: 2 },
      invitesOnly: false,
      placement: this.region === undefined ? { tags: {}, spreadOver: [] } : { tags: { region: this.region }, spreadOver: ['region'] },
      hasPipelines: true,
      readsFromHolders: true,
      restoring: { delayMs: plan.repinDelayMs, pinsAtOnce: 3, bytesPerSecond: 0 },
      informerIntervalMs: 30_000,
      reportIntervalMs: 2_000,
      expiryIntervalMs: 10_000,
      unpinDelayMs: plan.unpinDelayMs,
      ...archive?.settings
    }
  }
}

function unreachable(peer: PeerId): ClusterError {
  return new ClusterError({ code: 'peer_unreachable', peer }, `${peer} does not answer`)
}
