/**
 * Counts the pins that have fewer copies than asked for at this moment, and those of which no copy can be reached. A copy counts if its peer
 * and its Kubo answer, and if the peer has reconciled its records with that Kubo since it came back.
 *
 * The leader counts for all; a peer counts itself only if no leader does. While every peer has all its pins this costs nothing, and while a
 * few are missing only those are looked up. Otherwise the whole pinset is scanned, slowly. Dead pins and absent members last for
 * days, so counts become rarer while nothing changes.
 */

import { isDeepStrictEqual } from 'node:util'
import { ClusterError } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin, Shortage, ShortageFilter, ShortageKind } from '../../src/types.ts'
import type { Report } from '../health/report.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Arrivals } from './arrivals.ts'
import { type CidPage, pinsOf, type Scan, scanPage, sortedAfter } from './cid-pages.ts'
import { type CopyCount, type CopyCountParts, type CopyHolder, countCopies, isRepinnable, kindOf, membersKeyOf } from './copy-counts.ts'
import { listShortage, queryPinsMax } from './endpoints.ts'
import { ShortageTally } from './shortage-tally.ts'
import { type CopiesView, exceptionalCids, type Snapshot } from './view.ts'

export interface ShortageCounterParts extends CopyCountParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'count' | 'index'>
  readonly view: Pick<CopiesView, 'snapshot' | 'recorded'>
  readonly arrivals: Pick<Arrivals, 'of' | 'isDue' | 'sequence' | 'commit'>
  readonly members: () => readonly CopyHolder[]
  /** Changes if a member reports that it has applied a change, has gained a copy, or that a pin has failed. */
  readonly reportsKey: () => string
  /** Changes with the lost copies and pins that the members report. */
  readonly lossesKey: () => string
  /** Some pins have fewer holders than their minimum, whatever the Kubos have. */
  readonly isAnyUnplaced: () => boolean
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
  /** Called at least for each pin that lacks a copy. */
  onCounted(count: CopyCount): void
  /** Called after each complete count. */
  onCountEnd(): void
}

const intervalMs = 1_000
/** A scan takes at most this share of one processor. */
const scanDutyCycle = 0.25
/** Pins that a scan reads between two pauses, which takes some milliseconds. */
const sliceMax = 200
/** After a count, this peer rests this many times as long as the count took, unless the members change. */
const restFactor = 2
/** The factor grows with each count that finds nothing new. The rest has a limit, because two changes can cancel out in a report. */
const idleRest = { growth: 8, factorMax: 128 }

interface Count {
  /** The members at the start. The count is invalid as soon as one of them comes or goes. `null` once it is. */
  readonly membersKey: string | null
  readonly lossesKey: string
  readonly atMs: number
  readonly pins: number
  readonly tally: ShortageTally
  /** No report tells when a member that has missed a call answers again. */
  haveAllAnswered: boolean
  isAnyRepinnable: boolean
}

/** The rest after the last count. */
interface Rest {
  endMs: number
  tookMs: number
  /** It applies while the inputs are those from the start of that count. */
  idleFactor: number
  inputsKey: string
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
    return { pins: count.pins, ...count.tally.figures, ageMs }
  }

  /** For the report. It outlasts a change of the members until the next count has ended, so that its problem does not come and go. */
  get withoutCopy(): Report['withoutCopy'] {
    return this.#last?.tally.withoutCopy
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
  async list(kind: ShortageFilter, after: Cid | null, { signal }: Abortable = {}): Promise<CidPage> {
    const { rpc, ofLeader } = this.#parts
    const leader = ofLeader() === undefined ? null : this.#parts.leader()
    const fallback = () => this.#listHere(kind, after, { signal })
    return leader === null ? fallback() : listShortage.callOr(rpc, leader, { kind, after }, { signal, fallback })
  }

  readonly worker: Worker<Rest> = {
    name: 'short pins',
    intervalMs,
    setUp: () => ({ endMs: 0, tookMs: 0, idleFactor: restFactor, inputsKey: '' }),
    work: (stop, rest) => this.#countIfDue(rest, stop)
  }

  async #countIfDue(rest: Rest, stop: AbortSignal): Promise<void> {
    const { clock, ofLeader, observer } = this.#parts
    if (ofLeader() !== undefined) {
      this.#last = null
      return
    }
    const startMs = clock.monotonicMs()
    const previous = this.#validCount()
    const inputsKey = this.#inputsKey()
    if (inputsKey !== rest.inputsKey || observer.isWatching) rest.idleFactor = restFactor
    if (previous !== null && startMs < rest.endMs + rest.idleFactor * rest.tookMs) return

    const reported = () => [this.withoutCopy, this.isAnyRepinnable]
    const before = reported()
    const count = await this.#count({ signal: stop })
    if (count !== null) observer.onCountEnd()
    this.#last = count ?? (this.#last && { ...this.#last, membersKey: null })
    if (!isDeepStrictEqual(before, reported())) this.#parts.onChange()

    const isIdle = count?.haveAllAnswered && isDeepStrictEqual(count.tally.figures, previous?.tally.figures)
    rest.idleFactor = isIdle ? Math.min(idleRest.factorMax, rest.idleFactor * idleRest.growth) : restFactor
    rest.inputsKey = inputsKey
    rest.endMs = clock.monotonicMs()
    rest.tookMs = rest.endMs - startMs
  }

  /** A fingerprint of what a count and its checkpoint depend on, besides the members. */
  #inputsKey(): string {
    const { pinset, reportsKey, lossesKey, arrivals, leader, isAnyUnplaced } = this.#parts
    return [pinset.index, reportsKey(), lossesKey(), arrivals.sequence, arrivals.isDue, leader(), isAnyUnplaced()].join()
  }

  #validCount(): Count | null {
    return this.#last?.membersKey === membersKeyOf(this.#parts.members()) ? this.#last : null
  }

  async #listHere(kind: ShortageFilter, after: Cid | null, options: Abortable): Promise<CidPage> {
    const { pinset, listUnplaced } = this.#parts
    if (kind === 'stuck' || kind === 'unplaced') {
      const page = listUnplaced(kind, after)
      if (page !== undefined) return page
      throw new ClusterError({ code: 'not_ready' }, 'only the leader lists these pins, from version 0.3.0 on: try again, or upgrade it')
    }
    const members = this.#parts.members()
    let snapshot: Snapshot | undefined
    const select: Scan['select'] = async pins => {
      snapshot ??= await this.#snapshot(members, options)
      const counts = await countCopies(this.#parts, { members, peers: await snapshot.about(pins) }, pins, options)
      return counts.filter(count => (kind === 'short' ? kindOf(count) !== null : kindOf(count) === kind)).map(({ pin }) => pin)
    }
    const count = this.#validCount()
    // Health reports a loss before the next count, and advises a restore of exactly this list.
    const isOutdated = count === null || (kind === 'unreachable' && count.lossesKey !== this.#parts.lossesKey())
    return isOutdated ? scanPage(after, { pinset, select }) : count.tally.byKind[kind].page(after, { pinset, select })
  }

  /** @returns `null` if the members have changed meanwhile */
  async #count(options: Abortable): Promise<Count | null> {
    const { rpc, pinset, arrivals, leader, isAnyUnplaced, clock } = this.#parts
    const members = this.#parts.members()
    const tally = new ShortageTally(this.#keptMax)
    const keys = { membersKey: membersKeyOf(members), lossesKey: this.#parts.lossesKey() }
    const count = { ...keys, atMs: clock.monotonicMs(), pins: pinset.count, tally, haveAllAnswered: true, isAnyRepinnable: false }
    const makesCheckpoint = leader() === rpc.self && arrivals.isDue
    const checkpoint = { sequence: arrivals.sequence + 1, index: pinset.index, startedAt: clock.wallMs() }
    const needsScan = members.some(({ isSilent }) => isSilent) || isAnyUnplaced()
    if (!needsScan && !makesCheckpoint && !members.some(({ isBusy }) => isBusy)) return count
    const snapshot = await this.#snapshot(members, options)
    const areAllListed = !needsScan && snapshot.peers.every(({ isComplete, error }) => isComplete && error === '')
    const pins = areAllListed ? pinsOf(pinset, sortedAfter(exceptionalCids(snapshot.peers), null)) : this.#scan(options)
    for await (const batch of batches(pins, queryPinsMax)) {
      if (membersKeyOf(this.#parts.members()) !== count.membersKey) return null
      const peers = await snapshot.about(batch)
      count.haveAllAnswered &&= peers.every(({ error }) => error === '')
      for (const copies of await countCopies(this.#parts, { members, peers }, batch, options)) {
        tally.add(copies)
        count.isAnyRepinnable ||= isRepinnable(copies, members)
        this.#parts.observer.onCounted(copies)
      }
    }
    // A member has no exception for a pin that it has not applied.
    if (areAllListed) checkpoint.index = Math.min(checkpoint.index, ...snapshot.peers.map(({ applied }) => applied))
    const pending = tally.pending.finish()
    if (makesCheckpoint && pending) await arrivals.commit({ ...checkpoint, pending }, options)
    return count
  }

  #snapshot(members: readonly CopyHolder[], options: Abortable): Promise<Snapshot> {
    const ids = members.flatMap(({ id, isSilent }) => (isSilent ? [] : [id]))
    return this.#parts.view.snapshot(ids, { detail: 'lack' }, options)
  }

  async *#scan({ signal }: Abortable): AsyncIterable<Pin> {
    const { pinset, clock } = this.#parts
    let read = 0
    let startMs = clock.monotonicMs()
    for await (const pin of pinset.list()) {
      yield pin
      if (++read % sliceMax !== 0) continue
      await clock.sleep((clock.monotonicMs() - startMs) * (1 / scanDutyCycle - 1), { signal })
      startMs = clock.monotonicMs()
    }
  }
}
