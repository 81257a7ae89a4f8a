/**
 * The heartbeat interval of an idle leader. Peers announce their election timeouts to each other. A peer that has not announced one
 * may wait less for a leader, and gets heartbeats twice as often.
 */
import type { PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { RaftTiming } from './settings.ts'

/** Peers that do not know this channel drop its messages. */
const channel = 'rhythm'
const payloadBytes = 4
/** Rarer heartbeats would save little, and a briefly stalled link should not cause an election. */
const idleMsMax = 1_000

export interface IdleHeartbeatParts {
  readonly rpc: Pick<Rpc, 'self' | 'send' | 'receive' | 'onConnection'>
  readonly members: () => readonly { readonly id: PeerId }[]
}

export class IdleHeartbeat {
  readonly #parts: IdleHeartbeatParts
  readonly #timing: RaftTiming
  /** Election timeouts of the connected peers, in milliseconds. */
  readonly #electionMsByPeer = new Map<PeerId, number>()

  constructor(parts: IdleHeartbeatParts, timing: RaftTiming) {
    this.#parts = parts
    this.#timing = timing
  }

  start(): Disposable {
    const { rpc } = this.#parts
    rpc.receive(channel, (from, payload) => {
      if (payload.length === payloadBytes) this.#electionMsByPeer.set(from, new DataView(payload.buffer, payload.byteOffset).getUint32(0))
    })
    return rpc.onConnection((peer, isUp) => {
      if (isUp) this.announceTo(peer)
      else this.#electionMsByPeer.delete(peer)
    })
  }

  /** Also call it for a new leader, which may not have known before that this peer is a member. */
  announceTo(peer: PeerId): void {
    if (peer === this.#parts.rpc.self) return
    const payload = Buffer.alloc(payloadBytes)
    payload.writeUInt32BE(Math.min(this.#timing.electionMs, 0xffffffff))
    this.#parts.rpc.send(peer, channel, payload)
  }

  /** Milliseconds between two heartbeats of an idle leader. */
  get heartbeatMs(): number {
    const { rpc, members } = this.#parts
    const { electionMs, heartbeatMs } = this.#timing
    const others = members().filter(({ id }) => id !== rpc.self)
    return Math.min(
      Math.max(idleMsMax, heartbeatMs),
      electionMs,
      ...others.map(({ id }) => this.#electionMsByPeer.get(id) ?? electionMs / 2)
    )
  }
}
