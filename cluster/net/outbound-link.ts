/**
 * This peer's side of a link: its calls and messages to one other peer. They have a stream each, on one connection, so a heartbeat never
 * waits behind a large answer. For the other direction the other peer has a link of its own.
 */
import type { Stream } from '@libp2p/interface'
import { ClusterError } from '../../src/errors.ts'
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
  readHead,
  readHello,
  requestHead,
  unreachablePeer
} from './link.ts'

/** Bytes of requests that may wait to be sent: two of the largest. */
const callQueueBytesMax = 2 * frameBytesMax
/** Bytes of messages that may wait to be sent. A message that would wait longer is dropped: its sender makes a newer one. */
const messageQueueBytesMax = 8 << 20
/** For so many beats after it has spoken by itself, a peer is expected to do so again. */
const unaskedBeatsMax = 8

interface Waiting {
  readonly resolve: (answer: Uint8Array) => void
  readonly reject: (error: unknown) => void
}

export interface OutboundLinkParts {
  readonly peer: PeerId
  readonly calls: Stream
  readonly messages: Stream
}

export class OutboundLink {
  readonly #peer: PeerId
  readonly #calls: Frames
  readonly #messages: Frames
  readonly #waiting = new Map<number, Waiting>()
  readonly #closed = Promise.withResolvers<string>()
  readonly #greeted = Promise.withResolvers<void>()
  readonly #greetings = new Set<Frames>()
  #hello: Hello | undefined
  #clusterId: string | null
  #silentBeats = 0
  /** FailureDetector since the peer has last said something by itself, and how many were between the last two times. */
  #unasked = { beats: Number.POSITIVE_INFINITY, between: 0 }
  #next = 1

  private constructor({ peer, calls, messages }: OutboundLinkParts, clusterId: string | null) {
    this.#peer = peer
    this.#clusterId = clusterId
    this.#calls = this.#frames(calls, callQueueBytesMax)
    this.#messages = this.#frames(messages, messageQueueBytesMax)
    // The callers that wait for the greeting handle its failure. There may be none.
    this.#greeted.promise.catch(() => {})
  }

  /** @throws ClusterError `wrong_cluster`, `refused` for another version of the protocol, `peer_unreachable` */
  static async open(parts: OutboundLinkParts, hello: Hello, signal: AbortSignal): Promise<OutboundLink> {
    const link = new OutboundLink(parts, hello.clusterId)
    link.greet(hello)
    const late = () => link.close('it accepts the streams, but does not greet in time')
    if (signal.aborted) late()
    signal.addEventListener('abort', late, { once: true })
    await link.#greeted.promise.finally(() => signal.removeEventListener('abort', late))
    return link
  }

  /** Resolves with the reason once the link is down; never rejects. */
  get closed(): Promise<string> {
    return this.#closed.promise
  }

  /** The other peer's greeting. */
  get hello(): Hello | undefined {
    return this.#hello
  }

  /** No call waits for its answer. */
  get isIdle(): boolean {
    return this.#waiting.size === 0
  }

  /** Sends the greeting of this peer: first of all, and again when it has joined a cluster. */
  greet(hello: Hello): void {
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
      return Promise.reject(new ClusterError({ code: 'invalid' }, message))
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
   * Called at a steady pace. It counts beats and not milliseconds: if this process pauses, that is one late beat, not silence of the
   * peer.
   *
   * @returns false if the peer was silent for `silentBeatsMax` beats, or one more if it gives signs by itself, but rarely; the link is broken off then
   */
  beat(silentBeatsMax: number): boolean {
    // A peer that speaks by itself every second beat is asked a beat later: so only one side of a quiet link asks, and nobody where a leader at rest gives signs.
    const patience = this.#unasked.between > 1 && this.#unasked.beats < unaskedBeatsMax ? 1 : 0
    this.#unasked.beats++
    if (this.#silentBeats++ >= silentBeatsMax + patience) {
      this.close('it has stopped answering')
      return false
    }
    // A peer that has sent something since the last beat is alive. Sent even if messages wait: they ask for no answer, and under load some
    // wait at every beat.
    if (this.#silentBeats > 1 + patience) this.#messages.send(pingFrame())
    return true
  }

  /** The peer is late with a sign of life. */
  get isSilent(): boolean {
    return this.#silentBeats > 2
  }

  /** The peer has sent something over the connection of this link. */
  heard(): void {
    this.#silentBeats = 0
  }

  /** As {@link heard}, but the peer was not asked. */
  spokenTo(): void {
    const { beats } = this.#unasked
    // Several messages may come together.
    if (beats > 0) this.#unasked = { beats: 0, between: beats }
    this.heard()
  }

  /** Ends the link in good order: waiting frames are still sent, and calls without an answer fail. */
  end(reason: string): void {
    this.#calls.end(reason)
    this.#messages.end(reason)
  }

  close(reason: string): void {
    this.#fail(unreachablePeer(this.#peer, reason), reason)
  }

  #frames(stream: Stream, queueBytesMax: number): Frames {
    const frames: Frames = new Frames(
      stream,
      {
        onFrame: frame => this.#receive(frames, frame),
        onClose: reason => this.close(reason),
        onSignOfLife: () => this.heard()
      },
      { queueBytesMax }
    )
    return frames
  }

  #answer(id: number, signal: AbortSignal | undefined): Promise<Uint8Array> {
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>()
    if (signal === undefined) {
      this.#waiting.set(id, { resolve, reject })
      return promise
    }
    const abort = () => {
      this.#waiting.delete(id)
      this.#calls.send(cancelFrame(id))
      reject(signal.reason)
    }
    signal.addEventListener('abort', abort, { once: true })
    this.#waiting.set(id, {
      resolve: answer => {
        signal.removeEventListener('abort', abort)
        resolve(answer)
      },
      reject: error => {
        signal.removeEventListener('abort', abort)
        reject(error)
      }
    })
    return promise
  }

  /** @throws Error for a frame that makes no sense */
  #receive(frames: Frames, frame: Buffer): void {
    const { kind, id, body } = readHead(frame)
    if (kind === kinds.answer) this.#take(id)?.resolve(body)
    else if (kind === kinds.pong) return
    else if (kind === kinds.hello) this.#meet(frames, readHello(body))
    else if (kind === kinds.fault) {
      // Read first: if that throws, the call is still registered, and fails with the stream.
      const error = readFault(body, this.#peer)
      this.#take(id)?.reject(error)
    } else throw new Error('a frame of an unknown kind')
  }

  #meet(frames: Frames, hello: Hello): void {
    this.#hello = hello
    this.#greetings.add(frames)
    if (this.#check(hello) && this.#greetings.size === 2) this.#greeted.resolve()
  }

  /** Whether the peers fit. The other side checks too, and the one that finds a difference ends the link. */
  #check({ version, clusterId }: Hello): boolean {
    const fault = mismatch(this.#peer, { version, clusterId }, this.#clusterId)
    if (fault !== undefined) this.#fail(fault, 'it does not fit')
    return fault === undefined
  }

  #fail(error: Error, reason: string): void {
    this.#greeted.reject(error)
    this.#closed.resolve(reason)
    this.#calls.close(reason)
    this.#messages.close(reason)
    for (const id of [...this.#waiting.keys()]) this.#take(id)?.reject(error)
  }

  /** Takes a call off the list. `undefined`: it was given up, and its answer is of no use. */
  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id)
    this.#waiting.delete(id)
    return waiting
  }
}
