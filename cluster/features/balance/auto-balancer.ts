/** On the leader: starts a balance when members have shown that pins fill them far more than others, and says what that balance waits for. */
import { ClusterError, messageOf } from '../../../src/errors.ts'
import { nextBackoff } from '../../../src/runtime/backoff.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { PeerId } from '../../../src/types.ts'
import type { EmitEvent } from '../../events/events.ts'
import type { RowWriter } from '../../peers/row-writer.ts'
import type { Candidate } from '../../placement/allocator.ts'
import type { RepairLoop } from '../../repair/repair-loop.ts'
import { afterCollection, unavailabilityOf } from '../../reports/availability.ts'
import type { Pinset } from '../../state/pinset.ts'
import {
  areFarApart,
  crowdedShare,
  isFarAbove,
  ofFullest,
  reportedShareOf,
  withPinnedBytes,
  withProvenGivers
} from './auto-balance-rules.ts'
import { autoBalanceOf, autoBalanceRow, autoBalanceTable } from './auto-balance-table.ts'
import { hasGain } from './balance-forecast.ts'
import type { BalancePlanner, Draft } from './balance-planner.ts'
import type { BalanceRecord } from './balance-record.ts'
import { type Disk, movesMax } from './balance-table.ts'

export interface AutoBalancerParts {
  readonly record: Pick<BalanceRecord, 'row' | 'begin' | 'isAutomatic' | 'wasStopped'>
  readonly planner: Pick<BalancePlanner, 'survey' | 'draft'>
  readonly pinset: Pick<Pinset, 'table' | 'count'>
  readonly rows: Pick<RowWriter, 'change'>
  readonly repinner: Pick<RepairLoop, 'isRepairing'>
  readonly candidates: () => readonly Candidate[]
  /** `undefined` if the member has sent no report. */
  readonly stateOf: (peer: PeerId) => MemberFacts | undefined
  readonly isOn: () => boolean
  readonly isLeader: () => boolean
  readonly nameOf: (peer: PeerId) => string
  readonly nowMs: () => number
  readonly emit: EmitEvent
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
}

export interface MemberFacts {
  /** See `pinned-space.ts`. */
  readonly pinnedBytes: number | undefined
  readonly queuedPins: number
  readonly isRefilling: boolean
  readonly isInMaintenance: boolean
}

export interface Hindrance {
  /** Empty if there is none. */
  readonly reason: string
  /** Whether the balance ends instead of waiting. */
  readonly ends: boolean
}

/** The last attempt, whether it has started a balance or not. */
interface Attempt {
  readonly endMs: number
  readonly backoffMs: number
  readonly members: string
  /** The largest share that pins took of a member. */
  readonly share: number
}

const checkMs = 2_000
/** The wait after an attempt that has gained nothing. It doubles, and ends early if members come or go, or one grows by this share. */
const backoff = { minMs: 10_000, maxMs: 86_400_000, growthShare: 0.05 } as const
/** An attempt reads all pins, which takes some seconds for a million. The leader rests about ten times as long. */
const restMsPerPin = 0.05
/** If only this share of the pins is left, the sizes with which a balance began are mostly garbage. */
const pinsLeftMin = 0.8

export class AutoBalancer {
  readonly worker: Worker = { name: 'automatic balance', intervalMs: checkMs, work: signal => this.#startIfDue(signal) }
  readonly #parts: AutoBalancerParts
  #last: Attempt | undefined
  /** The start of the last balance that was seen to have gained something. */
  #gainedAt: number | undefined

  constructor(parts: AutoBalancerParts) {
    this.#parts = parts
  }

  /** What holds back the running balance because it is automatic. */
  get hindrance(): Hindrance | undefined {
    const { record, pinset, isOn } = this.#parts
    if (!record.isAutomatic) return undefined
    if (!isOn()) return { reason: 'flotilla.auto_balance was turned off', ends: true }
    if (pinset.count < pinsLeftMin * (autoBalanceOf(pinset).last?.pins ?? 0)) return { reason: 'many pins were removed', ends: true }
    const reason = this.#reasonToWait()
    return reason === undefined ? undefined : { reason, ends: false }
  }

  /** Unlike an operator's balance, this also waits for the members that take no part: their pins and their space may come back. */
  #reasonToWait(): string | undefined {
    const { candidates, stateOf, nameOf } = this.#parts
    for (const member of candidates()) {
      const [name, state, unavailable] = [nameOf(member.id), stateOf(member.id), unavailabilityOf(afterCollection(member))]
      if (state?.isInMaintenance) return `${name} is in maintenance`
      if (member.isDraining) continue
      if (state === undefined || unavailable?.isSick) return `${name} ${unavailable?.text ?? 'does not answer'}`
      if (state.isRefilling) return `${name} is getting its copies back`
      // The moves alone cannot queue more than this.
      if (state.queuedPins > movesMax) return `new pins come first at ${name}`
    }
    return undefined
  }

  async #startIfDue(signal: AbortSignal): Promise<undefined> {
    const { record, pinset, repinner, candidates, stateOf, isOn, isLeader, clock, log } = this.#parts
    if (!isOn() || !isLeader() || record.row?.endedAt === null || record.wasStopped) return
    const members = candidates()
    const pinnedBytes = new Map(members.map(({ id }) => [id, stateOf(id)?.pinnedBytes ?? 0] as const).filter(([, bytes]) => bytes > 0))
    if (pinnedBytes.size === 0 || repinner.isRepairing || this.#reasonToWait() !== undefined) return
    const share = Math.max(...members.map(({ id, totalBytes }) => (totalBytes ? (pinnedBytes.get(id) ?? 0) / totalBytes : 0)))
    if (!isFarAbove(share, Math.min(...members.flatMap(member => reportedShareOf(member) ?? [])))) return
    const situation = { share, members: members.map(({ id, isCordoned }) => `${id} ${isCordoned}`).join() }
    const backoffMs = this.#backoffMsIn(situation)
    const restMs = Math.max(backoffMs, restMsPerPin * pinset.count)
    if (this.#last !== undefined && clock.monotonicMs() < this.#last.endMs + restMs) return
    try {
      await this.#attempt(pinnedBytes, signal)
    } catch (error) {
      signal.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      log.info({ reason: messageOf(error) }, 'no automatic balance has started')
    }
    const endMs = clock.monotonicMs()
    this.#last = { ...situation, endMs, backoffMs: Math.max(backoff.minMs, nextBackoff(backoffMs, backoff.maxMs)) }
  }

  #backoffMsIn({ members, share }: Pick<Attempt, 'members' | 'share'>): number {
    const { row } = this.#parts.record
    if (this.#last !== undefined && row !== null && row.startedAt !== this.#gainedAt && hasGain(row.disks)) {
      this.#gainedAt = row.startedAt
      this.#last = { ...this.#last, backoffMs: 0 }
    }
    const last = this.#last
    return last === undefined || last.members !== members || share > last.share + backoff.growthShare ? 0 : last.backoffMs
  }

  async #attempt(reported: ReadonlyMap<PeerId, number>, signal: AbortSignal): Promise<void> {
    const { record, planner, pinset, rows, nowMs, emit } = this.#parts
    const before = record.row
    const survey = await planner.survey({ signal })
    const pinnedBytes = ofFullest(survey.disks, reported)
    const disks = withPinnedBytes(survey.disks, pinnedBytes)
    const restrict = (some: readonly Disk[]): readonly Disk[] => withProvenGivers(some, new Set(pinnedBytes.keys()))
    const draft = await planner.draft({ ...survey, disks }, { restrict, signal })
    // An operator may have started a balance meanwhile, and stopped it.
    if (!isWorthStarting(draft) || record.row?.startedAt !== before?.startedAt) return
    const startedAt = nowMs()
    await rows.change(autoBalanceTable, autoBalanceRow, row => ({ ...row, last: { startedAt, pins: pinset.count } }), { signal })
    await record.begin({ disks: draft.disks, movesSince: draft.rules.movesSince, startedAt }, { signal })
    emit('balance started', 'copies move from full peers to empty ones: flotilla.auto_balance has started a balance')
  }
}

/** A sample misses rare large pins, so for a crowded disk it is enough that some pins can move. */
function isWorthStarting({ disks, after, isEstimate }: Draft): boolean {
  const isRelieved = ({ usedBytes, capacityBytes, movedCopies }: Disk): boolean =>
    movedCopies < 0 && usedBytes / capacityBytes >= crowdedShare
  return areFarApart(disks) && (hasGain(after) || (isEstimate && after.some(isRelieved)))
}
