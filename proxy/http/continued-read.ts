/**
 * One answer for a client, put together from the answers of several sources. Each source goes on at the byte that the client has reached,
 * and the client never gets parts of two different answers. The port decides which source to ask, and how to ask it for the rest.
 */
import { crc32 } from 'node:zlib'

/** A part of an answer. Most answers consist of their chunks, but in a TAR archive the times differ from one source to the next. */
export interface Piece {
  readonly bytes: Buffer
  /** What identifies the piece in the answer of any source. If this is `bytes` itself, the piece may be cut anywhere. */
  readonly identity: Buffer
}

export interface Splitter {
  read(chunk: Buffer): readonly Piece[]
  /** Whether the chunks so far end inside a piece. */
  readonly isHolding: boolean
}

interface ContinuedReadOptions {
  /** Whether a source can begin at an offset. Otherwise it repeats what the client has, which is skipped and compared by a checksum. */
  readonly seeks: boolean
  readonly newSplitter?: (() => Splitter) | undefined
}

/**
 * Yields the chunks of a source's answer, and returns the error that the source has reported, if any. It throws if the source does not
 * take the call, or its answer breaks off.
 * @param signal aborts when the answer is no longer needed, also if it was complete
 */
export type Ask<Failure> = (sentBytes: number, signal: AbortSignal) => AsyncGenerator<Buffer, Failure | undefined, undefined>

export type Step<Failure> =
  /** `bytes` are what the client lacks so far. They are empty at the end of the answer. */
  | { readonly kind: 'progress'; readonly bytes: Buffer }
  | { readonly kind: 'failed'; readonly failure: Failure }
  /** `different`: the answer does not begin with what the client has. */
  | { readonly kind: 'broken' | 'different' }

/** How much of an answer has passed. Both figures are of the identities of its pieces. */
interface Position {
  readonly bytes: number
  /** It stays 0 if the sources seek. */
  readonly checksum: number
}

interface Call<Source, Failure> {
  readonly chunks: ReturnType<Ask<Failure>>
  readonly splitter: Splitter | undefined
  readonly ended: AbortController
  /** The position of the client when the call began. */
  readonly from: Position
  position: Position
  /** The step that the call is working on. */
  next: Promise<readonly [Source, Step<Failure>]> | undefined
}

const beginning: Position = { bytes: 0, checksum: 0 }
/** One object for all calls, because creating an error takes longer than a small read. */
const notNeeded = new Error('the answer is no longer needed')

export class ContinuedRead<Source, Failure = never> implements Disposable {
  /** The source of the last progress. */
  current: Source | undefined
  /** When a source was last asked, or has sent something, by `performance.now`. */
  activeAtMs = 0
  readonly #options: ContinuedReadOptions
  readonly #calls = new Map<Source, Call<Source, Failure>>()
  #position = beginning

  constructor(options: ContinuedReadOptions) {
    this.#options = options
  }

  /** The sources whose calls are open. */
  get asked(): readonly Source[] {
    return [...this.#calls.keys()]
  }

  /** Opens a call beside those that are open. The first that has something new for the client goes on, and the others are ended then. */
  ask(source: Source, ask: Ask<Failure>): void {
    const { seeks, newSplitter } = this.#options
    const [from, ended] = [this.#position, new AbortController()]
    const chunks = ask(from.bytes, ended.signal)
    this.#calls.set(source, { chunks, splitter: newSplitter?.(), ended, from, position: seeks ? from : beginning, next: undefined })
    this.activeAtMs = performance.now()
  }

  /**
   * Waits for the first step of any call. A step that is no progress ends its call.
   * @param silentAtMs gives the time at which to stop waiting, from the time of the last activity
   * @returns `undefined` if no call is open, or all have become silent
   */
  async next(silentAtMs?: (activeAtMs: number) => number): Promise<readonly [Source, Step<Failure>] | undefined> {
    const steps = Array.from(this.#calls, ([source, call]) => (call.next ??= this.#stepOf(call).then(step => [source, step] as const)))
    if (steps.length === 0) return undefined
    const first = await (silentAtMs ? this.#unlessSilent(Promise.race(steps), silentAtMs) : Promise.race(steps))
    if (first === undefined) return undefined
    const [source, step] = first
    if (step.kind === 'progress') this.#goOnWith(source)
    else this.#end(source)
    return first
  }

  /** Ends the open calls. */
  [Symbol.dispose](): void {
    for (const source of this.#calls.keys()) this.#end(source)
  }

  async #unlessSilent<T>(step: Promise<T>, silentAtMs: (activeAtMs: number) => number): Promise<T | undefined> {
    const beganMs = performance.now()
    const leftMs = (): number => silentAtMs(Math.max(beganMs, this.activeAtMs)) - performance.now()
    while (leftMs() > 0) {
      const silence = Promise.withResolvers<undefined>()
      const timer = setTimeout(() => silence.resolve(undefined), Math.ceil(leftMs()))
      const first = await Promise.race([step, silence.promise])
      clearTimeout(timer)
      if (first !== undefined) return first
    }
    return undefined
  }

  async #stepOf(call: Call<Source, Failure>): Promise<Step<Failure>> {
    for (;;) {
      const read = await call.chunks.next().catch(() => undefined)
      if (read === undefined) return { kind: 'broken' }
      if (read.done && read.value !== undefined) return { kind: 'failed', failure: read.value }
      if (read.done) {
        const isCutShort = call.position.bytes < call.from.bytes || call.splitter?.isHolding
        return isCutShort ? { kind: 'different' } : { kind: 'progress', bytes: Buffer.alloc(0) }
      }
      this.activeAtMs = performance.now()
      const bytes = this.#unsentOf(call, call.splitter?.read(read.value) ?? [{ bytes: read.value, identity: read.value }])
      if (bytes === undefined) return { kind: 'different' }
      if (bytes.length > 0) return { kind: 'progress', bytes }
    }
  }

  /** @returns what the client lacks of the pieces; `undefined` if it has got other ones */
  #unsentOf(call: Call<Source, Failure>, pieces: readonly Piece[]): Buffer | undefined {
    const { from } = call
    const advance = (identity: Buffer): void => {
      const { bytes, checksum } = call.position
      call.position = { bytes: bytes + identity.length, checksum: this.#options.seeks ? 0 : crc32(identity, checksum) }
    }
    const unsent: Buffer[] = []
    for (const { bytes, identity } of pieces) {
      const repeatedBytes = Math.min(Math.max(from.bytes - call.position.bytes, 0), identity.length)
      if (repeatedBytes > 0) {
        advance(identity.subarray(0, repeatedBytes))
        if (call.position.bytes === from.bytes && call.position.checksum !== from.checksum) return undefined
        if (repeatedBytes === identity.length) continue
        if (identity !== bytes) return undefined
      }
      advance(identity.subarray(repeatedBytes))
      unsent.push(bytes.subarray(repeatedBytes))
    }
    return unsent.length === 1 ? unsent[0] : Buffer.concat(unsent)
  }

  #goOnWith(source: Source): void {
    for (const [other, call] of this.#calls) {
      if (other !== source) this.#end(other)
      else {
        call.next = undefined
        this.#position = call.position
      }
    }
    this.current = source
  }

  #end(source: Source): void {
    this.#calls.get(source)?.ended.abort(notNeeded)
    this.#calls.delete(source)
  }
}
