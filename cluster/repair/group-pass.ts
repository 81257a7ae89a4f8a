/**
 * Reads the pins of some groups, again and again. A pin that the caller moves leaves its group. Those that it skips are read again in the
 * next pass, so the pause between two passes grows with their number.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { namedMax } from '../../src/text/name-lists.ts'
import type { Cid } from '../../src/types.ts'
import { PinTally } from '../copies/cid-pages.ts'
import { findMax } from '../copies/endpoints.ts'
import type { PinGroup, PinGroups } from '../state/indexes/pin-groups.ts'

interface GroupPassParts {
  readonly pinset: { readonly groups: Pick<PinGroups, 'page'> }
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** The pause after a pass. It is shorter if the groups have gained or lost pins since. */
const pause = { msMin: 1_000, msPerSkipped: 20, msPerSkippedIfChanged: 2 } as const

export class GroupPass<Reason extends string> {
  readonly #parts: GroupPassParts
  /** The groups that this pass has yet to read, in turns, each with its cursor. `undefined` between two passes. */
  #unread: { readonly group: PinGroup; readonly after?: Cid | undefined }[] | undefined
  #skipped = new Map<Reason, PinTally>()
  #last = { endMs: Number.NEGATIVE_INFINITY, pins: 0, skipped: this.#skipped }

  constructor(parts: GroupPassParts) {
    this.#parts = parts
  }

  /** Call it once the caller has dealt with the last page. @returns `undefined` between two passes */
  async nextPage(groups: readonly PinGroup[]): Promise<readonly Cid[] | undefined> {
    const { pinset, clock } = this.#parts
    const pins = groups.reduce((sum, { count }) => sum + count, 0)
    if (this.#unread === undefined && pins > 0 && !this.#isDue(pins)) return undefined
    const current = new Set(groups)
    this.#unread = this.#unread?.filter(({ group }) => current.has(group)) ?? groups.map(group => ({ group }))
    const next = this.#unread.shift()
    if (next === undefined) {
      this.#last = { endMs: clock.monotonicMs(), pins, skipped: this.#skipped }
      this.#skipped = new Map()
      this.#unread = undefined
      return undefined
    }
    const cids = await pinset.groups.page(next.group, { after: next.after, limit: findMax })
    if (cids.length === findMax) this.#unread.push({ group: next.group, after: cids.at(-1) })
    return cids
  }

  skip(cid: Cid, reason: Reason): void {
    this.#skipped.getOrInsertComputed(reason, () => new PinTally({ keptMax: namedMax })).add(cid)
  }

  /** The pins that the last pass has skipped, or the running one if those are more. */
  skipped(reason: Reason): PinTally['summary'] {
    const [last = new PinTally(), running = last] = [this.#last.skipped.get(reason), this.#skipped.get(reason)]
    return (running.count > last.count ? running : last).summary
  }

  #isDue(pins: number): boolean {
    const skipped = this.#last.skipped.values().reduce((sum, { count }) => sum + count, 0)
    const msPerSkipped = pins === this.#last.pins ? pause.msPerSkipped : pause.msPerSkippedIfChanged
    return this.#parts.clock.monotonicMs() - this.#last.endMs >= pause.msMin + Math.min(pins, skipped) * msPerSkipped
  }
}
