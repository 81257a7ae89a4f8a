/** Has the holders of a pin scrub and repair their copies, or stop fetching it. A holder that does not answer shows as such in the status. */

import type { CoreApi } from '../../src/api/core.ts'
import { notPinned } from '../../src/errors.ts'
import { type Abortable, AbortScope, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, PinStatus } from '../../src/types.ts'
import type { Endpoint } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import { operationStatuses } from './copy.ts'
import { cancelFetch, recoverCopy, recoverWaitMs, retryFailed } from './endpoints.ts'
import type { PinStatuses } from './status.ts'

export interface PinRecoveryParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly tracker: Pick<KuboTracker, 'recover' | 'scrubAll' | 'scrubInBackground' | 'cancel'>
  readonly statuses: Pick<PinStatuses, 'one' | 'many'>
  readonly members: () => readonly PeerId[]
}

interface RecoveryOptions extends Abortable {
  /** Only this peer. */
  readonly local?: boolean | undefined
}

export class PinRecovery {
  readonly #parts: PinRecoveryParts

  constructor(parts: PinRecoveryParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc, tracker } = this.#parts
    recoverCopy.serve(rpc, async (cid, { signal }) => {
      if (cid === null) tracker.scrubAll()
      using limit = new AbortScope([signal], { ms: recoverWaitMs })
      try {
        await unlessAborted(tracker.recover(cid === null ? {} : { cid }), limit.signal)
      } catch (error) {
        signal.throwIfAborted()
        if (!limit.signal.aborted) throw error
      }
      return null
    })
    retryFailed.serve(rpc, async scrubs => {
      if (scrubs) tracker.scrubInBackground()
      await tracker.recover()
      return null
    })
    cancelFetch.serve(rpc, cid => {
      tracker.cancel(cid)
      return null
    })
  }

  /** @throws ClusterError `not_pinned` */
  one(cid: Cid, options: RecoveryOptions = {}): Promise<PinStatus> {
    return this.#onHolders(recoverCopy, cid, options)
  }

  /** @returns the pins that are not pinned everywhere yet, or have failed */
  async *all({ local, scrub = 'background', signal }: Parameters<CoreApi['recoverAll']>[0] = {}): AsyncIterable<PinStatus> {
    const { rpc, statuses } = this.#parts
    const options = { signal, fallback: () => null }
    const recover = (peer: PeerId): Promise<null> =>
      scrub === 'full' ? recoverCopy.callOr(rpc, peer, null, options) : retryFailed.callOr(rpc, peer, scrub === 'background', options)
    await Promise.all(this.#peers(local).map(recover))
    yield* statuses.many({ filter: [...operationStatuses, 'unexpectedly_unpinned'], local, signal })
  }

  /** The pin stays in the pinset, and is fetched again when it is pinned or recovered. @throws ClusterError `not_pinned` */
  cancel(cid: Cid, options: RecoveryOptions = {}): Promise<PinStatus> {
    return this.#onHolders(cancelFetch, cid, options)
  }

  async #onHolders(call: Pick<Endpoint<Cid, null>, 'callOr'>, cid: Cid, { local, signal }: RecoveryOptions): Promise<PinStatus> {
    const { rpc, pinset, statuses } = this.#parts
    const pin = await pinset.get(cid)
    if (pin === undefined) throw notPinned(cid)
    const holders = this.#peers(local).filter(peer => holds(peer, pin))
    await Promise.all(holders.map(peer => call.callOr(rpc, peer, cid, { signal, fallback: () => null })))
    return statuses.one(cid, { local, signal })
  }

  #peers(local: boolean | undefined): readonly PeerId[] {
    const { rpc, members } = this.#parts
    return members().filter(peer => peer === rpc.self || !local)
  }
}
