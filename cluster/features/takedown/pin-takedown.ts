/**
 * Moves the pins that contain a denied block into the trash, and ends the holds on them. Every peer does that for the roots of the rules and
 * for its own copies. If several find the same pin, compare-and-set lets one of them remove it.
 */

import type { DenyRule } from '../../../src/api/takedown.ts'
import { ClusterError, messageOf, notPinned, refused } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { asDagPb, asRaw, multihashOf, versionsOf } from '../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { EmitEvent } from '../../events/events.ts'
import type { BulkChanges } from '../../pins/bulk-changes.ts'
import type { Pins, Prepared } from '../../pins/pins.ts'
import type { Pinset } from '../../state/pinset.ts'
import { pinOfRow } from '../../state/tables/trash.ts'
import type { LocalBlockIndex } from '../block-index/block-index.ts'
import type { Trash } from '../trash/trash.ts'
import { blockKey, denyRuleOf, denyTable, reaches } from './deny-table.ts'

export interface PinTakedownParts {
  readonly pinset: Pick<Pinset, 'get' | 'table' | 'trash' | 'trashCounts'>
  readonly pins: Pick<Pins, 'prepareRemoval'>
  readonly changes: Pick<BulkChanges, 'run'>
  readonly trash: Pick<Trash, 'endHolds'>
  readonly index: Pick<LocalBlockIndex, 'copiesWith'>
  /** Called with each root that was found. Its copy must not wait for anything. */
  readonly onFound: (root: Cid) => void
  /** Resolves once this peer has applied everything that was committed before the call. */
  readonly readBarrier: (options: Abortable) => Promise<void>
  readonly emit: EmitEvent
}

const rootsMax = 500
const retryMs = 1_000
const idleMs = 86_400_000

export class PinTakedown {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = { name: 'denied pins', intervalMs: idleMs, wakeup: this.#wakeup, work: signal => this.#work(signal) }
  readonly #parts: PinTakedownParts
  /** Keys of the rules to look at. The urgent ones go first, so that a new rule does not wait for thousands of old ones. */
  readonly #due = { urgent: new Set<string>(), routine: new Set<string>() }
  #error = ''

  constructor(parts: PinTakedownParts) {
    this.#parts = parts
  }

  /** Why the last attempt has failed. Empty if it has not. */
  get error(): string {
    return this.#error
  }

  /** Has the pins of a rule looked up. Returns at once. */
  request(key: string, urgency: 'urgent' | 'routine'): void {
    this.#due[urgency].add(key)
    this.#wakeup.wake()
  }

  async #work(signal: AbortSignal): Promise<number | undefined> {
    const { urgent, routine } = this.#due
    for (;;) {
      const [key = routine.values().next().value] = urgent
      if (key === undefined) return undefined
      urgent.delete(key)
      routine.delete(key)
      const rule = this.#parts.pinset.table(denyTable).get(key)
      try {
        if (rule !== undefined) await this.takeDown(this.#rootsOf(rule, { signal }), rule, { signal })
        this.#error = ''
      } catch (error) {
        routine.add(key)
        if (!(error instanceof ClusterError)) throw error
        this.#error = messageOf(error)
        return retryMs
      }
    }
  }

  async *#rootsOf({ cid }: DenyRule, options: Abortable): AsyncIterable<readonly Cid[]> {
    // A pin that no peer has fetched is in no index.
    yield [...new Set([cid, ...versionsOf(asDagPb(cid)), asRaw(cid)])]
    yield* batches(this.#parts.index.copiesWith(multihashOf(cid), options), rootsMax)
  }

  /** @param found roots that contain the block of `rule`, pinned or not @throws ClusterError if a change cannot be agreed now */
  async takeDown(found: AsyncIterable<readonly Cid[]> | Iterable<readonly Cid[]>, rule: DenyRule, { signal }: Abortable): Promise<void> {
    const { pinset, changes, trash, onFound, readBarrier, emit } = this.#parts
    let removed = 0
    try {
      for await (const all of found) {
        for (const root of all) onFound(root)
        const roots = (
          await Promise.all(all.map(async root => ((await this.#pinsOf(root)).some(pin => reaches(pin, rule.cid)) ? [root] : [])))
        ).flat()
        if (roots.length === 0) continue
        // The rule may have been lifted while this peer was cut off.
        await readBarrier({ signal })
        if (!pinset.table(denyTable).has(blockKey(rule.cid))) return
        const prepare = (cid: Cid) => this.#prepare(cid, rule.cid)
        const items = async function* () {
          for (const cid of roots) yield { cid, isRemoval: true, prepare: () => prepare(cid) }
        }
        let failure = ''
        for await (const { outcome } of changes.run(items(), { signal })) {
          if (outcome.isDone) removed++
          else if (outcome.fault !== 'not_pinned') failure = outcome.error
        }
        await trash.endHolds(roots, { deniedCid: rule.cid, containsDenied: pin => reaches(pin, rule.cid), signal })
        if (failure !== '') throw new ClusterError({ code: 'refused' }, failure)
      }
    } finally {
      const what = removed === 1 ? `1 pin that contains ${rule.cid} was` : `${removed} pins that contain ${rule.cid} were`
      if (removed > 0) emit('pins taken down', `${what} taken down`)
    }
  }

  /** Whether the copy of `root` stays although it has the block of `rule`: the cluster pins or holds only its root. */
  async spares(root: Cid, rule: DenyRule): Promise<boolean> {
    const pins = await this.#pinsOf(root)
    return pins.length > 0 && !pins.some(pin => reaches(pin, rule.cid))
  }

  /** The agreed pin, and those that the trash holds. */
  async #pinsOf(root: Cid): Promise<readonly Pin[]> {
    const { pinset } = this.#parts
    const held = pinset.trashCounts.held > 0 ? (await pinset.trash.held(root)).map(pinOfRow) : []
    const pin = await pinset.get(root)
    return pin === undefined ? held : [pin, ...held]
  }

  /** @throws ClusterError `not_pinned`, also for a direct pin of another block; `refused` if the rule is gone */
  async #prepare(cid: Cid, denied: Cid): Promise<Prepared> {
    const { pinset, pins } = this.#parts
    const before = await pinset.get(cid)
    if (before === undefined || !reaches(before, denied)) throw notPinned(cid)
    // The rule is read after the pin, which may have been restored since the rule was lifted.
    const rule = denyRuleOf(pinset, denied)
    if (rule === undefined) throw refused(`${denied} is no longer denied`)
    return pins.prepareRemoval(before, { reason: 'denied', author: { name: rule.createdBy, address: '' }, deniedCid: rule.cid })
  }
}
