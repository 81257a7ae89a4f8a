/**
 * A model of Kubo 0.43: its blocks, its pins, the lock between pins and garbage collection, and Bitswap. The steps of each operation are in
 * the order of boxo's `dspinner` and Kubo's `gc`. `test/e2e/kubo-model.test.ts` compares it with a real Kubo.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import { type Block, blocksOf, keyOf } from './blocks.ts'

export interface KuboPin {
  readonly mode: PinMode
  readonly name: string
}

/** A DAG-CBOR array of CIDs. */
export interface BlockList {
  readonly bytes: Uint8Array
  readonly links: readonly Cid[]
}

/** A call of the RPC API. */
export interface Call {
  /** The name of the peer that has made it; `null` for a person or for Kubo itself. */
  readonly peer: string | null
  readonly command: string
  readonly receivedMs: number
  /** Aborts if the client disconnects or Kubo ends. */
  readonly signal: AbortSignal
}

/** The other nodes, as the Kubo `self` finds them. */
export interface Swarm {
  /** The peer ids of the nodes that announce a block. */
  providers(self: ModelKubo, block: Block): readonly string[]
  /** Whether Bitswap can get a block now. */
  canFetch(self: ModelKubo, block: Block): boolean
  /** The multiaddress of a node, without its peer id. */
  addressOf(id: string): string
  /** @returns whether the node has answered */
  dial(self: ModelKubo, id: string): boolean
  hangUp(self: ModelKubo, id: string): void
}

export interface ModelKuboParts {
  readonly clock: Clock
  readonly swarm: Swarm
  /** The content of a CID, wherever it is stored. @throws Error if the test has no such content */
  readonly blockOf: (cid: Cid) => Block
  /** The size that the repository has on disk. */
  readonly repoBytes: (kubo: ModelKubo) => number
  /** Called after pins or blocks have changed. `call` is `null` for a fault, and for what a person does. */
  readonly onChange: (kubo: ModelKubo, call: Call | null) => void
}

/** An error that Kubo sends to its client. */
export class CommandError extends Error {}

export function notFound(cid: Cid): string {
  return `block was not found locally (offline): ipld: could not find ${keyOf(cid)}`
}

/** Time between two attempts to find a block that no connected node has. */
const wantMs = 500

export class ModelKubo {
  id: string
  /** A block is `unreadable` if it was added with `--nocopy`, and its file has moved. Kubo sends a `corrupt` one without an error. */
  readonly blocks = new Map<Cid, 'readable' | 'unreadable' | 'corrupt'>()
  readonly pins = new Map<Cid, KuboPin>()
  /** Pins that a second `pin/add` has removed, and makes again if it ends well. */
  readonly suspendedPins = new Map<Cid, KuboPin>()
  /** Blocks that list other blocks, by their keys. A pinned one keeps those of its blocks that are here. */
  readonly lists = new Map<string, BlockList>()
  /** One entry for each read that waits for a block. */
  readonly wants = new Set<{ readonly cid: Cid }>()
  /** Peer ids of the connected nodes. */
  readonly connections = new Set<string>()
  /** Addresses by peer id. */
  readonly peerings = new Map<string, readonly string[]>()
  /** Every Kubo finds the blocks of this one without a connection, as by a DHT. */
  isPublic = false
  /** As after SIGSTOP. */
  isFrozen = false
  /** Only this differs in older versions: before 0.38 the name of a pin is only in the list of all pins. */
  version = '0.43.1'
  /** Free bytes on the disk, unless it is full. */
  diskBytes = 100_000_000_000
  isDiskFull = false
  /** Number of blocks that fit on the disk. */
  blocksMax = Number.POSITIVE_INFINITY
  storageMaxBytes = 10_000_000_000
  /** The size of pinned content that the test has no blocks for. */
  ballastBytes = 0
  /** Time in which one block arrives. */
  blockMs = 1
  /** The time to walk over a stored block, or to list the pins, as a share of `blockMs`. */
  diskTimeShare = 1 / 4
  /** Time that a garbage collection holds the lock. */
  collectionMs = 1
  /** `Datastore.BlockKeyCacheSize`. It is small, so that an eviction is cheap. */
  readonly keyCacheSize = 8
  /** For each corrupt block in the key cache, the keys that were used twice since it was last used. */
  readonly #newerKeys = new Map<Cid, Set<Cid>>()
  readonly #parts: ModelKuboParts
  #life = new AbortController()
  #lockHolders = 0
  /** Resolves when the garbage collection that has the lock, or waits for it, has ended. */
  #collection: Promise<void> | null = null

  constructor(id: string, parts: ModelKuboParts) {
    this.id = id
    this.#parts = parts
  }

  get isUp(): boolean {
    return !this.#life.signal.aborted
  }

  /** Aborts when this process of Kubo ends. */
  get life(): AbortSignal {
    return this.#life.signal
  }

  get isCollecting(): boolean {
    return this.#collection !== null
  }

  get clock(): Clock {
    return this.#parts.clock
  }

  get swarm(): Swarm {
    return this.#parts.swarm
  }

  get repoBytes(): number {
    return this.#parts.repoBytes(this) + this.ballastBytes
  }

  /** @param path a CID, with or without `/ipfs/` */
  blockOf(path: string): Block {
    return this.#parts.blockOf(path.replace('/ipfs/', '') as Cid)
  }

  start(): void {
    if (!this.isUp) this.#life = new AbortController()
  }

  kill(): void {
    this.#life.abort(new Error('other side closed'))
    this.isFrozen = false
    this.peerings.clear()
    for (const id of this.connections) this.disconnect(id)
  }

  /** Changes pins or blocks from outside, at once: a fault of the disk, or a command of a person. */
  change(work: (kubo: ModelKubo) => void): void {
    work(this)
    this.#parts.onChange(this, null)
  }

  /** As `ipfs add`, which also leaves a block as it is if Kubo has an entry for it. */
  add(root: Block, pin: KuboPin | null): void {
    this.change(() => {
      for (const { cid } of blocksOf(root)) if (!this.blocks.has(cid)) this.blocks.set(cid, 'readable')
      if (pin) this.pins.set(root.cid, pin)
    })
  }

  canRead({ cid }: Block): boolean {
    return this.blocks.get(cid) === 'readable'
  }

  /** What Kubo sends for a block. The last byte of a corrupt one differs, which leaves its links as they are. */
  bytesOf({ cid, bytes }: Block): Uint8Array {
    return this.blocks.get(cid) === 'corrupt' ? Uint8Array.from(bytes, (byte, at) => (at === bytes.length - 1 ? byte ^ 1 : byte)) : bytes
  }

  lookUpTwice(cids: readonly Cid[]): void {
    for (const [cached, newer] of this.#newerKeys) {
      for (const cid of cids) newer.add(cid)
      if (newer.size >= this.keyCacheSize) this.#newerKeys.delete(cached)
    }
  }

  /** Takes `ms` of Kubo's time, which stands still while it is frozen. @throws the reason of `signal` */
  async work(ms: number, { signal }: Pick<Call, 'signal'>): Promise<void> {
    if (ms === 0 && !this.isFrozen) return signal.throwIfAborted()
    do await this.clock.sleep(this.isFrozen ? wantMs : ms, { signal })
    while (this.isFrozen)
  }

  /** Reads a block, and waits for Bitswap if it is missing. An unreadable block is an error, and is not fetched. */
  async read(block: Block, call: Call, { isOffline = false } = {}): Promise<void> {
    const want = { cid: block.cid }
    using _wanted = { [Symbol.dispose]: () => void this.wants.delete(want) }
    while (!this.canRead(block)) {
      if (this.blocks.get(block.cid) === 'corrupt') return void this.#newerKeys.set(block.cid, new Set())
      if (this.blocks.has(block.cid)) throw new CommandError(`open /data/${block.name}: no such file or directory`)
      if (isOffline) throw new CommandError(notFound(block.cid))
      this.wants.add(want)
      const isAvailable = this.swarm.canFetch(this, block)
      await this.work(isAvailable ? this.blockMs : wantMs, call)
      if (isAvailable && this.swarm.canFetch(this, block)) this.put(block, call)
    }
  }

  /** @param onBlock called for each block that the walk has read */
  async pin(root: Block, pin: KuboPin, call: Call, onBlock: (block: Block) => void): Promise<void> {
    // The root is fetched before the lock is taken, and stored again under it.
    await this.read(root, call)
    using _lock = await this.#pinLock(call)
    this.put(root, call)
    const before = this.pins.get(root.cid)
    if (pin.mode === 'direct' && before?.mode === 'recursive') throw new CommandError(`${root.cid} already pinned recursively`)
    try {
      if (pin.mode === 'recursive') {
        if (before?.mode === 'recursive') {
          this.pins.delete(root.cid)
          this.suspendedPins.set(root.cid, before)
        }
        for (const block of blocksOf(root)) {
          await this.read(block, call)
          await this.work(this.blockMs * this.diskTimeShare, call)
          onBlock(block)
        }
      }
      // A recursive pin that another call has made during the walk stays, with its name.
      if (this.pins.get(root.cid)?.mode !== 'recursive') this.pins.set(root.cid, pin)
    } finally {
      if (before) this.suspendedPins.delete(root.cid)
      this.#parts.onChange(this, call)
    }
  }

  /** As `block/put` with `pin=true`, which neither reads nor fetches what the block links to. */
  async pinList(cid: Cid, list: BlockList, call: Call): Promise<void> {
    using _lock = await this.#pinLock(call)
    this.lists.set(keyOf(cid), list)
    this.pins.set(cid, { mode: 'recursive', name: '' })
    this.#parts.onChange(this, call)
  }

  /** The CIDs of the lists that are pinned. */
  get pinnedLists(): readonly Cid[] {
    return this.lists.size === 0 ? [] : [...this.pins.keys()].filter(cid => this.lists.has(keyOf(cid)))
  }

  /** As `pin/update` with `unpin=false`. It reads the blocks that only one of the versions has. */
  async update(from: Cid, to: Cid, call: Call): Promise<void> {
    using _lock = await this.#pinLock(call)
    const pin = this.pins.get(from)
    if (pin?.mode !== 'recursive') throw new CommandError("'from' cid was not recursively pinned already")
    if (from === to) return
    if (this.pins.get(to)?.mode === 'recursive') throw new CommandError("'to' cid was already recursively pinned")
    for (const block of new Set(blocksOf(this.blockOf(from))).symmetricDifference(new Set(blocksOf(this.blockOf(to)))))
      await this.read(block, call)
    this.pins.set(to, pin)
    this.#parts.onChange(this, call)
  }

  /** As `dag/import` of an empty file, with which peers probe the pin lock. */
  async importNothing(call: Call): Promise<never> {
    using _lock = await this.#pinLock(call)
    throw new CommandError('EOF')
  }

  async unpin(cid: Cid, call: Call): Promise<void> {
    using _lock = await this.#pinLock(call)
    if (!this.pins.delete(cid)) throw new CommandError('not pinned or pinned indirectly')
    this.#parts.onChange(this, call)
  }

  /** @returns the blocks that were removed, or the roots whose links cannot be read: then nothing is removed */
  async collect(call: Call): Promise<{ readonly removed: readonly Cid[]; readonly unreadable: readonly Cid[] }> {
    while (this.#collection) await this.#collection
    const ended = Promise.withResolvers<void>()
    this.#collection = ended.promise
    try {
      while (this.#lockHolders > 0) await this.work(wantMs, call)
      await this.work(this.collectionMs, call)
      const { pinnedLists } = this
      const roots = [...this.pins].flatMap(([cid, { mode }]) =>
        mode === 'recursive' && !pinnedLists.includes(cid) ? this.blockOf(cid) : []
      )
      const unreadable = roots.flatMap(root => blocksOf(root).find(block => block.links.length > 0 && !this.canRead(block))?.cid ?? [])
      if (unreadable.length > 0) return { removed: [], unreadable }
      const kept = new Set([...this.pins.keys(), ...roots.flatMap(blocksOf).map(({ cid }) => cid)])
      const listed = new Set<string>(pinnedLists.map(keyOf).flatMap(key => [key, ...(this.lists.get(key)?.links ?? [])]))
      const removed = [...this.blocks.keys()].filter(cid => !kept.has(cid) && !(listed.size > 0 && listed.has(keyOf(cid))))
      for (const cid of removed) this.blocks.delete(cid)
      for (const key of this.lists.keys()) if (!listed.has(key)) this.lists.delete(key)
      this.#parts.onChange(this, call)
      return { removed, unreadable }
    } finally {
      this.#collection = null
      ended.resolve()
    }
  }

  /** @returns whether the other node has answered */
  connect(id: string): boolean {
    if (!this.swarm.dial(this, id)) return false
    this.connections.add(id)
    return true
  }

  disconnect(id: string): void {
    this.connections.delete(id)
    this.swarm.hangUp(this, id)
  }

  put({ cid }: Block, call: Call): void {
    if (this.blocks.has(cid) && (this.blocks.get(cid) !== 'corrupt' || this.#newerKeys.has(cid))) return
    if (this.isDiskFull || this.blocks.size >= this.blocksMax) throw new CommandError('write /data/blocks/temp: no space left on device')
    this.blocks.set(cid, 'readable')
    this.#parts.onChange(this, call)
  }

  /** The wait cannot be cancelled: a call that was given up stays in the queue, and fails when its turn comes. */
  async #pinLock({ signal }: Call): Promise<Disposable> {
    while (this.#collection) await this.#collection
    signal.throwIfAborted()
    this.#lockHolders++
    return { [Symbol.dispose]: () => void this.#lockHolders-- }
  }
}
