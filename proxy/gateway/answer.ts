/** A response of Kubo. If its source fails in the middle of the body, another one continues at the same byte. */
import type { IncomingHttpHeaders } from 'node:http'
import { Readable, type Writable } from 'node:stream'
import { recycle } from '../../src/runtime/chunks.ts'
import { PacedReader } from '../../src/runtime/paced-reader.ts'
import { ContinuedRead } from '../http/continued-read.ts'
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
  readonly #read: ContinuedRead<Source>
  /** Gateways that have failed at the current byte. */
  readonly #failed = new Set<Source['gateway']>()
  readonly #abort = () => this.destroy()
  readonly #pace = new PacedReader({ pause: () => (this.#turn = Promise.withResolvers()), resume: () => this.#turn?.resolve() })
  /** Resolves when the pace allows the next read. */
  #turn: PromiseWithResolvers<void> | undefined
  /** The source whose body is being read. */
  #sender: Source | undefined

  constructor(parts: AnswerParts) {
    // Without reading ahead, a client that has stopped reading holds one chunk.
    super({ highWaterMark: 0 })
    const { request, response, source, signal } = parts
    this.#parts = parts
    this.statusCode = response.statusCode
    this.statusMessage = response.statusMessage
    this.headers = response.headers
    this.rawHeaders = response.rawHeaders
    this.source = source.kind
    this.#resumption = resumptionOf(request, response)
    this.#read = new ContinuedRead({ seeks: this.#resumption?.seeks ?? true })
    this.#read.ask(source, (_sentBytes, ended) => this.#beginBody(response, source, ended))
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
    this.#nextChunk().then(
      chunk => this.push(chunk.length > 0 ? chunk : null),
      error => this.destroy(error)
    )
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#parts.signal.removeEventListener('abort', this.#abort)
    this.#read[Symbol.dispose]()
    done(error)
  }

  /** @returns no bytes at the end @throws if no source can continue the body */
  async #nextChunk(): Promise<Buffer> {
    await this.#turn?.promise
    for (;;) {
      const [source, step] = (await this.#read.next()) ?? []
      if (source === undefined || this.destroyed) throw new Error('the client has left')
      if (step?.kind === 'progress') {
        this.bytes += step.bytes.length
        this.#pace.count(step.bytes.length)
        return step.bytes
      }
      this.#noteFailure(source)
      this.#askNextSource()
    }
  }

  #noteFailure(source: Source): void {
    // A gateway that made progress may only have lost this connection, so it gets another chance after the others.
    if (source === this.#read.current) this.#failed.clear()
    else this.#failed.add(source.gateway)
    if (source !== this.#sender) return
    source.gateway.record(false)
    this.#parts.onFailedRead(source)
  }

  #askNextSource(): void {
    const resumption = this.#resumption
    const [source, fallback] = this.#parts.sources().filter(({ gateway }) => !this.#failed.has(gateway))
    if (resumption === undefined || source === undefined || this.resumes === resumesMax) throw new Error('the response was cut off')
    this.#read.ask(source, (sentBytes, ended) =>
      this.#restOf(source, { resumption, sentBytes, hasFallback: fallback !== undefined, ended })
    )
  }

  async *#restOf(source: Source, { resumption, sentBytes, hasFallback, ended }: RestOptions): AsyncGenerator<Buffer, undefined, undefined> {
    using response = await this.#parts.send(resumption.requestFrom(sentBytes), source, ended, hasFallback)
    ended.throwIfAborted()
    if (!resumption.isContinuedBy(response, sentBytes)) throw new Error('the response does not continue the first one')
    this.resumes++
    return yield* this.#beginBody(response, source, ended)
  }

  /** The response belongs to this answer from now on, also if its body is never read. @param ended disposes of the response */
  #beginBody(response: KuboResponse, source: Source, ended: AbortSignal): AsyncGenerator<Buffer, undefined, undefined> {
    this.#sender = source
    this.isChecked &&= this.#parts.isChecking(source)
    ended.addEventListener('abort', () => response[Symbol.dispose]())
    return this.#bodyOf(response, source, ended)
  }

  async *#bodyOf(response: KuboResponse, source: Source, ended: AbortSignal): AsyncGenerator<Buffer, undefined, undefined> {
    const { sources, onFailedRead } = this.#parts
    let [isWaiting, hasArrived, isTruncated] = [true, false, false]
    let bodyBytes = 0
    const silence = watchSilence(source.gateway, {
      hasFallback: () => this.#resumption !== undefined && sources().length > 1,
      isActive: () => {
        const isActive = hasArrived || !isWaiting
        hasArrived = false
        return isActive
      },
      onStall: () => onFailedRead(source),
      onSilent: () => response[Symbol.dispose]()
    })
    ended.addEventListener('abort', () => silence[Symbol.dispose]())
    for await (const chunk of response.body) {
      bodyBytes += chunk.length
      isTruncated = isTruncatedArchive(response, chunk, bodyBytes)
      hasArrived = true
      isWaiting = false
      yield chunk
      isWaiting = true
    }
    this.rawTrailers = response.trailers()
    if (isTruncated) onFailedRead(source)
  }
}

interface RestOptions {
  readonly resumption: Resumption
  readonly sentBytes: number
  readonly hasFallback: boolean
  readonly ended: AbortSignal
}

/** If Kubo fails within an archive, it appends a message and ends the response as usual. A whole TAR archive has records of 512 bytes. */
export function isTruncatedArchive({ statusCode, headers }: KuboResponse, lastChunk: Buffer, bodyBytes: number): boolean {
  const type = headers['content-type'] ?? ''
  if (statusCode !== 200) return false
  if (type === 'application/x-tar') return bodyBytes % 512 !== 0
  return type.startsWith('application/vnd.ipld.car') && lastChunk.includes(carErrorEnd, -carErrorEnd.length)
}
