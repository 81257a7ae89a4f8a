/**
 * The commands of Kubo's RPC API that the cluster uses. Those that fetch blocks may take hours, so they have no time limit while they make
 * progress, and are repeated if they stall (`stall-timeout.ts`).
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */

import { z } from 'zod'
import { isEmptyBlock } from '../../src/blocks/verify.ts'
import { isFault, refused } from '../../src/errors.ts'
import { KuboError } from '../../src/kubo/kubo-error.ts'
import { settingOf } from '../../src/kubo/recommended-settings.ts'
import { hasWrapped, parseRepoStat } from '../../src/kubo/repo-stat.ts'
import { isAtLeast, recommendedKubo } from '../../src/kubo/versions.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, Collected, FetchProgress, IpfsPath, KuboIdentity, Multiaddr, PinMode, RepositorySize } from '../../src/types.ts'
import { Bitswap } from './bitswap.ts'
import { BlockBatches } from './block-batches.ts'
import type { BlockGate } from './block-gate.ts'
import { BlockReplacer } from './block-replacer.ts'
import { Blocks } from './blocks.ts'
import { CollectionWatchdog } from './collection-watchdog.ts'
import { KuboConfiguration } from './configuration.ts'
import { CopyChecker } from './copy-checker.ts'
import { type Damage, notProvided, unreadableCopy } from './copy-errors.ts'
import { DagDifferences } from './dag-differences.ts'
import { Denylist } from './denylist.ts'
import { readGoroutines } from './goroutines.ts'
import { KuboNames } from './kubo-names.ts'
import { type KuboPin, type NamedPin, nameInKubo } from './kubo-pin.ts'
import { LocalBlocks, linksIn } from './local-blocks.ts'
import { PinLock } from './pin-lock.ts'
import { Providing } from './providing.ts'
import { SharedLookups } from './shared-lookups.ts'
import { SharedUnpins } from './shared-unpins.ts'
import { StallTimeout } from './stall-timeout.ts'
import { Swarm } from './swarm.ts'
import { badResponse, hasStalled, Transport, type TransportSettings } from './transport.ts'

export interface KuboSettings extends TransportSettings {
  /** A pin fails after this time without a new block, and is tried again later. Within this time Kubo is called several times. */
  readonly pinTimeoutMs: number
  readonly unpinTimeoutMs: number
  /** `false` if the blocks are not on the disk that Kubo measures, which is that of `$IPFS_PATH`. */
  readonly checksDisk: boolean
}

interface FetchOptions extends Abortable {
  readonly onProgress?: ((progress: FetchProgress) => void) | undefined
}

export interface LookupOptions extends Abortable {
  /** Kubo probably has the pin, so the lookup may share its call with others. */
  readonly isLikely?: boolean | undefined
}

interface PinOptions extends FetchOptions {
  /** Asked when no block has arrived for a while. The time limits apply only once it says no. */
  readonly isWorthWaiting?: () => boolean
}

/** One call that fetches blocks. It must end after `idleMs` without progress. */
type Attempt = (idleMs: number, onProgress: (progress: FetchProgress) => void) => Promise<unknown>

/** Counters since the peer started. Each pin of a batch counts. */
export interface PinRequests {
  /** Pins that Kubo was asked to make. */
  readonly asked: number
  /** Calls that failed, without those that this peer has aborted. */
  readonly failed: number
}

const cidText = z.string().transform(parseCid)
/** Kubo's responses. It leaves out numbers that are 0. */
export interface ReportedDisk {
  readonly freeBytes: number
  /** The magic number of `statfs`. */
  readonly fileSystem?: number | undefined
  /** `$IPFS_PATH`, as Kubo sees it. */
  readonly folder?: string | undefined
}

const schemas = {
  pinAdd: z.object({ Pins: z.array(z.string()).nullish(), Progress: z.number().nullish(), Bytes: z.number().nullish() }),
  pinUpdate: z.object({ Pins: z.array(z.string()).min(1) }),
  pinLookup: z.object({ Keys: z.record(z.string(), z.object({ Name: z.string().nullish() })) }),
  pinListLine: z.object({ Cid: cidText, Name: z.string().nullish() }),
  dagStatLine: z.object({
    /** Only in the last line. */
    UniqueBlocks: z.number().nullish(),
    /** Only before Kubo 0.21, where the last line looks like the others. */
    NumBlocks: z.number().nullish(),
    DagStats: z.array(z.object({ Size: z.number().default(0), NumBlocks: z.number().default(0) })).nullish()
  }),
  /** The bytes, after all blocks were read: by `dag/stat`, by the same before Kubo 0.21, or by `block/stat`. */
  statSummary: z.union([
    z.object({ UniqueBlocks: z.number(), TotalSize: z.number().default(0) }).transform(({ TotalSize }) => TotalSize),
    z.object({ NumBlocks: z.number(), Size: z.number().default(0) }).transform(({ Size }) => Size),
    z.object({ Key: z.string(), Size: z.number().default(0) }).transform(({ Size }) => Size)
  ]),
  filesStat: z.object({ CumulativeSize: z.number() }),
  routingEvent: z.object({ Type: z.number(), Responses: z.array(z.object({ ID: z.string() })).nullish() }),
  repoStat: z.object({ RepoSize: z.number(), StorageMax: z.number() }),
  repoCount: z.object({ NumObjects: z.number().default(0), RepoPath: z.string().nullish() }),
  repoGcLine: z.object({ Key: z.object({ '/': cidText }).nullish(), Error: z.string().nullish() }),
  diagSys: z.object({
    diskinfo: z.object({ free_space: z.number(), total_space: z.number(), fstype: z.string().nullish() }).nullish(),
    environment: z.object({ IPFS_PATH: z.string().nullish() }).nullish()
  }),
  resolve: z.object({ Path: z.string() }),
  id: z.object({ ID: z.string(), Addresses: z.array(z.string()).nullish(), AgentVersion: z.string().nullish() }),
  config: z.looseObject({ Datastore: z.looseObject({}) }),
  keys: z.object({ Keys: z.array(z.object({ Name: z.string() })).nullish() }),
  version: z.object({ Version: z.string() })
}

/** The command that reads every block that a pin keeps. */
const statCommands = { direct: 'block/stat', recursive: 'dag/stat' } as const
/** See go-libp2p, routing.QueryEventType. */
const routingEvents = { response: 1, provider: 4 } as const
const providersMax = 20
const timerMsMax = 2 ** 31 - 1
/** A Kubo that lacks this option ignores it, and announces no pin at once anyway. */
const quietly = '&fast-provide-root=false'
/** A repeated call that takes longer to read the stored blocks reports them, so that it does not look stalled. */
const rereadMs = 2_000
/** A Kubo that needs longer to name its id counts as frozen. Calls on other members wait for it until then. */
const heartbeatTimeoutMs = 4_000
/** Created once: capturing a stack takes longer than the rest of the list. */
const listTooLong = new Error('the list is too long')

export class Kubo implements AsyncDisposable {
  readonly bitswap: Bitswap
  readonly blocks: Blocks
  readonly configuration: KuboConfiguration
  readonly denylist: Denylist
  readonly batches: BlockBatches
  readonly localBlocks: LocalBlocks
  readonly replacer: BlockReplacer = new BlockReplacer(this)
  readonly checker: CopyChecker = new CopyChecker(this)
  readonly watchdog: CollectionWatchdog = new CollectionWatchdog({ kubo: this, clock: systemClock })
  readonly differences: DagDifferences
  readonly pinLock: PinLock
  readonly names: KuboNames
  readonly swarm: Swarm
  readonly providing: Providing
  readonly #settings: KuboSettings
  readonly #transport: Transport
  readonly #sharedLookups = new SharedLookups({
    nameOf: (cid, options) => this.nameOf({ cid, mode: 'recursive' }, options),
    namesOf: cids => this.#namesOf(cids)
  })
  readonly #sharedUnpins = new SharedUnpins({
    unpinOne: (cid, options) => this.#unpinOne(cid, options),
    unpinAll: (cids, options) => this.#unpinAll(cids, options),
    clock: systemClock
  })
  readonly #pinRequests = { asked: 0, failed: 0 }
  #unpins = 0
  #freeBytesOf = async (disk: ReportedDisk): Promise<number> => disk.freeBytes
  #version: { readonly value: string | null; readonly readMs: number } | undefined

  constructor(settings: KuboSettings, gate: BlockGate) {
    this.#settings = settings
    this.#transport = new Transport(settings)
    this.bitswap = new Bitswap(this.#transport, gate)
    this.blocks = new Blocks(this.#transport)
    this.configuration = new KuboConfiguration(this.#transport)
    this.denylist = new Denylist({ transport: this.#transport, blocks: this.blocks })
    this.batches = new BlockBatches(this.#transport, gate, options => this.#mayCrash(options))
    this.localBlocks = new LocalBlocks(this.#transport)
    this.differences = new DagDifferences(this, settings.pinTimeoutMs)
    this.pinLock = new PinLock(this.#transport, () => this.id())
    this.names = new KuboNames(this.#transport)
    this.swarm = new Swarm(this.#transport)
    this.providing = new Providing(this.#transport)
  }

  /** See {@link Transport.onDisconnect}. */
  onDisconnect(listener: () => void): void {
    this.#transport.onDisconnect(listener)
  }

  get pinRequests(): PinRequests {
    return { ...this.#pinRequests }
  }

  /** The pins that this client has removed, or a few more. */
  get unpins(): number {
    return this.#unpins
  }

  /**
   * Pins in Kubo, and returns once all blocks are there. Call it only if {@link hasPin} says no: if the pin exists, Kubo removes it, walks
   * all its blocks, and adds it again at the end. If that call were interrupted, the pin would be gone (boxo, doPinRecursive).
   *
   * @throws ClusterError `timeout` if no block arrives
   */
  pin(pin: NamedPin, { signal, onProgress, isWorthWaiting }: PinOptions = {}): Promise<void> {
    const path = `pin/add?arg=${pin.cid}&recursive=${pin.mode === 'recursive'}&progress=true${nameOption(pin.name)}${pin.isQuiet ? quietly : ''}`
    const attempt: Attempt = async (idleMs, report) => {
      let isPinned = false
      let last: FetchProgress = { nodes: 0, bytes: null }
      const onLine = (line: unknown) => {
        const { Pins, Progress, Bytes } = schemas.pinAdd.parse(line)
        if (Pins) return (isPinned = true)
        // Kubo sends its progress twice a second, even if nothing has changed.
        if ((Progress ?? 0) === last.nodes && (Bytes ?? null) === last.bytes) return false
        last = { nodes: Progress ?? 0, bytes: Bytes ?? null }
        report(last)
        return true
      }
      // A pin that has read a node holds the lock already. A garbage collection may wait for this very pin, which must time out then.
      const shouldKeepWaiting = async () => (last.nodes === 0 ? this.pinLock.isBlocked() : (isWorthWaiting?.() ?? false))
      await this.#transport.call({ path, onLine, idleMs, signal, shouldKeepWaiting })
      if (!isPinned) throw badResponse('Kubo ended the pin without saying that it is pinned')
    }
    return this.#countPins(1, signal, this.#fetch(attempt, { onProgress, isDone: () => this.hasPin(pin, { signal }) }))
  }

  /**
   * Like {@link pin}, but pins several CIDs recursively, in order, and reports no progress. If one fails, those before it are pinned.
   *
   * @returns the bytes of their blocks; 0 if Kubo does not report them
   */
  async pinTogether(
    cids: readonly Cid[],
    { name = '', isQuiet, signal }: Partial<Pick<NamedPin, 'name' | 'isQuiet'>> & Abortable = {}
  ): Promise<number> {
    const path = `pin/add?${cids.map(cid => `arg=${cid}`).join('&')}&progress=true${nameOption(name)}${isQuiet ? quietly : ''}`
    let isPinned = false
    let bytes = 0
    const onLine = (line: unknown) => {
      const { Pins, Bytes } = schemas.pinAdd.parse(line)
      isPinned ||= Boolean(Pins)
      bytes = Bytes ?? bytes
      return true
    }
    const call = this.#transport.call({ path, onLine, signal }).then(() => {
      if (!isPinned) throw badResponse('Kubo ended the pins without saying that they are pinned')
    })
    await this.#countPins(cids.length, signal, call)
    return bytes
  }

  /**
   * Pins a new version under the name of the pin `from`, which stays. Kubo reads only the blocks in which they differ, and reports no
   * progress, so fetch these first.
   *
   * @param options.readMs the time that Kubo may need to read them
   */
  update(from: Cid, { cid, isQuiet }: NamedPin, { readMs, signal }: { readonly readMs: number } & Abortable): Promise<void> {
    const path = `pin/update?arg=${from}&arg=${cid}&unpin=false${isQuiet ? quietly : ''}`
    const idleMs = Math.min(timerMsMax, this.#settings.pinTimeoutMs + readMs)
    const call = this.#transport.call({ path, idleMs, signal, mayTakeLong: true, shouldKeepWaiting: () => this.pinLock.isBlocked() })
    const confirm = (text: string) => this.#transport.parse(text, schemas.pinUpdate)
    return this.#countPins(1, signal, call.then(confirm))
  }

  /** Removes a pin from Kubo. Succeeds if there is none. */
  unpin(cid: Cid, { signal }: Abortable = {}): Promise<void> {
    return this.#sharedUnpins.unpin(cid, { signal })
  }

  async #unpinOne(cid: Cid, options: Abortable): Promise<void> {
    try {
      await this.#unpinAll([cid], options)
    } catch (error) {
      if (!hasMessage(error, /not pinned( or pinned indirectly)?$/)) throw error
    }
  }

  async #unpinAll(cids: readonly Cid[], { signal }: Abortable): Promise<void> {
    const { unpinTimeoutMs: idleMs } = this.#settings
    const path = `pin/rm?${cids.map(cid => `arg=${cid}`).join('&')}`
    try {
      await this.#transport.call({ path, signal, idleMs, shouldKeepWaiting: () => this.pinLock.isBlocked() })
      this.#unpins++
    } finally {
      // A call that fails may have removed all but the last, and too low a count would hide garbage.
      this.#unpins += cids.length - 1
    }
  }

  /** Whether Kubo has a pin with this mode. */
  async hasPin(pin: KuboPin, options: Abortable = {}): Promise<boolean> {
    return (await this.nameOf(pin, options)) !== null
  }

  /**
   * The name of the pin that Kubo has with this mode, or `null` if it has none. The call names the mode, because Kubo would otherwise search
   * all recursive pins for the block. Before Kubo 0.38 the name is always empty: `pin-names.ts` works around that.
   */
  async nameOf({ cid, mode }: KuboPin, { isLikely, signal }: LookupOptions = {}): Promise<string | null> {
    if (isLikely && mode === 'recursive') return this.#sharedLookups.nameOf(cid, { signal })
    const path = `pin/ls?arg=${cid}&type=${mode}&names=true`
    const { status, body } = await this.#transport.request({ path, idleMs: this.#settings.requestTimeoutMs, signal })
    const text = body.toString()
    if (status === 200) return Object.values(this.#transport.parse(text, schemas.pinLookup).Keys)[0]?.Name ?? ''
    // This runs for each new pin, and the usual answer is no. So do not create an error for it.
    if (text.includes('is not pinned"')) return null
    throw new KuboError(status, text)
  }

  async #namesOf(cids: readonly Cid[]): Promise<ReadonlyMap<string, string>> {
    const path = `pin/ls?${cids.map(cid => `arg=${cid}`).join('&')}&type=recursive&names=true`
    const { Keys } = await this.#transport.json(path, schemas.pinLookup, {})
    return new Map(Object.entries(Keys).map(([cid, { Name }]) => [cid, Name ?? '']))
  }

  /**
   * Lists all pins with one mode, in no order.
   *
   * @param options.names gets the name of each pin before it is yielded. Kubo then reads every pin, which takes longer
   */
  async *pins(mode: PinMode, { names, signal }: { readonly names?: Map<Cid, string> | undefined } & Abortable = {}): AsyncIterable<Cid> {
    const path = `pin/ls?type=${mode}&stream=true${names ? '&names=true' : ''}`
    const idleMs = this.#settings.requestTimeoutMs
    for await (const { Cid, Name } of this.#transport.stream(path, schemas.pinListLine, { signal, idleMs })) {
      names?.set(Cid, Name ?? '')
      yield Cid
    }
  }

  /** The names of all pins with one mode, by CID. `null` if there are more than `max`: then the list is not read to its end. */
  async fewPins(mode: PinMode, { max, signal }: { readonly max: number } & Abortable): Promise<ReadonlyMap<Cid, string> | null> {
    const names = new Map<Cid, string>()
    const onLine = (line: unknown) => {
      const { Cid, Name } = schemas.pinListLine.parse(line)
      if (names.set(Cid, Name ?? '').size > max) throw listTooLong
      return true
    }
    try {
      const path = `pin/ls?type=${mode}&stream=true&names=true`
      await this.#transport.call({ path, onLine, idleMs: this.#settings.requestTimeoutMs, signal })
      return names
    } catch (error) {
      if (names.size > max) return null
      throw error
    }
  }

  /** See {@link PinLock.isCollecting}. */
  isCollecting(): Promise<boolean> {
    return this.pinLock.isCollecting()
  }

  /**
   * Has Kubo read all blocks of a pin from its own store. This takes none of Kubo's locks. There is no time limit, because Kubo may need
   * minutes, and answers only at the end. Only {@link checker} is sure to notice wrong bytes.
   *
   * @returns what is missing or unreadable; `null` if the copy is complete
   * @throws ClusterError `kubo_error` if there is no verdict: Kubo may refuse the command, or a proxy may time out
   */
  async missing({ cid, mode }: KuboPin, { signal }: Abortable = {}): Promise<Damage | null> {
    try {
      await this.measure({ cid, mode }, { signal })
      return null
    } catch (error) {
      if (!(error instanceof KuboError)) throw error
      const [, block] = /could not find (\w+)$/.exec(error.message) ?? []
      if (block !== undefined) return { code: 'bad_block', text: `block ${block} is missing` }
      // Whatever the message is: Kubo has tried to read the blocks, and could not.
      if (error.hasCommandFailed && !/context canceled$/.test(error.message)) return unreadableCopy(error.message)
      throw error
    }
  }

  /** The bytes of the distinct blocks of a pin, read as by {@link missing}. @throws ClusterError `kubo_error`, also if a block is missing */
  async measure({ cid, mode }: KuboPin, { signal }: Abortable = {}): Promise<number> {
    try {
      const path = `${statCommands[mode]}?arg=${cid}&progress=false&offline=true`
      return this.#transport.parse(await this.#transport.call({ path, signal, mayTakeLong: true }), schemas.statSummary)
    } catch (error) {
      if (isEmptyDagError(error)) return 0
      throw error
    }
  }

  /**
   * Fetches the missing blocks of a pin, without changing the pin. Garbage collection does not remove these blocks: it keeps all that a
   * pinned block links to, and removes nothing while a block with links is missing (kubo, gc.ColoredSet).
   *
   * @throws ClusterError `timeout` if no block arrives
   */
  complete({ cid, mode }: KuboPin, { signal, onProgress }: FetchOptions = {}): Promise<void> {
    const attempt: Attempt = async (idleMs, report) => {
      // A proxy in front of Kubo may drop the trailer with an error, so only the last line proves success.
      let isComplete = mode === 'direct'
      let hasNoSummary = false
      const onLine = (line: unknown) => {
        const { UniqueBlocks, NumBlocks, DagStats } = schemas.dagStatLine.parse(line)
        hasNoSummary ||= Boolean(NumBlocks)
        const [stats] = DagStats ?? []
        if (stats) report({ nodes: stats.NumBlocks, bytes: stats.Size })
        // An empty block has no links.
        isComplete ||= Boolean(UniqueBlocks) || stats?.Size === 0
        return true
      }
      try {
        await this.#transport.call({ path: `${statCommands[mode]}?arg=${cid}`, onLine, idleMs, signal })
      } catch (error) {
        if (isEmptyDagError(error)) return
        throw error
      }
      if (hasNoSummary) isComplete = (await this.missing({ cid, mode }, { signal })) === null
      if (!isComplete) throw badResponse('Kubo stopped reading the blocks of the pin, and did not say why')
    }
    return this.#fetch(attempt, { onProgress })
  }

  /**
   * The CIDs to which a node links. Fetches the node if it is missing. `null` if Kubo does not allow the command.
   *
   * @throws ClusterError `timeout` if the node does not arrive
   */
  async links(cid: Cid, { signal }: Abortable = {}): Promise<readonly Cid[] | null> {
    // Bitswap would never bring an empty block.
    if (isEmptyBlock(cid)) return []
    let text = ''
    try {
      await this.#fetch(async idleMs => (text = await this.#transport.call({ path: `dag/get?arg=${cid}`, idleMs, signal })), {})
      return linksIn(JSON.parse(text))
    } catch (error) {
      if (isFault(error, 'kubo_error')) return null
      throw error
    }
  }

  /**
   * The size of all blocks in bytes, as the root block states it. Fetches the root if it is missing, unless `isOffline`.
   *
   * @throws ClusterError if the CID is not a file or folder
   */
  async sizeOf(cid: Cid, { isOffline = false, signal }: { readonly isOffline?: boolean } & Abortable = {}): Promise<number> {
    if (!isOffline && isEmptyBlock(cid)) return 0
    return (await this.#transport.json(`files/stat?arg=/ipfs/${cid}${isOffline ? '&offline=true' : ''}`, schemas.filesStat, { signal }))
      .CumulativeSize
  }

  /** How many nodes announce a CID, at most {@link providersMax}. May take long, because it asks the routing system. */
  async providers(cid: Cid, options: Abortable = {}): Promise<number> {
    const ids = new Set<string>()
    await this.findProviders(cid, ids, options)
    return ids.size
  }

  /** Adds the ids of these nodes to `ids` as they are found. @returns whether servers of the DHT have answered, and know no others */
  async findProviders(cid: Cid, ids: Set<string>, { signal }: Abortable): Promise<boolean> {
    if (await this.#mayCrash({ signal })) throw refused(`a search for providers can crash a Kubo before ${recommendedKubo}`)
    const path = `routing/findprovs?arg=${cid}&num-providers=${providersMax}`
    let isAnswered = false
    for await (const { Type, Responses } of this.#transport.stream(path, schemas.routingEvent, { signal })) {
      isAnswered ||= Type === routingEvents.response
      if (Type === routingEvents.provider) for (const { ID } of Responses ?? []) ids.add(ID)
    }
    return isAnswered && ids.size < providersMax
  }

  /** Whether Kubo may have the crashes that {@link recommendedKubo} has fixed. */
  async #mayCrash({ signal }: Abortable): Promise<boolean> {
    return isAtLeast(await this.version({ maxAgeMs: 10_000, signal }), recommendedKubo) !== true
  }

  /** Connects Kubo to a node that has the content of a pin. */
  connect(origin: Multiaddr, options: Abortable = {}): Promise<void> {
    return this.swarm.connect([origin], options)
  }

  /** The labels of the keys in Kubo's own keystore. */
  async keyLabels({ signal }: Abortable = {}): Promise<readonly string[]> {
    const { Keys } = await this.#transport.json('key/list', schemas.keys, { ms: 3_000, signal })
    return (Keys ?? []).map(({ Name }) => Name)
  }

  /** Resolves a path to its present CID. */
  async resolve(path: IpfsPath, { signal }: Abortable = {}): Promise<Cid> {
    const { Path } = await this.#transport.json(`resolve?arg=${encodeURIComponent(path)}`, schemas.resolve, { signal })
    return parseCid(Path.split('/')[2] ?? '')
  }

  /** @throws ClusterError `kubo_unreachable`, `kubo_error` */
  async id({ signal }: Abortable = {}): Promise<KuboIdentity> {
    const { ID, Addresses } = await this.#transport.json('id', schemas.id, { ms: heartbeatTimeoutMs, signal })
    return { id: ID, addresses: Addresses ?? [], error: '' }
  }

  /**
   * Such as `0.43.1`. `null` if Kubo answers, but does not reveal it.
   *
   * @param options.maxAgeMs a cached result that is younger is returned without a call
   * @throws ClusterError `kubo_unreachable`, `timeout`
   */
  async version({ maxAgeMs = 0, signal }: { readonly maxAgeMs?: number } & Abortable = {}): Promise<string | null> {
    if (this.#version && performance.now() - this.#version.readMs < maxAgeMs) return this.#version.value
    let value = (await this.#transport.jsonIfAllowed('version', schemas.version, { signal }))?.Version ?? null
    if (value === null) {
      const { AgentVersion } = await this.#transport.json('id', schemas.id, { signal })
      value = /^(?:kubo|go-ipfs)\/([^/]+)/.exec(AgentVersion ?? '')?.[1] ?? null
    }
    this.#version = { value, readMs: performance.now() }
    return value
  }

  /** Kubo's configuration file, whose changes apply only after a restart. `null` if Kubo does not reveal it. */
  config(options: Abortable = {}): Promise<object | null> {
    return this.#transport.jsonIfAllowed('config/show', schemas.config, options)
  }

  /** The multiaddresses on which Kubo's gateway listens, as they are configured. `null` if Kubo does not reveal them. */
  async gatewayAddresses({ signal }: Abortable = {}): Promise<readonly string[] | null> {
    const config = await this.config({ signal: deadline(3_000, signal) })
    return config && [settingOf(config, 'Addresses.Gateway')].flat().flatMap(address => (typeof address === 'string' && address) || [])
  }

  async space({ signal }: Abortable = {}): Promise<{ readonly repoBytes: number; readonly maxBytes: number }> {
    // "No limit" is 2^64 - 1, which loses precision as a number. That does not matter here.
    const { RepoSize, StorageMax } = await this.#transport.json('repo/stat?size-only=true', schemas.repoStat, { signal })
    return { repoBytes: hasWrapped(RepoSize) ? 0 : RepoSize, maxBytes: StorageMax }
  }

  /** The disk that limits the content. `null` if that is unknown. */
  async disk(options: Abortable = {}): Promise<ReportedDisk | null> {
    return this.#settings.checksDisk ? await this.repositoryDisk(options) : null
  }

  /** The disk of the repository's folder. `null` if Kubo does not say. */
  async repositoryDisk({ signal }: Abortable): Promise<ReportedDisk | null> {
    const { diskinfo, environment } = (await this.#transport.jsonIfAllowed('diag/sys', schemas.diagSys, { signal })) ?? {}
    if (!diskinfo) return null
    // On Linux, `total_space` is the free space for users other than root.
    const freeBytes = Math.min(diskinfo.free_space, diskinfo.total_space)
    return { freeBytes, fileSystem: Number(diskinfo.fstype) || undefined, folder: environment?.IPFS_PATH || undefined }
  }

  /** Free bytes on the disk of the blocks. `null` if Kubo does not say. */
  async diskSpace(options: Abortable = {}): Promise<number | null> {
    const disk = await this.disk(options)
    return disk && (await this.#freeBytesOf(disk))
  }

  /** Has {@link diskSpace} ask `freeBytesOf`, because the blocks need not be on the disk that Kubo reports. */
  measureDiskBy(freeBytesOf: (disk: ReportedDisk) => Promise<number>): void {
    this.#freeBytesOf = freeBytesOf
  }

  /** Kubo lists all its blocks for this. @returns also the folder of the repository */
  async countBlocks({ signal }: Abortable): Promise<{ readonly objects: number; readonly folder: string | undefined }> {
    const { NumObjects, RepoPath } = await this.#transport.json('repo/stat?size-only=false', schemas.repoCount, { signal })
    return { objects: NumObjects, folder: RepoPath || undefined }
  }

  /** @param options.isSizeOnly the objects are not counted, because that takes long */
  async size({ isSizeOnly, signal }: Abortable & { isSizeOnly: boolean }): Promise<Omit<RepositorySize, 'peer' | 'error'>> {
    const path = `repo/stat?size-only=${isSizeOnly}`
    const text = await this.#transport.call({ path, signal: deadline(this.#settings.requestTimeoutMs, signal) })
    const { RepoSize, StorageMax, NumObjects } = parseRepoStat(text)
    return { repoBytes: RepoSize, maxBytes: StorageMax, objects: NumObjects }
  }

  /** See {@link readGoroutines}. */
  goroutines(options: Abortable): Promise<string> {
    return readGoroutines(this.#transport, options)
  }

  /**
   * Runs a garbage collection, and yields each removed block and each error. There is no time limit while Kubo works on it.
   *
   * @throws ClusterError `timeout` with the cause if Kubo is stuck before it has begun
   */
  async *collect({ signal }: Abortable = {}): AsyncIterable<Omit<Collected, 'peer'>> {
    let hasErrors = false
    using watch = this.watchdog.watch({ signal })
    try {
      for await (const { Key, Error: error } of this.#transport.stream('repo/gc?stream-errors=true', schemas.repoGcLine, watch)) {
        watch.onOutput()
        hasErrors ||= !!error
        yield { cid: Key?.['/'] ?? null, error: error ?? '' }
      }
    } catch (error) {
      // After single errors, Kubo fails at the end as well. The caller already has those errors.
      if (!hasErrors || !isFault(error, 'kubo_error')) throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#transport[Symbol.asyncDispose]()
  }

  /** Repeats `attempt` while it stalls. @param options.isDone asked before each repetition @throws ClusterError `timeout` if no block arrives */
  async #fetch(
    attempt: Attempt,
    { onProgress, isDone }: Pick<FetchOptions, 'onProgress'> & { isDone?: () => Promise<boolean> }
  ): Promise<void> {
    const { pinTimeoutMs } = this.#settings
    const timeout = new StallTimeout(pinTimeoutMs)
    let nodesMax = 0
    let calledMs = 0
    let lastProgressMs = 0
    const report = (progress: FetchProgress) => {
      const nowMs = performance.now()
      // A repeated call first counts the blocks that are already there. Only more than before is progress.
      if (progress.nodes > nodesMax) {
        nodesMax = progress.nodes
        timeout.onBlock(nowMs - lastProgressMs)
        onProgress?.(progress)
      } else if (nowMs - calledMs >= rereadMs) onProgress?.(progress)
      lastProgressMs = nowMs
    }
    for (;;) {
      const idleMs = timeout.nextMs
      calledMs = performance.now()
      lastProgressMs = calledMs
      try {
        await attempt(idleMs, report)
        return
      } catch (error) {
        if (!hasStalled(error)) throw error
        if (!timeout.onStall(idleMs)) break
      }
      if (await isDone?.()) return
    }
    const seconds = Math.round(pinTimeoutMs / 1_000)
    throw notProvided(`no block arrived for ${seconds} s`)
  }

  async #countPins(pins: number, signal: AbortSignal | undefined, call: Promise<unknown>): Promise<void> {
    this.#pinRequests.asked += pins
    try {
      await call
    } catch (error) {
      if (!signal?.aborted) this.#pinRequests.failed++
      throw error
    }
  }
}

/** Whether Kubo keeps at least these blocks. A recursive pin also keeps the root, which is all that a direct one needs. */
export async function covers(kubo: Pick<Kubo, 'hasPin'>, { cid, mode }: KuboPin, options: Abortable): Promise<boolean> {
  return (await kubo.hasPin({ cid, mode }, options)) || (mode === 'direct' && (await kubo.hasPin({ cid, mode: 'recursive' }, options)))
}

/** Whether Kubo refused a direct pin because it has a recursive one. */
export function isPinnedRecursively(error: unknown): boolean {
  return hasMessage(error, /already pinned recursively$/)
}

/** `dag/stat` fails at its end if all blocks are empty, because it divides by their size. */
function isEmptyDagError(error: unknown): boolean {
  return hasMessage(error, /unsupported value: NaN$/)
}

/** Kubo's errors differ only in their text. */
function hasMessage(error: unknown, pattern: RegExp): boolean {
  return isFault(error, 'kubo_error') && pattern.test(error.message)
}

function nameOption(name: string): string {
  return name === '' ? '' : `&name=${encodeURIComponent(nameInKubo(name))}`
}
