/** Starts, ends and polls all followed lists. Each has its own schedule and none waits for another, because a publisher may take hours. */
import { randomInt } from 'node:crypto'
import { messageOf } from '../../../../src/errors.ts'
import type { Clock } from '../../../../src/runtime/clock.ts'
import { AbortScope, deadline, type Tasks } from '../../../../src/runtime/lifetime.ts'
import type { Log } from '../../../../src/runtime/log.ts'
import { TimeSlicer } from '../../../../src/runtime/time-slicer.ts'
import type { Worker } from '../../../../src/runtime/worker.ts'
import type { Cid } from '../../../../src/types.ts'
import type { Kubo } from '../../../kubo/kubo.ts'
import type { Informer } from '../../../reports/informer.ts'
import type { KuboTracker } from '../../../tracker/tracker.ts'
import type { ListPinner } from '../format/list-pinner.ts'
import { type AcceptedList, type ChosenPin, type ChosenPins, listsMax } from './chosen-pins.ts'
import type { Follow, FollowStatus } from './follow.ts'
import { FollowedList } from './followed-list.ts'
import type { PublisherCalls } from './publisher-call.ts'
import type { Sources } from './sources.ts'

export interface WantedFollow extends Follow {
  /** Set once the user has stopped following: its pins are unpinned, or stay as manual pins. */
  readonly end: 'remove' | 'keep' | null
}

export interface FollowerInputs {
  /** The user's current settings. */
  readonly follows: () => readonly WantedFollow[]
  /** Called when nothing is left of a list that was ended. */
  readonly onEnded: (name: string) => Promise<void>
  readonly clock: Clock
  readonly log: Log
}

export interface ListSchedulerParts extends FollowerInputs {
  readonly chosen: ChosenPins
  readonly kubo: Kubo
  readonly tracker: KuboTracker
  readonly informer: Informer
  readonly calls: PublisherCalls
  readonly sources: Sources
  readonly pinner: Pick<ListPinner, 'isTidy'>
  readonly tasks: Pick<Tasks, 'runToEnd'>
}

interface Entry {
  readonly list: FollowedList
  /** When the next poll is due, on the monotonic clock. */
  nextMs: number
  failure: string
  /** The running poll. */
  poll: { readonly limit: AbortScope; readonly ended: Promise<void> } | undefined
}

const refreshMs = 2_000
const retryMs = 60_000
/** Timeout for notifying the publisher that this follower leaves. The user waits for it. */
const leaveMs = 3_000

export class ListScheduler {
  readonly worker: Worker = { name: 'lists', intervalMs: 250, work: signal => this.#tick(signal) }
  readonly #parts: ListSchedulerParts
  readonly #byName = new Map<string, Entry>()
  /** Pins whose fetch has progressed since their sizes were checked. */
  readonly #progressed = new Set<Cid>()
  readonly #slicer = new TimeSlicer()
  #refreshedMs = 0

  constructor(parts: ListSchedulerParts) {
    this.#parts = parts
  }

  get status(): readonly FollowStatus[] {
    return [...this.#byName.values()].map(({ list, failure }) => {
      const { status } = list
      return failure === '' ? status : { ...status, problems: [...status.problems, failure] }
    })
  }

  *roots(): Iterable<readonly [Cid, string]> {
    for (const [name, { list }] of this.#byName) if (list.root !== undefined) yield [list.root, name]
  }

  *unreadRoots(): Iterable<Cid> {
    for (const { list } of this.#byName.values()) if (list.unreadRoot !== undefined) yield list.unreadRoot
  }

  pollNow(): void {
    for (const entry of this.#byName.values()) entry.nextMs = 0
  }

  /** Call it if Kubo has fetched more of a pin. */
  onProgress(cid: Cid): void {
    this.#progressed.add(cid)
  }

  /** Call it before the tracker starts: the chosen pins must be desired by then, or the tracker would remove them. */
  async begin(): Promise<void> {
    for (const { slot } of this.#parts.chosen.lists) this.#parts.chosen.isActive.add(slot)
    await this.#applySettings({ mayEnd: false })
  }

  async #tick(signal: AbortSignal): Promise<void> {
    const { clock, tasks } = this.#parts
    await this.#applySettings({ mayEnd: true })
    for (const [name, entry] of this.#byName) {
      if (entry.poll !== undefined || clock.monotonicMs() < entry.nextMs) continue
      const limit = new AbortScope([signal])
      entry.poll = { limit, ended: tasks.runToEnd('list poll', () => this.#poll(name, entry, limit)) }
    }
    await this.#checkSizes()
    if (clock.monotonicMs() - this.#refreshedMs <= refreshMs) return
    this.#refreshedMs = clock.monotonicMs()
    for (const { list } of this.#byName.values()) await list.refresh()
  }

  /** Starts and ends lists according to the user's settings. */
  async #applySettings({ mayEnd }: { readonly mayEnd: boolean }): Promise<void> {
    const { follows, chosen, log } = this.#parts
    for (const follow of follows()) {
      const { name, ipns, end } = follow
      if (end !== null) {
        if (mayEnd) await this.#end(follow)
        continue
      }
      if (this.#byName.has(name)) continue
      const accepted = await chosen.list(ipns)
      if (accepted === undefined) {
        log.warn({ name }, `not followed: there are ${listsMax} lists already`)
        continue
      }
      this.#byName.set(name, { list: this.#listOf(follow, accepted), nextMs: 0, failure: '', poll: undefined })
    }
  }

  #listOf(first: WantedFollow, accepted: AcceptedList): FollowedList {
    const { follows, informer } = this.#parts
    let last = first
    return new FollowedList({
      ...this.#parts,
      follow: () => {
        last = follows().find(({ name }) => name === first.name) ?? last
        return last
      },
      accepted,
      slicer: this.#slicer,
      kuboId: () => informer.identity.id ?? '',
      freeBytes: () => informer.freeBytes,
      random: () => randomInt(2 ** 47) / 2 ** 47
    })
  }

  async #end(follow: WantedFollow): Promise<void> {
    const { name, ipns, end } = follow
    const { chosen, tracker, clock, onEnded } = this.#parts
    const { list, poll } = this.#byName.get(name) ?? {}
    poll?.limit.abort(new Error('the list is no longer followed'))
    await poll?.ended
    this.#byName.delete(name)
    await this.#parts.sources.release(ipns, {})
    const accepted = [...chosen.lists].find(list => list.ipns === ipns)
    if (accepted !== undefined) {
      // If the publisher is unreachable, it notices the missing reports later.
      await (list ?? this.#listOf(follow, accepted)).leave({ signal: deadline(leaveMs) }).catch(() => {})
      const pins: readonly ChosenPin[] = [...chosen.of(accepted.slot).values()]
      const isElsewhere = ({ cid }: ChosenPin) =>
        [...chosen.lists].some(({ slot }) => slot !== accepted.slot && chosen.pinOf(slot, cid) !== undefined)
      if (end === 'keep') await tracker.disown(pins.filter(pin => !isElsewhere(pin)).map(({ cid }) => cid))
      await chosen.remove(accepted.slot, pins)
      for (const { cid, isComplete } of pins)
        if (chosen.desired(cid) === undefined && !(isComplete && end === 'keep')) tracker.release(cid, clock.wallMs())
      await chosen.forget(ipns)
    }
    // The listener may stop this process, so all unpins must be done first.
    if (this.#isTidy) await onEnded(name)
  }

  /** Whether nothing is left in Kubo that has to be removed. */
  get #isTidy(): boolean {
    const { tracker, pinner } = this.#parts
    if (!pinner.isTidy || tracker.recordsAgeMs === null || tracker.isPartial) return false
    for (const [, { status }] of tracker.operations()) if (status.startsWith('unpin')) return false
    return true
  }

  async #poll(name: string, entry: Entry, limit: AbortScope): Promise<void> {
    const { clock, log } = this.#parts
    let waitMs = retryMs
    entry.nextMs = Number.POSITIVE_INFINITY
    try {
      waitMs = await entry.list.poll(limit)
      entry.failure = ''
    } catch (error) {
      if (limit.signal.aborted) return
      entry.failure = messageOf(error)
      log.warn({ name, reason: entry.failure }, 'a followed list cannot be polled now')
    } finally {
      limit[Symbol.dispose]()
      entry.poll = undefined
    }
    // `pollNow` may have been called meanwhile.
    if (entry.nextMs !== 0) entry.nextMs = clock.monotonicMs() + waitMs
  }

  /** Sizes in a list are claims, and wrong ones must not fill the disk. */
  async #checkSizes(): Promise<void> {
    const { tracker, chosen } = this.#parts
    const progressed = [...this.#progressed]
    this.#progressed.clear()
    const fetched = new Map<Cid, number>()
    for (const cid of progressed) {
      const bytes = tracker.progressOf(cid)?.bytes
      if (bytes && chosen.desired(cid) !== undefined) fetched.set(cid, bytes)
    }
    if (fetched.size > 0) for (const { list } of [...this.#byName.values()]) await list.checkSizes(fetched)
  }
}
