/** The answer of one Kubo to a relayed read, from the position that the client has reached. */
import { crc32 } from 'node:zlib'
import type { HttpCall, ResponseHead } from '../../../src/runtime/http-call.ts'
import { streamErrorOf } from '../http/head.ts'
import { type Piece, TarPieces } from './tar-pieces.ts'

/** How much of an answer the client has got. */
export interface Position {
  /** Of the identities of the pieces. For any answer but a TAR archive, these are its bytes. */
  readonly bytes: number
  /** Of the same. It stays 0 for a download that is continued by an offset. */
  readonly checksum: number
}

export interface Progress {
  readonly kind: 'progress'
  readonly head: ResponseHead
  /** What the client lacks so far. Empty at the end of the answer. */
  readonly bytes: Buffer
}

/** An error that Kubo has reported: by its status and its body, or after status 200 in a trailer. */
export interface KuboFailure {
  readonly kind: 'error'
  readonly head: ResponseHead
  readonly body: Buffer
  /** Names and values alternate. */
  readonly trailers: readonly string[]
}

/** `broken`: the Kubo has not taken the call, or the answer broke off. `different`: the answer does not begin with what the client has. */
export type Step = Progress | KuboFailure | { readonly kind: 'broken' | 'different' }

interface AttemptOptions {
  /** @returns `undefined` if the Kubo does not take the call. `signal` ends the call */
  readonly ask: (signal: AbortSignal) => Promise<HttpCall | undefined>
  readonly from: Position
  /** The request has an offset, so the answer begins at `from`. Otherwise it repeats what the client has. */
  readonly seeks: boolean
  readonly isTar: boolean
  /** Called whenever the Kubo sends something. */
  readonly onActivity: () => void
}

export const beginning: Position = { bytes: 0, checksum: 0 }
const errorBytesMax = 1 << 20

export class ReadAttempt implements Disposable {
  readonly #options: AttemptOptions
  readonly #ended = new AbortController()
  readonly #tar: TarPieces | undefined
  readonly #steps: AsyncGenerator<Progress, Step, undefined>
  #position: Position

  constructor(options: AttemptOptions) {
    this.#options = options
    this.#tar = options.isTar ? new TarPieces() : undefined
    this.#position = options.seeks ? options.from : beginning
    this.#steps = this.#read()
  }

  /** After the last progress. */
  get position(): Position {
    return this.#position
  }

  /** Must not be called again after a step that is no progress, or that has no bytes. Never rejects. */
  next(): Promise<Step> {
    return this.#steps.next().then(
      ({ value }) => value,
      (): Step => ({ kind: 'broken' })
    )
  }

  [Symbol.dispose](): void {
    this.#ended.abort(disposed)
  }

  async *#read(): AsyncGenerator<Progress, Step, undefined> {
    const { ask, from, onActivity } = this.#options
    const answer = await ask(this.#ended.signal)
    if (answer === undefined) return { kind: 'broken' }
    const head = await answer.head()
    if (head.status !== 200) return { kind: 'error', head, body: await answer.bytes(errorBytesMax), trailers: [] }
    for await (const chunk of answer.content()) {
      onActivity()
      const unsent = this.#unsentOf(this.#tar?.read(chunk) ?? [{ bytes: chunk, identity: chunk }])
      if (unsent === undefined) return { kind: 'different' }
      if (unsent.length > 0) yield { kind: 'progress', head, bytes: unsent }
    }
    const { trailers } = answer
    if (streamErrorOf(trailers) !== undefined) return { kind: 'error', head, body: Buffer.alloc(0), trailers }
    if (this.#position.bytes < from.bytes || this.#tar?.isHolding) return { kind: 'different' }
    return { kind: 'progress', head, bytes: Buffer.alloc(0) }
  }

  /** @returns what the client lacks of the pieces; `undefined` if it has got other ones */
  #unsentOf(pieces: readonly Piece[]): Buffer | undefined {
    const { from } = this.#options
    const unsent: Buffer[] = []
    for (const { bytes, identity } of pieces) {
      const repeatedBytes = Math.min(Math.max(from.bytes - this.#position.bytes, 0), identity.length)
      if (repeatedBytes > 0) {
        this.#advance(identity.subarray(0, repeatedBytes))
        if (this.#position.bytes === from.bytes && this.#position.checksum !== from.checksum) return undefined
        if (repeatedBytes === identity.length) continue
        if (identity !== bytes) return undefined
      }
      this.#advance(identity.subarray(repeatedBytes))
      unsent.push(bytes.subarray(repeatedBytes))
    }
    return unsent.length === 1 ? unsent[0] : Buffer.concat(unsent)
  }

  #advance(identity: Buffer): void {
    const { bytes, checksum } = this.#position
    this.#position = { bytes: bytes + identity.length, checksum: this.#options.seeks ? 0 : crc32(identity, checksum) }
  }
}

/** One object for all attempts, because creating an error takes longer than a small read. */
const disposed = new Error('the answer is no longer needed')
