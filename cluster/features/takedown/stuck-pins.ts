/**
 * Looks for denied blocks in fetches that make no progress. Such a pin never reaches the index: it may be waiting for the very block that
 * all Kubos have removed, or fetch it again with each attempt.
 */

import { ClusterError } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { Cid } from '../../../src/types.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import { denyRuleOf, denyTable } from './deny-table.ts'
import type { PinTakedown } from './pin-takedown.ts'

export interface StuckPinsParts {
  readonly pinset: Pick<Pinset, 'get' | 'table'>
  readonly tracker: Pick<KuboTracker, 'operations'>
  readonly blocks: Pick<LocalBlocks, 'walk'>
  readonly takedown: Pick<PinTakedown, 'takeDown'>
}

/** A fetch is stuck if it has the same number of nodes at two looks. */
const lookMs = 2_000
const idleMs = 86_400_000

export class StuckPins {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = {
    name: 'stuck pins with denied blocks',
    intervalMs: idleMs,
    dutyCycle: 0.2,
    wakeup: this.#wakeup,
    work: signal => this.#work(signal)
  }
  readonly #parts: StuckPinsParts
  /** The running and failed fetches at the last look. The tracker limits their number. */
  #seen = new Map<Cid, { readonly progress: string; isWalked: boolean }>()
  #isLooking = false
  #hasNews = false

  constructor(parts: StuckPinsParts) {
    this.#parts = parts
  }

  /** Call it when an operation of the tracker has changed. */
  onOperation(): void {
    if (this.#parts.pinset.table(denyTable).size === 0) return
    this.#hasNews = true
    if (this.#isLooking) return
    this.#isLooking = true
    this.#wakeup.wake()
  }

  /** Call it when there are new rules. */
  onRules(): void {
    this.#seen = new Map()
    this.onOperation()
  }

  async #work(signal: AbortSignal): Promise<number | undefined> {
    const { pinset, tracker } = this.#parts
    const before = this.#seen
    const seen: typeof before = new Map()
    if (pinset.table(denyTable).size > 0)
      for (const [cid, { status, attemptCount, progress: fetched }] of tracker.operations()) {
        if (status !== 'pinning' && status !== 'pin_error') continue
        const progress = `${attemptCount} ${fetched?.nodes ?? 0}`
        const last = before.get(cid)
        seen.set(cid, last?.progress === progress ? last : { progress, isWalked: false })
      }
    this.#seen = seen
    for (const [cid, one] of seen) if (one === before.get(cid) && !one.isWalked) one.isWalked = await this.#walk(cid, { signal })
    // Changes of operations end no pause, because they can come by the thousand. They only keep the worker from going to sleep.
    this.#isLooking = this.#hasNews || seen.values().some(({ isWalked }) => !isWalked)
    this.#hasNews = false
    return this.#isLooking ? lookMs : undefined
  }

  /** @returns `false` if it has to be tried again */
  async #walk(root: Cid, options: Abortable): Promise<boolean> {
    const { pinset, blocks, takedown } = this.#parts
    const pin = await pinset.get(root)
    try {
      for await (const cid of pin?.mode === 'recursive' ? blocks.walk(root, options) : [root]) {
        const rule = denyRuleOf(pinset, cid)
        if (rule === undefined) continue
        await takedown.takeDown([[root]], rule, options)
        break
      }
      return true
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
      return false
    }
  }
}
