/**
 * The steps of an upload in order, from the moment at which this peer's Kubo has stored a root. ARCHITECTURE.md has the way
 * from the socket to here. Concurrent uploads take each step together, as a set.
 *
 * | step | the set shares | code |
 * |---|---|---|
 * | 1. join a set | its start | `sets.ts` |
 * | 2. pin it in this Kubo | a write of records, and a `pin/add` | `tracker/ownership.ts` |
 * | 3. check the pin, and choose its holders | the holders | `pins.ts` |
 * | 4. offer the blocks | a transfer to each holder | `pipeline/small-uploads.ts` |
 * | 5. agree, while the blocks travel | a log entry | `shared-entries.ts` |
 * | 6. each holder looks the root up, and pins it | a `pin/add` | `tracker/executor.ts`, `tracker/pin-batches.ts` |
 * | 7. the caller waits for the copies | a poll of each holder | `copies/wait.ts`, `copies/shared-polls.ts` |
 */

import type { AgreedPin, PinCall } from '../../src/api/core.ts'
import { isRaw } from '../../src/blocks/cids.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { SmallUploads } from '../pipeline/small-uploads.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import type { PinHooks } from './pin-hooks.ts'
import type { PinSets } from './sets.ts'

export interface Uploads {
  /** See `unchecked-uploads.ts`. */
  completeUnchecked(cid: Cid, options: { readonly isOfCustomer: boolean } & Abortable): Promise<void>
  /** See `Blocks.pinWithoutLinks`. */
  pinWithoutLinks(cid: Cid, options: Abortable): Promise<boolean>
  /** See `Kubo.missing`. */
  lacksBlock(cid: Cid, options: Abortable): Promise<boolean>
  /** See `Arrivals.noteUpload`. */
  noteArrival(pin: Pin): Promise<void>
  /** The members that have received blocks of an upload while it arrived. */
  receiversOf(cid: Cid): readonly PeerId[]
  /** See `SmallUploads`. */
  isSmall(cid: Cid): boolean
  readAhead: SmallUploads['readAhead']
  offer: SmallUploads['offer']
}

export interface UploadParts {
  readonly sets: Pick<PinSets, 'join'>
  readonly tracker: Pick<KuboTracker, 'reconcile' | 'retain' | 'keep'>
  readonly uploads: Uploads
  readonly clock: Pick<Clock, 'every'>
  readonly hooks: () => Pick<PinHooks, 'quotas'>
  /** Decides the pin, and has it agreed. */
  readonly pin: (cid: Cid, call: UploadCall) => Promise<AgreedPin>
}

export interface UploadCall extends PinCall {
  /** Takes the place of the CID in the choice of holders. */
  readonly placedBy?: Cid | undefined
  /** Called once all checks of the pin have passed, right before it is proposed. */
  readonly onChecked?: (pin: Pin, before: Pin | undefined) => void
}

/** Kubo reports the progress of a pin twice a second. */
const stallMs = 2_000

export async function pinUpload(parts: UploadParts, cid: Cid, call: PinCall): Promise<AgreedPin> {
  const { sets, tracker, uploads } = parts
  const { scope, turn } = call
  // Until its pin is agreed, this Kubo has the only copy, and no operation may remove it.
  const retained = tracker.retain(cid)
  const settle = async (): Promise<void> => {
    retained[Symbol.dispose]()
    // Other peers may have to hold the pin, or none: then this peer removes its copy.
    await tracker.reconcile(cid)
  }
  try {
    // Step 1. Larger content gets holders of its own, or one set could put gigabytes on the same disks.
    const isSmall = uploads.isSmall(cid)
    using set = await sets.join('uploads', cid, { isBrief: isSmall })

    // Step 2.
    using reading = call.isComplete ? uploads.readAhead(cid, call) : undefined
    await pinInKubo(parts, cid, call, { isSmall })
    const content = await reading?.content

    // Steps 3 to 5. The holders take step 6 when they apply the entry.
    const onChecked: UploadCall['onChecked'] = (checked, before) => uploads.offer(checked, before, content)
    const pin = await parts.pin(cid, { ...call, placedBy: isSmall ? set.first : undefined, onChecked })
    await uploads.noteArrival(pin)
    if (scope && pin.replaced) await parts.hooks().quotas.repeated(scope, cid)
    return pin
  } finally {
    // While an earlier root of the call may fail, this one may be rolled back, so Kubo has to keep its pin.
    if (turn?.isFirst === false) turn.defer(settle)
    else await settle()
  }
}

/** It also ends with the call of a root whose agreement is not aborted, because Kubo may have to wait for a block. */
async function pinInKubo(parts: UploadParts, cid: Cid, call: PinCall, { isSmall }: { readonly isSmall: boolean }): Promise<void> {
  const { tracker, uploads } = parts
  const { name = '', scope, isUnchecked, isComplete, turn, signal } = call
  using limit = new AbortScope([signal, turn?.signal])
  if (isUnchecked) await uploads.completeUnchecked(cid, { isOfCustomer: scope !== undefined, signal: limit.signal })
  // As with one Kubo, the linked blocks may follow later, and appending to a chain does not read all of it.
  const pinWithoutLinks = isUnchecked && !isRaw(cid) ? (options: Abortable) => uploads.pinWithoutLinks(cid, options) : undefined
  // Kubo has announced the root when it stored it. An invalid name is refused with the pin of the cluster.
  const pin = { cid, mode: 'recursive', name: pinWithoutLinks ? '' : name.toWellFormed(), isQuiet: true } as const
  using watch = isComplete ? watchForLoss(parts, cid, limit) : undefined
  await tracker.keep(pin, { upload: { isSmall, pinWithoutLinks, onProgress: watch?.onProgress }, signal: limit.signal })
}

/**
 * Aborts a stalled pin of content that was complete, if a garbage collection of Kubo's own has taken a block. Kubo would otherwise search
 * for that block with its pin lock held, and the next collection would have all pins wait.
 */
function watchForLoss({ uploads, clock }: UploadParts, cid: Cid, limit: AbortScope): Disposable & { readonly onProgress: () => void } {
  const ended = new AbortController()
  let hasProgressed = false
  let isChecking = false
  const check = async (): Promise<void> => {
    isChecking = true
    // If Kubo does not say, the pin has its own timeout.
    const isLost = await uploads.lacksBlock(cid, ended).catch(() => false)
    if (isLost) limit.abort(new ClusterError({ code: 'timeout' }, `Kubo has lost a block of ${cid} before it was pinned`))
    isChecking = false
  }
  const timer = clock.every(stallMs, () => {
    if (!hasProgressed && !isChecking) void check()
    hasProgressed = false
  })
  return {
    onProgress: () => (hasProgressed = true),
    [Symbol.dispose]() {
      timer[Symbol.dispose]()
      if (isChecking) ended.abort()
    }
  }
}
