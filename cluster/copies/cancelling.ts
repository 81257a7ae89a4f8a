/** Has the peers stop fetching a pin. The pin stays in the pinset, and is fetched again once somebody pins or recovers it. */
import { ClusterError } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, PinStatus } from '../../src/types.ts'
import { ask } from '../net/ask.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import { decodeRecovery, encodeRecovery, methods } from './messages.ts'
import type { PinStatuses } from './status.ts'

export interface CancellingParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly tracker: Pick<Tracker, 'cancel'>
  readonly statuses: Pick<PinStatuses, 'one'>
  readonly members: () => readonly PeerId[]
}

const answerMs = 5_000

export class Cancelling {
  readonly #parts: CancellingParts

  constructor(parts: CancellingParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    const { rpc, tracker } = this.#parts
    rpc.handle(methods.cancel, async (_from, payload) => {
      const cid = decodeRecovery(payload)
      if (cid !== null) tracker.cancel(cid)
      return new Uint8Array()
    })
  }

  /** If a peer does not answer, it continues to fetch, and the status says so. @throws ClusterError `not_pinned` */
  async cancel(cid: Cid, { local = false, signal }: { local?: boolean | undefined } & Abortable = {}): Promise<PinStatus> {
    const { rpc, pinset, tracker, statuses, members } = this.#parts
    const pin = await pinset.get(cid)
    if (pin === undefined) throw ClusterError.traceless({ code: 'not_pinned', cid }, 'pin is not part of the pinset')
    const asked = members().filter(peer => holds(peer, pin) && (peer === rpc.self || !local))
    const question = {
      own: () => tracker.cancel(cid),
      method: methods.cancel,
      payload: () => encodeRecovery(cid),
      read: () => {},
      answerMs,
      silent: () => {}
    }
    await Promise.all(asked.map(peer => ask(rpc, peer, question, { signal })))
    return statuses.one(cid, { local, signal })
  }
}
