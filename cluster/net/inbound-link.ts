/**
 * The serving side of one stream. Each method has one handler. Only members may call, unless a method is open, and all calls of a stream
 * are cancelled when it ends.
 */
import type { Stream } from '@libp2p/interface'
import { ClusterError } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'
import { Frames, frameBytesMax } from './frames.ts'
import {
  answerHead,
  faultFrame,
  type Hello,
  helloFrame,
  isTimeout,
  kinds,
  mismatch,
  pongFrame,
  readFrameHead,
  readHello,
  readNamed,
  refusingVersion
} from './link.ts'
import type { CallHandler, MessageHandler } from './rpc.ts'

/** Limits on the running calls of one stream: their number, and the bytes of their payloads. */
const callsMax = 4_096
const callBytesMax = 4 * frameBytesMax
/** Limits on unsent responses: above the first no more calls are read, above the second the stream is aborted. */
const answerPauseBytes = 4 << 20
const answerQueueBytesMax = 8 * frameBytesMax
/** Ticks of the failure detector within which a stream must send its hello. */
const helloTicks = 10

/** What a peer offers to incoming streams. */
export interface Services {
  hello(): Hello
  isMember(peer: PeerId): boolean
  method(name: string): { readonly handler: CallHandler; readonly isOpen: boolean } | undefined
  channel(name: string): MessageHandler | undefined
  /** See `Network.refusalOf`. */
  refusalOf(peer: PeerId): ClusterError | undefined
  refused(peer: PeerId, reason: string): void
  closed(link: InboundLink): void
}

export interface InboundLinkParts {
  readonly peer: PeerId
  readonly stream: Stream
  readonly services: Services
  readonly log: Log
  /** Called when the peer sends something. */
  readonly onActivity: () => void
  /** Called whenever the peer's hello is checked, also if the link is refused. */
  readonly onHello: (hello: Hello) => void
}

export class InboundLink {
  readonly peer: PeerId
  readonly #services: Services
  readonly #log: Log
  readonly #onHello: (hello: Hello) => void
  readonly #frames: Frames
  readonly #running = new Map<number, Running>()
  #runningBytes = 0
  #hello: Hello | undefined
  #ticks = 0

  constructor({ peer, stream, services, log, onActivity, onHello }: InboundLinkParts) {
    this.peer = peer
    this.#services = services
    this.#log = log
    this.#onHello = onHello
    this.#frames = new Frames(
      stream,
      { onFrame: frame => this.#receive(frame), onClose: (reason, isClean) => this.#closed(reason, isClean), onActivity },
      { queueBytesMax: answerQueueBytesMax, pauseAboveBytes: answerPauseBytes, mayBeLarge: () => services.isMember(peer) }
    )
  }

  /** Called by the failure detector. Closes a stream whose hello is overdue. */
  tick(): void {
    if (this.#hello === undefined && this.#ticks++ > helloTicks) this.close('it sent no hello')
  }

  /** Called when this peer has joined a cluster: a caller of another cluster is refused from now on. */
  checkCluster(): void {
    if (this.#hello !== undefined) this.#admit(this.#hello)
  }

  end(reason: string): void {
    this.#frames.end(reason)
  }

  close(reason: string): void {
    this.#frames.close(reason)
  }

  /** @throws Error for a malformed frame, which aborts the stream */
  #receive(frame: Buffer): void {
    const { kind, id, body } = readFrameHead(frame)
    if (kind !== kinds.hello && this.#hello === undefined) throw new Error('a frame before the hello')
    switch (kind) {
      case kinds.hello:
        this.#handshake(readHello(body))
        break
      case kinds.request:
        this.#run(id, readNamed(body))
        break
      case kinds.message:
        this.#deliver(readNamed(body))
        break
      case kinds.cancel:
        this.#running.get(id)?.cancel(new Error('the caller gave up'))
        break
      case kinds.ping:
        this.#frames.send(pongFrame())
        break
      default:
        throw new Error('a frame of an unknown kind')
    }
  }

  /** Answers the hello even if the peers are incompatible: each side decides for itself, and reports its own reason. */
  #handshake(hello: Hello): void {
    const isFirst = this.#hello === undefined
    this.#hello = hello
    const own = this.#services.hello()
    if (isFirst) this.#frames.send(helloFrame(this.#services.refusalOf(this.peer) ? { ...own, version: refusingVersion } : own))
    this.#admit(hello)
  }

  #admit(hello: Hello): void {
    this.#onHello(hello)
    const fault = this.#services.refusalOf(this.peer) ?? mismatch(this.peer, hello, this.#services.hello().clusterId)
    if (fault === undefined) return
    this.#services.refused(this.peer, fault.message)
    this.#frames.end('it is incompatible')
  }

  /** Passes a message to its channel. It is dropped if there is no receiver or the sender is not a member; no sender relies on delivery. */
  #deliver({ name: channel, payload }: Named): void {
    if (!this.#services.isMember(this.peer)) return
    try {
      this.#services.channel(channel)?.(this.peer, payload)
    } catch (error) {
      this.#log.error({ peer: this.peer, channel, err: error }, 'message handler failed')
    }
  }

  #run(id: number, { name, payload }: Named): void {
    const handler = this.#admitted(id, name, payload.length)
    if (handler === undefined) return
    const running = new Running()
    this.#running.set(id, running)
    this.#runningBytes += payload.length
    const done = () => {
      this.#running.delete(id)
      this.#runningBytes -= payload.length
    }
    void Promise.try(handler, this.peer, payload, running).then(
      bytes => {
        done()
        this.#answer(id, name, bytes)
      },
      error => {
        done()
        // The caller gave up, or is gone.
        if (running.isCancelled) return
        if (!(error instanceof ClusterError) && !isTimeout(error))
          this.#log.error({ peer: this.peer, method: name, err: error }, 'call handler failed')
        this.#fault(id, error)
      }
    )
  }

  /** @returns the handler; `undefined` if the call was answered with a fault @throws Error for a call id that is in use */
  #admitted(id: number, name: string, bytes: number): CallHandler | undefined {
    if (this.#running.has(id)) throw new Error('the number of a call that is under way')
    const method = this.#services.method(name)
    const isMember = this.#services.isMember(this.peer)
    // Non-members get the same answer for every method that they may not call, so they cannot learn which ones exist.
    if (!isMember && method?.isOpen !== true) {
      this.#fault(id, new ClusterError({ code: 'not_a_member' }, `peer ${this.peer} is not a member of this cluster`))
    } else if (method === undefined) {
      this.#fault(
        id,
        new ClusterError({ code: 'not_ready' }, `the peer does not serve ${name}: it is still starting, or runs another release`)
      )
    } else if (this.#running.size >= callsMax || this.#runningBytes + bytes > callBytesMax) {
      this.#fault(id, new ClusterError({ code: 'overloaded', retryAfterMs: 1_000 }, 'too many calls of one peer are under way'))
    } else {
      return method.handler
    }
    return undefined
  }

  #answer(id: number, name: string, bytes: Uint8Array): void {
    if (this.#frames.isClosed || this.#frames.send(answerHead(id), bytes)) return
    if (bytes.length > frameBytesMax - 64) {
      const message = `the answer to ${name} has ${bytes.length} bytes: peers take at most ${frameBytesMax} bytes at once`
      this.#log.error({ peer: this.peer, method: name, bytes: bytes.length }, 'answer too large')
      this.#fault(id, new ClusterError({ code: 'refused' }, message))
    } else this.#frames.close('it does not read its responses')
  }

  #fault(id: number, error: unknown): void {
    if (!this.#frames.isClosed && !this.#frames.send(faultFrame(id, error))) this.#frames.close('it does not read its responses')
  }

  #closed(reason: string, isClean: boolean): void {
    this.#log.debug({ peer: this.peer, reason, isClean, calls: this.#running.size }, 'inbound stream closed')
    for (const running of this.#running.values()) running.cancel(new Error(`the caller is gone: ${reason}`))
    this.#services.closed(this)
  }
}

/** The method or channel that a frame is for, and its payload. */
type Named = ReturnType<typeof readNamed>

/** A running call. Its signal is created on first use, because most handlers never need it. */
class Running {
  #abort: AbortController | undefined
  #reason: Error | undefined

  get signal(): AbortSignal {
    this.#abort ??= new AbortController()
    if (this.#reason !== undefined) this.#abort.abort(this.#reason)
    return this.#abort.signal
  }

  get isCancelled(): boolean {
    return this.#reason !== undefined
  }

  cancel(reason: Error): void {
    this.#reason ??= reason
    this.#abort?.abort(this.#reason)
  }
}
