/**
 * A read that holders answer in place of this peer's Kubo. If the one that answers fails or falls silent, the others are asked in turn, and
 * then this peer's Kubo, each from the position that the client has reached. A silent one is not given up, because it may only be slow:
 * the first that has something new for the client goes on, and the other calls are ended.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { HttpCall } from '../../../src/runtime/http-call.ts'
import type { PeerId } from '../../../src/types.ts'
import { deadlineExceeded } from '../commands/call.ts'
import { CommandAnswer } from '../commands/command-answer.ts'
import { beginResponse } from '../failover/member-relay.ts'
import type { Exchange } from '../http/exchange.ts'
import { endToEndHeaders, type Header, streamErrorOf } from '../http/head.ts'
import { changedQuery, splitTarget } from '../http/target.ts'
import type { ContentRead } from './content-read.ts'
import { beginning, type KuboFailure, type Progress, ReadAttempt, type Step } from './read-attempt.ts'
import type { ReadTimeout } from './read-timeout.ts'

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

/** A call to a source, with the step that it is working on. */
interface Call {
  readonly attempt: ReadAttempt
  next: Promise<readonly [Source, Step]> | undefined
}

/** The state of one wait for progress. */
interface Round {
  /** The sources that are yet to be asked. */
  waiting: Source[]
  /** Those that would give the same useless answer again. */
  readonly exhausted: Set<Source>
  searchesLeft: number
  /** The last error of a holder. */
  failure: KuboFailure | undefined
}

/** `undefined`: no source takes the call, or the client has left. */
type Outcome = Progress | KuboFailure | { readonly kind: 'timeout' } | undefined

/** A holder whose Kubo has just restarted is unknown or refuses for a moment, so a download without any source looks for one this often. */
const search = { times: 10, pauseMs: 500 } as const
/**
 * After this silence a read is given up if only this Kubo is left after a holder's error, or if no other Kubo can continue the answer.
 * Bitswap may ask for a block again only after half a minute, and compressing gigabytes of zeros gives no output for long.
 */
const lastSourceMs = 120_000

export class HolderRead {
  readonly #parts: HolderReadParts
  readonly #options: HolderReadOptions
  readonly #calls = new Map<Source, Call>()
  #holders: readonly PeerId[]
  /** The source of the last progress. */
  #current: Source | undefined
  #position = beginning
  /** When a source has last sent something, or was asked. */
  #activeAtMs = 0

  constructor(parts: HolderReadParts, options: HolderReadOptions) {
    this.#parts = parts
    this.#options = options
    this.#holders = options.holders
  }

  /** Writes the client's response. @returns `false` if no holder takes the call. Nothing is written then */
  async serve(exchange: Pick<Exchange, 'response' | 'signal'>): Promise<boolean> {
    // This also ends the waits for the calls when the client leaves.
    exchange.signal.addEventListener('abort', () => this.#endCalls(), { once: true })
    try {
      const first = await this.#nextOutcome(exchange.signal)
      if (first !== undefined) await this.#respond(first, exchange)
      return first !== undefined
    } finally {
      this.#endCalls()
    }
  }

  async #respond(first: NonNullable<Outcome>, { response, signal }: Pick<Exchange, 'response' | 'signal'>): Promise<void> {
    const { cors, timeout } = this.#options
    if (first.kind === 'timeout')
      return new CommandAnswer(response, { format: 'json', isStream: false, headers: cors }).fail(new Error(deadlineExceeded))
    beginResponse(response, first.head, cors)
    if (first.kind === 'error') response.write(first.body)
    let outcome: Outcome = first
    while (outcome?.kind === 'progress' && outcome.bytes.length > 0) {
      if (!response.forward(outcome.bytes)) await response.drained()
      outcome = await this.#nextOutcome(signal)
    }
    if (outcome?.kind === 'progress') response.end()
    else if (outcome?.kind === 'error' && outcome.head.status === first.head.status) response.end(endToEndHeaders(outcome.trailers))
    else if (outcome !== undefined && timeout.isOver) response.end([['X-Stream-Error', deadlineExceeded]])
    else response.abort()
  }

  /** Waits until a source has something new for the client, or none can be expected to. */
  async #nextOutcome(signal: AbortSignal): Promise<Outcome> {
    const round: Round = { waiting: this.#sourcesInOrder(), exhausted: new Set(), searchesLeft: search.times, failure: undefined }
    this.#activeAtMs = performance.now()
    while (!signal.aborted) {
      const [source, step] = (await this.#firstStep()) ?? []
      if (source !== undefined && step !== undefined) {
        if (step.kind === 'progress') return this.#goOnWith(source, step)
        this.#endCall(source)
        if (step.kind === 'error' && this.#isFinal(step, source, round)) return step
        if (step.kind === 'error') round.failure = step
        if (step.kind !== 'broken') round.exhausted.add(source)
      }
      if (this.#options.timeout.isOver) return round.failure ?? { kind: 'timeout' }
      if (!(await this.#askAnother(round, { isSilent: step === undefined, signal }))) return round.failure
    }
    return undefined
  }

  /** @returns `undefined` if no call is open, or all have become silent */
  async #firstStep(): Promise<readonly [Source, Step] | undefined> {
    const steps = [...this.#calls].map(([source, call]) => (call.next ??= call.attempt.next().then(step => [source, step] as const)))
    const beganMs = performance.now()
    const leftMs = (): number => this.#options.timeout.silentAtMs(Math.max(beganMs, this.#activeAtMs)) - performance.now()
    while (steps.length > 0 && leftMs() > 0) {
      const silence = Promise.withResolvers<undefined>()
      const timer = setTimeout(() => silence.resolve(undefined), Math.ceil(leftMs()))
      const first = await Promise.race([...steps, silence.promise])
      clearTimeout(timer)
      if (first !== undefined) return first
    }
    return undefined
  }

  #goOnWith(source: Source, progress: Progress): Progress {
    for (const other of this.#calls.keys()) if (other !== source) this.#endCall(other)
    for (const call of this.#calls.values()) {
      call.next = undefined
      this.#position = call.attempt.position
    }
    this.#current = source
    return progress
  }

  /**
   * The error of a holder may be that of its copy. It stands if a second holder gives the same for the request as a whole, as for a path
   * that does not exist. The error of this Kubo is what the client would have got without holders.
   */
  #isFinal({ body, trailers }: KuboFailure, source: Source, { failure }: Round): boolean {
    const isSame = failure?.body.equals(body) === true && streamErrorOf(failure.trailers) === streamErrorOf(trailers)
    const isConfirmed = this.#current === undefined && isSame
    return isConfirmed || source === ownKubo || this.#options.timeout.isOver
  }

  /** @returns whether waiting can still bring an answer */
  async #askAnother(round: Round, { isSilent, signal }: { readonly isSilent: boolean; readonly signal: AbortSignal }): Promise<boolean> {
    const takeNext = (): Source | undefined => {
      round.waiting = round.waiting.filter(source => !this.#calls.has(source) && !round.exhausted.has(source))
      return round.waiting.shift()
    }
    const isIdle = this.#calls.size === 0
    const hasBegun = this.#current !== undefined
    let next = takeNext()
    if (next === undefined && (isSilent || isIdle)) {
      const mayStillAnswer = !isIdle && performance.now() - this.#activeAtMs < lastSourceMs
      if (!this.#mayChangeSource) return mayStillAnswer
      // This Kubo would wait for ever for a block that no node has, and a holder has said why.
      const isHolderAsked = [...this.#calls.keys()].some(source => source !== ownKubo)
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
    return this.#current === undefined || this.#options.read.continuation !== 'none'
  }

  /** The holder that has made the last progress may only have lost its connection, so it gets another chance after the others. */
  #sourcesInOrder(): Source[] {
    if (!this.#mayChangeSource) return []
    const isCurrent = (holder: PeerId): boolean => holder === this.#current
    return [...this.#holders.filter(holder => !isCurrent(holder)), ...this.#holders.filter(isCurrent), ownKubo]
  }

  #ask(source: Source): void {
    const { target, read, timeout } = this.#options
    const from = this.#position
    const seeks = read.continuation === 'offset'
    const ownTarget = timeout.appliedTo(seeks && from.bytes > 0 ? withOffset(target, from.bytes) : target)
    const onActivity = (): void => void (this.#activeAtMs = performance.now())
    const ask = (signal: AbortSignal): Promise<HttpCall | undefined> => this.#parts.ask(source, ownTarget, signal)
    this.#calls.set(source, {
      attempt: new ReadAttempt({ ask, from, seeks, isTar: read.continuation === 'entries', onActivity }),
      next: undefined
    })
    onActivity()
  }

  #endCall(source: Source): void {
    this.#calls.get(source)?.attempt[Symbol.dispose]()
    this.#calls.delete(source)
  }

  #endCalls(): void {
    for (const source of this.#calls.keys()) this.#endCall(source)
  }
}

function withOffset(target: string, bytes: number): string {
  const { path, query } = splitTarget(target)
  return `${path}?${changedQuery(query, [], [['offset', String(bytes)]])}`
}
