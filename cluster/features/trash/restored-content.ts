/**
 * Finds out whether the Kubos still have the content of restored pins, with or without a pin, and acts on it. Content that only a Kubo
 * outside the holders has is pinned there until the holders have it. Pins whose content is gone count as lost, not as new, unless a
 * customer has restored them: a lost pin stops the automatic garbage collections of all members.
 */

import type { ContentState } from '../../../src/api/trash.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { type Abortable, AbortScope, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import { contentMax, contentMs, type Finding, findContent, settleContent } from '../../copies/endpoints.ts'
import type { Damage } from '../../kubo/copy-errors.ts'
import { covers, type Kubo } from '../../kubo/kubo.ts'
import type { KuboPin } from '../../kubo/kubo-pin.ts'
import type { Rpc } from '../../net/rpc.ts'
import { holds } from '../../placement/allocator.ts'
import type { GracePeriods } from '../../space/grace-periods.ts'
import type { Leases } from '../../space/leases.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'

export interface RestoredContentParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly kubo: Pick<Kubo, 'missing' | 'hasPin'>
  readonly tracker: Pick<KuboTracker, 'keep' | 'markGone' | 'recover' | 'kuboError'>
  readonly leases: Pick<Leases, 'isHeld' | 'begin'>
  readonly grace: Pick<GracePeriods, 'onShown'>
  /** Whether the tracker's record says that Kubo has the pin. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
  readonly members: () => readonly { readonly id: PeerId; readonly isAlive: boolean }[]
  /** Resolves once this peer has applied everything that was committed before the call. */
  readonly readBarrier: (options: Abortable) => Promise<void>
}

export interface LookupOptions extends Abortable {
  readonly isOfCustomer?: boolean
}

/** Time limit for one pin, so that a few large ones do not use up the time of the batch. */
const pinMs = 5_000
/** Concurrent calls to Kubo for one request. */
const concurrency = 8

export class RestoredContent {
  readonly #parts: RestoredContentParts

  constructor(parts: RestoredContentParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc, tracker, readBarrier } = this.#parts
    findContent.serve(rpc, async (pins, { signal }) => {
      if (tracker.kuboError !== '') return pins.map((): Finding => 'unsure')
      // No read barrier: this peer may be thousands of restored pins behind, and what Kubo has does not depend on that.
      const findings = await inTime(pins, (pin, options) => this.#read(pin, options), { signal })
      return findings.map(finding => finding ?? 'unsure')
    })
    settleContent.serve(rpc, async ({ kept, gone }, { signal }) => {
      await readBarrier({ signal })
      await Promise.all(gone.map(cid => tracker.markGone(cid)))
      await inTime(kept, (cid, options) => this.#keep(cid, options), { signal })
      return null
    })
  }

  /** One result for each pin. A member that does not answer, or a pin that is too large to be read in time, can make it `unknown`. */
  async of(pins: readonly KuboPin[], options: LookupOptions = {}): Promise<readonly ContentState[]> {
    const states: ContentState[] = []
    for await (const batch of batches(pins, contentMax)) states.push(...(await this.#ofBatch(batch, options)))
    return states
  }

  async #ofBatch(pins: readonly KuboPin[], { isOfCustomer, signal }: LookupOptions): Promise<readonly ContentState[]> {
    const { rpc, pinset, members } = this.#parts
    const options = { signal, fallback: () => undefined }
    const peers = await Promise.all(
      members().map(async ({ id, isAlive }) => {
        const findings = isAlive || id === rpc.self ? await findContent.callOr(rpc, id, [...pins], options) : undefined
        return { id, findings: findings?.length === pins.length ? findings : [], kept: [] as Cid[], gone: [] as Cid[] }
      })
    )
    const agreed = await Promise.all(pins.map(({ cid }) => pinset.get(cid)))
    const states = agreed.map((pin: Pin | undefined, at): ContentState => {
      const having = peers.filter(({ findings }) => findings[at] === 'yes')
      if (pin && !having.some(({ id }) => holds(id, pin))) having[0]?.kept.push(pin.cid)
      if (having.length > 0) return 'present'
      // The blocks of a sharded pin are spread over the Kubos.
      if ((pin && pin.type !== 'pin') || !peers.every(({ findings }) => findings[at] === 'no')) return 'unknown'
      for (const { id, gone } of peers) if (pin && holds(id, pin) && !isOfCustomer) gone.push(pin.cid)
      return 'gone'
    })
    const concerned = peers.filter(({ kept, gone }) => kept.length + gone.length > 0)
    await Promise.all(concerned.map(({ id, kept, gone }) => settleContent.callOr(rpc, id, { kept, gone }, options)))
    return states
  }

  async #read(pin: KuboPin, { signal }: Abortable): Promise<Finding> {
    const { tracker, isRecorded, readBarrier } = this.#parts
    const damage = await this.#missing(pin, { signal })
    if (damage === null) return 'yes'
    // Held copies are not scrubbed. Kubo lists one with missing blocks as pinned, so the tracker has to learn of the damage.
    if (await isRecorded(pin.cid)) {
      await readBarrier({ signal })
      await unlessAborted(tracker.recover({ cid: pin.cid }), signal)
    }
    return damage.code === 'unreadable' ? 'unsure' : 'no'
  }

  /** Kubo lets a block be read until the moment in which a running collection deletes it. So blocks without a pin need a lease. */
  async #missing(pin: KuboPin, options: Abortable): Promise<Damage | null> {
    const { kubo, leases, grace } = this.#parts
    if (leases.isHeld('unpinned')) {
      // The collection can go on if it is no danger to this content, or has nothing of it to take.
      if (await covers(kubo, pin, options)) return kubo.missing(pin, options)
      const withoutRoot = await kubo.missing({ cid: pin.cid, mode: 'direct' }, options)
      if (withoutRoot !== null) return withoutRoot
    }
    using lease = await leases.begin('unpinned', { ...options, isReading: true })
    lease.markKnown()
    const damage = await kubo.missing(pin, options)
    if (damage === null) grace.onShown(pin.cid)
    return damage
  }

  async #keep(cid: Cid, options: Abortable): Promise<void> {
    const { rpc, pinset, kubo, tracker } = this.#parts
    const pin = await pinset.get(cid)
    if (pin && !holds(rpc.self, pin) && !(await covers(kubo, pin, options))) await tracker.keep(pin, options)
  }
}

/** The results of `work` within {@link contentMs}. `undefined` where it has failed or had no time. */
async function inTime<Item, Result>(
  items: readonly Item[],
  work: (item: Item, options: Abortable) => Promise<Result>,
  { signal }: Abortable
): Promise<readonly (Result | undefined)[]> {
  using all = new AbortScope([signal], { ms: contentMs })
  const results = items.map((): Result | undefined => undefined)
  const attempt = async (item: Item, at: number): Promise<void> => {
    if (all.signal.aborted) return
    using one = new AbortScope([all.signal], { ms: pinMs })
    results[at] = await work(item, one).catch(() => undefined)
  }
  await inParallel(items, attempt, { concurrency })
  return results
}
