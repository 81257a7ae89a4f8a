/** Has the peers check that their Kubos have the pins that they should hold, with all blocks, and repair what is damaged. */
import { ClusterError } from '../../src/errors.ts'
import { type Abortable, Limit, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, PinStatus, Status } from '../../src/types.ts'
import { ask } from '../net/ask.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import { decodeRecovery, encodeRecovery, methods } from './messages.ts'
import type { PinStatuses } from './status.ts'

export interface RecoveryParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly tracker: Pick<Tracker, 'recover' | 'inspect'>
  readonly statuses: Pick<PinStatuses, 'one' | 'many'>
  readonly members: () => readonly PeerId[]
}

export interface RecoveryOptions extends Abortable {
  readonly local?: boolean | undefined
}

/** The caller waits at most this long for the check of a pin. The check of a large one goes on after that. */
const checkMs = 60_000
/** Extra time for a call to another peer. */
const callMs = 5_000
const unsettled: readonly Status[] = [
  'pin_error',
  'unpin_error',
  'unexpectedly_unpinned',
  'pinning',
  'pin_queued',
  'unpinning',
  'unpin_queued'
]

export class Recovery {
  readonly #parts: RecoveryParts

  constructor(parts: RecoveryParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    this.#parts.rpc.handle(methods.recover, async (_from, payload, { signal }) => {
      await this.#here(decodeRecovery(payload), { signal })
      return new Uint8Array()
    })
  }

  /** @throws ClusterError `not_pinned` */
  async one(cid: Cid, { local = false, signal }: RecoveryOptions = {}): Promise<PinStatus> {
    const pin = await this.#parts.pinset.get(cid)
    if (pin === undefined) throw ClusterError.traceless({ code: 'not_pinned', cid }, 'pin is not part of the pinset')
    await this.#ask(cid, { local, signal }, peer => holds(peer, pin))
    return this.#parts.statuses.one(cid, { local, signal })
  }

  /** @returns the pins that are not pinned everywhere yet, or have failed */
  async *all({ local = false, signal }: RecoveryOptions = {}): AsyncIterable<PinStatus> {
    await this.#ask(null, { local, signal })
    yield* this.#parts.statuses.many({ filter: unsettled, local, signal })
  }

  /** Asks the peers to recover one pin, or all if `cid` is `null`. If a peer does not answer, the status of its copy says so. */
  async #ask(cid: Cid | null, { local, signal }: RecoveryOptions, isMeant = (_peer: PeerId) => true): Promise<void> {
    const { rpc, members } = this.#parts
    const asked = members().filter(peer => isMeant(peer) && (peer === rpc.self || !local))
    const question = {
      own: () => this.#here(cid, { signal }),
      method: methods.recover,
      payload: () => encodeRecovery(cid),
      read: () => {},
      answerMs: checkMs + callMs,
      silent: () => {}
    }
    await Promise.all(asked.map(peer => ask(rpc, peer, question, { signal })))
  }

  async #here(cid: Cid | null, { signal }: Abortable): Promise<void> {
    const { tracker } = this.#parts
    if (cid !== null) {
      using limit = new Limit([signal], { ms: checkMs })
      try {
        await unlessAborted(tracker.recover({ cid }), limit.signal)
      } catch (error) {
        signal?.throwIfAborted()
        if (!limit.signal.aborted) throw error
      }
      return
    }
    tracker.inspect()
    await tracker.recover()
  }
}
