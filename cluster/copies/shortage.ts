/**
 * Counts the pins that have fewer copies than asked for at this moment, and those of which no copy can be reached. A copy counts if its peer
 * and its Kubo answer, and if the peer has reconciled its records with that Kubo since it came back.
 *
 * The leader counts for all; a peer counts itself only if no leader does. While every peer has all its pins this costs nothing, and while a
 * few are missing only those are looked up. Otherwise the whole pinset is scanned, slowly.
 */

import { ClusterError } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin, Shortage, ShortageFilter, ShortageKind } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Pinset } from '../state/pinset.ts'
import { type CidPage, PinTally, pinsOf, type Scan, scanPage, sortedAfter } from './cid-pages.ts'
import { listShortage, queryPinsMax } from './endpoints.ts'
import { type CopiesView, exceptionalCids, type PeerCopies, type Snapshot } from './view.ts'

/** A member, as far as its copies are concerned. */
export interface CopyHolder {
  readonly id: PeerId
  /** The id of its Kubo if that is known, otherwise its own. Members that share a Kubo have one copy. */
  readonly kubo: string
  /** It or its Kubo does not answer, or its records have not been reconciled with that Kubo. */
  readonly isSilent: boolean
  /** By its last report, it has pins that are queued, running, failed or lost. */
  readonly isBusy: boolean
}

export interface ShortageCounterParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'count'>
  readonly view: Pick<CopiesView, 'snapshot'>
  readonly members: () => readonly CopyHolder[]
  /** Whether `peer`, which is silent, cannot have a copy. */
  readonly wasWithout: (peer: PeerId, cid: Cid) => boolean
  /** Some pins have fewer holders than their minimum, whatever the Kubos have. */
  readonly isAnyUnplaced: () => boolean
  /** Lists the pins for which this peer has found no holders. `undefined` if it does not lead. */
  readonly listUnplaced: (kind: Exclude<ShortageFilter, ShortageKind>, after: Cid | null) => Promise<CidPage> | undefined
  /** What the leader has counted: `null` while it is counting, `undefined` if there is no leader that counts. */
  readonly ofLeader: () => Shortage | null | undefined
  readonly leader: () => PeerId | null
  readonly clock: Clock
}

const intervalMs = 1_000
/** A scan takes at most this share of one processor. */
const scanDutyCycle = 0.25
/** Pins that a scan reads between two pauses, which takes some milliseconds. */
const sliceMax = 200
/** After a count, this peer rests this many times as long as the count took, unless the members change. */
const restFactor = 2

interface Count {
  /** The members at the start. The count is invalid as soon as one of them comes or goes. */
  readonly membersKey: string
  readonly atMs: number
  readonly pins: number
  readonly tallies: Readonly<Record<ShortageKind, PinTally>>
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
    const { short, unreachable, arriving } = count.tallies
    const ageMs = Math.round(this.#parts.clock.monotonicMs() - count.atMs)
    return { pins: count.pins, short: short.count, unreachable: unreachable.count, arriving: arriving.count, ageMs }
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

  readonly worker: Worker<{ untilMs: number }> = {
    name: 'short pins',
    intervalMs,
    setUp: () => ({ untilMs: 0 }),
    work: (stop, rest) => this.#countIfDue(rest, stop)
  }

  async #countIfDue(rest: { untilMs: number }, stop: AbortSignal): Promise<void> {
    const { clock, ofLeader } = this.#parts
    const startMs = clock.monotonicMs()
    if (ofLeader() !== undefined) this.#last = null
    else if (this.#validCount() === null || startMs >= rest.untilMs) {
      this.#last = await this.#count({ signal: stop })
      rest.untilMs = startMs + (1 + restFactor) * (clock.monotonicMs() - startMs)
    }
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
      const classify = this.#classifier(members, await snapshot.about(pins))
      return pins.filter(pin => (kind === 'short' ? classify(pin) !== null : classify(pin) === kind))
    }
    return this.#validCount()?.tallies[kind].page(after, { pinset, select }) ?? scanPage(after, { pinset, select })
  }

  /** @returns `null` if the members have changed meanwhile */
  async #count(options: Abortable): Promise<Count | null> {
    const { pinset, isAnyUnplaced, clock } = this.#parts
    const members = this.#parts.members()
    const tally = () => new PinTally({ keptMax: this.#keptMax, isSorted: true })
    const tallies = { short: tally(), unreachable: tally(), arriving: tally() }
    const count = { membersKey: membersKeyOf(members), atMs: clock.monotonicMs(), pins: pinset.count, tallies }
    const needsScan = members.some(({ isSilent }) => isSilent) || isAnyUnplaced()
    if (!needsScan && !members.some(({ isBusy }) => isBusy)) return count
    const snapshot = await this.#snapshot(members, options)
    const areAllListed = !needsScan && snapshot.peers.every(({ isComplete, error }) => isComplete && error === '')
    const pins = areAllListed ? pinsOf(pinset, sortedAfter(exceptionalCids(snapshot.peers), null)) : this.#scan(options)
    for await (const batch of batches(pins, queryPinsMax)) {
      if (membersKeyOf(this.#parts.members()) !== count.membersKey) return null
      const classify = this.#classifier(members, await snapshot.about(batch))
      for (const pin of batch) {
        const kind = classify(pin)
        if (kind !== null) tallies.short.add(pin.cid)
        if (kind !== null && kind !== 'short') tallies[kind].add(pin.cid)
      }
    }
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

  #classifier(members: readonly CopyHolder[], peers: readonly PeerCopies[]): (pin: Pin) => ShortageKind | null {
    const countOf = copyCounter(members, peers, this.#parts.wasWithout)
    return pin => kindOf(countOf(pin))
  }
}

/** The copies of one pin, in Kubos. */
export interface CopyCount {
  readonly intact: number
  readonly wanted: number
  /** A holder that has no intact copy now has had one, or may have one. */
  readonly wasHeld: boolean
}

export function copyCounter(
  members: readonly CopyHolder[],
  peers: readonly PeerCopies[],
  wasWithout: ShortageCounterParts['wasWithout']
): (pin: Pin) => CopyCount {
  const kubos = new Map(members.map(({ id, kubo }) => [id, kubo]))
  const everyPeer = [...kubos.keys()]
  const byPeer = new Map(peers.map(copies => [copies.peer, copies]))
  return pin => {
    const { cid, type, allocations, replicationMin } = pin
    // A meta-pin only refers to other pins and has no content.
    if (type === 'meta-pin') return { intact: 0, wanted: 0, wasHeld: false }
    const expected: string[] = []
    const intact: string[] = []
    let wasHeld = false
    for (const id of allocations.length === 0 ? everyPeer : allocations) {
      const kubo = kubos.get(id) ?? id
      if (!expected.includes(kubo)) expected.push(kubo)
      const copies = byPeer.get(id)
      const lack = copies ? copies.lackOf(pin) : 'unknown'
      if (lack === null && !intact.includes(kubo)) intact.push(kubo)
      wasHeld ||= lack === 'lost' || (lack === 'unknown' && kubos.has(id) && !wasWithout(id, cid))
    }
    return { intact: intact.length, wanted: Math.max(allocations.length === 0 ? 1 : replicationMin, expected.length), wasHeld }
  }
}

/** `arriving`: no holder has had the pin yet. `unreachable`: no copy can be reached. `short`: some can. `null`: there are enough. */
export function kindOf({ intact, wanted, wasHeld }: CopyCount): ShortageKind | null {
  return intact >= wanted ? null : intact > 0 ? 'short' : wasHeld ? 'unreachable' : 'arriving'
}

export function membersKeyOf(members: readonly CopyHolder[]): string {
  return members.map(({ id, kubo, isSilent }) => `${id} ${kubo} ${isSilent}`).join()
}
