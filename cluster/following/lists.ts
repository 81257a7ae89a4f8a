/** All followed lists. Each is looked at when its time has come, and none waits for another: a publisher may take hours to send its list. */
import { randomInt } from 'node:crypto'
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { deadline, Limit, type Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { TimeSlicer } from '../../src/runtime/time-slicer.ts'
import type { Cid } from '../../src/types.ts'
import type { Informer } from '../health/informer.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { ListKeeper } from '../published/list-keeper.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import { type Chosen, type ChosenPin, listsMax, type TakenList } from './chosen.ts'
import type { Follow, FollowStatus } from './follow.ts'
import { FollowedList } from './followed-list.ts'
import type { PublisherCalls } from './publisher-call.ts'
import type { Sources } from './sources.ts'

export interface WantedFollow extends Follow {
  /** The person has ended it: its pins leave Kubo, or stay as manual pins. `null`: it goes on. */
  readonly end: 'remove' | 'keep' | null
}

export interface Wishes {
  /** What the person wants now. */
  readonly follows: () => readonly WantedFollow[]
  /** Called when nothing is left of a list that was ended. */
  readonly onEnded: (name: string) => Promise<void>
  readonly clock: Clock
  readonly log: Log
}

export interface ListsParts extends Wishes {
  readonly chosen: Chosen
  readonly kubo: Kubo
  readonly tracker: KuboTracker
  readonly informer: Informer
  readonly calls: PublisherCalls
  readonly sources: Sources
  readonly keeper: Pick<ListKeeper, 'isTidy'>
  readonly tasks: Pick<Tasks, 'runToEnd'>
}

interface Entry {
  readonly list: FollowedList
  /** When the next look is due, on the monotonic clock. */
  nextMs: number
  failure: string
  /** The look that is under way. */
  look: { readonly limit: Limit; readonly ended: Promise<void> } | undefined
}

const lookMs = 250
const noteMs = 2_000
const failedMs = 60_000
/** Time for the publisher to hear that its list is ended here. The person waits. */
const leaveMs = 3_000

export class Lists {
  readonly #parts: ListsParts
  readonly #byName = new Map<string, Entry>()
  /** Pins whose fetch has gone on since their sizes were checked. */
  readonly #moved = new Set<Cid>()
  readonly #slicer = new TimeSlicer()

  constructor(parts: ListsParts) {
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

  hurry(): void {
    for (const entry of this.#byName.values()) entry.nextMs = 0
  }

  /** Call it if Kubo has fetched more of a pin. */
  moved(cid: Cid): void {
    this.#moved.add(cid)
  }

  /** Before the tracker starts: what was chosen has to be wanted then, or it would be removed. */
  async begin(): Promise<void> {
    for (const { place } of this.#parts.chosen.lists) this.#parts.chosen.isActive.add(place)
    await this.#follow({ mayEnd: false })
  }

  async run(stop: AbortSignal): Promise<void> {
    const { clock, tasks } = this.#parts
    let notedMs = 0
    for (;;) {
      await this.#follow({ mayEnd: true })
      for (const [name, entry] of this.#byName) {
        if (entry.look !== undefined || clock.monotonicMs() < entry.nextMs) continue
        const limit = new Limit([stop])
        entry.look = { limit, ended: tasks.runToEnd('look at a list', () => this.#look(name, entry, limit)) }
      }
      await this.#checkSizes()
      if (clock.monotonicMs() - notedMs > noteMs) {
        notedMs = clock.monotonicMs()
        for (const { list } of this.#byName.values()) await list.note()
      }
      await clock.sleep(lookMs, { signal: stop })
    }
  }

  /** Begins and ends lists as the person wishes. */
  async #follow({ mayEnd }: { readonly mayEnd: boolean }): Promise<void> {
    const { follows, chosen, log } = this.#parts
    for (const follow of follows()) {
      const { name, ipns, end } = follow
      if (end !== null) {
        if (mayEnd) await this.#end(follow)
        continue
      }
      if (this.#byName.has(name)) continue
      const taken = await chosen.list(ipns)
      if (taken === undefined) {
        log.warn({ name }, `not followed: there are ${listsMax} lists already`)
        continue
      }
      this.#byName.set(name, { list: this.#listOf(follow, taken), nextMs: 0, failure: '', look: undefined })
    }
  }

  #listOf(first: WantedFollow, taken: TakenList): FollowedList {
    const { follows, informer } = this.#parts
    let last = first
    return new FollowedList({
      ...this.#parts,
      follow: () => {
        last = follows().find(({ name }) => name === first.name) ?? last
        return last
      },
      taken,
      slicer: this.#slicer,
      kuboId: () => informer.identity.id ?? '',
      freeBytes: () => informer.freeBytes,
      random: () => randomInt(2 ** 47) / 2 ** 47
    })
  }

  async #end(follow: WantedFollow): Promise<void> {
    const { name, ipns, end } = follow
    const { chosen, tracker, clock, onEnded } = this.#parts
    const { list, look } = this.#byName.get(name) ?? {}
    look?.limit.abort(new Error('the list is no longer followed'))
    await look?.ended
    this.#byName.delete(name)
    await this.#parts.sources.release(ipns, {})
    const taken = [...chosen.lists].find(list => list.ipns === ipns)
    if (taken !== undefined) {
      // A publisher that is away notices the silence.
      await (list ?? this.#listOf(follow, taken)).leave({ signal: deadline(leaveMs) }).catch(() => {})
      const pins: readonly ChosenPin[] = [...chosen.of(taken.place).values()]
      const isElsewhere = ({ cid }: ChosenPin) =>
        [...chosen.lists].some(({ place }) => place !== taken.place && chosen.pinOf(place, cid) !== undefined)
      if (end === 'keep') await tracker.disown(pins.filter(pin => !isElsewhere(pin)).map(({ cid }) => cid))
      await chosen.remove(taken.place, pins)
      for (const { cid, isWhole } of pins)
        if (chosen.wish(cid) === undefined && !(isWhole && end === 'keep')) tracker.release(cid, clock.wallMs())
      await chosen.forget(ipns)
    }
    // Whoever hears of the end may stop this process, and nobody would remove the rest.
    if (this.#isTidy) await onEnded(name)
  }

  /** Whether nothing is left in Kubo that has to be removed. */
  get #isTidy(): boolean {
    const { tracker, keeper } = this.#parts
    if (!keeper.isTidy || tracker.recordsAgeMs === null || tracker.isPartial) return false
    for (const [, { status }] of tracker.operations()) if (status.startsWith('unpin')) return false
    return true
  }

  async #look(name: string, entry: Entry, limit: Limit): Promise<void> {
    const { clock, log } = this.#parts
    let waitMs = failedMs
    entry.nextMs = Number.POSITIVE_INFINITY
    try {
      waitMs = await entry.list.look(limit)
      entry.failure = ''
    } catch (error) {
      if (limit.signal.aborted) return
      entry.failure = messageOf(error)
      log.warn({ name, reason: entry.failure }, 'a followed list cannot be looked at now')
    } finally {
      limit[Symbol.dispose]()
      entry.look = undefined
    }
    // The person may have changed something meanwhile.
    if (entry.nextMs !== 0) entry.nextMs = clock.monotonicMs() + waitMs
  }

  /** Sizes in a list are claims, and wrong ones must not fill the disk. */
  async #checkSizes(): Promise<void> {
    const { tracker, chosen } = this.#parts
    const moved = [...this.#moved]
    this.#moved.clear()
    const fetched = new Map<Cid, number>()
    for (const cid of moved) {
      const bytes = tracker.progressOf(cid)?.bytes
      if (bytes && chosen.wish(cid) !== undefined) fetched.set(cid, bytes)
    }
    if (fetched.size > 0) for (const { list } of [...this.#byName.values()]) await list.checkSizes(fetched)
  }
}
