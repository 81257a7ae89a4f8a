/** Kubo's answer to an upload, and the uploads whose client has left before Kubo was done. */
import type { Socket } from 'node:net'
import { AbortScope, type Tasks, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { LineSplitter } from '../http/lines.ts'
import { type ResponseHead, ResponseParser } from '../http/response-parser.ts'
import type { ResponseWriter } from '../http/response-writer.ts'
import type { UploadConnection } from '../http/upload-connection.ts'

/** With this many lines waiting for the cluster, Kubo's answer is read no further. */
const linesAhead = 256
/** Kubo's errors are short. The connection is destroyed if one is longer than this. */
const refusalBytesMax = 1 << 20
/** Further abandoned uploads are cut off at once. */
const abandonedMax = 100
/** How long Kubo may work on an abandoned upload. Enough to walk some ten million blocks. */
const finishTimeoutMs = 600_000

interface UploadAnswerParts {
  readonly connection: Pick<UploadConnection, 'socket' | 'on'>
  readonly response: ResponseWriter
  readonly signal: AbortSignal
  /** Called when the call is given up. It gives the body an end that Kubo will answer. */
  readonly endBody: () => void
  /** Gets every line as it arrives, also after the call was given up. */
  readonly onLine: (line: string) => void
  /** Called as soon as the answer has ended without an error, however many of its lines still wait. */
  readonly onSucceeded: () => void
  /** Gets the error in the trailer, or the body of a refusal. */
  readonly onFailed: (text: string) => void
}

/** Reads Kubo's response with backpressure. */
export class UploadAnswer implements Disposable {
  readonly #upstream: Socket
  readonly #endBody: UploadAnswerParts['endBody']
  readonly #onLine: UploadAnswerParts['onLine']
  readonly #parser: ResponseParser
  readonly #splitter = new LineSplitter()
  readonly #head = Promise.withResolvers<ResponseHead | null>()
  #chunks: Buffer[] = []
  #isRefusal = false
  #trailers = ''
  #hasEnded = false
  #changed = Promise.withResolvers<void>()
  #lines: string[] = []
  /** The call is over, and the rest of the answer is dropped. */
  #isAbandoned = false
  readonly #ended = Promise.withResolvers<void>()
  /** Kubo has answered to the end, also if the call was over by then. */
  hasReachedEnd = false
  /** The answer has come to its end during the call. */
  isWhole = false
  /** Why the connection or the call ended early. */
  error: unknown

  constructor({ connection, response, signal, endBody, onLine, onSucceeded, onFailed }: UploadAnswerParts) {
    this.#upstream = connection.socket
    this.#endBody = endBody
    this.#onLine = onLine
    this.#parser = new ResponseParser({
      head: head => {
        if (head.status === 100) response.sendContinue()
        if (head.status < 200) return
        this.#isRefusal = head.status !== 200
        this.#head.resolve(head)
      },
      content: bytes => this.#take(bytes),
      end: trailers => {
        this.#trailers = trailers
        this.hasReachedEnd = true
        this.isWhole = !this.#isAbandoned
        const failure = this.#isRefusal ? Buffer.concat(this.#chunks).toString('utf8') : this.streamError()
        if (failure !== undefined) onFailed(failure)
        else if (this.isWhole) onSucceeded()
        this.#end()
        this.#ended.resolve()
      }
    })
    this.#parser.sent({ method: 'POST' })
    connection.on('data', (bytes: Buffer) => this.#parser.read(bytes))
    connection.on('end', () => this.#end())
    connection.on('error', (error: Error) => {
      this.error = error
      this.#end()
    })
    connection.on('close', () => {
      this.#end()
      this.#ended.resolve()
    })
    const stop = () => {
      this.error ??= signal.reason
      this.abandon()
    }
    if (signal.aborted) stop()
    else signal.addEventListener('abort', stop, { once: true })
  }

  /** Drops the rest of the answer. */
  abandon(): void {
    this.#endBody()
    this.#isAbandoned = true
    this.#lines = []
    this.#end()
    this.#upstream.resume()
  }

  /** Resolves when nothing more comes from Kubo, whether the answer is whole or not. */
  get ended(): Promise<void> {
    return this.#ended.promise
  }

  /** `null` if the connection ended before it. */
  head(): Promise<ResponseHead | null> {
    return this.#head.promise
  }

  /** The answer is whole, and Kubo reports no error in its trailer. */
  get isClean(): boolean {
    return this.isWhole && this.streamError() === undefined
  }

  /** Whether Kubo would take another request on this connection. */
  get allowsReuse(): boolean {
    return this.isClean && !this.#isRefusal && this.#parser.isIdle && !this.#parser.isClosing
  }

  streamError(): string | undefined {
    const [, value] = /^x-stream-error:[ \t]*(.*?)\r?$/im.exec(this.#trailers) ?? []
    return value === undefined || value === '' ? undefined : Buffer.from(value, 'latin1').toString('utf8')
  }

  /** Lines with their line ends, until the answer ends or is aborted. */
  async *lines(): AsyncGenerator<string, void, undefined> {
    for (;;) {
      const line = this.#lines.shift()
      if (line !== undefined) {
        if (this.#lines.length < linesAhead / 2) this.#upstream.resume()
        yield line
      } else if (this.#hasEnded) return
      else await this.#changed.promise
    }
  }

  /** The body of a refusal. */
  async text(): Promise<string> {
    while (!this.#hasEnded) await this.#changed.promise
    return Buffer.concat(this.#chunks).toString('utf8')
  }

  #take(bytes: Buffer): void {
    if (this.#isRefusal) {
      this.#chunks.push(bytes)
      if (this.#chunks.reduce((sum, { length }) => sum + length, 0) > refusalBytesMax) this.#upstream.destroy()
      return
    }
    try {
      for (const read of this.#splitter.split(bytes)) {
        const line = `${read.toString('utf8')}\n`
        this.#onLine(line)
        if (!this.#isAbandoned) this.#lines.push(line)
      }
    } catch (error) {
      this.#upstream.destroy(error instanceof Error ? error : undefined)
    }
    if (this.#lines.length >= linesAhead) this.#upstream.pause()
    this.#wake()
  }

  #end(): void {
    this.#hasEnded = true
    this.#head.resolve(null)
    this.#wake()
  }

  /** After a failure there are two readers: the one that has read ahead, and the one that drops the rest. */
  #wake(): void {
    this.#changed.resolve()
    this.#changed = Promise.withResolvers()
  }

  [Symbol.dispose](): void {
    this.#upstream.destroy()
  }
}

/** Lets Kubo finish uploads that it has whole, though their clients have left, so that a large one need not be sent again. */
export class AbandonedUploads {
  readonly #tasks: Pick<Tasks, 'run'>
  #count = 0

  constructor(tasks: Pick<Tasks, 'run'>) {
    this.#tasks = tasks
  }

  /** Disposes of `answer` when Kubo is done. @param cleanUp runs after that */
  take(answer: UploadAnswer, cleanUp?: () => Promise<void>): void {
    if (this.#count >= abandonedMax) answer[Symbol.dispose]()
    else answer.abandon()
    this.#count++
    this.#tasks.run('let kubo finish an upload', async stop => {
      try {
        using limit = new AbortScope([stop], { ms: finishTimeoutMs })
        await unlessAborted(answer.ended, limit.signal).catch(() => {})
      } finally {
        this.#count--
        answer[Symbol.dispose]()
      }
      await cleanUp?.()
    })
  }
}
