/** A response of Kubo. If its source fails in the middle of the body, another one continues at the same byte. */
import type { IncomingHttpHeaders } from 'node:http'
import { Readable, type Writable } from 'node:stream'
import { recycle } from '../../src/runtime/chunks.ts'
import { PacedReader } from '../../src/runtime/paced-reader.ts'
import type { BufferedAnswer } from './buffered-answer.ts'
import type { Source, SourceKind } from './kubo-gateways.ts'
import type { KuboRequest, KuboResponse } from './kubo-proxy.ts'
import { type Resumption, resumptionOf } from './resumption.ts'
import { watchSilence } from './silence.ts'

/** Its receiver reads it to its end, sends it, or destroys it. */
export type Answer = StreamedAnswer | BufferedAnswer

interface AnswerParts {
  readonly request: KuboRequest
  /** The first response, with only its head read, and where it came from. */
  readonly response: KuboResponse
  readonly source: Source
  /** In the order in which to ask them now. */
  sources(): readonly Source[]
  send(request: KuboRequest, source: Source, signal: AbortSignal, hasFallback: boolean): Promise<KuboResponse>
  /** Called if a source stalls or fails in the body. */
  onFailedRead(source: Source): void
  /** Whether a source is known to hash each block that it reads. */
  isChecking(source: Source): boolean
  readonly signal: AbortSignal
}

/** Ends a download whose sources keep failing after a few bytes. */
const resumesMax = 16
const carErrorEnd = 'CAR stream truncated, response is incomplete]'

export class StreamedAnswer extends Readable {
  readonly statusCode: number
  readonly statusMessage: string | undefined
  readonly headers: IncomingHttpHeaders
  readonly rawHeaders: readonly string[]
  /** Who sent the head. */
  readonly source: SourceKind
  /** Known at the end. */
  rawTrailers: readonly string[] = []
  /** Bytes of the body so far. */
  bytes = 0
  /** How often another response has continued the body. */
  resumes = 0
  /** Whether all sources so far hash the blocks that they read. */
  isChecked = true

  readonly #parts: AnswerParts
  readonly #resumption: Resumption | undefined
  /** Gateways that have failed at the current byte. */
  readonly #failed = new Set<Source['gateway']>()
  readonly #abort = () => this.destroy()
  readonly #pace = new PacedReader({ pause: () => this.#response?.pause(), resume: () => this.#response?.resume() })
  /** Exists only while another source is asked. */
  #asking: AbortController | undefined
  #response: KuboResponse | undefined
  /** Whether the reader waits for bytes. */
  #isWanted = false
  /** Why the last response ended early, until the reader wants more. */
  #failure: Error | undefined

  constructor(parts: AnswerParts) {
    // Without reading ahead, a client that has stopped reading holds one chunk.
    super({ highWaterMark: 0 })
    const { request, response, source, signal } = parts
    this.#parts = parts
    this.statusCode = response.statusCode ?? 502
    this.statusMessage = response.statusMessage
    this.headers = response.headers
    this.rawHeaders = response.rawHeaders
    this.source = source.kind
    this.#resumption = resumptionOf(request, response)
    this.#readFrom(response, source, chunk => chunk)
    if (signal.aborted) this.destroy()
    else signal.addEventListener('abort', this.#abort)
  }

  /** As `pipe`, for a destination that keeps no chunk once it has written it, such as a client's response. The chunks are used again. */
  sendTo(destination: Writable): void {
    destination.on('drain', () => this.resume())
    this.once('end', () => destination.end())
    this.on('data', chunk => {
      // A response would send it in the next tick, and ask for a pause until then.
      destination.cork()
      const hasRoom = destination.write(chunk, () => recycle(chunk))
      destination.uncork()
      if (!hasRoom && destination.writableLength > 0) this.pause()
    })
  }

  override _read(): void {
    this.#isWanted = true
    if (this.#failure === undefined) this.#pace.release()
    else void this.#resume(this.#failure)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#parts.signal.removeEventListener('abort', this.#abort)
    this.#asking?.abort(new Error('the client has left'))
    const response = this.#response
    this.#response = undefined
    // A complete response gives its connection back to the pool once it is read.
    if (response?.complete) response.resume()
    else response?.destroy()
    done(error)
  }

  /** @param unsent gives the part of a chunk that the reader does not have yet */
  #readFrom(response: KuboResponse, source: Source, unsent: (chunk: Buffer) => Buffer, isCaughtUp = () => true): void {
    const { gateway } = source
    const startBytes = this.bytes
    let hasArrived = false
    let isTruncated = false
    this.#response = response
    this.isChecked &&= this.#parts.isChecking(source)
    const fail = (error: Error) => {
      silence[Symbol.dispose]()
      if (this.#response !== response) return
      this.#response = undefined
      response.destroy()
      // A gateway that made progress may only have lost this connection, so it gets another chance after the others.
      if (this.bytes > startBytes) this.#failed.clear()
      else this.#failed.add(gateway)
      gateway.record(false)
      this.#parts.onFailedRead(source)
      this.#failure = error
      if (this.#isWanted) void this.#resume(error)
    }
    const silence = watchSilence(gateway, {
      hasFallback: () => this.#resumption !== undefined && this.#parts.sources().length > 1,
      isActive: () => {
        const isActive = hasArrived || !this.#isWanted
        hasArrived = false
        return isActive
      },
      onStall: () => this.#parts.onFailedRead(source),
      onSilent: fail
    })
    const onData = (chunk: Buffer) => {
      hasArrived = true
      if (this.#response !== response) return
      try {
        isTruncated = isTruncatedArchive(response, chunk, this.bytes + chunk.length)
        this.#pace.count(chunk.length)
        this.#pass(unsent(chunk))
      } catch (error) {
        fail(error as Error) // only Errors are thrown there
      }
    }
    response.pause().on('data', onData)
    response.once('end', () => {
      if (this.#response !== response) return
      if (!isCaughtUp()) return fail(new Error('its response is shorter than the first one'))
      this.#response = undefined
      this.rawTrailers = response.rawTrailers
      if (isTruncated) this.#parts.onFailedRead(source)
      this.push(null)
    })
    // Every response closes, and an error costs a stack trace.
    const onClose = () => (this.#response === response ? fail(new Error('its response was cut off')) : silence[Symbol.dispose]())
    if (response.destroyed) onClose()
    else response.once('close', onClose)
    this.#pace.hold()
    if (this.#isWanted) this.#pace.release()
  }

  #pass(chunk: Buffer): void {
    if (chunk.length === 0) return
    this.bytes += chunk.length
    this.#resumption?.onSent?.(chunk)
    this.#isWanted = false
    if (!this.push(chunk) || this.isPaused()) this.#pace.hold()
  }

  async #resume(failure: Error): Promise<void> {
    this.#failure = undefined
    const resumption = this.#resumption
    if (String(this.bytes) === this.headers['content-length']) return void this.push(null)
    if (resumption === undefined || this.resumes === resumesMax) return void this.destroy(failure)
    this.#asking = new AbortController()
    const { signal } = this.#asking
    const sources = this.#parts.sources().filter(({ gateway }) => !this.#failed.has(gateway))
    for (const source of sources) {
      const request = resumption.requestFrom(this.bytes)
      const response = await this.#parts.send(request, source, signal, source !== sources.at(-1)).catch(() => undefined)
      const rest = response && !signal.aborted ? resumption.restOf(response, this.bytes) : undefined
      if (response && rest) {
        this.#asking = undefined
        this.resumes++
        return this.#readFrom(response, source, rest.unsent, rest.isCaughtUp)
      }
      response?.destroy()
      if (signal.aborted) return
      this.#failed.add(source.gateway)
    }
    this.destroy(failure)
  }
}

/** If Kubo fails within an archive, it appends a message and ends the response as usual. A whole TAR archive has records of 512 bytes. */
export function isTruncatedArchive({ statusCode, headers }: KuboResponse, lastChunk: Buffer, bodyBytes: number): boolean {
  const type = headers['content-type'] ?? ''
  if (statusCode !== 200) return false
  if (type === 'application/x-tar') return bodyBytes % 512 !== 0
  return type.startsWith('application/vnd.ipld.car') && lastChunk.includes(carErrorEnd, -carErrorEnd.length)
}
