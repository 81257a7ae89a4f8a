/** Measures the disks, and finds out from a sample of the pins what a balance would move. */
import type { BalanceOptions, BalancePlan, UnmovedPins } from '../../../src/api/balance.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin, RepositorySize } from '../../../src/types.ts'
import type { CopiesView } from '../../copies/view.ts'
import { type Candidate, isInService } from '../../placement/allocator.ts'
import type { Pinset } from '../../state/pinset.ts'
import { forecast, hasGain, type SizedSample, withoutStuckDisks } from './balance-forecast.ts'
import { type BalanceRules, garbageOn, Leveller, levelOf, sharesKubo } from './balance-plan.ts'
import type { BalanceRecord } from './balance-record.ts'
import type { Disk } from './balance-table.ts'
import { Sample } from './sample.ts'

export interface BalancePlannerParts {
  readonly record: Pick<BalanceRecord, 'row'>
  readonly pinset: Pick<Pinset, 'list'>
  readonly view: Pick<CopiesView, 'read'>
  readonly candidates: () => readonly Candidate[]
  readonly sizes: (options: Abortable) => AsyncIterable<RepositorySize>
  readonly reportOf: (peer: PeerId) => { readonly kuboDiskBytes?: number | undefined; readonly marksSince?: number | undefined } | undefined
  readonly nameOf: (peer: PeerId) => string
  readonly nowMs: () => number
  readonly clock: Clock
}

export interface Survey {
  readonly disks: readonly Disk[]
  readonly leftOut: BalancePlan['leftOut']
  readonly rules: BalanceRules
}

/** Its `disks` are those with which the balance should begin. */
export interface Draft extends Survey {
  readonly after: readonly Disk[]
  readonly isEven: boolean
  readonly isEstimate: boolean
  readonly unmoved: UnmovedPins
}

interface DraftOptions extends Abortable {
  /** Leaves out those of some disks that must not take part beside the others. It keeps the objects of the rest. */
  readonly restrict?: (disks: readonly Disk[]) => readonly Disk[]
}

const sizesAtOnce = 200
/** How often holders are asked for sizes that they are still finding out, and the time in between. */
const sizeAttempts = 10
const sizeRetryMs = 200
/** Pins that are read before other work gets a turn. */
const sliceMax = 1_000
/** After this time, a repository that has not shrunk is taken to have been collected and to have grown again. */
const garbageMs = 30 * 86_400_000

export class BalancePlanner {
  readonly #parts: BalancePlannerParts
  readonly #settings: Pick<BalanceRules, 'isFilling'>

  constructor(parts: BalancePlannerParts, settings: Pick<BalanceRules, 'isFilling'>) {
    this.#parts = parts
    this.#settings = settings
  }

  /** The earliest time at which a member has seen that all members write marks, in Unix milliseconds. */
  get marksSince(): number {
    const { nowMs, candidates, reportOf } = this.#parts
    return Math.min(nowMs(), ...candidates().flatMap(({ id }) => reportOf(id)?.marksSince ?? []))
  }

  /** The disks that can take part, as they are now. */
  async survey({ includesOlder, signal }: BalanceOptions & Abortable): Promise<Survey> {
    const { record, nameOf, nowMs } = this.#parts
    const candidates = await measuredMembers(this.#parts, { signal })
    const last = record.row
    const earlier = last !== null && nowMs() - (last.endedAt ?? 0) < garbageMs ? last.disks : []
    const disks: Disk[] = []
    const leftOut: BalancePlan['leftOut'][number][] = []
    for (const candidate of candidates.toSorted((one, other) => nameOf(one.id).localeCompare(nameOf(other.id)))) {
      const { id: peer, repoBytes = 0, capacityBytes = 0 } = candidate
      const isSized = Number.isSafeInteger(capacityBytes) && capacityBytes > 0
      const reason = exclusionOf(candidate, { candidates, nameOf }) ?? (isSized ? undefined : 'does not know the size of its disk')
      const before = earlier.find(disk => disk.peer === peer)
      const garbageBytes = before ? garbageOn(before, repoBytes) : 0
      const unmoved = { movedBytes: 0, movedCopies: 0, isCollected: false }
      if (reason === undefined) disks.push({ peer, capacityBytes, usedBytes: repoBytes - garbageBytes, garbageBytes, ...unmoved })
      else leftOut.push({ peer, peerName: nameOf(peer), reason })
    }
    const movesSince = includesOlder ? 0 : this.marksSince
    return { disks, leftOut, rules: { candidates, movesSince, isFilling: this.#settings.isFilling } }
  }

  /**
   * Reads all pins, unless the disks are even. A disk that no move can bring to the level, such as a very large one that has all pins,
   * would keep the others from getting even. So if a balance of all disks gains nothing, one without those disks is tried.
   */
  async draft(survey: Survey, { restrict, signal }: DraftOptions): Promise<Draft> {
    const { disks, leftOut, rules } = survey
    const leveller = new Leveller(disks, rules)
    const { isEven } = leveller
    const { sample, ...found } = await this.#sample(leveller, isEven ? [] : this.#parts.pinset.list(), { signal })
    const draftOf = (some: readonly Disk[]): Draft => ({ ...survey, ...found, isEven, disks: some, after: forecast(some, sample, rules) })
    const ofAll = draftOf(restrict?.(disks) ?? disks)
    if (isEven || hasGain(ofAll.after)) return ofAll
    let movable = withoutStuckDisks(disks, sample, rules)
    let ofMovable = draftOf(restrict?.(movable) ?? movable)
    // A disk may be able to take only from those that the restriction leaves out. Without it the level rises, and they become takers.
    while (restrict && !hasGain(ofMovable.after)) {
      const takers = takersAmong(ofMovable.disks)
      if (takers.length === 0) break
      movable = movable.filter(disk => !takers.includes(disk))
      ofMovable = draftOf(restrict(movable))
    }
    if (!hasGain(ofMovable.after)) return ofAll
    const reason = 'can neither take nor give enough copies to reach the share of the others'
    const stuck = disks.filter(disk => !movable.includes(disk)).map(({ peer }) => ({ peer, peerName: this.#parts.nameOf(peer), reason }))
    return { ...ofMovable, leftOut: [...leftOut, ...stuck] }
  }

  async #sample(
    leveller: Leveller,
    pins: AsyncIterable<Pin> | readonly Pin[],
    { signal }: Abortable
  ): Promise<{ readonly sample: SizedSample } & Pick<Draft, 'isEstimate' | 'unmoved'>> {
    const unmoved = { everywhere: 0, byHand: 0, older: 0, other: 0 }
    const movable = new Sample<Pin>()
    let read = 0
    for await (const pin of pins) {
      if (++read % sliceMax === 0) await new Promise(resolve => setImmediate(resolve))
      signal?.throwIfAborted()
      const why = leveller.whyStays(pin)
      if (why === null) movable.add(pin)
      else unmoved[why]++
    }
    const { items, weight } = movable
    const sizes = await this.#sizesOf(items, { signal })
    const meanBytes = Math.round([...sizes.values()].reduce((sum, bytes) => sum + bytes, 0) / Math.max(1, sizes.size))
    const sample = { pins: items.map(pin => [pin, sizes.get(pin.cid) ?? meanBytes] as const), weight }
    return { sample, unmoved, isEstimate: weight > 1 || sizes.size < items.length }
  }

  /** Gets the sizes of the sampled pins as lists show them, so that a plan makes no Kubo read a large pin. */
  async #sizesOf(sample: readonly Pin[], { signal }: Abortable): Promise<ReadonlyMap<Cid, number>> {
    const { view, clock } = this.#parts
    const sizes = new Map<Cid, number>()
    const ask = async (peer: PeerId | undefined, pins: readonly Pin[]) => {
      for (let at = 0; peer !== undefined && at < pins.length; at += sizesAtOnce) {
        const { exceptions } = await view.read(peer, { pins: pins.slice(at, at + sizesAtOnce), detail: 'size' }, { signal })
        for (const [cid, { size }] of exceptions) if (size !== null) sizes.set(cid, size)
      }
    }
    for (let attempt = 0; attempt < sizeAttempts && sizes.size < sample.length; attempt++) {
      if (attempt > 0) await clock.sleep(sizeRetryMs, { signal })
      const byHolder = Map.groupBy(
        sample.filter(({ cid }) => !sizes.has(cid)),
        ({ allocations }) => allocations[0]
      )
      await Promise.all([...byHolder].map(([peer, pins]) => ask(peer, pins)))
    }
    return sizes
  }
}

function takersAmong(disks: readonly Disk[]): readonly Disk[] {
  const level = levelOf(disks)
  return disks.filter(({ usedBytes, capacityBytes }) => usedBytes / capacityBytes < level)
}

/** Both sizes are absent if its Kubo has not answered. */
export interface MeasuredMember extends Candidate {
  readonly repoBytes?: number
  readonly capacityBytes?: number
}

/** The members with the space that their Kubos have now. A report may be from before the last moves, or a garbage collection. */
export async function measuredMembers(
  { sizes, candidates, reportOf }: Pick<BalancePlannerParts, 'sizes' | 'candidates' | 'reportOf'>,
  { signal }: Abortable
): Promise<readonly MeasuredMember[]> {
  const all = await Array.fromAsync(sizes({ signal }))
  return candidates().map(candidate => {
    const size = all.find(({ peer, error }) => peer === candidate.id && error === '')
    if (size === undefined || candidate.freeBytes === null) return candidate
    // The reserve follows from the limit, so that must be as new as the sizes.
    const { overhead, totalBytes } = candidate
    const [repoBytes, maxBytes] = [Math.round(Number(size.repoBytes) * (overhead ?? 1)), Number(size.maxBytes)]
    const diskBytes = overhead === undefined ? repoBytes + (reportOf(candidate.id)?.kuboDiskBytes ?? maxBytes) : totalBytes
    const capacityBytes = Math.min(maxBytes, diskBytes ?? maxBytes)
    return { ...candidate, repoBytes, maxBytes, capacityBytes, freeBytes: Math.max(0, capacityBytes - repoBytes) }
  })
}

/** Why a member takes no part. Of members that share a Kubo, the first stands for all. */
function exclusionOf(
  candidate: Candidate,
  { candidates, nameOf }: { readonly candidates: readonly Candidate[]; readonly nameOf: (peer: PeerId) => string }
): string | undefined {
  if (!candidate.isAlive) return 'does not answer'
  if (candidate.freeBytes === null) return 'does not reach its Kubo'
  if (!isInService(candidate)) return 'is cordoned, drained, in maintenance or leaving'
  const other = candidates.find(one => one !== candidate && sharesKubo(one, candidate) && (one.id < candidate.id || !isInService(one)))
  return other && `has the same Kubo as ${nameOf(other.id)}`
}
