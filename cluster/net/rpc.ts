/** Calls and messages between peers, as the rest of `cluster` sees them. `network.ts` implements it over libp2p. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import type { Signatures } from './signatures.ts'

/**
 * Answers a call. A call is one request with one answer or one error. A message has no answer and may be dropped, but messages keep their
 * order while the connection lives.
 */
export type CallHandler = (from: PeerId, payload: Uint8Array, options: { readonly signal: AbortSignal }) => Promise<Uint8Array>
export type MessageHandler = (from: PeerId, payload: Uint8Array) => void

export interface Rpc {
  readonly self: PeerId
  /** Signs and verifies with the keys behind peer ids. A signature proves what a peer said without a connection to it. */
  readonly signatures: Signatures
  /**
   * Calls `method` on `to`, and dials if there is no connection. A peer must not call itself. Use it through `endpoint.ts`.
   *
   * @throws ClusterError with the fault that the handler threw (it travels as code and message); `peer_unreachable` if the peer cannot be
   *   reached or the connection breaks before the answer; `not_a_member` or `wrong_cluster` if it refuses this peer
   */
  call(to: PeerId, method: string, payload: Uint8Array, options?: Abortable): Promise<Uint8Array>
  /** Sends a message if a connection is up. @returns false if it was dropped, because there is no connection or the queue is full */
  send(to: PeerId, channel: string, payload: Uint8Array): boolean
  /** Serves a method, which has one handler. `open`: non-members that know the secret may call it too. Use it through `endpoint.ts`. */
  handle(method: string, handler: CallHandler, options?: { open?: boolean }): void
  receive(channel: string, handler: MessageHandler): void
  /** Sets the members and their addresses. From now on only these are served, and a connection to each is kept up. */
  setMembers(members: readonly { readonly id: PeerId; readonly addresses: readonly string[] }[]): void
  /** Whether the link to `peer` is up, and the failure detector has not dropped it. */
  isConnected(peer: PeerId): boolean
  /** Called when a member's connection comes up or is lost. */
  onConnection(listener: (peer: PeerId, isUp: boolean) => void): Disposable
}
