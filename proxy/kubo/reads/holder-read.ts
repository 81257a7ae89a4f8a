/** A read that holders answer in place of this peer's Kubo. If one fails in the middle of a download, the next continues at the same byte. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { PeerId } from '../../../src/types.ts'
import { beginResponse, endResponse } from '../failover/member-relay.ts'
import type { MemberResponse } from '../failover/member-response.ts'
import type { Exchange, Serve } from '../http/connection.ts'
import type { ResponseHead } from '../http/response-parser.ts'
import type { Header, ResponseWriter } from '../http/response-writer.ts'
import { readQuery, requestPathOf, splitTarget } from '../http/target.ts'

/** @returns `undefined` if the holder does not take the call */
export type Ask = (
  holder: PeerId,
  target: string,
  limits: { silenceMs: number | undefined; signal: AbortSignal }
) => Promise<MemberResponse | undefined>

interface HolderReadParts {
  readonly ask: Ask
  /** The holders that can answer now. Never rejects. */
  readonly findHolders: (signal: AbortSignal) => Promise<readonly PeerId[]>
}

interface Attempt {
  readonly holder: PeerId
  readonly answer: MemberResponse
  readonly head: ResponseHead
  /** The position in the download at which the answer begins. */
  readonly startBytes: number
}

/** A holder that sends nothing for this time is given up, if there is another. Its Kubo may be frozen, or wait for a bad block. */
const silenceMs = 5_000
/** Ends a download whose holders keep failing after a few bytes. */
const resumesMax = 16
/** A holder whose Kubo has just restarted is unknown or refuses for a moment, so a download looks for one this often before it breaks off. */
const search = { times: 10, pauseMs: 500 } as const
/** Kubo dates the entries of a TAR archive with the current time, so two archives differ in these bytes of each header. */
const tarTime = { recordBytes: 512, from: 136, to: 156 } as const

export class HolderRead {
  readonly #parts: HolderReadParts
  readonly #target: string
  readonly #query: ReadonlyMap<string, readonly string[]>
  readonly #waiting: PeerId[]
  /** An error of Kubo may be that of one copy, so one more holder is asked. That would double a client's `timeout`. */
  #mayRetryError: boolean
  #askedCount = 0
  #sentBytes = 0
  /** The last piece that the client has got. */
  #tail: Buffer = Buffer.alloc(0)

  constructor(parts: HolderReadParts, { holders, target }: { readonly holders: readonly PeerId[]; readonly target: string }) {
    this.#parts = parts
    this.#target = target
    this.#query = readQuery(splitTarget(target).query)
    this.#waiting = [...holders]
    this.#mayRetryError = !this.#query.has('timeout')
  }

  /** @returns what writes the client's response; `undefined` if no holder takes the call */
  async begin(cors: readonly Header[], signal: AbortSignal): Promise<Serve | undefined> {
    const first = await this.#askNext(signal)
    return first && (exchange => this.#serve(first, cors, exchange))
  }

  async #serve(first: Attempt, cors: readonly Header[], { response, signal }: Exchange): Promise<void> {
    beginResponse(response, first.head, cors)
    // Only bytes are continued: a stream of values may come in another order from another Kubo.
    let resumesLeft = /^x-stream-output:/im.test(first.head.text) ? resumesMax : 0
    for (let attempt: Attempt | undefined = first; attempt !== undefined; attempt = await this.#resume(signal)) {
      using _answer = attempt.answer
      const sentBefore = this.#sentBytes
      const hasOther = resumesLeft > 0 && this.#waiting.length > 0
      if (attempt.head.status === first.head.status && (await this.#passOn(attempt, response, hasOther).catch(() => false))) return
      if (resumesLeft-- === 0) break
      // A holder that has made progress may only have lost this connection, so it gets another chance after the others.
      if (this.#sentBytes > sentBefore) this.#waiting.push(attempt.holder)
    }
    response.abort()
  }

  /** The holders that were known at the start come first, but a download may last for hours. */
  async #resume(signal: AbortSignal): Promise<Attempt | undefined> {
    let attempt = await this.#askNext(signal)
    for (let searches = 0; attempt === undefined && searches < search.times && !signal.aborted; searches++) {
      await sleep(search.pauseMs)
      this.#waiting.push(...(await this.#parts.findHolders(signal)))
      attempt = await this.#askNext(signal)
    }
    return attempt
  }

  async #askNext(signal: AbortSignal): Promise<Attempt | undefined> {
    const startBytes = this.#canSeek ? this.#sentBytes : 0
    const target = startBytes > 0 ? `${this.#target}&offset=${startBytes}` : this.#target
    for (let holder = this.#waiting.shift(); holder !== undefined && !signal.aborted; holder = this.#waiting.shift()) {
      // A large list may take long at any holder, so only the first is given up for that.
      const mayGiveUp = this.#askedCount++ === 0 && this.#waiting.length > 0
      const answer = await this.#parts.ask(holder, target, { silenceMs: mayGiveUp ? silenceMs : undefined, signal })
      if (answer === undefined) continue
      const head = await answer.head()
      if (head.status !== 500 || !this.#retriesError()) return { holder, answer, head, startBytes }
      answer[Symbol.dispose]()
    }
    return undefined
  }

  /** @returns whether the client's response has ended */
  async #passOn({ answer, startBytes }: Attempt, response: ResponseWriter, hasOther: boolean): Promise<boolean> {
    let position = startBytes
    for await (const bytes of answer.content(hasOther ? silenceMs : undefined)) {
      if (!this.#repeatsTail(bytes, position)) return false
      const unsent = bytes.subarray(this.#sentBytes - position)
      position += bytes.length
      if (unsent.length === 0) continue
      this.#sentBytes = position
      this.#tail = unsent
      if (!response.writeBytes(unsent)) await response.drained()
    }
    const hasFailed = /^x-stream-error: *\S/im.test(answer.trailers)
    if (position < this.#sentBytes || (hasFailed && hasOther && this.#retriesError())) return false
    endResponse(response, answer.trailers)
    return true
  }

  #retriesError(): boolean {
    const retries = this.#mayRetryError && this.#waiting.length > 0
    this.#mayRetryError = false
    return retries
  }

  /** Other downloads are read from their beginning again. */
  get #canSeek(): boolean {
    const hasRange = ['offset', 'o', 'length', 'l'].some(option => this.#query.has(option))
    return requestPathOf(this.#target) === '/api/v0/cat' && this.#query.get('arg')?.length === 1 && !hasRange
  }

  /** Another version of Kubo might lay out an archive in another way, and the client must not get parts of both. */
  #repeatsTail(bytes: Buffer, position: number): boolean {
    const tailStart = this.#sentBytes - this.#tail.length
    for (let at = Math.max(position, tailStart); at < Math.min(position + bytes.length, this.#sentBytes); at++) {
      const inRecord = at % tarTime.recordBytes
      const mayDiffer = inRecord >= tarTime.from && inRecord < tarTime.to
      if (!mayDiffer && bytes[at - position] !== this.#tail[at - tailStart]) return false
    }
    return true
  }
}
