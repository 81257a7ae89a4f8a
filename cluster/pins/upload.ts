/**
 * The steps of an upload in order, from the moment at which this peer's Kubo has stored and pinned a root. ARCHITECTURE.md has the way
 * from the socket to here. Concurrent uploads take each step together, as a set.
 *
 * | step | the set shares | code |
 * |---|---|---|
 * | 1. join a set | its start | `sets.ts` |
 * | 2. adopt Kubo's pin | a lookup in Kubo, and a write of records | `tracker/ownership.ts` |
 * | 3. check the pin, and choose its holders | the holders | `pins.ts` |
 * | 4. offer the blocks | a transfer to each holder | `pipeline/small-uploads.ts` |
 * | 5. agree, while the blocks travel | a log entry | `shared-entries.ts` |
 * | 6. each holder looks the root up, and pins it | a `pin/add` | `tracker/executor.ts`, `tracker/pin-batches.ts` |
 * | 7. the caller waits for the copies | a poll of each holder | `copies/wait.ts`, `copies/shared-polls.ts` |
 */
import type { AgreedPin, PinCall } from '../../src/api/core.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import type { PinHooks } from './pin-hooks.ts'
import type { PinSets } from './sets.ts'

export interface Uploads {
  /** See `unchecked-uploads.ts`. */
  completeUnchecked(cid: Cid, options: { readonly isOfCustomer: boolean } & Abortable): Promise<void>
  /** See `Arrivals.noteUpload`. */
  noteArrival(pin: Pin): Promise<void>
  /** The members that have received blocks of an upload while it arrived. */
  receiversOf(cid: Cid): readonly PeerId[]
  /** See `SmallUploads`. */
  isSmall(cid: Cid): boolean
  offer(pin: Pin, before: Pin | undefined): void
}

export interface UploadParts {
  readonly sets: Pick<PinSets, 'join'>
  readonly tracker: Pick<Tracker, 'adopt' | 'reconcile' | 'retain' | 'keep'>
  readonly uploads: Uploads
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

export async function pinUpload(parts: UploadParts, cid: Cid, call: PinCall): Promise<AgreedPin> {
  const { sets, tracker, uploads } = parts
  const { name, scope, turn, signal } = call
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
    const isPinned = await tracker.adopt(cid, name, call.uploadBegan)
    // An unpin of the same CID has come in between, and a garbage collection may have too. So the upload fails unless Kubo pins it again.
    if (!isPinned && call.version !== -1) await tracker.keep({ cid, mode: 'recursive', name: name ?? '' }, call)
    if (call.isUnchecked) await uploads.completeUnchecked(cid, { isOfCustomer: scope !== undefined, signal })

    // Steps 3 to 5. The holders take step 6 when they apply the entry.
    const pin = await parts.pin(cid, { ...call, placedBy: isSmall ? set.first : undefined, onChecked: uploads.offer })
    await uploads.noteArrival(pin)
    if (scope && pin.replaced) await parts.hooks().quotas.repeated(scope, cid)
    return pin
  } finally {
    // While an earlier root of the call may fail, this one may be rolled back, so Kubo has to keep its pin.
    if (turn?.isFirst === false) turn.defer(settle)
    else await settle()
  }
}
