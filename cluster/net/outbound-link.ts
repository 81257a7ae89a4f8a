/**
 * This peer's side of a link: its calls and messages to one other peer. They have a stream each, on one connection, so a heartbeat never
 * waits behind a large answer. For the other direction the other peer has a link of its own.
 */
import { addAbortListener } from 'node:events'
import type { Stream } from '@libp2p/interface'
import { ClusterError, invalid } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import { Frames, frameBytesMax, lengthBytes } from './frames.ts'
import {
  cancelFrame,
  type Hello,
  helloFrame,
  kinds,
  messageHead,
  mismatch,
  pingFrame,
  readFault,
  readFrameHead,
  readHello,
  requestHead,
  unreachablePeer
} from './link.ts'

/** Bytes of requests that may wait to be sent: two of the largest. */
const callQueueBytesMax = 2 * frameBytesMax
/** Bytes of messages that may wait to be sent. Further messages are dropped: their senders produce newer ones. */
const messageQueueBytesMax = 8 << 20
/** For this many ticks after a peer has sent something unprompted, it is expected to do so again. */
const unpromptedTicksMax = 8

interface Waiting {
  readonly resolve: (answer: Uint8Array) => void
  readonly reject: (error: unknown) => void
  readonly signal: AbortSignal | undefined
  readonly abort: () => void
}

export interface OutboundLinkParts {
  readonly peer: PeerId
  readonly calls: Stream
  readonly messages: Stream
  /** Called with the peer's hello, also if the link is refused. */
  readonly onHello: (hello: Hello) => void
}

export class OutboundLink {
  readonly #peer: PeerId
  readonly #calls: Frames
  readonly #messages: Frames
  readonly #waiting = new Map<number, Waiting>()
  readonly #closed = Promise.withResolvers<string>()
  readonly #handshakeDone = Promise.withResolvers<void>()
  readonly #hellosFrom = new Set<Frames>()
  #hello: Hello | undefined
  #clusterId: string | null
  #silentTicks = 0
  /** Ticks since the peer last sent something unprompted, and between the last two times that it did. */
  #unprompted = { ticks: Number.POSITIVE_INFINITY, between: 0 }
  #next = 1

  private constructor({ peer, calls, messages }: OutboundLinkParts, clusterId: string | null) {
    this.#peer = peer
    this.#clusterId = clusterId
    this.#calls = this.#frames(calls, callQueueBytesMax)
    this.#messages = this.#frames(messages, messageQueueBytesMax)
    // The callers that wait for the handshake handle its failure. There may be none.
    this.#handshakeDone.promise.catch(() => {})
  }

  /** @throws ClusterError `wrong_cluster`, `refused` for another version of the protocol, `peer_unreachable` */
  static async open(parts: OutboundLinkParts, hello: Hello, signal: AbortSignal): Promise<OutboundLink> {
    const link = new OutboundLink(parts, hello.clusterId)
    link.sendHello(hello)
    using _limit = addAbortListener(signal, () => link.close('it accepts the streams, but sends no hello in time'))
    await link.#handshakeDone.promise.finally(() => {
      if (link.#hello !== undefined) parts.onHello(link.#hello)
    })
    return link
  }

  /** Resolves with the reason once the link is down; never rejects. */
  get closed(): Promise<string> {
    return this.#closed.promise
  }

  /** The other peer's hello. */
  get hello(): Hello | undefined {
    return this.#hello
  }

  /** No call waits for its answer. */
  get isIdle(): boolean {
    return this.#waiting.size === 0
  }

  /** Sends this peer's hello: as the first frame, and again when it has joined a cluster. */
  sendHello(hello: Hello): void {
    this.#clusterId = hello.clusterId
    this.#calls.send(helloFrame(hello))
    this.#messages.send(helloFrame(hello))
    if (this.#hello !== undefined) this.#check(this.#hello)
  }

  /** @throws as `Rpc.call` does */
  call(method: string, payload: Uint8Array, signal: AbortSignal | undefined): Promise<Uint8Array> {
    if (signal?.aborted) return Promise.reject(signal.reason)
    const head = requestHead(this.#next, method)
    if (head.length - lengthBytes + payload.length > frameBytesMax) {
      const message = `a call of ${payload.length} bytes is too large: peers take at most ${frameBytesMax} bytes at once`
      return Promise.reject(invalid(message))
    }
    if (this.#calls.isClosed) return Promise.reject(unreachablePeer(this.#peer, 'the link to it was just lost'))
    if (!this.#calls.send(head, payload)) {
      const message = `peer ${this.#peer} takes calls more slowly than they are made`
      return Promise.reject(new ClusterError({ code: 'overloaded', retryAfterMs: 1_000 }, message))
    }
    return this.#answer(this.#next++, signal)
  }

  message(channel: string, payload: Uint8Array): boolean {
    return this.#messages.send(messageHead(channel), payload)
  }

  /**
   * Called by the failure detector. Silence is counted in ticks, not milliseconds, so a pause of this process is only one late tick.
   *
   * @returns false if the link was closed, because the peer was silent for `silentTicksMax` ticks (one more if it sends rare heartbeats)
   */
  tick(silentTicksMax: number): boolean {
    // A peer that sends unprompted every second tick is pinged one tick later. So only one side of a quiet link pings, and none does where an
    // idle leader sends heartbeats.
    const extraTicks = this.#unprompted.between > 1 && this.#unprompted.ticks < unpromptedTicksMax ? 1 : 0
    this.#unprompted.ticks++
    if (this.#silentTicks++ >= silentTicksMax + extraTicks) {
      this.close('it has stopped answering')
      return false
    }
    // No ping if the peer has sent something since the last tick. Queued messages are no substitute for one: they get no response.
    if (this.#silentTicks > 1 + extraTicks) this.#messages.send(pingFrame())
    return true
  }

  /** The peer has not answered a ping in time. */
  get isSuspected(): boolean {
    return this.#silentTicks > 2
  }

  /** The peer has sent something over the connection of this link. */
  noteActivity(): void {
    this.#silentTicks = 0
  }

  /** As {@link noteActivity}, for traffic that is not a response. */
  noteUnprompted(): void {
    const { ticks } = this.#unprompted
    // Several messages may come together.
    if (ticks > 0) this.#unprompted = { ticks: 0, between: ticks }
    this.noteActivity()
  }

  /** Closes the link gracefully: queued frames are still sent, and unanswered calls fail. */
  end(reason: string): void {
    this.#calls.end(reason)
    this.#messages.end(reason)
  }

  close(reason: string): void {
    this.#fail(unreachablePeer(this.#peer, reason), reason)
  }

  #frames(stream: Stream, queueBytesMax: number): Frames {
    const onFrame = (frame: Buffer) => this.#receive(frames, frame)
    const handlers = { onFrame, onClose: (reason: string) => this.close(reason), onActivity: () => this.noteActivity() }
    const frames: Frames = new Frames(stream, handlers, { queueBytesMax })
    return frames
  }

  #answer(id: number, signal: AbortSignal | undefined): Promise<Uint8Array> {
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>()
    const abort = (): void => {
      this.#calls.send(cancelFrame(id))
      this.#take(id)?.reject(signal?.reason)
    }
    signal?.addEventListener('abort', abort, { once: true })
    this.#waiting.set(id, { resolve, reject, signal, abort })
    return promise
  }

  /** @throws Error for a malformed frame */
  #receive(frames: Frames, frame: Buffer): void {
    const { kind, id, body } = readFrameHead(frame)
    if (kind === kinds.answer) this.#take(id)?.resolve(body)
    else if (kind === kinds.pong) return
    else if (kind === kinds.hello) this.#onHello(frames, readHello(body))
    else if (kind === kinds.fault) {
      // Read first: if that throws, the call is still registered, and fails with the stream.
      const error = readFault(body, this.#peer)
      this.#take(id)?.reject(error)
    } else throw new Error('a frame of an unknown kind')
  }

  #onHello(frames: Frames, hello: Hello): void {
    this.#hello = hello
    this.#hellosFrom.add(frames)
    if (this.#check(hello) && this.#hellosFrom.size === 2) this.#handshakeDone.resolve()
  }

  /** Whether the peers are compatible. The other side checks too, and the one that finds a mismatch ends the link. */
  #check({ version, clusterId }: Hello): boolean {
    const fault = mismatch(this.#peer, { version, clusterId }, this.#clusterId)
    if (fault !== undefined) this.#fail(fault, 'it is incompatible')
    return fault === undefined
  }

  #fail(error: Error, reason: string): void {
    this.#handshakeDone.reject(error)
    this.#closed.resolve(reason)
    this.#calls.close(reason)
    this.#messages.close(reason)
    for (const id of [...this.#waiting.keys()]) this.#take(id)?.reject(error)
  }

  /** Removes a pending call. `undefined`: it was aborted, and its response is not needed. */
  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id)
    this.#waiting.delete(id)
    waiting?.signal?.removeEventListener('abort', waiting.abort)
    return waiting
  }
}
