/**
 * The commands of Kubo's RPC API that the cluster uses, for the Kubo of this peer.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { isFault } from '../../src/errors.ts'
import { type Abortable, deadline, Limit } from '../../src/runtime/lifetime.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, Collected, IpfsPath, KuboIdentity, Multiaddr, PinMode, RepositorySize } from '../../src/types.ts'
import { Blocks } from './blocks.ts'
import type { KuboPin, NamedPin } from './kubo-pin.ts'
import { KuboRpc, type KuboRpcSettings, kuboError } from './kubo-rpc.ts'
import { type Fetching, LongCalls } from './long-calls.ts'

export interface KuboSettings extends KuboRpcSettings {
  /** Time limit of calls that need no blocks. */
  readonly requestTimeoutMs: number
  /** A pin fails after this time without a new block, and is tried again later. Within this time Kubo is called several times. */
  readonly pinTimeoutMs: number
  readonly unpinTimeoutMs: number
  /** `false` if the blocks are not on the disk that Kubo measures, which is that of `$IPFS_PATH`. Default: `true`. */
  readonly checksDisk?: boolean
}

export interface KuboSpace {
  readonly repoBytes: number
  readonly maxBytes: number
}

const together = z.object({ Pins: z.array(z.string()) })
const named = z.object({ Keys: z.record(z.string(), z.object({ Name: z.string().nullish() })) })
const listed = z.object({ Cid: z.string().transform(parseCid), Name: z.string().nullish() })
const space = z.object({ RepoSize: z.number(), StorageMax: z.number() })
const system = z.object({ diskinfo: z.object({ free_space: z.number(), total_space: z.number() }).nullish() })
const collected = z.object({ Key: z.object({ '/': z.string().transform(parseCid) }).nullish(), Error: z.string().nullish() })
const resolved = z.object({ Path: z.string() })
const swarm = z.object({ Peers: z.array(z.object({ Addr: z.string(), Peer: z.string() })).nullish() })
const peerings = z.object({ Peers: z.array(z.object({ ID: z.string(), Addrs: z.array(z.string()).nullish() })).nullish() })
/** A proxy in front of Kubo may refuse lines of more than 8 KiB. */
const peeringsPerCall = 32
const file = z.object({ CumulativeSize: z.number() })
const routed = z.object({ Type: z.number(), Responses: z.array(z.object({ ID: z.string() })).nullish() })
/** Type of the events that name providers, in the answer to a lookup (go-libp2p, routing.QueryEventType). */
const providerType = 4
const providersMax = 20
const anything = z.unknown()
const identity = z.object({ ID: z.string(), Addresses: z.array(z.string()).nullish() })
const strings = z.object({ Strings: z.array(z.string()).nullish() })
const configured = z.object({ Value: z.record(z.string(), z.unknown()).nullish() })
const versioned = z.object({ Version: z.string() })
const agent = z.object({ AgentVersion: z.string().nullish() })

/** Numbers since the peer started. Each pin of a shared call counts. */
export interface PinRequests {
  /** Pins that Kubo was asked to make. */
  readonly asked: number
  /** Calls that failed, without those that this peer has aborted. */
  readonly failed: number
}

export class Kubo implements AsyncDisposable {
  readonly #settings: KuboSettings
  readonly #rpc: KuboRpc
  readonly #longCalls: LongCalls
  readonly blocks: Blocks
  #pinRequests: PinRequests = { asked: 0, failed: 0 }
  /** A call that waits while Kubo holds up pins. It has no time limit, because Kubo keeps a call in its queue that was given up. */
  #probe: Promise<boolean> | null = null

  constructor(settings: KuboSettings) {
    this.#settings = settings
    this.#rpc = new KuboRpc(settings)
    this.blocks = new Blocks(this.#rpc)
    const hasPin = (pin: KuboPin, options: Abortable) => this.hasPin(pin, options)
    this.#longCalls = new LongCalls({ rpc: this.#rpc, hasPin, isHoldingPins: () => this.isHoldingPins() }, settings)
  }

  get pinRequests(): PinRequests {
    return this.#pinRequests
  }

  /**
   * Pins in Kubo, and returns once all blocks are there. Call it only if {@link hasPin} says no: if the pin exists, Kubo removes it, walks
   * all its blocks, and adds it again at the end. If that call were interrupted, the pin would be gone (boxo, doPinRecursive).
   *
   * @throws ClusterError `timeout` if no block arrives
   */
  async pin(pin: NamedPin, options: Fetching = {}): Promise<void> {
    await this.#counted(1, options.signal, () => this.#longCalls.pin(pin, options))
  }

  /**
   * Checks that all blocks of a pin are in Kubo's store. It takes none of Kubo's locks. There is no time limit, because Kubo may need
   * minutes, and answers only at the end.
   *
   * @returns what is missing or cannot be read, as a sentence; `null` if the pin is complete
   * @throws ClusterError `kubo_error` if Kubo does not say: it may refuse the command, or a proxy may give up waiting for it
   */
  missing(pin: KuboPin, options: Abortable = {}): Promise<string | null> {
    return this.#longCalls.missing(pin, options)
  }

  /**
   * Fetches the missing blocks of a pin, without changing the pin. Garbage collection does not remove these blocks: it keeps all that a
   * pinned block links to, and removes nothing while a block with links is missing (kubo, gc.ColoredSet).
   *
   * @throws ClusterError `timeout` if no block arrives
   */
  complete(pin: KuboPin, options: Fetching = {}): Promise<void> {
    return this.#longCalls.complete(pin, options)
  }

  /**
   * The CIDs to which a node links. Fetches the node if it is missing. `null` if Kubo does not allow the command.
   *
   * @throws ClusterError `timeout` if the node does not arrive
   */
  links(cid: Cid, options: Abortable = {}): Promise<readonly Cid[] | null> {
    return this.#longCalls.links(cid, options)
  }

  /**
   * Like {@link pin}, but pins several CIDs recursively, one after the other, and shows no progress. If one fails, those before it are
   * pinned.
   */
  async pinTogether(cids: readonly Cid[], { signal }: Abortable = {}): Promise<void> {
    const path = `pin/add?${cids.map(cid => `arg=${cid}`).join('&')}`
    await this.#counted(cids.length, signal, () => this.#rpc.json(path, together, { signal }))
  }

  /** Whether Kubo has a pin with this mode. */
  async hasPin(pin: KuboPin, options: Abortable = {}): Promise<boolean> {
    return (await this.nameOf(pin, options)) !== null
  }

  /**
   * The name of the pin that Kubo has with this mode, or `null` if it has none. The call names the mode, because Kubo would otherwise search
   * all recursive pins for the block. Before Kubo 0.38 the name is always empty: decide by `pin-names.ts` whose pin it is.
   */
  async nameOf({ cid, mode }: KuboPin, { signal }: Abortable = {}): Promise<string | null> {
    const path = `pin/ls?arg=${cid}&type=${mode}&names=true`
    const { status, text } = await this.#rpc.answer({ path, idleMs: this.#settings.requestTimeoutMs, signal })
    if (status === 200) return Object.values(this.#rpc.parse(text, named).Keys)[0]?.Name ?? ''
    // This runs for each new pin, and the usual answer is no. So do not create an error for it.
    if (text.includes('is not pinned"')) return null
    throw kuboError(status, text)
  }

  /**
   * The size of all blocks in bytes, as the root block states it. Fetches the root if it is missing.
   *
   * @throws ClusterError if the CID is not a file or folder
   */
  async sizeOf(cid: Cid, { signal }: Abortable = {}): Promise<number> {
    return (await this.#json(`files/stat?arg=/ipfs/${cid}`, file, { signal })).CumulativeSize
  }

  /** How many nodes say that they have a CID, at most {@link providersMax}. May take long, because it asks the routing system. */
  async providers(cid: Cid, { signal }: Abortable = {}): Promise<number> {
    const found = new Set<string>()
    for await (const { Type, Responses } of this.#rpc.stream(`routing/findprovs?arg=${cid}&num-providers=${providersMax}`, routed, {
      signal
    }))
      if (Type === providerType) for (const { ID } of Responses ?? []) found.add(ID)
    return found.size
  }

  /** Removes a pin from Kubo. Succeeds if there is none. */
  async unpin(cid: Cid, { signal }: Abortable = {}): Promise<void> {
    const { unpinTimeoutMs: idleMs } = this.#settings
    try {
      await this.#rpc.call({ path: `pin/rm?arg=${cid}`, signal, idleMs, isExcused: () => this.isHoldingPins() })
    } catch (error) {
      if (!isNotPinned(error)) throw error
    }
  }

  /**
   * Whether Kubo answers, but makes and removes no pins at the moment. That is so while it collects garbage, and while a collection waits for
   * a running pin to end. Nothing in Kubo's API says so for all collections. So a pin is updated to itself, which changes nothing, and
   * waits for the same lock. Never rejects.
   */
  async isHoldingPins(): Promise<boolean> {
    const probe = (this.#probe ??= this.#rpc
      .call({ path: `pin/update?arg=${emptyCid}&arg=${emptyCid}&fast-provide-root=false` })
      // Usually Kubo says that there is no such pin.
      .catch(() => {})
      .then(() => {
        this.#probe = null
        return false
      }))
    if (!(await Promise.race([probe, sleep(probeMs, true, { ref: false })]))) return false
    return this.id().then(
      () => this.#probe === probe,
      () => false
    )
  }

  /**
   * Lists all pins with one mode, in no order.
   *
   * @param options.names gets the name of each pin before it is listed. Kubo then reads every pin, which takes longer
   */
  async *pins(mode: PinMode, { names, signal }: { readonly names?: Map<Cid, string> | undefined } & Abortable = {}): AsyncIterable<Cid> {
    const path = `pin/ls?type=${mode}&stream=true${names ? '&names=true' : ''}`
    for await (const { Cid, Name } of this.#rpc.stream(path, listed, { signal, idleMs: this.#settings.requestTimeoutMs })) {
      names?.set(Cid, Name ?? '')
      yield Cid
    }
  }

  /** The names of all pins with one mode, by CID. `null` if there are more than `max`: then the list is not read to its end. */
  async fewPins(mode: PinMode, { max, signal }: { readonly max: number } & Abortable): Promise<ReadonlyMap<Cid, string> | null> {
    const names = new Map<Cid, string>()
    const onLine = (line: unknown) => {
      const { Cid, Name } = listed.parse(line)
      names.set(Cid, Name ?? '')
      if (names.size > max) throw tooLong
      return true
    }
    try {
      const path = `pin/ls?type=${mode}&stream=true&names=true`
      await this.#rpc.call({ path, onLine, idleMs: this.#settings.requestTimeoutMs, signal })
      return names
    } catch (error) {
      if (names.size > max) return null
      throw error
    }
  }

  /** Resolves a path to its present CID. */
  async resolve(path: IpfsPath, { signal }: Abortable = {}): Promise<Cid> {
    const { Path } = await this.#json(`resolve?arg=${encodeURIComponent(path)}`, resolved, { signal })
    return parseCid(Path.split('/')[2] ?? '')
  }

  /** @throws ClusterError `kubo_unreachable`, `kubo_error` */
  async id({ signal }: Abortable = {}): Promise<KuboIdentity> {
    const { ID, Addresses } = await this.#json('id', identity, { ms: 5_000, signal })
    return { id: ID, addresses: Addresses ?? [], error: '' }
  }

  /** Such as `0.43.1`. `null` if Kubo answers, but does not tell it. @throws ClusterError `kubo_unreachable`, `timeout` */
  async version({ signal }: Abortable = {}): Promise<string | null> {
    const answer = await unlessRefused(this.#json('version', versioned, { signal }))
    if (answer !== null) return answer.Version
    const { AgentVersion } = await this.#json('id', agent, { signal })
    return /^(?:kubo|go-ipfs)\/([^/]+)/.exec(AgentVersion ?? '')?.[1] ?? null
  }

  async space({ signal }: Abortable = {}): Promise<KuboSpace> {
    // "No limit" is 2^64 - 1, which loses precision as a number. That does not matter here.
    const { RepoSize, StorageMax } = await this.#json('repo/stat?size-only=true', space, { signal })
    return { repoBytes: RepoSize, maxBytes: StorageMax }
  }

  /** Free bytes on the disk of the repository. `null` if Kubo does not say. */
  async diskSpace({ signal }: Abortable = {}): Promise<number | null> {
    if (this.#settings.checksDisk === false) return null
    const diskinfo = (await unlessRefused(this.#json('diag/sys', system, { signal })))?.diskinfo
    // On Linux, `total_space` is the free space for users other than root.
    return diskinfo ? Math.min(diskinfo.free_space, diskinfo.total_space) : null
  }

  /** @param options.isSizeOnly the objects are not counted, because that takes long */
  async size({ isSizeOnly, signal }: Abortable & { isSizeOnly: boolean }): Promise<Omit<RepositorySize, 'peer' | 'error'>> {
    const text = await this.#rpc.call({
      path: `repo/stat?size-only=${isSizeOnly}`,
      signal: deadline(this.#settings.requestTimeoutMs, signal)
    })
    // Read the numbers from the text, because a number in JavaScript cannot hold 2^64 - 1.
    const figure = (name: string) => BigInt(new RegExp(`"${name}":(\\d{1,20})[,}]`).exec(text)?.[1] ?? 0)
    return { repoBytes: figure('RepoSize'), maxBytes: figure('StorageMax'), objects: figure('NumObjects') }
  }

  /** Runs a garbage collection, and yields each removed block and each error. There is no time limit except `signal`. */
  async *collect({ signal }: Abortable = {}): AsyncIterable<Omit<Collected, 'peer'>> {
    let hasErrors = false
    try {
      for await (const { Key, Error: error } of this.#rpc.stream('repo/gc?stream-errors=true', collected, { signal })) {
        hasErrors ||= !!error
        yield { cid: Key?.['/'] ?? null, error: error ?? '' }
      }
    } catch (error) {
      // After single errors, Kubo fails at the end as well. The caller already has those errors.
      if (!hasErrors || !isFault(error, 'kubo_error')) throw error
    }
  }

  /** Connects Kubo to a node, which may have several addresses. Does not dial if they are connected. */
  async connect(address: Multiaddr | readonly string[], { signal }: Abortable = {}): Promise<void> {
    const args = [address].flat().map(each => `arg=${encodeURIComponent(each)}`)
    await this.#json(`swarm/connect?${args.join('&')}`, anything, { ms: 10_000, signal })
  }

  /** Peer ids of the nodes to which Kubo is connected. Leaves out connections over a relay, because Bitswap does not use them. */
  async connected({ signal }: Abortable = {}): Promise<ReadonlySet<string>> {
    const connections = [...(await this.connections({ signal }))]
    return new Set(connections.filter(([, addresses]) => !addresses.every(isRelayed)).map(([id]) => id))
  }

  /** The remote addresses of all connections, by peer id. */
  async connections({ signal }: Abortable = {}): Promise<ReadonlyMap<string, readonly string[]>> {
    const { Peers } = await this.#json('swarm/peers', swarm, { ms: 5_000, signal })
    const byPeer = Map.groupBy(Peers ?? [], ({ Peer }) => Peer)
    return new Map([...byPeer].map(([id, connections]) => [id, connections.map(({ Addr }) => Addr)]))
  }

  /** Closes one connection, if it is there. @param address with `/p2p/<id>`: Kubo does not find a relayed connection by the peer id alone */
  async disconnect(address: string, { signal }: Abortable = {}): Promise<void> {
    await this.#json(`swarm/disconnect?arg=${encodeURIComponent(address)}`, anything, { ms: 5_000, signal })
  }

  /** Networks that Kubo neither dials nor accepts connections from (`Swarm.AddrFilters`). Empty also if it does not say. */
  async addressFilters({ signal }: Abortable = {}): Promise<readonly string[]> {
    return (await unlessRefused(this.#json('swarm/filters', strings, { signal })))?.Strings ?? []
  }

  /** The settings that are `false`, and keep Kubo from sending blocks to others. Empty also if it does not say. */
  async disabledBitswapSettings({ signal }: Abortable = {}): Promise<readonly string[]> {
    const settings = (await unlessRefused(this.#json('config?arg=Bitswap', configured, { signal })))?.Value
    return ['Libp2pEnabled', 'ServerEnabled'].filter(key => settings?.[key] === false).map(key => `Bitswap.${key}`)
  }

  /** The nodes to which Kubo keeps a connection, also those that people have chosen: peer ids, with their addresses. */
  async peerings({ signal }: Abortable = {}): Promise<ReadonlyMap<string, readonly string[]>> {
    const { Peers } = await this.#json('swarm/peering/ls', peerings, { ms: 5_000, signal })
    return new Map(Peers?.map(({ ID, Addrs }) => [ID, Addrs ?? []]))
  }

  /** Has Kubo keep connections to nodes, and ask them for blocks, until it restarts. @param addresses those of a known peering are replaced */
  async addPeerings(addresses: readonly string[], { signal }: Abortable = {}): Promise<void> {
    await this.#changePeerings('add', addresses, signal)
  }

  /** Kubo may close the connections from now on. */
  async removePeerings(ids: readonly string[], { signal }: Abortable = {}): Promise<void> {
    await this.#changePeerings('rm', ids, signal)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#rpc[Symbol.asyncDispose]()
  }

  /** Kubo answers with a line for each node. */
  async #changePeerings(change: 'add' | 'rm', words: readonly string[], signal: AbortSignal | undefined): Promise<void> {
    const args = words.map(each => `arg=${encodeURIComponent(each)}`)
    for (let at = 0; at < args.length; at += peeringsPerCall) {
      const some = args.slice(at, at + peeringsPerCall).join('&')
      await this.#rpc.call({ path: `swarm/peering/${change}?${some}`, signal: deadline(5_000, signal) })
    }
  }

  async #counted(pins: number, signal: AbortSignal | undefined, call: () => Promise<unknown>): Promise<void> {
    const count = (change: PinRequests) => {
      const { asked, failed } = this.#pinRequests
      this.#pinRequests = { asked: asked + change.asked, failed: failed + change.failed }
    }
    count({ asked: pins, failed: 0 })
    try {
      await call()
    } catch (error) {
      if (!signal?.aborted) count({ asked: 0, failed: 1 })
      throw error
    }
  }

  /** A call with a time limit. Its timer ends with it, because it would otherwise wake a peer at rest. */
  async #json<T>(
    path: string,
    shape: z.ZodType<T>,
    { ms = this.#settings.requestTimeoutMs, signal }: { readonly ms?: number } & Abortable
  ): Promise<T> {
    using limit = new Limit([signal], { ms })
    return await this.#rpc.json(path, shape, limit)
  }
}

/** Made once: an error with a stack takes longer than the rest of the list. */
const tooLong = new Error('the list is too long')
/** The identity CID without content. It needs no block. */
const emptyCid = 'bafkqaaa'
/** Without the lock, Kubo answers the probe within milliseconds. */
const probeMs = 1_000

/** Whether Kubo keeps at least these blocks. A recursive pin also keeps the root, which is all that a direct one needs. */
export async function covers(kubo: Pick<Kubo, 'hasPin'>, { cid, mode }: KuboPin, options: Abortable): Promise<boolean> {
  return (await kubo.hasPin({ cid, mode }, options)) || (mode === 'direct' && (await kubo.hasPin({ cid, mode: 'recursive' }, options)))
}

/** Whether a connection with this remote address leads over a circuit relay. */
export function isRelayed(address: string): boolean {
  return address.includes('/p2p-circuit')
}

/** Whether Kubo refused a direct pin because it has a recursive one. */
export function isPinnedRecursively(error: unknown): boolean {
  return isFault(error, 'kubo_error') && /already pinned recursively$/.test(error.message)
}

/** `null` if Kubo answers with an error: it may be configured to allow only some commands. */
async function unlessRefused<T>(call: Promise<T>): Promise<T | null> {
  try {
    return await call
  } catch (error) {
    if (isFault(error, 'kubo_error')) return null
    throw error
  }
}

function isNotPinned(error: unknown): boolean {
  return isFault(error, 'kubo_error') && /not pinned( or pinned indirectly)?$/.test(error.message)
}
