/**
 * Counts the pins of one owner that have too few copies, by the rules of `copies/shortage.ts`. It counts only for owners who ask.
 *
 * While all members answer and can list their exceptions, one look at those serves all owners who wait, whatever the number of their pins.
 * Otherwise the pins of each owner are scanned. All counts together take a fixed share of one processor.
 */
import { ownRequests, requestsOf } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import type { Cid, Pin, Shortage, ShortageKind } from '../../../src/types.ts'
import { pinsOf } from '../../copies/cid-pages.ts'
import { type CopyCount, type CopyCountParts, type CopyHolder, countCopies, kindOf, membersKeyOf } from '../../copies/copy-counts.ts'
import { queryPinsMax } from '../../copies/endpoints.ts'
import { type CopiesView, exceptionalCids, type PeerCopies, type Snapshot } from '../../copies/view.ts'
import { holds } from '../../placement/allocator.ts'
import type { Pinset } from '../../state/pinset.ts'

export interface OwnShortagesParts extends CopyCountParts {
  readonly pinset: Pick<Pinset, 'get' | 'find' | 'index'>
  /** The number of an owner's pins. Cheap after the first call. */
  readonly pinsUnder: (prefix: string) => Promise<number>
  readonly view: Pick<CopiesView, 'snapshot' | 'recorded'>
  readonly members: () => readonly CopyHolder[]
  /** Whether a leader has reported that every pin has its minimum of holders. */
  readonly areAllPlaced: () => boolean
  readonly tasks: Pick<Tasks, 'run' | 'runToEnd'>
  readonly clock: Clock
}

/** A call waits this long for a count. */
const waitMs = 2_000
/** An owner is not counted again for this long, or for twice as long as the count took. */
const restMsMin = 1_000
/** A count says nothing after this long, or after six times as long as it took. */
const validMsMin = 15_000
const dutyCycle = 0.25
const pauseMsMax = 1_000
/** Pins that a scan reads in one turn. */
const sliceMax = 500
/** Rounds are at least this far apart, and so are their attempts while a member has not applied the latest pins. */
const roundMs = 100
const attemptsMax = 5
/** CIDs that are kept for all owners together, so that a few pins among many are listed without a scan, and the range for one owner. */
const keptMax = 100_000
const keptRange = { min: 20, max: 5_000 }

export interface OwnCount {
  readonly shortage: Shortage
  /** When the counts began to show these kinds without a break, in Unix milliseconds. */
  readonly since: Readonly<Record<ShortageKind | 'failed', number>>
}

interface Owner {
  readonly prefix: string
  last?: { readonly tally: Tally; readonly tookMs: number; readonly endMs: number; readonly since: OwnCount['since'] }
  counting?: Promise<void> | undefined
}

export class OwnShortages {
  readonly #parts: OwnShortagesParts
  readonly #owners = new Map<string, Owner>()
  /** `turn` is held while counting or pausing. A number is held for a whole scan, see `#scan`. */
  readonly #locks = new Mutexes<'turn' | number>()
  /** The round that has not begun yet, and that owners can still join. It resolves to whether it has counted them. */
  #next: { readonly tallies: Map<string, Tally>; readonly isCounted: Promise<boolean> } | undefined
  #shared: { readonly membersKey: string; readonly untilMs: number; readonly snapshot: Snapshot } | undefined

  constructor(parts: OwnShortagesParts) {
    this.#parts = parts
  }

  /** Returns the owner's count, or `null` while it is not known. */
  async of(prefix: string, { signal }: Abortable = {}): Promise<OwnCount | null> {
    const { tasks, clock } = this.#parts
    const owner = this.#owners.getOrInsertComputed(prefix, () => ({ prefix }))
    const known = this.#valid(owner)
    if (known === undefined || clock.monotonicMs() - known.endMs >= Math.max(restMsMin, 2 * known.tookMs))
      owner.counting ??= tasks.runToEnd('pins of an owner', stop => this.#count(owner, stop)).then(() => (owner.counting = undefined))
    if (owner.counting !== undefined && (known?.tookMs ?? 0) < waitMs) {
      using limit = new AbortScope([signal])
      await Promise.race([owner.counting, clock.sleep(waitMs, limit)])
      limit.abort(null)
    }
    const last = this.#valid(owner)
    if (last === undefined) return null
    const { counts, atMs } = last.tally
    return { shortage: { ageMs: Math.round(clock.monotonicMs() - atMs), ...counts }, since: last.since }
  }

  /** The CIDs that the owner's count has found short. `undefined` if it is not known, or has found too many to keep. */
  async candidates(prefix: string, options: Abortable): Promise<readonly Cid[] | undefined> {
    await this.of(prefix, options)
    const owner = this.#owners.get(prefix)
    const tally = owner && this.#valid(owner)?.tally
    return tally && tally.kept.length === tally.counts.short ? tally.kept : undefined
  }

  /** Those of `cids`, at most a thousand, that are of this kind for the owner now. */
  async select(prefix: string, kind: ShortageKind, cids: readonly Cid[], options: Abortable): Promise<ReadonlySet<Cid>> {
    const pins = await Array.fromAsync(pinsOf(this.#parts.pinset, cids))
    const counts = await this.#countsOf(pins, options)
    const isWanted = (found: ShortageKind | null) => (kind === 'short' ? found !== null : found === kind)
    return new Set(counts.filter(count => isWanted(ownKindOf(count.pin, prefix, count))).map(({ pin }) => pin.cid))
  }

  #valid({ last }: Owner): Owner['last'] {
    return last && !this.#isOld(last) && last.tally.membersKey === membersKeyOf(this.#parts.members()) ? last : undefined
  }

  #isOld({ endMs, tookMs }: NonNullable<Owner['last']>): boolean {
    return this.#parts.clock.monotonicMs() - endMs > Math.max(validMsMin, 6 * tookMs)
  }

  async #count(owner: Owner, signal: AbortSignal): Promise<void> {
    const { pinsUnder, members, areAllPlaced, clock } = this.#parts
    const { prefix } = owner
    const startMs = clock.monotonicMs()
    const pins = await pinsUnder(prefix)
    let tally: Tally | undefined = this.#newTally(prefix, pins)
    const needsScan = members().some(({ isSilent }) => isSilent) || !areAllPlaced()
    if (needsScan || !(await this.#join(tally, signal))) tally = await this.#scan(prefix, pins, signal)
    if (tally === undefined) return
    const { counts } = tally
    const { last } = owner
    const began = (kind: keyof OwnCount['since']) => (counts[kind] > 0 && last?.tally.counts[kind] ? last.since[kind] : clock.wallMs())
    const since = { short: began('short'), unreachable: began('unreachable'), arriving: began('arriving'), failed: began('failed') }
    owner.last = { tally, since, endMs: clock.monotonicMs(), tookMs: clock.monotonicMs() - startMs }
  }

  #newTally(prefix: string, pins: number): Tally {
    const { members, clock } = this.#parts
    const kept = Math.min(keptRange.max, Math.max(keptRange.min, Math.floor(keptMax / this.#owners.size)))
    return new Tally(prefix, { pins, keptMax: kept, membersKey: membersKeyOf(members()), atMs: clock.monotonicMs() })
  }

  #join(tally: Tally, signal: AbortSignal): Promise<boolean> {
    if (this.#next === undefined) {
      const tallies = new Map<string, Tally>()
      const round = () => {
        this.#next = undefined
        return this.#round(tallies, signal)
      }
      this.#next = { tallies, isCounted: this.#inTurn(round, { pauseMsMin: roundMs, signal }) }
    }
    this.#next.tallies.set(tally.prefix, tally)
    return this.#next.isCounted
  }

  /** Adds the exceptions of all members to the tallies. @returns `false` if they do not prove that all other pins have their copies */
  async #round(tallies: ReadonlyMap<string, Tally>, signal: AbortSignal): Promise<boolean> {
    const { pinset, members, clock } = this.#parts
    const holders = members()
    const { index } = pinset
    for (let attempt = 1; ; attempt++) {
      const { peers } = await this.#snapshot(holders, { signal })
      if (peers.length < holders.length || peers.some(({ isComplete, error }) => !isComplete || error !== '')) return false
      // A member has no exception for a pin that it has not applied.
      if (!peers.every(copies => copies.hasApplied(index))) {
        if (attempt === attemptsMax) return false
        await clock.sleep(roundMs, { signal })
        continue
      }
      const lengths = [...new Set(tallies.keys().map(prefix => prefix.length))]
      for await (const pins of batches(pinsOf(pinset, exceptionalCids(peers)), queryPinsMax)) {
        for (const count of await this.#countCopies(holders, peers, pins, { signal })) {
          const { pin } = count
          if (kindOf(count) === null) continue
          const prefixes = new Set(requestsOf(pin).flatMap(({ name }) => lengths.map(length => name.slice(0, length))))
          for (const prefix of prefixes) tallies.get(prefix)?.add(pin, count)
        }
      }
      return true
    }
  }

  /** @returns `undefined` if the members have changed meanwhile */
  async #scan(prefix: string, expected: number, signal: AbortSignal): Promise<Tally | undefined> {
    const { pinset, members } = this.#parts
    // Owners of the same order of magnitude are scanned one after the other. So few scans are open, and small ones do not wait for large ones.
    using _lane = await this.#locks.lock(Math.ceil(Math.log10(Math.max(sliceMax, expected))), { signal })
    const tally = this.#newTally(prefix, 0)
    for await (const pins of batches(pinset.find({ namePrefix: prefix }), sliceMax)) {
      if (membersKeyOf(members()) !== tally.membersKey) return undefined
      const count = async () => {
        const counts = await this.#countsOf(pins, { signal })
        tally.counts.pins += pins.length
        for (const copies of counts) tally.add(copies.pin, copies)
      }
      await this.#inTurn(count, { pauseMsMin: 0, signal })
    }
    return tally
  }

  /** Runs `work` when it is its turn. The pause after it delays the next turn, but not the result. */
  async #inTurn<T>(
    work: () => Promise<T>,
    { pauseMsMin, signal }: { readonly pauseMsMin: number; readonly signal: AbortSignal }
  ): Promise<T> {
    const { tasks, clock } = this.#parts
    const turn = await this.#locks.lock('turn', { signal })
    const startMs = clock.monotonicMs()
    try {
      return await work()
    } finally {
      const pauseMs = Math.min(pauseMsMax, Math.max(pauseMsMin, (clock.monotonicMs() - startMs) * (1 / dutyCycle - 1)))
      tasks.run('pause between counts', async () => {
        using _turn = turn
        await clock.sleep(pauseMs, { signal })
      })
    }
  }

  async #countsOf(pins: readonly Pin[], options: Abortable): Promise<readonly OwnCopies[]> {
    const { members, clock } = this.#parts
    const holders = members()
    const shared = this.#shared
    const isFresh = shared?.membersKey === membersKeyOf(holders) && clock.monotonicMs() < shared.untilMs
    const snapshot = isFresh ? shared.snapshot : await this.#snapshot(holders, options)
    return this.#countCopies(holders, await snapshot.about(pins), pins, options)
  }

  async #countCopies(
    members: readonly CopyHolder[],
    peers: readonly PeerCopies[],
    pins: readonly Pin[],
    options: Abortable
  ): Promise<readonly OwnCopies[]> {
    const counts = await countCopies(this.#parts, { members, peers }, pins, options)
    const hasFailed = (pin: Pin) =>
      peers.some(({ peer, exceptions }) => holds(peer, pin) && exceptions.get(pin.cid)?.status.status === 'pin_error')
    return counts.map(count => ({ ...count, hasFailed: hasFailed(count.pin) }))
  }

  /** Asks the members. The answer serves scans for a second, or longer if it was slow. */
  async #snapshot(holders: readonly CopyHolder[], options: Abortable): Promise<Snapshot> {
    const { view, clock } = this.#parts
    const startMs = clock.monotonicMs()
    const answering = holders.flatMap(({ id, isSilent }) => (isSilent ? [] : [id]))
    const snapshot = await view.snapshot(answering, { detail: 'lack' }, options)
    const endMs = clock.monotonicMs()
    this.#shared = { membersKey: membersKeyOf(holders), untilMs: endMs + Math.max(restMsMin, 3 * (endMs - startMs)), snapshot }
    for (const { prefix, last, counting } of this.#owners.values())
      if (counting === undefined && (last === undefined || this.#isOld(last))) this.#owners.delete(prefix)
    return snapshot
  }
}

interface OwnCopies extends CopyCount {
  readonly hasFailed: boolean
}

/** Copies that only other owners have asked for do not count: missing them is not this owner's problem, and would reveal the others. */
function ownKindOf(pin: Pin, prefix: string, count: CopyCount): ShortageKind | null {
  if (kindOf(count) === null) return null
  const asked = ownRequests(requestsOf(pin), prefix).map(({ replicationMax }) => (replicationMax > 0 ? replicationMax : count.wanted))
  return kindOf({ ...count, wanted: Math.min(count.wanted, Math.max(0, ...asked)) })
}

class Tally {
  readonly prefix: string
  /** The members at the start. The count is invalid as soon as one of them comes or goes. */
  readonly membersKey: string
  readonly atMs: number
  readonly counts = { pins: 0, short: 0, unreachable: 0, arriving: 0, failed: 0 }
  readonly kept: Cid[] = []
  readonly #keptMax: number

  constructor(prefix: string, start: { readonly pins: number; readonly keptMax: number } & Pick<Tally, 'membersKey' | 'atMs'>) {
    this.prefix = prefix
    this.membersKey = start.membersKey
    this.atMs = start.atMs
    this.counts.pins = start.pins
    this.#keptMax = start.keptMax
  }

  add(pin: Pin, copies: OwnCopies): void {
    const kind = ownKindOf(pin, this.prefix, copies)
    if (kind === null) return
    if (++this.counts.short <= this.#keptMax) this.kept.push(pin.cid)
    if (kind !== 'short') this.counts[kind]++
    if (copies.hasFailed) this.counts.failed++
    // A pin may have been added since the total was read.
    this.counts.pins = Math.max(this.counts.pins, this.counts.short)
  }
}
