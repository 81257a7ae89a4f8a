/**
 * Counts the pins that have fewer copies than asked for at this moment, and those of which no copy can be reached. A copy counts if its peer
 * and its Kubo answer, and if the peer has reconciled its records with that Kubo since it came back.
 *
 * The leader counts for all; a peer counts itself only if no leader does. The pins that a silent member leaves short are counted by their
 * groups, without reading one. Only two kinds are looked up singly: the exceptions of the members, and pins whose holders are all silent,
 * unless those are many.
 *
 * Dead pins and absent members last for days, so counts become rarer while nothing changes.
 */

import { isDeepStrictEqual } from 'node:util'
import { ClusterError } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import { namedMax } from '../../src/text/name-lists.ts'
import type { Cid, FaultTolerance, PeerId, Pin, Shortage, ShortageFilter, ShortageKind } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Report } from '../reports/report.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import type { PinGroup, PinGroups } from '../state/indexes/pin-groups.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Arrivals } from './arrivals.ts'
import { type CidPage, type Scan, scanPage } from './cid-pages.ts'
import {
  type CopyCount,
  type CopyCountParts,
  type CopyHolder,
  countCopies,
  type GroupCopies,
  groupCounter,
  isRepinnable,
  kindOf,
  membersKeyOf
} from './copy-counts.ts'
import { doubtfulPins } from './doubtful-pins.ts'
import { listShortage, queryPinsMax } from './endpoints.ts'
import { ShortageTally } from './shortage-tally.ts'
import { ToleranceTally } from './tolerance-tally.ts'
import type { CopiesView, Snapshot } from './view.ts'

export interface ShortageCounterParts extends CopyCountParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'count' | 'index'> & { readonly groups: Pick<PinGroups, 'all' | 'isReady' | 'page'> }
  readonly view: Pick<CopiesView, 'snapshot' | 'recorded'>
  readonly arrivals: Pick<Arrivals, 'of' | 'isDue' | 'sequence' | 'commit'>
  readonly members: () => readonly CopyHolder[]
  /** The names of the tags in their locations. */
  readonly spreadOver: () => readonly string[]
  /** Changes if a member reports that it has applied a change, has gained a copy, or that a pin has failed. */
  readonly reportsKey: () => string
  /** The number of queued, running and failed pins in the members' reports. */
  readonly unfinished: () => number
  /** Changes with the lost copies and pins that the members report. */
  readonly lossesKey: () => string
  /** Lists the pins for which this peer has found no holders. `undefined` if it does not lead. */
  readonly listUnplaced: (kind: Exclude<ShortageFilter, ShortageKind>, after: Cid | null) => Promise<CidPage> | undefined
  /** What the leader has counted: `null` while it is counting, `undefined` if there is no leader that counts. */
  readonly ofLeader: () => Shortage | null | undefined
  readonly leader: () => PeerId | null
  /** Called when the number of lost or never arrived pins has changed. */
  readonly onChange: () => void
  readonly observer: CountObserver
  readonly clock: Clock
}

/** Acts on what the counts find. */
export interface CountObserver {
  /** It needs the next count soon, even if no figure changes. */
  readonly isWatching: boolean
  /** Called at least for each pin of which a holder has said that it lacks its copy. */
  onCounted(count: CopyCount): void
  /** Called after each complete count. */
  onCountEnd(): void
}

const intervalMs = 1_000
/**
 * Up to this many pins whose holders are all silent are read, to tell which of them have never arrived. If there are more, as after a
 * restart of the whole cluster, they all count as unreachable.
 */
const silentPinsMax = 20_000
/** Once a count has taken this long, it pauses for as long as it works. */
const unpausedMs = 10_000
/** After a count, this peer rests this many times as long as the count took, unless the members change. */
const restFactor = 2
/** The factor grows with each count that finds nothing new. The rest has a limit, because two changes can cancel out in a report. */
const idleRest = { growth: 8, factorMax: 128 }
/** While no copy is at stake, the factor also grows by one for each `stepMs` that a count takes, or dead pins would keep the leader busy. */
const costlyRest = { stepMs: 20, msMax: 600_000 }

interface Count {
  /** The members at the start. The count is invalid as soon as one of them comes or goes. `null` once it is. */
  readonly membersKey: string | null
  readonly lossesKey: string
  readonly atMs: number
  readonly pins: number
  readonly tally: ShortageTally
  readonly redundancy: ToleranceTally
  /** No report tells when a member that has missed a call answers again. */
  haveAllAnswered: boolean
  /** No member had a backlog. */
  haveAllListed: boolean
  isAnyRepinnable: boolean
}

/** The rest after the last count. */
interface Rest {
  endMs: number
  tookMs: number
  /** It applies while the inputs are those from the start of that count. */
  idleFactor: number
  inputsKey: string
  /** The higher of the numbers before and after that count, because reports lag. */
  unfinished: number
}

export class ShortageCounter {
  readonly #parts: ShortageCounterParts
  readonly #keptMax: number | undefined
  #last: Count | null = null

  /** @param settings.keptMax CIDs of each kind that are listed without a scan. For tests */
  constructor(parts: ShortageCounterParts, { keptMax }: { readonly keptMax?: number } = {}) {
    this.#parts = parts
    this.#keptMax = keptMax
  }

  start(): void {
    listShortage.serve(this.#parts.rpc, ({ kind, after }, options) => this.#listHere(kind, after, options))
  }

  /** What this peer has counted, for its report. `null` while that is unknown. */
  get own(): Shortage | null {
    const count = this.#validCount()
    if (count === null) return null
    const ageMs = Math.round(this.#parts.clock.monotonicMs() - count.atMs)
    const { figures } = count.tally
    return { pins: count.pins, ...figures, short: Math.min(figures.short, count.pins), ageMs }
  }

  /** For the report. It outlasts a change of the members until the next count has ended, so that its problem does not come and go. */
  get withoutCopy(): Report['withoutCopy'] {
    return this.#last?.tally.withoutCopy
  }

  /** For the report. `undefined` while it is unknown, and as soon as a member has lost copies since the count. */
  get tolerance(): FaultTolerance | undefined {
    const count = this.#validCount()
    return count?.lossesKey === this.#parts.lossesKey() ? count.redundancy.tolerance : undefined
  }

  /** `false` also while that is unknown. */
  get isAnyRepinnable(): boolean {
    return this.#validCount()?.isAnyRepinnable ?? false
  }

  /** The figures of the cluster. `null` while they are being counted. */
  get current(): Shortage | null {
    const reported = this.#parts.ofLeader()
    return reported === undefined ? this.own : reported
  }

  /**
   * One page of the pins that {@link current}, or a problem, counts as `kind`.
   *
   * @throws ClusterError `not_ready` if only the leader has the list, and does not answer
   */
  async list(kind: ShortageFilter | 'weakest', after: Cid | null, { signal }: Abortable = {}): Promise<CidPage> {
    const { rpc, ofLeader } = this.#parts
    const leader = ofLeader() === undefined ? null : this.#parts.leader()
    const fallback = () => this.#listHere(kind, after, { signal })
    return leader === null ? fallback() : listShortage.callOr(rpc, leader, { kind, after }, { signal, fallback })
  }

  readonly worker: Worker<Rest> = {
    name: 'short pins',
    intervalMs,
    setUp: () => ({ endMs: 0, tookMs: 0, idleFactor: restFactor, inputsKey: '', unfinished: 0 }),
    work: (stop, rest) => this.#countIfDue(rest, stop)
  }

  async #countIfDue(rest: Rest, stop: AbortSignal): Promise<void> {
    const { pinset, clock, ofLeader, observer } = this.#parts
    if (ofLeader() !== undefined || !pinset.groups.isReady || this.#awaitsSurvivors()) {
      this.#last = null
      return
    }
    const startMs = clock.monotonicMs()
    const previous = this.#validCount()
    const inputsKey = this.#inputsKey()
    if (inputsKey !== rest.inputsKey || observer.isWatching) rest.idleFactor = restFactor
    if (previous !== null && startMs < rest.endMs + Math.max(rest.idleFactor * rest.tookMs, this.#costlyRestMs(previous, rest))) return

    const reported = () => [this.withoutCopy, this.isAnyRepinnable]
    const before = reported()
    const unfinished = this.#parts.unfinished()
    const count = await this.#count({ signal: stop })
    if (count !== null) observer.onCountEnd()
    this.#last = count ?? (this.#last && { ...this.#last, membersKey: null })
    if (!isDeepStrictEqual(before, reported())) this.#parts.onChange()

    const isIdle = count?.haveAllAnswered && isDeepStrictEqual(count.tally.figures, previous?.tally.figures)
    rest.idleFactor = isIdle ? Math.min(idleRest.factorMax, rest.idleFactor * idleRest.growth) : restFactor
    rest.inputsKey = inputsKey
    rest.unfinished = Math.max(unfinished, this.#parts.unfinished())
    rest.endMs = clock.monotonicMs()
    rest.tookMs = rest.endMs - startMs
  }

  /** Without a leader no repair needs the count, and the copies of a member that has just started would seem to be unreachable. */
  #awaitsSurvivors(): boolean {
    const { leader, members } = this.#parts
    return leader() === null && members().some(({ isReconciling }) => isReconciling)
  }

  #costlyRestMs({ lossesKey, haveAllAnswered, haveAllListed }: Count, { tookMs, unfinished }: Rest): number {
    const { members, observer } = this.#parts
    const isAnyAtStake = lossesKey !== this.#parts.lossesKey() || observer.isWatching || members().some(({ isSilent }) => isSilent)
    // After a refill or an import, the figures are far out of date, and the next count is cheaper.
    const hasHalved = this.#parts.unfinished() < unfinished / 2
    if (isAnyAtStake || hasHalved || !haveAllAnswered || !haveAllListed) return 0
    return Math.min(costlyRest.msMax, tookMs * (tookMs / costlyRest.stepMs))
  }

  /** A fingerprint of what a count and its checkpoint depend on, besides the members. */
  #inputsKey(): string {
    const { pinset, reportsKey, lossesKey, arrivals, leader } = this.#parts
    return [pinset.index, reportsKey(), lossesKey(), arrivals.sequence, arrivals.isDue, leader()].join()
  }

  #validCount(): Count | null {
    return this.#last?.membersKey === membersKeyOf(this.#parts.members()) ? this.#last : null
  }

  async #listHere(kind: ShortageFilter | 'weakest', after: Cid | null, options: Abortable): Promise<CidPage> {
    const { listUnplaced } = this.#parts
    if (kind === 'weakest') return this.#listWeakest(after, options)
    if (kind === 'stuck' || kind === 'unplaced') {
      const page = listUnplaced(kind, after)
      if (page !== undefined) return page
      throw new ClusterError({ code: 'not_ready' }, 'only the leader lists these pins: try again')
    }
    const count = this.#validCount()
    const scan = this.#scanFor(
      {
        group: ({ intact, wanted }) => intact < wanted && (kind === 'short' || intact === 0),
        pin: copies => (kind === 'short' ? kindOf(copies) !== null : kindOf(copies) === kind)
      },
      options
    )
    // Health reports a loss before the next count, and advises a restore of exactly this list.
    if (count === null || (kind === 'unreachable' && count.lossesKey !== this.#parts.lossesKey())) return scanPage(after, scan)
    const { byKind, shortByGroup, unreachableByGroup, figures } = count.tally
    if (unreachableByGroup.count > 0) return scanPage(after, scan)
    return kind === 'short' && shortByGroup > 0
      ? { ...(await scanPage(after, scan)), total: figures.short }
      : byKind[kind].page(after, scan)
  }

  async #listWeakest(after: Cid | null, options: Abortable): Promise<CidPage> {
    const redundancy = this.#validCount()?.redundancy
    if (redundancy === undefined) throw new ClusterError({ code: 'not_ready' }, 'the leader has not counted the copies yet: try again')
    const isWeakest = ({ having }: GroupCopies): boolean => redundancy.isWeakest(having)
    const scan = this.#scanFor({ group: isWeakest, pin: copies => hasContent(copies) && isWeakest(copies) }, options)
    return { ...(await scanPage(after, scan)), total: redundancy.tolerance?.weakest ?? 0 }
  }

  /** Finds pins by their copies as they are now. The members are asked only once it is used. */
  #scanFor(selects: { group(copies: GroupCopies): boolean; pin(copies: CopyCount): boolean }, options: Abortable): Scan {
    const { pinset } = this.#parts
    const members = this.#parts.members()
    let asked: Promise<Snapshot> | undefined
    const snapshot = () => (asked ??= this.#snapshot(members, options))
    return {
      async *candidates(after) {
        const { peers } = await snapshot()
        const copiesOf = groupCounter({ members, peers })
        yield* doubtfulPins(pinset, peers, { where: allocation => selects.group(copiesOf(allocation)), after })
      },
      select: async pins => {
        const counts = await countCopies(this.#parts, { members, peers: await (await snapshot()).about(pins) }, pins, options)
        return counts.filter(selects.pin).map(({ pin }) => pin)
      }
    }
  }

  /** @returns `null` if the members have changed meanwhile */
  async #count(options: Abortable): Promise<Count | null> {
    const { rpc, pinset, arrivals, leader, clock } = this.#parts
    const members = this.#parts.members()
    const tally = new ShortageTally(this.#keptMax)
    const redundancy = new ToleranceTally(members, this.#parts.spreadOver())
    const keys = { membersKey: membersKeyOf(members), lossesKey: this.#parts.lossesKey() }
    const count = {
      ...keys,
      atMs: clock.monotonicMs(),
      pins: pinset.count,
      tally,
      redundancy,
      haveAllAnswered: true,
      haveAllListed: true,
      isAnyRepinnable: false
    }
    const makesCheckpoint = leader() === rpc.self && arrivals.isDue
    const checkpoint = { sequence: arrivals.sequence + 1, index: pinset.index, startedAt: clock.wallMs() }
    // The sizes are taken before the exceptions. A pin that moves in between is then counted twice, and not as complete.
    const groups = Array.from(pinset.groups.all, group => [group, group.count] as const)
    const groupsIndex = pinset.index
    if (!makesCheckpoint && areAllComplete(members, groups)) {
      countGroups(count, groups, { members, copiesOf: counterIfAllAnswer(members) })
      return count
    }

    const snapshot = await this.#snapshot(members, options)
    count.haveAllAnswered = snapshot.peers.every(({ error }) => error === '')
    count.haveAllListed = snapshot.peers.every(({ isComplete }) => isComplete)
    const copiesOf = groupCounter({ members, peers: snapshot.peers })
    countGroups(count, groups, { members, copiesOf })
    const silent = members.filter(({ isSilent }) => isSilent)
    const isSilenced = (group: Allocation): boolean => hasNoCopy(copiesOf(group)) && silent.some(({ id }) => holds(id, group))
    const silenced = groups.filter(([group]) => isSilenced(group))
    const skipsSilenced = await this.#countIfMany(count, silenced)
    const where = (group: Allocation): boolean => hasNoCopy(copiesOf(group)) && !(skipsSilenced && isSilenced(group))
    let askedMs = clock.monotonicMs()
    for await (const batch of this.#paced(doubtfulPins(pinset, snapshot.peers, { where }), options)) {
      if (membersKeyOf(this.#parts.members()) !== count.membersKey) return null
      if (!count.haveAllListed && batch.length === queryPinsMax && clock.monotonicMs() - askedMs > unpausedMs) {
        // A backlog is often gone long before all pins of its member are read. A new count is then much quicker.
        if ((await this.#snapshot(members, options)).peers.every(({ isComplete }) => isComplete)) return this.#count(options)
        askedMs = clock.monotonicMs()
      }
      const peers = await snapshot.about(batch)
      count.haveAllAnswered &&= peers.every(({ error }) => error === '')
      for (const copies of await countCopies(this.#parts, { members, peers }, batch, options)) {
        if (skipsSilenced && isSilenced(copies.pin)) continue
        const ofGroup = copiesOf(copies.pin)
        tally.add(copies, { isInShortGroup: isShortOnly(ofGroup) })
        // A newer pin is not in the size of its group, and taking it out would hide another one.
        if (ofGroup.intact > 0 && copies.pin.version <= groupsIndex) redundancy.add(ofGroup.having, -1)
        if (hasContent(copies)) redundancy.add(copies.having, 1)
        count.isAnyRepinnable ||= isRepinnable(copies.pin, copies.intact, members)
        this.#parts.observer.onCounted(copies)
      }
    }
    // A member has no exception for a pin that it has not applied.
    checkpoint.index = Math.min(checkpoint.index, ...snapshot.peers.map(({ applied }) => applied))
    const pending = tally.pending.finish()
    // A checkpoint says that every pin which it does not name has arrived.
    if (makesCheckpoint && pending && !skipsSilenced) await arrivals.commit({ ...checkpoint, pending }, options)
    return count
  }

  /** Counts the pins of groups whose holders are all silent, if they are too many to read. @returns whether it has */
  async #countIfMany({ tally, redundancy }: Count, groups: GroupSizes): Promise<boolean> {
    const pins = groups.reduce((sum, [, size]) => sum + size, 0)
    const [first] = groups
    if (first === undefined || pins <= silentPinsMax) return false
    tally.shortByGroup += pins
    tally.unreachableByGroup = { count: pins, named: [...(await this.#parts.pinset.groups.page(first[0], { limit: namedMax }))] }
    redundancy.add([], pins)
    return true
  }

  async *#paced(pins: AsyncIterable<Pin>, options: Abortable): AsyncIterable<readonly Pin[]> {
    const { clock } = this.#parts
    const startMs = clock.monotonicMs()
    let batchStartMs = startMs
    for await (const batch of batches(pins, queryPinsMax)) {
      yield batch
      if (batchStartMs - startMs > unpausedMs) await clock.sleep(clock.monotonicMs() - batchStartMs, options)
      batchStartMs = clock.monotonicMs()
    }
  }

  #snapshot(members: readonly CopyHolder[], options: Abortable): Promise<Snapshot> {
    const ids = members.flatMap(({ id, isSilent }) => (isSilent ? [] : [id]))
    // While a member is silent, a copy on one that lags must not count: it may be the only other one.
    const applied = ids.length < members.length ? this.#parts.pinset.index : 0
    return this.#parts.view.snapshot(ids, { detail: 'lack' }, { ...options, applied })
  }
}

type GroupSizes = readonly (readonly [PinGroup, number])[]

/** Counts the pins of the groups that have a copy, as if none of them were an exception. */
function countGroups(
  count: Count,
  groups: GroupSizes,
  { members, copiesOf }: { readonly members: readonly CopyHolder[]; readonly copiesOf: (group: Allocation) => GroupCopies }
): void {
  for (const [group, pins] of groups) {
    const copies = copiesOf(group)
    if (copies.intact > 0) count.redundancy.add(copies.having, pins)
    if (!isShortOnly(copies)) continue
    count.tally.shortByGroup += pins
    count.isAnyRepinnable ||= isRepinnable(group, copies.intact, members)
  }
}

/** Whether the pin has arrived, so that there is something to lose. */
function hasContent(copies: CopyCount): boolean {
  return copies.wanted > 0 && kindOf(copies) !== 'arriving'
}

function isShortOnly({ intact, wanted }: GroupCopies): boolean {
  return intact > 0 && intact < wanted
}

function hasNoCopy({ intact, wanted }: GroupCopies): boolean {
  return intact === 0 && wanted > 0
}

/** Whether the reports alone show that every pin has its copies, so that no member has to be asked. */
function areAllComplete(members: readonly CopyHolder[], groups: GroupSizes): boolean {
  if (members.some(({ isSilent, isBusy }) => isSilent || isBusy)) return false
  const copiesOf = counterIfAllAnswer(members)
  return groups.map(([group]) => copiesOf(group)).every(({ intact, wanted }) => intact >= wanted)
}

function counterIfAllAnswer(members: readonly CopyHolder[]): (group: Allocation) => GroupCopies {
  return groupCounter({ members, peers: members.map(({ id }) => ({ peer: id, error: '' })) })
}
