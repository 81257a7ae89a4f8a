/** Members with real block indexes and locators, over a network in memory. The test writes their records, and time stands still until it moves it. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { CID } from 'multiformats/cid'
import { LocalBlockIndex } from '../../cluster/features/block-index/block-index.ts'
import { ClusterSearch } from '../../cluster/features/block-index/block-search.ts'
import { HolderOrder, type HolderOrderParts } from '../../cluster/features/block-index/holder-order.ts'
import { Locator } from '../../cluster/features/block-index/locator.ts'
import { LookupQueues } from '../../cluster/features/block-index/lookup-queues.ts'
import { serveLookups } from '../../cluster/features/block-index/lookups.ts'
import type { Rpc } from '../../cluster/net/rpc.ts'
import { type CopyRecord, Records } from '../../cluster/tracker/records.ts'
import type { Location } from '../../src/api/gateway.ts'
import { ClusterError } from '../../src/errors.ts'
import { KuboError } from '../../src/kubo/kubo-error.ts'
import { type Abortable, Tasks, unlessAborted } from '../../src/runtime/lifetime.ts'
import { openLog } from '../../src/runtime/log.ts'
import { cidBytes, cidOf } from '../../src/text/codec.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { testCid } from './cids.ts'
import { ManualClock } from './manual-clock.ts'
import { MemoryNetwork } from './memory-rpc.ts'
import { MemoryDisk } from './memory-store.ts'
import { peerId } from './newcomer.ts'
import { examplePin } from './pins.ts'
import { until } from './until.ts'

const log = openLog({ level: 'silent', name: 'test' })
const stepsPerPoll = 200

/** The dag-pb CID with the multihash of `testCid(seed)`. */
export function nodeCid(seed: number | string): Cid {
  return cidOf(CID.createV1(0x70, CID.parse(testCid(seed)).multihash))
}

export function multihashOf(cid: Cid): Uint8Array {
  return CID.parse(cid).multihash.bytes
}

/** What Kubo lists below a root. At an error it fails, and at a promise it waits. */
type Step = Cid | Error | Promise<void>

export class IndexWorld implements AsyncDisposable {
  readonly clock = new ManualClock()
  readonly network = new MemoryNetwork()
  readonly members: IndexMember[] = []
  readonly pins = new Map<Cid, Pin>()
  readonly below = new Map<Cid, readonly Step[]>()
  readonly pinset = { index: 0, get: async (cid: Cid) => this.pins.get(cid) }
  /** The methods that were called over the network. */
  readonly calls: string[] = []
  readonly folder: string
  isWanted = true
  isDispensable = false

  private constructor(folder: string) {
    this.folder = folder
  }

  static async open(members = 1, { isWanted = true } = {}): Promise<IndexWorld> {
    const world = new IndexWorld(await mkdtemp(join(tmpdir(), 'flotilla-index-')))
    world.isWanted = isWanted
    for (let number = 0; number < members; number++) world.members.push(new IndexMember(world, number))
    for (const member of world.members) member.start()
    if (isWanted) await world.current()
    return world
  }

  at(number: number): IndexMember {
    const member = this.members[number]
    if (member === undefined) throw new Error(`there is no member ${number}`)
    return member
  }

  /** Agrees on a pin. No member has a copy yet. */
  agree(cid: Cid, holders: readonly number[], fields: Partial<Pin> = {}): void {
    const allocations = holders.map(number => this.at(number).id)
    this.pins.set(cid, { ...examplePin, type: 'pin', mode: 'recursive', cid, allocations, version: ++this.pinset.index, ...fields })
  }

  /** Agrees on a pin, and gives each holder a copy. */
  async pin(cid: Cid, blocks: readonly Step[], holders: readonly number[] = [0], fields: Partial<Pin> = {}): Promise<void> {
    this.below.set(cid, blocks)
    this.agree(cid, holders, fields)
    for (const number of holders) await this.at(number).record(cid, { mode: fields.mode ?? 'recursive' })
  }

  unpin(cid: Cid): void {
    this.pins.delete(cid)
    this.pinset.index++
  }

  async current(): Promise<void> {
    await until('the indexes are current', () => this.members.every(({ index }) => index.status?.isCurrent))
  }

  /** Like `until`, and moves the clock meanwhile. */
  run<T>(what: string, condition: () => T | Promise<T>, stepMs = 1_000): Promise<NonNullable<T>> {
    // `until` polls ever more rarely, so one step for each poll would slow the clock down.
    const advance = async () => {
      for (let step = 0; step < stepsPerPoll; step++) {
        const value = await condition()
        if (value) return value
        await this.clock.advance(stepMs)
        await sleep(5)
      }
      return undefined
    }
    return until(what, advance) as Promise<NonNullable<T>>
  }

  async settle<T>(work: Promise<T>, stepMs = 100): Promise<T> {
    let isSettled = false
    const note = () => (isSettled = true)
    work.then(note, note)
    await this.run('the promise settles', () => isSettled, stepMs)
    return work
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const member of this.members) await member.stop()
    await rm(this.folder, { recursive: true, force: true })
  }
}

export class IndexMember {
  readonly id: PeerId
  readonly folder: string
  readonly records = new Records(new MemoryDisk().open({ isOver: false }))
  /** The roots that Kubo was asked to list, and those that the tracker was asked to check. */
  readonly walked: Cid[] = []
  readonly checked: Cid[] = []
  /** Blocks that `block/stat` finds. */
  readonly stored = new Set<Cid>()
  isAlive = true
  isKuboUp = true
  isDiskFull = false
  /** It serves none of the calls. */
  isStarting = false
  hashesOnRead = true
  /** Log entries that it has not applied. */
  lagEntries = 0
  report: ReturnType<HolderOrderParts['reportOf']>
  index!: LocalBlockIndex
  search!: ClusterSearch
  #locator!: Locator
  #tasks!: Tasks
  readonly #world: IndexWorld

  constructor(world: IndexWorld, number: number) {
    this.#world = world
    this.id = peerId(number + 1)
    this.folder = join(world.folder, String(number))
  }

  start({ queueMax = 10_000 } = {}): void {
    const world = this.#world
    const { clock, pinset } = world
    const { id: self, records, folder } = this
    const memberOf = (peer: PeerId) => world.members.find(({ id }) => id === peer)
    const link = world.network.open(self)
    link.setMembers(world.members)
    const rpc: Pick<Rpc, 'self' | 'call' | 'handle'> = {
      self,
      handle: (...args) => link.handle(...args),
      async call(to, method, ...rest) {
        world.calls.push(method)
        if (memberOf(to)?.isStarting) throw new ClusterError({ code: 'not_ready' }, `the peer does not serve ${method}`)
        return link.call(to, method, ...rest)
      }
    }
    const tasks = new Tasks((_, error) => {
      throw error
    })
    const members = () => world.members.map(({ id, isAlive }, at) => ({ id, name: `m${at}`, ipfsId: null, ipfsAddresses: [], isAlive }))
    const blocks = {
      below: (root: Cid, options?: Abortable) => this.#below(root, options),
      size: async (cid: Cid) => (this.stored.has(cid) ? 1 : Promise.reject(new KuboError(200, 'not found')))
    }
    const own = { check: async (cid: Cid) => this.checked.push(cid), isDiskFull: () => this.isDiskFull, copies: () => records.pinned }
    const index = new LocalBlockIndex({ ...own, records, blocks, isWanted: () => world.isWanted, clock, log }, { folder, queueMax })
    const queues = new LookupQueues({ rpc, tasks, clock })
    const known = { reportOf: (peer: PeerId) => memberOf(peer)?.report, isKuboUp: (peer: PeerId) => memberOf(peer)?.isKuboUp ?? false }
    const hashesOnRead = (peer: PeerId) => memberOf(peer)?.hashesOnRead ?? false
    const holders = new HolderOrder({ ...known, hashesOnRead, self, members, records, queues, clock })
    serveLookups({ rpc, index, pinset, records, blocks, isKuboUp: () => this.isKuboUp, applied: () => pinset.index - this.lagEntries })
    this.index = index
    this.search = new ClusterSearch({ rpc, index, pinset, members, clock }, { pageRoots: 7 })
    this.search.start()
    this.#locator = new Locator({ self, pinset, members, holders, queues, isDispensable: () => world.isDispensable, clock })
    this.#tasks = tasks
    tasks.spawn(clock, index.worker)
  }

  stop(): Promise<void> {
    return this.#tasks[Symbol.asyncDispose]()
  }

  /** Writes the record of a complete, wanted copy, but for `fields`. */
  async record(cid: Cid, fields: Partial<CopyRecord> = {}): Promise<void> {
    const whole = { isOurs: true, isPinned: true, isDamaged: false, mode: 'recursive', version: 1, generation: 1, timestamp: 0 } as const
    await this.records.write([{ cid, before: await this.records.get(cid), after: { ...whole, error: '', ...fields } }])
  }

  hold(cid: Cid): Promise<void> {
    return this.record(cid, { version: 0, heldBytes: 1 })
  }

  remove(cid: Cid): Promise<void> {
    return this.record(cid, { isOurs: false, isPinned: false, version: 0 })
  }

  async copiesWith(cid: Cid): Promise<Cid[]> {
    return (await Array.fromAsync(this.index.copiesWith(multihashOf(cid)))).sort()
  }

  locate(cid: Cid, { isPinnedOnly = true } = {}): Promise<Location> {
    return this.#locator.locate(cid, { isPinnedOnly })
  }

  /** Such as `dag at 2, 1`, `absent` or `unknown`. */
  async find(cid: Cid, options?: { isPinnedOnly: boolean }): Promise<string> {
    const location = await this.locate(cid, options)
    if (location.kind !== 'found') return location.kind
    return `${location.extent} at ${location.holders.map(({ peer }) => this.#world.members.findIndex(({ id }) => id === peer)).join(', ')}`
  }

  async *#below(root: Cid, { signal }: Abortable = {}): AsyncIterable<Uint8Array> {
    this.walked.push(root)
    if (!this.isKuboUp) throw new ClusterError({ code: 'kubo_unreachable' }, 'Kubo does not answer')
    for (const step of this.#world.below.get(root) ?? []) {
      if (step instanceof Error) throw step
      if (step instanceof Promise) await unlessAborted(step, signal)
      else yield cidBytes(step)
    }
  }
}
