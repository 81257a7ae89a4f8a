/**
 * Consensus, reduced to what the layers above it can see: one log to which a peer adds if it reaches the leader, peers that apply it late
 * or get a snapshot, elections, and calls with an unknown outcome. Raft has its own simulation (`test/sim`), and its heartbeats would take
 * most of the time of a seed.
 */
import type { ClusterMember, Consensus, ConsensusStatus, Proposed, RejoinOutcome } from '../../cluster/consensus/consensus.ts'
import { formatVersion, identityWrite } from '../../cluster/consensus/folder-identity.ts'
import { appliedWrite } from '../../cluster/consensus/log/marker.ts'
import type { RaftConsensusParts } from '../../cluster/consensus/raft-consensus.ts'
import { tables } from '../../cluster/features/features.ts'
import type { PinChange } from '../../cluster/state/draft.ts'
import { Pinset } from '../../cluster/state/pinset.ts'
import { KeySpaces } from '../../cluster/state/store/key-spaces.ts'
import { key, keyText, numberKey, numberOf } from '../../cluster/state/store/keys.ts'
import type { Row, Store, WriteOp } from '../../cluster/state/store/store.ts'
import { cidOfRow, pinOfRow } from '../../cluster/state/tables/trash.ts'
import { ClusterError } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { MemoryDisk } from '../support/memory-store.ts'

interface Entry extends Proposed {
  readonly data: Uint8Array
}

export interface AgreedLogParts {
  readonly clock: Clock
  readonly random: Random
  /** Whether both peers run, and are connected. */
  readonly reaches: (from: PeerId, to: PeerId) => boolean
  /** Called when changes are committed, before any peer has applied them. */
  readonly onCommit: (changes: readonly PinChange[]) => void
  /** Called after that with the CIDs whose pin or holds an entry has changed. */
  readonly onApplied: (cids: ReadonlySet<Cid>) => void
  readonly note: (line: string) => void
  readonly onFailure: (error: unknown) => void
}

/** Time limits of a peer for its leader. */
const barrierMs = 1_000
const proposeMs = 10_000
const appliedKey = key('m/applied')

/** What is agreed, as no peer can know it. */
export class AgreedLog {
  readonly entries: Entry[] = []
  readonly pins = new Map<Cid, Pin>()
  /** The removed pins whose content is held, by the id of their row. */
  readonly held = new Map<string, Pin>()
  members: readonly ClusterMember[]
  readonly #learners = new Set<PeerId>()
  /** The latest process of each peer. */
  readonly processes = new Map<PeerId, ModelConsensus>()
  /** For each removed peer, the index of its removal. */
  readonly removals = new Map<PeerId, number>()
  leader: PeerId | null = null
  leaderTerm = 0
  /** Whether a peer gets a snapshot in place of a few entries, as if it were far behind. */
  sendsSnapshots: 'never' | 'sometimes' | 'always' = 'sometimes'
  readonly parts: AgreedLogParts
  readonly #store = new MemoryDisk().open({ isOver: false })
  readonly #opened = this.#open()
  #touched = new Set<Cid>()
  #lastWork: Promise<unknown> = this.#opened
  #changed = Promise.withResolvers<void>()

  constructor(members: readonly ClusterMember[], parts: AgreedLogParts) {
    this.members = members
    this.parts = parts
  }

  /** Resolves at the next change of entries, members, leader or connections. */
  get changed(): Promise<void> {
    return this.#changed.promise
  }

  isHeld(cid: Cid): boolean {
    return this.held.values().some(pin => pin.cid === cid)
  }

  isMember(peer: PeerId): boolean {
    return this.members.some(({ id }) => id === peer)
  }

  get voters(): readonly PeerId[] {
    return this.members.flatMap(({ id }) => (this.#learners.has(id) ? [] : id))
  }

  add({ id, name, addresses }: ClusterMember): void {
    this.members = [...this.members, { id, name, addresses }]
    this.setRole(id, 'learner')
  }

  setRole(peer: PeerId, role: 'voter' | 'learner'): void {
    if (role === 'voter') this.#learners.delete(peer)
    else this.#learners.add(peer)
    this.parts.note(`${peer} is a ${role}`)
    this.elect()
  }

  /** Call it if peers or connections have changed. */
  elect(): void {
    const { clock, random, reaches } = this.parts
    const canLead = (peer: PeerId) =>
      this.voters.includes(peer) && this.voters.filter(id => reaches(peer, id)).length > this.voters.length / 2
    if (this.leader !== null && !canLead(this.leader)) this.leader = null
    this.#notify()
    if (this.leader !== null) return
    void clock.sleep(random.between(50, 1_500)).then(() => {
      const winner = random.any(this.members.filter(({ id }) => canLead(id)))
      if (this.leader !== null || winner === undefined) return
      this.leader = winner.id
      this.leaderTerm++
      this.parts.note(`${winner.id} leads`)
      this.#notify()
    })
  }

  append(data: Uint8Array): Promise<Entry> {
    return this.#inTurn(async () => {
      const { state, pinset } = await this.#opened
      const index = this.entries.length + 1
      const { writes, committed, results } = await pinset.apply([{ index, data }])
      await this.#store.write(state.current.writes(await withChecksum(pinset, writes, index)), { sync: false })
      const entry = { index, data, result: results[0] ?? new Uint8Array() }
      this.entries.push(entry)
      this.#touched = new Set()
      committed()
      this.parts.onApplied(this.#touched)
      this.#notify()
      return entry
    })
  }

  remove(peer: PeerId): void {
    this.members = this.members.filter(({ id }) => id !== peer)
    this.removals.set(peer, this.entries.length)
    this.elect()
  }

  snapshot(): Promise<{ readonly index: number; readonly rows: readonly Row[] }> {
    return this.#inTurn(async () => {
      const { state } = await this.#opened
      return { index: this.entries.length, rows: (await Array.fromAsync(state.current.everything())).flat() }
    })
  }

  async #open(): Promise<{ state: KeySpaces; pinset: Pinset }> {
    const state = await KeySpaces.open(this.#store)
    const pinset = new Pinset({ state, store: this.#store, tables })
    await pinset.start()
    pinset.onChange(changes => {
      for (const { cid, after } of changes) {
        if (after) this.pins.set(cid, after)
        else this.pins.delete(cid)
        this.#touched.add(cid)
      }
      this.parts.onCommit(changes)
    })
    pinset.onTrashChange(changes => {
      for (const { id, after } of changes) {
        if (after?.heldUntil != null) this.held.set(keyText(id), pinOfRow(after))
        else this.held.delete(keyText(id))
        this.#touched.add(cidOfRow({ id }))
      }
    })
    return { state, pinset }
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#lastWork.then(work)
    this.#lastWork = done.catch(this.parts.onFailure)
    return done
  }

  #notify(): void {
    this.#changed.resolve()
    this.#changed = Promise.withResolvers()
  }
}

/** Adds the rows that Raft writes with each batch, because a peer checks its store. */
async function withChecksum(machine: RaftConsensusParts['machine'], writes: readonly WriteOp[], index: number): Promise<WriteOp[]> {
  const checksum = await machine.checksumWrite?.(writes, index)
  return [...writes, appliedWrite({ index, term: 1 }), ...(checksum ? [checksum] : [])]
}

/** How one peer sees the log. */
export interface LogAccess {
  readonly log: AgreedLog
  readonly random: Random
  /** The longest time from a commit until this peer applies it. */
  readonly lagMs: () => number
}

export class ModelConsensus implements Consensus {
  isReady = true
  members: readonly ClusterMember[]
  removedAt: number | null = null
  readonly #parts: RaftConsensusParts
  readonly #access: LogAccess
  readonly #log: AgreedLog
  readonly #listeners = new Set<(status: ConsensusStatus) => void>()
  readonly #stop = new AbortController()
  #leader: PeerId | null = null
  #me: ClusterMember | undefined
  #applied = 0
  #progress = Promise.withResolvers<void>()

  constructor(parts: RaftConsensusParts, access: LogAccess) {
    this.#parts = parts
    this.#access = access
    this.#log = access.log
    this.members = access.log.members
  }

  get timeSources(): readonly PeerId[] {
    return this.members.flatMap(({ id }) => (this.#log.isMember(id) && !this.#log.voters.includes(id) ? [] : id))
  }

  async start(me: ClusterMember): Promise<void> {
    const { store, rpc } = this.#parts
    const value = await store.get(appliedKey)
    this.#applied = value === undefined ? 0 : numberOf('', value)
    if (value === undefined) await store.write([identityWrite({ clusterId: 'simulated', nodeId: me.id }, formatVersion)], { sync: true })
    this.#me = me
    this.#log.processes.set(me.id, this)
    if (!this.#log.isMember(me.id)) this.removedAt = this.#log.removals.get(me.id) ?? null
    if (!this.#log.isMember(me.id) && this.removedAt === null) this.#log.add(me)
    this.members = this.#log.members
    this.isReady = this.#log.voters.includes(me.id)
    rpc.setMembers(this.members)
    for (const loop of [this.#watchLeader(), this.#applyEntries(), this.#askForVote()])
      loop.catch(error => this.#stop.signal.aborted || this.#log.parts.onFailure(error))
  }

  async propose(data: Uint8Array, { signal }: Abortable = {}): Promise<Proposed> {
    await this.#reachLeader({ signal })
    this.#parts.machine.expect?.(data)
    await this.#parts.clock.sleep(this.#access.random.between(1, 10))
    if (!this.#isAvailable) throw new ClusterError({ code: 'outcome_unknown' }, 'the leader is gone')
    const { index, result } = await this.#log.append(data)
    if (await this.#until(() => this.#applied >= index, { ms: proposeMs, signal })) return { index, result }
    throw new ClusterError({ code: 'outcome_unknown' }, 'the change was not applied in time')
  }

  async readBarrier({ signal }: Abortable = {}): Promise<void> {
    await this.#reachLeader({ signal })
    const { length } = this.#log.entries
    await this.#parts.clock.sleep(this.#access.random.between(1, 5), { signal })
    if (!(await this.#until(() => this.#applied >= length, { ms: barrierMs, signal })))
      throw new ClusterError({ code: 'timeout' }, 'this peer is behind')
  }

  /** A proposal is in the log or refused before its call ends. */
  async fenceAbandoned(): Promise<void> {}

  async removeMember(id: PeerId, options: Abortable = {}): Promise<void> {
    await this.#reachLeader(options)
    this.#log.remove(id)
  }

  async demoteReplaced(id: PeerId, options: Abortable): Promise<void> {
    await this.#reachLeader(options)
    if (this.#log.voters.includes(id)) this.#log.setRole(id, 'learner')
  }

  async rejoin(): Promise<RejoinOutcome> {
    const me = this.#me as ClusterMember // it has started
    if (this.#log.isMember(me.id)) return 'admitted'
    const leader = this.#log.leader && this.#log.processes.get(this.#log.leader)
    if (!leader || leader.#applied < this.#log.entries.length) throw new ClusterError({ code: 'timeout' }, 'no leader answers')
    const outcome = leader.#parts.admissions.readmission(me)
    if (outcome === 'admitted') this.#log.add(me)
    return outcome
  }

  async publishAddresses(): Promise<void> {}

  objectionToRemoval(): null {
    return null
  }

  outage() {
    return { what: 'There is no leader', until: 'there is a leader', why: 'no majority is connected', isTransient: false, missing: [] }
  }

  async handOver(): Promise<void> {}

  async caughtUp(): Promise<void> {}

  status(): ConsensusStatus {
    const { members, removedAt, isReady, timeSources: voters } = this
    const [leader, applied] = [this.#leader, this.#applied]
    const { self } = this.#parts.rpc
    const isLearner = removedAt === null && !voters.includes(self)
    const role = leader === self ? 'leader' : isLearner ? 'learner' : 'follower'
    const { leaderTerm } = this.#log
    return {
      clusterId: 'simulated',
      role,
      leader,
      leaderTerm,
      isAvailable: leader !== null,
      agreed: applied,
      applied,
      members,
      voters,
      removedAt,
      isReady
    }
  }

  onChange(listener: (status: ConsensusStatus) => void): Disposable {
    this.#listeners.add(listener)
    return { [Symbol.dispose]: () => this.#listeners.delete(listener) }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('this peer stops'))
  }

  get #isAvailable(): boolean {
    const { self } = this.#parts.rpc
    const { leader, parts } = this.#log
    return !this.#stop.signal.aborted && leader !== null && this.#log.isMember(self) && parts.reaches(self, leader)
  }

  async #reachLeader({ signal }: Abortable): Promise<void> {
    if (await this.#until(() => this.#isAvailable, { ms: 2_000, signal })) return
    throw new ClusterError({ code: 'no_leader', voters: this.members.length, reached: 1 }, 'there is no leader')
  }

  /** @returns whether `isReached` became true within `ms` */
  async #until(isReached: () => boolean, { ms, signal }: { readonly ms: number } & Abortable): Promise<boolean> {
    const { clock } = this.#parts
    const endMs = clock.monotonicMs() + ms
    while (!isReached()) {
      if (clock.monotonicMs() >= endMs) return false
      await sleepUnlessWoken(clock, endMs - clock.monotonicMs(), { woken: this.#progress.promise, signal })
    }
    return true
  }

  async #watchLeader(): Promise<void> {
    const { rpc, clock } = this.#parts
    const log = this.#log
    for (;;) {
      await clock.sleep(1, this.#stop)
      const { changed } = log
      const leader = this.#isAvailable ? log.leader : null
      const members = log.members.some(({ id }) => log.parts.reaches(rpc.self, id)) ? log.members : this.members
      if (leader !== this.#leader || members !== this.members) {
        this.#leader = leader
        this.members = members
        this.removedAt = members.some(({ id }) => id === rpc.self) ? null : (log.removals.get(rpc.self) ?? null)
        rpc.setMembers(members)
        for (const listener of this.#listeners) listener(this.status())
        this.#wake()
      }
      await changed
    }
  }

  /** A learner is ready once it has caught up, and then asks for its vote. */
  async #askForVote(): Promise<void> {
    const { rpc, clock, mayVote } = this.#parts
    while (!this.#log.voters.includes(rpc.self)) {
      await clock.sleep(250, this.#stop)
      if (!this.#isAvailable || this.#applied < this.#log.entries.length) continue
      this.isReady = true
      if (mayVote()) this.#log.setRole(rpc.self, 'voter')
    }
  }

  async #applyEntries(): Promise<void> {
    const { clock, machine, state } = this.#parts
    const { random, lagMs } = this.#access
    for (;;) {
      while (!this.#isAvailable || this.#applied === this.#log.entries.length) await this.#log.changed
      const entries = this.#log.entries.slice(this.#applied, this.#applied + random.between(1, 20))
      await clock.sleep(random.between(1, lagMs()), this.#stop)
      if (!this.#isAvailable) continue
      const { sendsSnapshots } = this.#log
      if (sendsSnapshots === 'always' || (entries.length > 2 && random.chance(0.2) && sendsSnapshots === 'sometimes'))
        await this.#installSnapshot()
      else {
        const { writes, committed } = await machine.apply(entries)
        const index = this.#applied + entries.length
        await this.#store(index, state.current.writes(await withChecksum(machine, writes, index)), committed)
      }
    }
  }

  async #installSnapshot(): Promise<void> {
    const { store, machine, state } = this.#parts
    const { index, rows } = await this.#log.snapshot()
    this.#log.parts.note(`${this.#parts.rpc.self} gets a snapshot at ${index}`)
    await state.spare.clear()
    await store.write(state.spare.writes(rows.map(([key, value]) => ({ type: 'put', key, value }))), { sync: false })
    const adopted = await machine.adopt(state.spare)
    await this.#store(index, [state.choice()], () => {
      state.exchange()
      adopted()
    })
  }

  /** As the driver of Raft does, this announces a change as soon as reads see it. */
  async #store(index: number, writes: readonly WriteOp[], committed: () => void): Promise<void> {
    const store: Store = this.#parts.store
    const written = store.write([...writes, { type: 'put', key: appliedKey, value: numberKey('', index) }], { sync: false })
    this.#applied = index
    committed()
    this.#wake()
    await written
  }

  #wake(): void {
    this.#progress.resolve()
    this.#progress = Promise.withResolvers()
  }
}
