/**
 * A read that holders answer in place of this peer's Kubo. If the one that answers fails or falls silent, the others are asked in turn, and
 * then this peer's Kubo, each from the position that the client has reached. A silent one is not given up, because it may only be slow:
 * the first that has something new for the client goes on, and the other calls are ended.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { streamErrorOf } from '../../../src/kubo/kubo-error.ts'
import type { HttpCall, ResponseHead } from '../../../src/runtime/http-call.ts'
import type { PeerId } from '../../../src/types.ts'
import { ContinuedRead } from '../../http/continued-read.ts'
import { deadlineExceeded } from '../commands/call.ts'
import { CommandAnswer } from '../commands/command-answer.ts'
import { beginResponse } from '../failover/member-relay.ts'
import type { Exchange } from '../http/exchange.ts'
import { endToEndHeaders, type Header } from '../http/head.ts'
import { changedQuery, splitTarget } from '../http/target.ts'
import type { ContentRead } from './content-read.ts'
import type { ReadTimeout } from './read-timeout.ts'
import { TarPieces } from './tar-pieces.ts'

export const ownKubo = 'own Kubo'
export type Source = PeerId | typeof ownKubo

interface HolderReadParts {
  /** Rejects, or returns `undefined`, if the source does not take the call. */
  readonly ask: (source: Source, target: string, signal: AbortSignal) => Promise<HttpCall | undefined>
  /** The holders that can answer now. Never rejects. */
  readonly findHolders: (signal: AbortSignal) => Promise<readonly PeerId[]>
}

interface HolderReadOptions {
  readonly holders: readonly PeerId[]
  readonly target: string
  readonly read: Pick<ContentRead, 'continuation'>
  readonly timeout: ReadTimeout
  readonly cors: readonly Header[]
}

/** An error that Kubo has reported: by its status and its body, or after status 200 in a trailer. */
interface KuboFailure {
  readonly kind: 'error'
  readonly head: ResponseHead
  readonly body: Buffer
  /** Names and values alternate. */
  readonly trailers: readonly string[]
}

/** The state of one wait for progress. */
interface Round {
  readonly beganMs: number
  /** The sources that are yet to be asked. */
  waiting: Source[]
  /** Those that would give the same useless answer again. */
  readonly exhausted: Set<Source>
  searchesLeft: number
  /** The last error of a holder. */
  failure: KuboFailure | undefined
}

/** `undefined`: no source takes the call, or the client has left. */
type Outcome = { readonly kind: 'progress'; readonly bytes: Buffer } | KuboFailure | { readonly kind: 'timeout' } | undefined

/** A holder whose Kubo has just restarted is unknown or refuses for a moment, so a download without any source looks for one this often. */
const search = { times: 10, pauseMs: 500 } as const
/**
 * After this silence a read is given up if only this Kubo is left after a holder's error, or if no other Kubo can continue the answer.
 * Bitswap may ask for a block again only after half a minute, and compressing gigabytes of zeros gives no output for long.
 */
const lastSourceMs = 120_000
const errorBytesMax = 1 << 20

export class HolderRead {
  readonly #parts: HolderReadParts
  readonly #options: HolderReadOptions
  readonly #read: ContinuedRead<Source, KuboFailure>
  /** The head of the latest answer of each source. */
  readonly #heads = new Map<Source | undefined, ResponseHead>()
  #holders: readonly PeerId[]

  constructor(parts: HolderReadParts, options: HolderReadOptions) {
    this.#parts = parts
    this.#options = options
    this.#holders = options.holders
    const { continuation } = options.read
    const newSplitter = continuation === 'entries' ? () => new TarPieces() : undefined
    this.#read = new ContinuedRead({ seeks: continuation === 'offset', newSplitter })
  }

  /** Writes the client's response. @returns `false` if no holder takes the call. Nothing is written then */
  async serve(exchange: Pick<Exchange, 'response' | 'signal'>): Promise<boolean> {
    using read = this.#read
    // This also ends the waits for the calls when the client leaves.
    exchange.signal.addEventListener('abort', () => read[Symbol.dispose](), { once: true })
    const first = await this.#nextOutcome(exchange.signal)
    if (first !== undefined) await this.#respond(first, exchange)
    return first !== undefined
  }

  async #respond(first: NonNullable<Outcome>, { response, signal }: Pick<Exchange, 'response' | 'signal'>): Promise<void> {
    const { cors, timeout } = this.#options
    const head = first.kind === 'error' ? first.head : this.#heads.get(this.#read.current)
    if (head === undefined)
      return new CommandAnswer(response, { format: 'json', isStream: false, headers: cors }).fail(new Error(deadlineExceeded))
    beginResponse(response, head, cors)
    if (first.kind === 'error') response.write(first.body)
    let outcome: Outcome = first
    while (outcome?.kind === 'progress' && outcome.bytes.length > 0) {
      if (!response.forward(outcome.bytes)) await response.drained()
      outcome = await this.#nextOutcome(signal)
    }
    if (outcome?.kind === 'progress') response.end()
    else if (outcome?.kind === 'error' && outcome.head.status === head.status) response.end(endToEndHeaders(outcome.trailers))
    else if (outcome !== undefined && timeout.isOver) response.end([['X-Stream-Error', deadlineExceeded]])
    else response.abort()
  }

  /** Waits until a source has something new for the client, or none can be expected to. */
  async #nextOutcome(signal: AbortSignal): Promise<Outcome> {
    const { timeout } = this.#options
    const [beganMs, waiting] = [performance.now(), this.#sourcesInOrder()]
    const round: Round = { beganMs, waiting, exhausted: new Set(), searchesLeft: search.times, failure: undefined }
    while (!signal.aborted) {
      const [source, step] = (await this.#read.next(activeAtMs => timeout.silentAtMs(activeAtMs))) ?? []
      if (source !== undefined && step !== undefined) {
        if (step.kind === 'progress') return step
        if (step.kind === 'failed' && this.#isFinal(step.failure, source, round)) return step.failure
        if (step.kind === 'failed') round.failure = step.failure
        if (step.kind !== 'broken') round.exhausted.add(source)
      }
      if (timeout.isOver) return round.failure ?? { kind: 'timeout' }
      if (!(await this.#askAnother(round, { isSilent: step === undefined, signal }))) return round.failure
    }
    return undefined
  }

  /**
   * The error of a holder may be that of its copy. It stands if a second holder gives the same for the request as a whole, as for a path
   * that does not exist. The error of this Kubo is what the client would have got without holders.
   */
  #isFinal({ body, trailers }: KuboFailure, source: Source, { failure }: Round): boolean {
    const isSame = failure?.body.equals(body) === true && streamErrorOf(failure.trailers) === streamErrorOf(trailers)
    const isConfirmed = this.#read.current === undefined && isSame
    return isConfirmed || source === ownKubo || this.#options.timeout.isOver
  }

  /** @returns whether waiting can still bring an answer */
  async #askAnother(round: Round, { isSilent, signal }: { readonly isSilent: boolean; readonly signal: AbortSignal }): Promise<boolean> {
    const { asked } = this.#read
    const takeNext = (): Source | undefined => {
      round.waiting = round.waiting.filter(source => !asked.includes(source) && !round.exhausted.has(source))
      return round.waiting.shift()
    }
    const isIdle = asked.length === 0
    const hasBegun = this.#read.current !== undefined
    let next = takeNext()
    if (next === undefined && (isSilent || isIdle)) {
      const mayStillAnswer = !isIdle && performance.now() - Math.max(round.beganMs, this.#read.activeAtMs) < lastSourceMs
      if (!this.#mayChangeSource) return mayStillAnswer
      // This Kubo would wait for ever for a block that no node has, and a holder has said why.
      const isHolderAsked = asked.some(source => source !== ownKubo)
      if (round.failure !== undefined && !isHolderAsked && !mayStillAnswer) return false
      if (isIdle && (!hasBegun || round.searchesLeft-- === 0)) return false
      if (isIdle) await sleep(search.pauseMs)
      // A download may last for hours, so the holders at its start may no longer be the right ones.
      this.#holders = await this.#parts.findHolders(signal)
      round.waiting = this.#sourcesInOrder()
      next = takeNext()
    }
    // If nothing has come and nothing is awaited, the read passes to this Kubo in the plain way.
    if (next === ownKubo && isIdle && !hasBegun && round.failure === undefined) return false
    if (next !== undefined && !signal.aborted) this.#ask(next)
    return true
  }

  get #mayChangeSource(): boolean {
    return this.#read.current === undefined || this.#options.read.continuation !== 'none'
  }

  /** The holder that has made the last progress may only have lost its connection, so it gets another chance after the others. */
  #sourcesInOrder(): Source[] {
    if (!this.#mayChangeSource) return []
    const isCurrent = (holder: PeerId): boolean => holder === this.#read.current
    return [...this.#holders.filter(holder => !isCurrent(holder)), ...this.#holders.filter(isCurrent), ownKubo]
  }

  #ask(source: Source): void {
    this.#read.ask(source, (sentBytes, signal) => this.#answerOf(source, sentBytes, signal))
  }

  async *#answerOf(source: Source, sentBytes: number, signal: AbortSignal): AsyncGenerator<Buffer, KuboFailure | undefined, undefined> {
    const { target, read, timeout } = this.#options
    const rest = read.continuation === 'offset' && sentBytes > 0 ? withOffset(target, sentBytes) : target
    const answer = await this.#parts.ask(source, timeout.appliedTo(rest), signal)
    if (answer === undefined) throw new Error('the source has not taken the call')
    const head = await answer.head()
    if (head.status !== 200) return { kind: 'error', head, body: await answer.bytes(errorBytesMax), trailers: [] }
    this.#heads.set(source, head)
    yield* answer.content()
    const { trailers } = answer
    return streamErrorOf(trailers) === undefined ? undefined : { kind: 'error', head, body: Buffer.alloc(0), trailers }
  }
}

function withOffset(target: string, bytes: number): string {
  const { path, query } = splitTarget(target)
  return `${path}?${changedQuery(query, [], [['offset', String(bytes)]])}`
}
