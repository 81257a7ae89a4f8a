/** The calls that plan, start and stop a balance. Any peer answers them; the leader moves the copies (`balancer.ts`). */
import type { BalanceOptions, BalancePlan } from '../../../src/api/balance.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { refused } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { BalanceStatus, Collected, PeerId } from '../../../src/types.ts'
import type { EmitEvent } from '../../events/events.ts'
import { surplusOf } from './balance-plan.ts'
import type { BalancePlanner, Draft } from './balance-planner.ts'
import { type BalanceRecord, movedTotalsOf } from './balance-record.ts'
import type { AgreedBalance } from './balance-table.ts'

export interface BalanceCallsParts {
  readonly record: BalanceRecord
  readonly planner: Pick<BalancePlanner, 'survey' | 'draft'>
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly nowMs: () => number
  readonly emit: EmitEvent
}

export class BalanceCalls {
  readonly #parts: BalanceCallsParts

  constructor(parts: BalanceCallsParts) {
    this.#parts = parts
  }

  async plan({ includesOlder, signal }: BalanceOptions & Abortable = {}): Promise<BalancePlan> {
    const { disks, after, rules, isEven, isEstimate, leftOut, unmoved } = await this.#draft({ includesOlder, signal })
    return {
      isEven,
      leftOut,
      unmoved,
      ...movedTotalsOf(after),
      bytesMax: isEven ? 0 : surplusOf(disks),
      isEstimate,
      movesSince: includesOlder ? null : rules.movesSince,
      peers: after.map(disk => this.#parts.record.described(disk))
    }
  }

  async start({ includesOlder, author, signal }: BalanceOptions & Signed = {}): Promise<BalanceStatus> {
    const { record, nowMs, emit } = this.#parts
    const { disks, rules, isEven } = await this.#draft({ includesOlder, signal })
    if (isEven) throw refused('there is nothing to balance: the disks that can take part are even')
    await record.begin({ disks, movesSince: rules.movesSince, startedAt: nowMs() }, { signal })
    emit('balance started', 'copies move from full peers to empty ones: an operator has started a balance', { author })
    return record.status as BalanceStatus // it was just agreed
  }

  /** A balance that is ending for another reason ends as stopped too, so that no automatic one follows. */
  async stop({ author, signal }: Signed = {}): Promise<void> {
    const { record, requireState, emit } = this.#parts
    requireState()
    if (record.row?.endedAt !== null) throw refused('no balance is running')
    const isStopping = (row: AgreedBalance): boolean => row.state === 'stopping' && row.reason === ''
    const stopped = (row: AgreedBalance | null) =>
      row?.endedAt === null && !isStopping(row) ? { ...row, state: 'stopping' as const, reason: '' } : undefined
    if (await record.change(stopped, { signal })) emit('balance stopped', 'an operator has stopped the balance', { author })
  }

  /** Passes a garbage collection of `peers` on, and notes it for those that have succeeded. */
  async *noting(items: AsyncIterable<Collected>, peers: readonly PeerId[], { signal }: Abortable): AsyncIterable<Collected> {
    const { record } = this.#parts
    const before = record.row
    const collected = new Set(peers)
    for await (const item of items) {
      if (item.error !== '') collected.delete(item.peer)
      yield item
    }
    await record.noteCollected(before, collected, { signal })
  }

  async #draft({ includesOlder, signal }: BalanceOptions & Abortable): Promise<Draft> {
    const { record, planner, requireState } = this.#parts
    requireState()
    record.requireNone()
    return await planner.draft(await planner.survey({ includesOlder, signal }), { signal })
  }
}
