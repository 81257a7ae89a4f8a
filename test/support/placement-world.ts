/**
 * A simulation of where copies are: members and Kubos come and go, and there is one log, to which a majority can add. Raft is left out,
 * because it has its own simulation (`test/sim`). All other code that decides about copies is real: the pinset, the tracker, the holder,
 * placement, repair and the return of lost copies.
 */

import type { Dispatcher } from 'undici'
import { serveLocalCopies } from '../../cluster/copies/local-copies.ts'
import { CopyVerifier } from '../../cluster/copies/verify.ts'
import { CopiesView } from '../../cluster/copies/view.ts'
import { BalanceCalls } from '../../cluster/features/balance/balance-calls.ts'
import { BalancePlanner } from '../../cluster/features/balance/balance-planner.ts'
import { BalanceRecord } from '../../cluster/features/balance/balance-record.ts'
import { Balancer } from '../../cluster/features/balance/balancer.ts'
import { tables } from '../../cluster/features/features.ts'
import type { Kubo } from '../../cluster/kubo/kubo.ts'
import { MachineDuties } from '../../cluster/peers/duties.ts'
import { Roster } from '../../cluster/peers/roster.ts'
import { Pins } from '../../cluster/pins/pins.ts'
import { Relocator } from '../../cluster/pins/relocator.ts'
import type { Candidate } from '../../cluster/placement/allocator.ts'
import { holds } from '../../cluster/placement/allocator.ts'
import { ExpectedSpace } from '../../cluster/repair/expected-space.ts'
import { HolderReplacer } from '../../cluster/repair/holder-replacer.ts'
import { RepairLoop, type RepairLoopSettings } from '../../cluster/repair/repair-loop.ts'
import { Absences } from '../../cluster/reports/absences.ts'
import { Monitor } from '../../cluster/reports/monitor.ts'
import type { Report } from '../../cluster/reports/report.ts'
import { encodeOperation } from '../../cluster/state/operations.ts'
import { Pinset } from '../../cluster/state/pinset.ts'
import { recordOf } from '../../cluster/state/record.ts'
import { KeySpaces } from '../../cluster/state/store/key-spaces.ts'
import { DesiredPins } from '../../cluster/tracker/desired.ts'
import { Records } from '../../cluster/tracker/records.ts'
import { KuboTracker } from '../../cluster/tracker/tracker.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { openLog } from '../../src/runtime/log.ts'
import { runWorker } from '../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { Agenda } from '../sim/agenda.ts'
import { clockOf } from '../sim/clock.ts'
import { Random } from '../sim/random.ts'
import { takeOverPlatform } from '../sim-copies/platform.ts'
import { inline } from './cids.ts'
import { kuboClient } from './kubo-client.ts'
import { SimulatedServer } from './kubo-model/simulated-server.ts'
import { swarmOf } from './kubo-model/swarm.ts'
import { MemoryNetwork } from './memory-rpc.ts'
import { MemoryDisk } from './memory-store.ts'
import { noOldVersions } from './old-versions.ts'
import { withoutFeatures } from './pin-hooks.ts'
import { timeOf, uploads } from './pin-parts.ts'
import { examplePin } from './pins.ts'
import { PlacementKubo, pinBytes } from './placement-kubo.ts'
import { idleTrackerParts } from './tracker-parts.ts'

const log = openLog({ level: 'silent', name: 'test' })
const reportMs = 2_000
/** Start of each simulation on the clocks of the peers, in Unix milliseconds. */
const epochMs = Date.parse('2026-05-11T10:17:41Z')

export interface WorldSettings extends RepairLoopSettings {
  readonly peers: number
  /** Time that a Kubo needs for one pin. */
  readonly fetchMs: number
  readonly seed?: number
}

/** The parts of a running member. */
interface Life {
  isOver: boolean
  readonly stop: AbortController
  /** Closes the connections to Kubo. */
  readonly killed: AbortController
  readonly pinset: Pinset
  readonly pins: Pins
  readonly tracker: KuboTracker
  readonly monitor: Monitor
  readonly absences: Absences
  readonly duties: MachineDuties
  readonly repinner: RepairLoop
  readonly balance: BalanceCalls
  readonly record: BalanceRecord
  /** Index of the last applied log entry. */
  applied: number
}

export class Member {
  readonly id: PeerId
  readonly disk = new MemoryDisk()
  readonly kubo: PlacementKubo
  /** Pins that were made by hand in this Kubo. */
  readonly foreign = new Set<Cid>()
  life: Life | null = null
  /** Index of the last entry in the state on disk. */
  applied = 0

  constructor(number: number, kubo: PlacementKubo) {
    this.id = `peer-${number}` as PeerId
    this.kubo = kubo
  }

  get isAlive(): boolean {
    return this.life !== null
  }
}

export class PlacementWorld implements Disposable {
  readonly agenda = new Agenda()
  readonly random: Random
  readonly members: readonly Member[]
  readonly network = new MemoryNetwork()
  /** A Kubo that belongs to no member, and has the content of all new pins. */
  readonly elsewhere: PlacementKubo
  /** Number of new holders so far. */
  moves = 0
  /** The highest number of simultaneous fetches for new holders. Tests may reset it to 0. */
  fetchesMost = 0
  /** The size of a pin by itself. It is more than a Kubo needs for it if pins share blocks. */
  measuredBytes = pinBytes
  /** What a member estimates that it lacks of a pin. */
  missingBytes: (cid: Cid, peer: PeerId) => number = () => this.measuredBytes
  /** The members that say that they collect garbage. */
  readonly collecting = new Set<PeerId>()
  /** Whether reports name the limits of the Kubos, from which the thresholds of space follow. */
  hasLimits = false
  readonly violations: string[] = []
  readonly #settings: WorldSettings
  readonly #log: { readonly data: Uint8Array; result: Uint8Array | undefined }[] = []
  #filled = 0
  readonly #moved = new Set<string>()
  /** Resolves when the next entry is added to the log. */
  #news = Promise.withResolvers<void>()
  /** Each start of a member has an origin of its own, so that a killed one reaches its Kubo no more. */
  readonly #kuboServers = new Map<string, (path: string, handler: Dispatcher.DispatchHandler) => void>()
  readonly #globals: Disposable
  readonly #nextTask: () => Promise<void>

  static async open(settings: WorldSettings): Promise<PlacementWorld> {
    const world = new PlacementWorld(settings)
    for (const member of world.members) await world.start(member)
    return world
  }

  private constructor(settings: WorldSettings) {
    const { setImmediate } = globalThis
    this.#nextTask = () => new Promise(resolve => setImmediate(resolve))
    this.#settings = settings
    this.random = new Random(settings.seed ?? 1)
    this.#globals = takeOverPlatform(this.agenda, this.random, ({ origin, path }, handler) => {
      this.#kuboServers.get(String(origin))?.(path, handler)
    })
    const clock = this.#clock({ isOver: false })
    const swarm = swarmOf(() => [...this.members.map(({ kubo }) => kubo), this.elsewhere])
    this.elsewhere = new PlacementKubo('elsewhere', { clock, swarm })
    this.members = Array.from({ length: settings.peers }, (_, number) => {
      const kubo = new PlacementKubo(`kubo-${number}`, { clock, swarm })
      kubo.fetchMs = settings.fetchMs
      kubo.onUnpin = cid => this.#checkUnpin(cid, kubo)
      return new Member(number, kubo)
    })
  }

  /** The first member that reaches a majority. */
  get leader(): Member | undefined {
    return this.members.find(member => this.#reachesMajority(member))
  }

  /** The number of entries in the log. */
  get entries(): number {
    return this.#log.length
  }

  /** The agreed pins, from the newest state of any member. */
  async pins(): Promise<readonly Pin[]> {
    return Array.fromAsync(this.#newest.pinset.list())
  }

  /** Adds pins that are already in the Kubos of their holders, which are `among` the first members. */
  async fill(
    count: number,
    { min, max = min, among = this.members.length }: { readonly min: number; readonly max?: number; readonly among?: number }
  ): Promise<void> {
    const pins = Array.from({ length: count }, (_, number): Pin => {
      const holders = this.members
        .slice(0, among)
        .map((_, at) => this.members[(number + at) % among])
        .slice(0, max)
      const allocations = holders.flatMap(holder => (holder ? [holder.id] : [])).toSorted()
      return { ...examplePin, cid: inline(`pin ${this.#filled++}`), replicationMin: min, replicationMax: max, allocations }
    })
    const index = this.#log.length + 1
    this.#log.push({ data: encodeOperation({ type: 'merge', records: pins.map(recordOf), existing: 'replace' }), result: undefined })
    for (const member of this.members) {
      const held = pins.filter(({ allocations }) => allocations.includes(member.id))
      for (const { cid } of held) member.kubo.addContent(cid, { isPinned: true })
      const after = {
        isOurs: true,
        isPinned: true,
        isDamaged: false,
        mode: 'recursive',
        version: index,
        generation: 1,
        timestamp: 0,
        error: ''
      } as const
      const holdings = new Records(member.disk.open({ isOver: false }))
      await holdings.write(held.map(({ cid }) => ({ cid, before: undefined, after })))
    }
    await this.run(1_000)
    this.moves = 0
  }

  async start(member: Member): Promise<void> {
    if (member.life) return
    const { id, kubo } = member
    const ending = { isOver: false }
    const clock = this.#clock(ending)
    const store = member.disk.open(ending)
    const killed = new AbortController()
    const client = this.#connect(member, killed.signal)
    const rpc = this.network.open(id)
    const members = () => this.members.map(one => ({ id: one.id, name: one.id, addresses: [], isVoter: true }))
    rpc.setMembers(members())
    const state = await KeySpaces.open(store)
    const pinset = new Pinset({ state, store, tables })
    await pinset.start()
    await pinset.groups.load()
    await pinset.groups.build()
    const isConnected = (peer: PeerId) => rpc.isConnected(peer)
    const monitor = new Monitor({ clock })
    const absences = new Absences({
      self: id,
      members: () => this.members.map(one => one.id),
      isConnected,
      monitor,
      kuboGoneMs: () => tracker.kuboGoneMs,
      clock
    })
    const { delayMs } = this.#settings
    const consensus = {
      isReady: true,
      members: members(),
      propose: (data: Uint8Array) => this.#propose(data, member, clock)
    }
    const readBarrier = async () => {
      const { length } = this.#log
      if (!this.#reachesMajority(member)) throw nobodyLeads()
      while ((member.life?.applied ?? 0) < length) await clock.sleep(2)
    }
    const ownReport = () =>
      ({
        name: id,
        ipfsId: kubo.id,
        ipfsAddresses: [],
        freeBytes: kubo.isUp && !kubo.isFrozen ? Math.max(0, kubo.room - kubo.used) * pinBytes : null,
        ...(this.hasLimits && { maxBytes: kubo.room * pinBytes }),
        ...(this.collecting.has(id) && { isCollecting: true }),
        tags: {},
        away: absences.own,
        wallMs: clock.wallMs(),
        ...(tracker.kuboGoneMs !== null && { kuboGoneMs: tracker.kuboGoneMs })
      }) as unknown as Report
    const informer = {
      identity: { id: kubo.id, addresses: [], error: '' },
      get reportSection() {
        const { freeBytes, maxBytes } = ownReport()
        return { freeBytes, maxBytes }
      }
    }
    const duties: MachineDuties = new MachineDuties({
      emit: () => {},
      consensus,
      pinset,
      time: timeOf(() => clock.wallMs()),
      requireState: () => {}
    })
    const roster = new Roster(
      {
        self: id,
        name: id,
        members,
        voters: () => [],
        isConnected,
        monitor,
        storedTags: { of: () => undefined },
        informer,
        get tracker() {
          return tracker
        },
        lag: { isStalled: () => false },
        pinLock: { isHeldBySearch: false },
        gcGuard: () => ({ isCollecting: this.collecting.has(id), isBlockingPins: false }),
        isInOtherSwarm: () => false,
        leavingHere: () => [],
        absences,
        dutyOf: peer => duties.of(peer)
      },
      { tags: {}, spreadOver: [], expectedForMs: delayMs ?? 600_000, lostAfterMs: delayMs ?? Number.POSITIVE_INFINITY }
    )
    const candidates = (): readonly Candidate[] => roster.candidates
    const desired = new DesiredPins({
      ...noOldVersions,
      ownerOf: () => undefined,
      hasArrived: () => true,
      storeCheck: { hasPassed: true, passedRecently: async () => {} },
      clock,
      isHolder: pin => holds(id, pin),
      confirm: (...args) => verifier.confirm(...args),
      pinset,
      fenceAbandoned: async () => {},
      readBarrier,
      kuboOf: peer => monitor.of(peer)?.report.ipfsId,
      kuboId: () => kubo.id,
      isLost: peer => candidates().some(one => one.id === peer && one.isLost)
    })
    const tracker: KuboTracker = new KuboTracker(
      {
        ...idleTrackerParts,
        kubo: client,
        store,
        wanted: options => desired.wanted(options),
        wantedPin: cid => desired.wantedPin(cid),
        isSpare: (cid, options) => desired.isSpare(cid, options),
        clock,
        log
      },
      { concurrentPins: 10, recoverIntervalMs: 720_000, priorityMaxAgeMs: 86_400_000, priorityMaxRetries: 5, takesOver: false }
    )
    desired.start(tracker)
    const holdings = new Records(store)
    const isRecorded = async (cid: Cid) => (await holdings.get(cid))?.isPinned ?? false
    const verifier: CopyVerifier = new CopyVerifier({
      ...noOldVersions,
      rpc,
      pinset,
      tracker,
      kubo: client,
      kuboId: () => kubo.id,
      isRecorded
    })
    const view = new CopiesView({ rpc, clock })
    const sizes = { of: async () => [], measured: async () => [], stated: async () => [] }
    serveLocalCopies({
      rpc,
      pinset,
      tracker,
      kubo: { hasPin: async () => false, batches: { isPinnedList: () => false } },
      records: holdings,
      sizes,
      applied: () => pinset.index,
      clock
    })
    verifier.start()
    const pins = new Pins(
      {
        ...withoutFeatures,
        self: id,
        consensus: { propose: consensus.propose, readBarrier: async () => {} },
        pinset,
        clock,
        resolve: async () => Promise.reject(new Error('no paths here')),
        candidates,
        tracker,
        agreedTimeMs: () => clock.wallMs(),
        time: timeOf(() => clock.wallMs()),
        uploads,
        requireState: () => {}
      },
      { replicationMin: 1, replicationMax: 1 }
    )
    const isLeader = () => this.leader === member
    const shared = { emit: () => {}, nameOf: (peer: PeerId) => peer, awayMs: (peer: PeerId) => absences.of(peer) }
    const measure = async (some: readonly Pin[]) => some.map(() => this.measuredBytes)
    const replacer = new HolderReplacer({
      pins,
      candidates,
      dutyOf: peer => duties.of(peer),
      isRepinningEnabled: () => delayMs !== null,
      clock
    })
    const repinner = new RepairLoop(
      {
        measure,
        estimateMissing: async ({ cid }, peers) => new Map(peers.map(peer => [peer, this.missingBytes(cid, peer)])),
        pinset,
        replacer,
        relocator: new Relocator({ pins, pinset, verifier, candidates, rowsMax: 124, requireState: () => {} }),
        space: new ExpectedSpace({ candidates, clock }, { reportLagMs: 4_000 }),
        view,
        rpc,
        candidates,
        isLeader,
        isBalancing: cid => record.row?.moves.some(move => move.cid === cid) ?? false,
        marksSince: () => 0,
        balanceBytes: () => record.bytesLeft,
        clock,
        log,
        ...shared
      },
      this.#settings
    )
    const record = new BalanceRecord({ consensus, pinset, ...shared })
    const balancing = { record, pinset, view, candidates, clock, nowMs: () => Math.round(clock.wallMs()), ...shared }
    const all = this.members
    async function* repositories() {
      for (const { id, kubo } of all) {
        const [repoBytes, maxBytes] = [BigInt(kubo.used * pinBytes), BigInt(kubo.room * pinBytes)]
        yield { peer: id, repoBytes, maxBytes, objects: 0n, error: '' }
      }
    }
    const surveying = { ...balancing, sizes: repositories, reportOf: () => undefined, requireState: () => {} }
    const balancer = new Balancer(
      {
        ...surveying,
        automatic: { hindrance: undefined },
        repinner,
        measure,
        grace: { applies: () => false },
        isLeader,
        log
      },
      this.#settings
    )
    const balance = new BalanceCalls({ ...surveying, planner: new BalancePlanner(surveying, { isFilling: delayMs !== null }) })
    const stop = new AbortController()
    const life: Life = Object.assign(ending, {
      stop,
      killed,
      pinset,
      pins,
      tracker,
      monitor,
      absences,
      duties,
      repinner,
      balance,
      record,
      applied: member.applied
    })
    member.life = life
    const run = (work: Promise<void>) => void work.catch(error => life.isOver || this.violations.push(`${id}: ${error}`))
    run(this.#apply(member, life, { state, store, clock }))
    run(this.#report(member, { ownReport, clock }))
    run(this.#lead(member, { desired, clock }))
    run(runWorker(repinner.worker, { clock, signal: stop.signal }))
    run(runWorker(balancer.worker, { clock, signal: stop.signal }))
  }

  /** Ends a member like SIGKILL: its pending work never continues. */
  kill(member: Member): void {
    if (!member.life) return
    member.life.isOver = true
    member.life.killed.abort()
    member.life = null
    this.network.close(member.id)
  }

  /** Cuts the links between this member and all others. */
  cutOff({ id }: Member): void {
    for (const other of this.members) if (other.id !== id) this.network.cut(id, other.id)
  }

  /** Advances the clock by `ms`. */
  async run(ms: number): Promise<void> {
    let isOver = false
    this.agenda.after(ms, () => {
      isOver = true
    })
    while (!isOver) {
      this.agenda.step()
      await this.#nextTask()
    }
  }

  /** Pins with fewer copies than their minimum on members that are there. */
  async short(): Promise<number> {
    return (await this.pins()).filter(({ cid, allocations, replicationMin }) => {
      const holders = this.members.filter(({ id, isAlive, kubo }) => allocations.includes(id) && isAlive && kubo.hasCopy(cid))
      return holders.length < replicationMin
    }).length
  }

  /** Number of copies that no peer should hold, without pins that users made in a Kubo. */
  async surplus(): Promise<number> {
    const pins = new Map((await this.pins()).map(pin => [pin.cid, pin]))
    return this.members.reduce(
      (sum, { id, kubo, foreign }) =>
        sum + [...kubo.pins.keys()].filter(cid => !foreign.has(cid) && !pins.get(cid)?.allocations.includes(id)).length,
      0
    )
  }

  [Symbol.dispose](): void {
    for (const member of this.members) this.kill(member)
    this.#globals[Symbol.dispose]()
  }

  get #newest(): Life {
    const lives = this.members.flatMap(({ life }) => life ?? [])
    const [first, ...others] = lives
    if (first === undefined) throw new Error('no member is running')
    return others.reduce((newest, life) => (life.applied > newest.applied ? life : newest), first)
  }

  #connect({ id, kubo }: Member, life: AbortSignal): Kubo {
    const origin = `http://start-${this.#kuboServers.size}.invalid:5001`
    const onFailure = (error: unknown) => this.violations.push(`${kubo.id}: ${error}`)
    const server = new SimulatedServer({ kubo, random: this.random, onCall() {}, onFailure })
    this.#kuboServers.set(origin, (path, handler) => server.dispatch({ name: id, life }, path, handler))
    const client = kuboClient(origin, { timeoutMs: 60_000, pinTimeoutMs: 120_000 })
    // The bytes of this content are invented and match no hash. As oversized blocks, they are left to Kubo's own check.
    const oversized = (cid: Cid) => ({ cid, fault: 'oversized', message: '' }) as const
    client.batches.getOversized = async cid => oversized(cid)
    client.batches.readEach = async function* (cids) {
      yield* cids.map(oversized)
    }
    return client
  }

  #clock(life: { readonly isOver: boolean }): Clock {
    const { agenda } = this
    const clock = clockOf({
      pace: 1,
      get now() {
        return agenda.now
      },
      later: (delay, work) => agenda.after(delay, () => life.isOver || work())
    })
    return { ...clock, wallMs: () => epochMs + agenda.now }
  }

  #reachesMajority(member: Member): boolean {
    if (!member.isAlive) return false
    const reached = this.members.filter(
      other => other === member || (other.isAlive && this.network.peer(member.id, other.id) !== undefined)
    )
    return reached.length > this.members.length / 2
  }

  async #propose(data: Uint8Array, by: Member, clock: Clock): Promise<{ index: number; result: Uint8Array }> {
    await clock.sleep(3)
    if (!this.#reachesMajority(by)) throw nobodyLeads()
    const entry: { data: Uint8Array; result: Uint8Array | undefined } = { data, result: undefined }
    const index = this.#log.push(entry)
    this.#news.resolve()
    this.#news = Promise.withResolvers()
    while ((by.life?.applied ?? 0) < index) await clock.sleep(1)
    return { index, result: entry.result ?? new Uint8Array() }
  }

  async #apply(
    member: Member,
    life: Life,
    { state, store, clock }: { state: KeySpaces; store: ReturnType<MemoryDisk['open']>; clock: Clock }
  ): Promise<void> {
    life.pinset.onChange(changes => {
      // Counted once, when the leader applies the change.
      if (member !== this.leader) return
      for (const { cid, before, after } of changes)
        for (const id of after?.allocations ?? [])
          if (before && !before.allocations.includes(id)) {
            this.moves++
            this.#moved.add(`${id} ${cid}`)
          }
    })
    for (;;) {
      const entry = this.#reachesMajority(member) ? this.#log[life.applied] : undefined
      if (entry === undefined) {
        await Promise.race([this.#news.promise, clock.sleep(1_000)])
        if (life.isOver) return
        continue
      }
      const index = life.applied + 1
      const { writes, committed, results } = await life.pinset.apply([{ index, data: entry.data }])
      await store.write(state.current.writes(writes), { sync: false })
      if (life.isOver) return
      entry.result = results[0]
      member.applied = index
      committed()
      life.applied = index
    }
  }

  async #report(member: Member, { ownReport, clock }: { ownReport: () => Report; clock: Clock }): Promise<void> {
    for (;;) {
      const report = ownReport()
      for (const other of this.members)
        if (other !== member && this.network.peer(member.id, other.id) !== undefined) other.life?.monitor.receive(member.id, report)
      this.#watchBudget()
      await clock.sleep(reportMs)
    }
  }

  async #lead(member: Member, { desired, clock }: { desired: DesiredPins; clock: Clock }): Promise<void> {
    while (!this.#reachesMajority(member)) await clock.sleep(500)
    desired.onStatus({ isAvailable: this.leader !== undefined, isReady: true, removedAt: null })
  }

  /** Checks the number of simultaneous fetches for new holders. Fetches without progress do not count. */
  #watchBudget(): void {
    const sinceMs = this.agenda.now - 15_000
    // When a source comes back, all pins that waited for it continue at the same time.
    if (this.members.some(({ kubo }) => kubo.backMs > this.agenda.now - 60_000)) return
    const running = this.members.reduce(
      (sum, { id, kubo }) =>
        sum + [...kubo.fetching].filter(([cid, movedMs]) => movedMs >= sinceMs && this.#moved.has(`${id} ${cid}`)).length,
      0
    )
    this.fetchesMost = Math.max(this.fetchesMost, running)
  }

  /** Reports a removal that leaves a pin with fewer copies than its minimum. */
  #checkUnpin(cid: Cid, kubo: PlacementKubo): void {
    const member = this.members.find(one => one.kubo === kubo)
    if (member?.foreign.has(cid)) this.violations.push(`${member.id} lost ${cid}, which was pinned by hand, at ${this.agenda.now}`)
    void this.#newest.pinset.get(cid).then(pin => {
      const copies = this.members.filter(one => one.kubo !== kubo && one.kubo.hasCopy(cid)).length
      if (pin && copies < pin.replicationMin) this.violations.push(`${cid} has ${copies} copies at ${this.agenda.now}`)
    })
  }
}

function nobodyLeads(): ClusterError {
  return new ClusterError({ code: 'no_leader', voters: 0, reached: 0 }, 'there is no leader')
}
