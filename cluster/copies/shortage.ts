/**
 * Counts the pins that have fewer copies than asked for at this moment, and those of which no copy can be reached. A copy counts if its peer
 * and its Kubo answer, and if the records of the peer have been compared with that Kubo since it came back.
 *
 * The leader counts for all. A peer without a leader that counts does it itself. While everybody has everything this costs nothing, and while
 * a few pins are missing, only these are looked up. Otherwise all pins are read, at a slow pace.
 *
 * The count keeps the first CIDs of each kind, so that a few pins among millions are listed without a search. A list that is longer goes on
 * by reading the pins behind them.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import { type Cid, type PeerId, type Pin, type Shortage, type ShortageFilter, type ShortageKind, shortageFilters } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Pinset } from '../state/pinset.ts'
import type { CidPage } from './cid-search.ts'
import type { Lacking } from './lacking.ts'
import { bytes, type LackingPage, type LackingPin } from './messages.ts'

/** A member, as far as its copies are concerned. */
export interface CopyHolder {
  readonly id: PeerId
  /** The id of its Kubo, if it is known; else its own. Members that share a Kubo have one copy. */
  readonly kubo: string
  /** Its copies cannot be reached, or nobody knows what its Kubo has. */
  readonly isSilent: boolean
  /** Pins wait or run there, have failed or are lost, by its last report. */
  readonly isBusy: boolean
}

export interface ShortPinsParts {
  readonly rpc: Pick<Rpc, 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'count'>
  readonly lacking: Pick<Lacking, 'of'>
  readonly members: () => readonly CopyHolder[]
  /** Whether `peer`, which is silent, cannot have a copy. */
  readonly wasWithout: (peer: PeerId, cid: Cid) => boolean
  /** Some pins have fewer holders than their minimum, whatever the Kubos have. */
  readonly isAnyUnplaced: () => boolean
  /** Lists the pins for which this peer has found no holders. `undefined` if it does not lead. */
  readonly listUnplaced: (kind: Exclude<ShortageFilter, ShortageKind>, after: Cid | null) => Promise<CidPage> | undefined
  /** What the leader has counted: `null` while it is counting, `undefined` if there is none, or if it counts nothing. */
  readonly ofLeader: () => Shortage | null | undefined
  readonly leader: () => PeerId | null
  readonly clock: Clock
}

const lookMs = 1_000
/** Reading pins takes at most this share of one processor. */
const share = 0.25
/** After a count, this peer rests this many times as long as the count took. */
const restFactor = 2
/** Pins between two pauses, which take some milliseconds. */
const turnMax = 200
/** A peer that has not answered counts as silent for this time. */
const muteMs = 10_000
/** CIDs of each kind that a count keeps. */
const keptMaxDefault = 10_000
/** CIDs in one part of a list, and pins that are read for one. */
const listedMax = 1_000
const readMax = 10_000
const answerMs = 10_000

const method = 'pins/short'
const question = z.tuple([z.enum(shortageFilters), bytes.nullable()])
const answer = z.tuple([z.array(bytes), bytes.nullable(), z.number().nullable()])

interface Count {
  /** The members as they were. If one of them comes or goes, the figures are wrong from one moment to the next. */
  readonly basis: string
  readonly atMs: number
  readonly figures: Omit<Shortage, 'ageMs'>
  /** The first pins of each kind, in the order of CID bytes. */
  readonly kept: Readonly<Record<ShortageKind, readonly Cid[]>>
}

export class ShortPins {
  readonly #parts: ShortPinsParts
  #count: Count | null = null
  readonly #muteUntilMs = new Map<PeerId, number>()

  readonly #keptMax: number

  constructor(parts: ShortPinsParts, { keptMax = keptMaxDefault } = {}) {
    this.#parts = parts
    this.#keptMax = keptMax
  }

  /** Answers calls from other members. */
  start(): void {
    this.#parts.rpc.handle(method, async (_from, payload, { signal }) => {
      const [kind, after] = question.parse(decode(payload))
      const { cids, next, total } = await this.#ownList(kind, after && cidFromBytes(after), { signal })
      return encode([cids.map(cidBytes), next && cidBytes(next), total])
    })
  }

  /** What this peer has counted, for its report. `null` while that is unknown. */
  get own(): Shortage | null {
    const { clock } = this.#parts
    const count = this.#validCount()
    return count && { ...count.figures, ageMs: Math.round(clock.monotonicMs() - count.atMs) }
  }

  /** The figures of the cluster. `null` while they are being counted. */
  get current(): Shortage | null {
    const told = this.#parts.ofLeader()
    return told === undefined ? this.own : told
  }

  /**
   * A part of the pins that {@link current}, or a problem, counts as `kind`, from behind `after`.
   *
   * @throws ClusterError `not_ready` if a peer has just stopped answering, or if only the leader has the list and does not give it
   */
  async list(kind: ShortageFilter, after: Cid | null, { signal }: Abortable = {}): Promise<CidPage> {
    const { rpc, ofLeader } = this.#parts
    const leader = ofLeader() === undefined ? null : this.#parts.leader()
    if (leader === null) return this.#ownList(kind, after, { signal })
    try {
      const reply = await rpc.call(leader, method, encode([kind, after && cidBytes(after)]), { signal: deadline(answerMs, signal) })
      const [cids, next, total] = answer.parse(decode(reply))
      return { cids: cids.map(cidFromBytes), next: next && cidFromBytes(next), total }
    } catch {
      signal?.throwIfAborted()
      // The leader is gone, or has a version that does not know the call.
      return this.#ownList(kind, after, { signal })
    }
  }

  async run(stop: AbortSignal): Promise<void> {
    const { clock, ofLeader } = this.#parts
    let restUntilMs = 0
    for (; ; await clock.sleep(lookMs, { signal: stop })) {
      if (ofLeader() !== undefined) {
        this.#count = null
        continue
      }
      const members = this.#members()
      const basis = basisOf(members)
      const beganMs = clock.monotonicMs()
      if (basis === this.#count?.basis && beganMs < restUntilMs) continue
      const counted = await this.#look(members, { signal: stop })
      if (counted === null) continue
      this.#count = { basis, atMs: beganMs, ...counted }
      const endedMs = clock.monotonicMs()
      restUntilMs = endedMs + restFactor * (endedMs - beganMs)
    }
  }

  #members(): readonly CopyHolder[] {
    const nowMs = this.#parts.clock.monotonicMs()
    return this.#parts.members().map(member => ((this.#muteUntilMs.get(member.id) ?? 0) > nowMs ? { ...member, isSilent: true } : member))
  }

  #validCount(): Count | null {
    return this.#count?.basis === basisOf(this.#members()) ? this.#count : null
  }

  async #ownList(kind: ShortageFilter, after: Cid | null, options: Abortable): Promise<CidPage> {
    if (kind === 'stuck' || kind === 'unplaced') {
      const page = this.#parts.listUnplaced(kind, after)
      if (page !== undefined) return page
      throw new ClusterError({ code: 'not_ready' }, 'only the leader lists these pins, from version 0.3.0 on: try again, or upgrade it')
    }
    const count = this.#validCount()
    if (count === null) return { ...(await this.#search(kind, after, options)), total: null }
    const [kept, total] = [count.kept[kind], count.figures[kind]]
    const first = after && cidBytes(after)
    const from = first === null ? 0 : kept.findIndex(cid => Buffer.compare(cidBytes(cid), first) > 0)
    const cids = from === -1 ? [] : kept.slice(from, from + listedMax)
    if (cids.length === 0 && kept.length < total) return { ...(await this.#search(kind, after, options)), total }
    return { cids, next: from + cids.length === total ? null : (cids.at(-1) ?? null), total }
  }

  /** Judges the next pins as a count would. */
  async #search(kind: ShortageKind, after: Cid | null, options: Abortable): Promise<Omit<CidPage, 'total'>> {
    try {
      const judge = await this.#judge(this.#members(), after, options)
      const cids: Cid[] = []
      let read = 0
      for await (const pin of this.#parts.pinset.list({ after: after ?? undefined })) {
        const flaw = await judge.flawOf(pin)
        if (flaw === kind || (flaw !== null && kind === 'short')) cids.push(pin.cid)
        if (++read === readMax || cids.length === listedMax) return { cids, next: pin.cid }
      }
      return { cids, next: null }
    } catch (error) {
      if (error instanceof Silence) throw new ClusterError({ code: 'not_ready' }, `${error.message}: try again`, { cause: error })
      throw error
    }
  }

  /** @returns `null` if a peer did not answer: it counts as silent from now on */
  async #look(members: readonly CopyHolder[], { signal }: Abortable): Promise<Pick<Count, 'figures' | 'kept'> | null> {
    const { pinset, isAnyUnplaced } = this.#parts
    const figures = { pins: pinset.count, short: 0, unreachable: 0, arriving: 0 }
    const kept: Record<ShortageKind, Cid[]> = { short: [], unreachable: [], arriving: [] }
    const isAnySilent = members.some(({ isSilent }) => isSilent)
    if (!isAnySilent && !isAnyUnplaced() && !members.some(({ isBusy }) => isBusy)) return { figures, kept }
    const note = (kind: ShortageKind, cid: Cid) => {
      if (++figures[kind] <= this.#keptMax) kept[kind].push(cid)
    }
    try {
      const judge = await this.#judge(members, null, { signal })
      const isSmall = !isAnySilent && !isAnyUnplaced() && [...judge.lists.values()].every(({ isWhole }) => isWhole)
      for await (const pin of isSmall ? this.#named(judge.lists) : this.#all({ signal })) {
        const flaw = await judge.flawOf(pin)
        if (flaw === null) continue
        note('short', pin.cid)
        if (flaw !== 'short') note(flaw, pin.cid)
      }
      return { figures, kept }
    } catch (error) {
      if (error instanceof Silence) return null
      throw error
    }
  }

  /** For the pins behind `first`. It throws {@link Silence}, too, if a peer does not answer. */
  async #judge(members: readonly CopyHolder[], first: Cid | null, { signal }: Abortable): Promise<Judge> {
    const { lacking, wasWithout, clock } = this.#parts
    const ask = async (peer: PeerId, after: Cid | null) => {
      try {
        return await lacking.of(peer, after, { signal })
      } catch (error) {
        signal?.throwIfAborted()
        this.#muteUntilMs.set(peer, clock.monotonicMs() + muteMs)
        throw new Silence(peer, error)
      }
    }
    const lists = members
      .filter(({ isSilent }) => !isSilent)
      .map(async ({ id }) => [id, new SortedPins(await ask(id, first), after => ask(id, after))] as const)
    return new Judge({ members, lists: new Map(await Promise.all(lists)), wasWithout })
  }

  /** The pins that some peer lacks, in the order of CID bytes. */
  async *#named(lists: ReadonlyMap<PeerId, SortedPins>): AsyncIterable<Pin> {
    const cids = new Set([...lists.values()].flatMap(({ cids }) => cids))
    const sorted = [...cids].map(cid => ({ cid, name: cidBytes(cid) })).sort((a, b) => Buffer.compare(a.name, b.name))
    for (const { cid } of sorted) {
      const pin = await this.#parts.pinset.get(cid)
      if (pin !== undefined) yield pin
    }
  }

  async *#all({ signal }: Abortable): AsyncIterable<Pin> {
    const { pinset, clock } = this.#parts
    let read = 0
    let beganMs = clock.monotonicMs()
    for await (const pin of pinset.list()) {
      yield pin
      if (++read % turnMax !== 0) continue
      await clock.sleep((clock.monotonicMs() - beganMs) * (1 / share - 1), { signal })
      beganMs = clock.monotonicMs()
    }
  }
}

class Silence extends Error {
  constructor(peer: PeerId, cause: unknown) {
    super(`${peer} does not say which pins it lacks`, { cause })
  }
}

/** The pins that one peer lacks, read page by page while the caller goes through all pins. */
class SortedPins {
  readonly #more: (after: Cid) => Promise<LackingPage>
  #pins: readonly (LackingPin & { readonly name: Uint8Array })[] = []
  #at = 0
  #end: { readonly cid: Cid; readonly name: Uint8Array } | null = null
  /** Log index up to which the peer has applied. It cannot have newer pins. */
  applied = 0

  constructor(first: LackingPage, more: (after: Cid) => Promise<LackingPage>) {
    this.#more = more
    this.#take(first)
  }

  get isWhole(): boolean {
    return this.#end === null
  }

  get cids(): readonly Cid[] {
    return this.#pins.map(({ cid }) => cid)
  }

  /** Whether the present page tells if the peer lacks the pin `name`. */
  covers(name: Uint8Array): boolean {
    return this.#end === null || Buffer.compare(name, this.#end.name) <= 0
  }

  async goOn(name: Uint8Array): Promise<void> {
    while (this.#end !== null && !this.covers(name)) this.#take(await this.#more(this.#end.cid))
  }

  /** Call it in the order of CID bytes. */
  find(name: Uint8Array): LackingPin | undefined {
    for (; this.#at < this.#pins.length; this.#at++) {
      const pin = this.#pins[this.#at]
      const order = pin === undefined ? 1 : Buffer.compare(pin.name, name)
      if (order >= 0) return order === 0 ? pin : undefined
    }
    return undefined
  }

  #take({ pins, next, applied }: LackingPage): void {
    this.#pins = pins.map(pin => ({ ...pin, name: cidBytes(pin.cid) }))
    this.#at = 0
    this.#end = next && { cid: next, name: cidBytes(next) }
    this.applied = applied
  }
}

interface JudgeParts extends Pick<ShortPinsParts, 'wasWithout'> {
  readonly members: readonly CopyHolder[]
  readonly lists: ReadonlyMap<PeerId, SortedPins>
}

class Judge {
  readonly #parts: JudgeParts
  readonly #byId: ReadonlyMap<PeerId, CopyHolder>
  readonly #everybody: readonly PeerId[]

  constructor(parts: JudgeParts) {
    this.#parts = parts
    this.#byId = new Map(parts.members.map(member => [member.id, member]))
    this.#everybody = [...this.#byId.keys()]
  }

  get lists(): JudgeParts['lists'] {
    return this.#parts.lists
  }

  /**
   * `arriving`: no holder has had the pin yet. `unreachable`: no copy can be reached. `short`: some can. `null`: there are enough.
   * Call it in the order of CID bytes.
   */
  async flawOf({ cid, type, allocations, replicationMin, version }: Pin): Promise<ShortageKind | null> {
    // A meta-pin only refers to other pins and has no content.
    if (type === 'meta-pin') return null
    const { lists, wasWithout } = this.#parts
    const name = cidBytes(cid)
    for (const list of lists.values()) if (!list.covers(name)) await list.goOn(name)
    const asked: string[] = []
    const copies: string[] = []
    let wasHeld = false
    for (const id of allocations.length === 0 ? this.#everybody : allocations) {
      const member = this.#byId.get(id)
      const kubo = member?.kubo ?? id
      if (!asked.includes(kubo)) asked.push(kubo)
      const list = lists.get(id)
      if (list === undefined) {
        wasHeld ||= member !== undefined && !wasWithout(id, cid)
        continue
      }
      const lacked = list.find(name)
      if (lacked !== undefined) wasHeld ||= lacked.wasHeld
      else if (version <= list.applied && !copies.includes(kubo)) copies.push(kubo)
    }
    if (copies.length >= Math.max(allocations.length === 0 ? 1 : replicationMin, asked.length)) return null
    return copies.length > 0 ? 'short' : wasHeld ? 'unreachable' : 'arriving'
  }
}

function basisOf(members: readonly CopyHolder[]): string {
  return members.map(({ id, kubo, isSilent }) => `${id} ${kubo} ${isSilent}`).join()
}
