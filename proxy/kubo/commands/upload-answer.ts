/** Kubo's answer to an upload, and the uploads whose client has left before Kubo was done. */

import { streamErrorOf } from '../../../src/kubo/kubo-error.ts'
import { LineSplitter } from '../../../src/kubo/lines.ts'
import type { HttpCall, ResponseHead } from '../../../src/runtime/http-call.ts'
import { AbortScope, type Tasks, unlessAborted } from '../../../src/runtime/lifetime.ts'

/** With this many lines waiting for the cluster, Kubo's answer is read no further. */
const linesAhead = 256
/** Kubo's errors are short. The call fails if one is longer than this. */
const refusalBytesMax = 1 << 20
/** Further abandoned uploads are cut off at once. */
const abandonedMax = 100
/** How long Kubo may work on an abandoned upload. Enough to walk some ten million blocks. */
const finishTimeoutMs = 600_000

interface UploadAnswerParts {
  /** The answer disposes of it. */
  readonly call: HttpCall
  /** Gives the call up. */
  readonly signal: AbortSignal
  /** Gets every line as it arrives, also after the call was given up. */
  readonly onLine: (line: string) => void
  /** Called as soon as the answer has ended without an error, however many of its lines still wait. */
  readonly onSucceeded: () => void
  /** Gets the error in the trailer, or the body of a refusal. */
  readonly onFailed: (text: string) => void
}

const abandoned = new Error('the upload was given up')

/** Reads Kubo's response with backpressure. */
export class UploadAnswer implements Disposable {
  /** Resolves when nothing more comes from Kubo, whether the answer is whole or not. */
  readonly ended: Promise<void>
  /** Kubo has answered to the end, also if the call was over by then. */
  hasReachedEnd = false
  /** The answer has come to its end during the call. */
  isWhole = false
  /** Why the connection or the call ended early. */
  error: unknown
  readonly #call: HttpCall
  readonly #head = Promise.withResolvers<ResponseHead | null>()
  #refusal = ''
  #hasEnded = false
  #changed = Promise.withResolvers<void>()
  #lines: string[] = []
  /** The call is over, and the rest of the answer is dropped. */
  #isAbandoned = false

  constructor(parts: UploadAnswerParts) {
    const { call, signal } = parts
    this.#call = call
    this.ended = this.#read(parts)
    const stop = () => {
      this.error ??= signal.reason
      this.abandon()
    }
    if (signal.aborted) stop()
    else signal.addEventListener('abort', stop, { once: true })
  }

  /** Drops the rest of the answer. Kubo fails instead of storing the rest of the body, unless it has got all of it. */
  abandon(): void {
    this.#call.cutOff(abandoned)
    this.#isAbandoned = true
    this.#lines = []
    this.#end()
  }

  /** `null` if the connection ended before it. */
  head(): Promise<ResponseHead | null> {
    return this.#head.promise
  }

  /** The answer is whole, and Kubo reports no error in its trailer. */
  get isClean(): boolean {
    return this.isWhole && this.streamError === undefined
  }

  get streamError(): string | undefined {
    return streamErrorOf(this.#call.trailers)
  }

  /** Lines with their line ends, until the answer ends or is aborted. */
  async *lines(): AsyncGenerator<string, void, undefined> {
    for (;;) {
      const line = this.#lines.shift()
      if (line !== undefined) {
        if (this.#lines.length === linesAhead / 2) this.#wake()
        yield line
      } else if (this.#hasEnded) return
      else await this.#changed.promise
    }
  }

  /** The body of a refusal. */
  async text(): Promise<string> {
    while (!this.#hasEnded) await this.#changed.promise
    return this.#refusal
  }

  [Symbol.dispose](): void {
    this.#call[Symbol.dispose]()
  }

  async #read({ call, onLine, onSucceeded, onFailed }: UploadAnswerParts): Promise<void> {
    try {
      const head = await call.head()
      this.#head.resolve(head)
      if (head.status === 200) await this.#readLines(onLine)
      else this.#refusal = (await call.bytes(refusalBytesMax)).toString('utf8')
      this.hasReachedEnd = true
      this.isWhole = !this.#isAbandoned
      const failure = head.status === 200 ? this.streamError : this.#refusal
      if (failure !== undefined) onFailed(failure)
      else if (this.isWhole) onSucceeded()
    } catch (error) {
      this.error ??= error
      call.abort(error)
    }
    this.#end()
  }

  async #readLines(onLine: UploadAnswerParts['onLine']): Promise<void> {
    const splitter = new LineSplitter()
    for await (const bytes of this.#call.content()) {
      for (const read of splitter.split(bytes)) {
        const line = `${read.toString('utf8')}\n`
        onLine(line)
        if (!this.#isAbandoned) this.#lines.push(line)
      }
      this.#wake()
      while (this.#lines.length >= linesAhead && !this.#call.isComplete) await this.#changed.promise
    }
  }

  #end(): void {
    this.#hasEnded = true
    this.#head.resolve(null)
    this.#wake()
  }

  /** Several readers may wait: the one that reads from Kubo, the one that takes lines, and after a failure one that drops the rest. */
  #wake(): void {
    this.#changed.resolve()
    this.#changed = Promise.withResolvers()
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
    answer.abandon()
    if (this.#count >= abandonedMax) answer[Symbol.dispose]()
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
