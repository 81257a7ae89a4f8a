/**
 * Follows up on the copies that a balance has taken from this member: asks for a garbage collection once they are unpinned, and checks that
 * it frees their space. It does not if the pins share their blocks with others that stay, and then further balances would gain nothing.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Informer } from '../../reports/informer.ts'
import type { EndedCollection } from '../../space/garbage-collector.ts'
import { garbageOn } from './balance-plan.ts'
import type { BalanceRecord } from './balance-record.ts'
import type { AgreedBalance } from './balance-table.ts'

export interface MovedCopiesParts {
  readonly self: PeerId
  readonly record: Pick<BalanceRecord, 'row' | 'noteCollected'>
  readonly informer: Pick<Informer, 'reportSection'>
  /** The copies that Kubo still has, although this member is no longer a holder of their pins. */
  readonly surplusCopies: () => number
  readonly isOn: () => boolean
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'wallMs' | 'monotonicMs'>
}

/** A collection reads all pins, so it is not worth it for less of the disk than this. */
const garbageShareMin = 0.02
/** So many of the moved copies may still wait for their removal. */
const waitingShareMax = 0.1
/** A balance was in vain if collections have freed less than this share of what it has moved. */
const freedShareMin = 0.25
/** After that, the member gives no copies for this time, or until it has grown by this share. */
const pause = { ms: 30 * 86_400_000, growthShare: 0.1 } as const

export class MovedCopies {
  readonly #parts: MovedCopiesParts
  readonly #createdAt: number
  /** What collections have freed since a balance started. */
  #freed = { startedAt: 0, bytes: 0 }
  /** The balance whose garbage waits for a collection, and the start of the last one for which there was one. */
  #uncollected: AgreedBalance | undefined
  #collectedStart: number | undefined
  #inVain: { readonly share: number; readonly untilMs: number } | undefined

  constructor(parts: MovedCopiesParts) {
    this.#parts = parts
    this.#createdAt = parts.clock.wallMs()
  }

  get wantsCollection(): boolean {
    if (!this.#parts.isOn()) return false
    this.#uncollected = this.#endedWithGarbage() ?? this.#uncollected
    return this.#uncollected !== undefined
  }

  /** Whether the last balance has freed next to nothing here. */
  get wasInVain(): boolean {
    const inVain = this.#inVain
    return inVain !== undefined && this.#parts.clock.monotonicMs() < inVain.untilMs && this.#share < inVain.share + pause.growthShare
  }

  onCollected({ freedBytes, hasLeftGarbage }: EndedCollection): void {
    const { self, record, tasks, clock } = this.#parts
    const [row, uncollected] = [record.row, this.#uncollected]
    if (row === null) return
    const bytes = freedBytes + (this.#freed.startedAt === row.startedAt ? this.#freed.bytes : 0)
    this.#freed = { startedAt: row.startedAt, bytes }
    this.#uncollected = undefined
    if (uncollected?.startedAt !== row.startedAt) return
    this.#collectedStart = row.startedAt
    tasks.run('note a collection', signal => record.noteCollected(uncollected, new Set([self]), { signal }))
    const movedBytes = -(row.disks.find(({ peer }) => peer === self)?.movedBytes ?? 0)
    // Collections before this peer's start were not counted.
    const isInVain = !hasLeftGarbage && row.startedAt > this.#createdAt && bytes < freedShareMin * movedBytes
    this.#inVain = isInVain ? { share: this.#share, untilMs: clock.monotonicMs() + pause.ms } : undefined
  }

  get #share(): number {
    const { repoBytes = 0, totalBytes = 1 } = this.#parts.informer.reportSection
    return repoBytes / totalBytes
  }

  #endedWithGarbage(): AgreedBalance | undefined {
    const { self, record, informer, surplusCopies } = this.#parts
    const { row } = record
    const disk = row?.disks.find(({ peer }) => peer === self)
    if (row?.endedAt == null || disk === undefined || row.startedAt === this.#collectedStart) return undefined
    const hasGarbage = garbageOn(disk, informer.reportSection.repoBytes ?? 0) >= garbageShareMin * disk.capacityBytes
    return hasGarbage && disk.movedCopies < 0 && surplusCopies() <= waitingShareMax * -disk.movedCopies ? row : undefined
  }
}
