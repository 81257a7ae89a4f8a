/** The calls that plan, start and stop a balance. Any peer answers them; the leader moves the copies (`balancer.ts`). */
import type { BalanceOptions, BalancePlan } from '../../../src/api/balance.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { ClusterError, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { BalanceStatus, Cid, Collected, PeerId, Pin, RepositorySize } from '../../../src/types.ts'
import type { CopiesView } from '../../copies/view.ts'
import type { EmitEvent } from '../../events/events.ts'
import { type Candidate, isInService } from '../../placement/allocator.ts'
import type { Pinset } from '../../state/pinset.ts'
import { type BalanceRules, forecast, garbageOn, Leveller, sharesKubo, surplusOf } from './balance-plan.ts'
import { type BalanceRecord, movedTotalsOf } from './balance-record.ts'
import type { Disk } from './balance-table.ts'

export interface BalanceCallsParts {
  readonly record: BalanceRecord
  readonly pinset: Pick<Pinset, 'list'>
  readonly view: Pick<CopiesView, 'read'>
  readonly candidates: () => readonly Candidate[]
  readonly sizes: (options: Abortable) => AsyncIterable<RepositorySize>
  readonly reportOf: (peer: PeerId) => { readonly kuboDiskBytes?: number | undefined; readonly marksSince?: number | undefined } | undefined
  readonly nameOf: (peer: PeerId) => string
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly nowMs: () => number
  readonly emit: EmitEvent
  readonly clock: Clock
}

/** A plan knows the sizes of at most this many pins. */
const sampleMax = 1_000
const sizesAtOnce = 200
/** How often holders are asked for sizes that they are still finding out, and the time in between. */
const sizeAttempts = 10
const sizeRetryMs = 200
/** Pins that are read before other work gets a turn. */
const sliceMax = 1_000
/** After this time, a repository that has not shrunk is taken to have been collected and to have grown again. */
const garbageMs = 30 * 86_400_000

export class BalanceCalls {
  readonly #parts: BalanceCallsParts
  readonly #settings: Pick<BalanceRules, 'isFilling'>

  constructor(parts: BalanceCallsParts, settings: Pick<BalanceRules, 'isFilling'>) {
    this.#parts = parts
    this.#settings = settings
  }

  async plan({ includesOlder, signal }: BalanceOptions & Abortable = {}): Promise<BalancePlan> {
    const { pinset, record } = this.#parts
    const { disks, leftOut, rules } = await this.#survey({ includesOlder, signal })
    const leveller = new Leveller(disks, rules)
    const { isEven } = leveller
    const unmoved = { everywhere: 0, byHand: 0, older: 0, other: 0 }
    let sample: Pin[] = []
    let [read, movable, weight] = [0, 0, 1]
    for await (const pin of isEven ? [] : pinset.list()) {
      if (++read % sliceMax === 0) await new Promise(resolve => setImmediate(resolve))
      signal?.throwIfAborted()
      const why = leveller.whyStays(pin)
      if (why !== null) unmoved[why]++
      // The sample takes every `weight`th pin, because the first ones are all of one codec.
      if (why !== null || movable++ % weight !== 0 || sample.push(pin) <= sampleMax) continue
      sample = sample.filter((_, at) => at % 2 === 0)
      weight *= 2
    }
    const sizes = await this.#sizesOf(sample, { signal })
    const meanBytes = Math.round([...sizes.values()].reduce((sum, bytes) => sum + bytes, 0) / Math.max(1, sizes.size))
    const after = forecast(disks, { sample: sample.map(pin => [pin, sizes.get(pin.cid) ?? meanBytes]), weight }, rules)
    return {
      isEven,
      leftOut,
      unmoved,
      ...movedTotalsOf(after),
      bytesMax: isEven ? 0 : surplusOf(disks),
      isEstimate: weight > 1 || sizes.size < sample.length,
      movesSince: includesOlder ? null : rules.movesSince,
      peers: after.map(disk => record.described(disk))
    }
  }

  async start({ includesOlder, author, signal }: BalanceOptions & Signed = {}): Promise<BalanceStatus> {
    const { record, nowMs, emit } = this.#parts
    const { disks, rules } = await this.#survey({ includesOlder, signal })
    if (new Leveller(disks, rules).isEven) throw refused('there is nothing to balance: the disks that can take part are even')
    const begun = { state: 'running', reason: '', startedAt: nowMs(), endedAt: null, movesSince: rules.movesSince, disks } as const
    await record.change(
      () => {
        this.#requireNone()
        return { ...begun, cursor: null, hasMoved: false, moves: [], failed: 0, failedInRow: 0 }
      },
      { signal }
    )
    emit('balance started', 'copies move from full peers to empty ones: an operator has started a balance', { author })
    return record.status as BalanceStatus // it was just agreed
  }

  async stop({ author, signal }: Signed = {}): Promise<void> {
    const { record, requireState, emit } = this.#parts
    requireState()
    if (record.row?.endedAt !== null) throw refused('no balance is running')
    if (await record.change(row => (row?.state === 'running' ? { ...row, state: 'stopping', reason: '' } : undefined), { signal }))
      emit('balance stopped', 'an operator has stopped the balance', { author })
  }

  /** Passes a garbage collection of `peers` on. After it, all that their Kubos have is in use, also if they have freed less than has moved. */
  async *noting(items: AsyncIterable<Collected>, peers: readonly PeerId[], { signal }: Abortable): AsyncIterable<Collected> {
    const { record } = this.#parts
    const before = record.row
    const collected = new Set(peers)
    for await (const item of items) {
      if (item.error !== '') collected.delete(item.peer)
      yield item
    }
    const isCleared = (disk: Disk) => collected.has(disk.peer) && garbageOn(disk) > 0
    if (before?.endedAt == null || !before.disks.some(isCleared)) return
    const cleared = (disks: readonly Disk[]) => disks.map(disk => (isCleared(disk) ? { ...disk, isCollected: true } : disk))
    await record
      .change(row => (row?.endedAt === before.endedAt ? { ...row, disks: cleared(row.disks) } : undefined), { signal })
      // The collection has succeeded, and the sizes of the repositories tell nearly the same.
      .catch(error => (error instanceof ClusterError ? undefined : Promise.reject(error)))
  }

  #requireNone(): void {
    if (this.#parts.record.row?.endedAt === null)
      throw refused('a balance is running already: "flotilla peers balance" shows it, and "flotilla peers balance --stop" ends it')
  }

  /** The disks that can take part, as they are now. */
  async #survey({ includesOlder, signal }: BalanceOptions & Abortable) {
    const { record, nameOf, nowMs, requireState } = this.#parts
    requireState()
    this.#requireNone()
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

  /** The earliest time at which a member has seen that all members write marks, in Unix milliseconds. */
  get marksSince(): number {
    const { nowMs, candidates, reportOf } = this.#parts
    return Math.min(nowMs(), ...candidates().flatMap(({ id }) => reportOf(id)?.marksSince ?? []))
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

/** Both sizes are absent if its Kubo has not answered. */
export interface MeasuredMember extends Candidate {
  readonly repoBytes?: number
  readonly capacityBytes?: number
}

/** The members with the space that their Kubos have now. A report may be from before the last moves, or a garbage collection. */
export async function measuredMembers(
  { sizes, candidates, reportOf }: Pick<BalanceCallsParts, 'sizes' | 'candidates' | 'reportOf'>,
  { signal }: Abortable
): Promise<readonly MeasuredMember[]> {
  const all = await Array.fromAsync(sizes({ signal }))
  return candidates().map(candidate => {
    const size = all.find(({ peer, error }) => peer === candidate.id && error === '')
    if (size === undefined || candidate.freeBytes === null) return candidate
    // The reserve follows from the limit, so that must be as new as the sizes.
    const [repoBytes, maxBytes] = [Number(size.repoBytes), Number(size.maxBytes)]
    const capacityBytes = Math.min(maxBytes, repoBytes + (reportOf(candidate.id)?.kuboDiskBytes ?? Number.POSITIVE_INFINITY))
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
