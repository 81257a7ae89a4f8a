/**
 * Sends calls to Kubo's RPC API, reads the answers, and turns every failure into one error of the cluster. If Kubo fails after an answer has
 * begun, it reports the error in a trailer, which is read here.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */
import { randomBytes } from 'node:crypto'
import type { Dispatcher } from 'undici'
import { z } from 'zod'
import { ClusterError, isFault, messageOf } from '../../src/errors.ts'
import { Agent } from '../../src/runtime/http-agent.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { kuboAddress } from '../../src/text/address.ts'
import { callKubo, type KuboAnswer, type KuboCall, StoodStill } from './kubo-call.ts'
import { lines } from './lines.ts'

export interface KuboRpcSettings {
  /** Address of Kubo's RPC API: a multiaddress or a URL. */
  readonly api: string
  /** The `Authorization` header, for a Kubo with `API.Authorizations`. */
  readonly authorization?: string | null
}

type Call = Omit<KuboCall, 'origin' | 'headers'>

interface Patient {
  /** A proxy that has no patience for this call does not mean that Kubo is gone. */
  readonly mayTakeLong?: boolean
}

const errorBytesMax = 64 << 10
const failure = z.object({ Message: z.string(), Code: z.number().optional() })

export class KuboRpc implements AsyncDisposable {
  readonly #api: string
  readonly #agent: Agent
  readonly #origin: string
  readonly #headers: Readonly<Record<string, string>>

  constructor({ api, authorization }: KuboRpcSettings) {
    const { origin, socketPath } = kuboAddress(api)
    this.#api = api
    this.#origin = origin
    this.#headers = { 'content-length': '0', ...(authorization && { authorization }) }
    this.#agent = new Agent({
      // Enough for one connection for each pin that waits for blocks, and some for short calls.
      connections: 512,
      // Longer than between the calls of a peer at rest, which would otherwise connect for each. Proxies mostly wait a minute.
      keepAliveTimeout: 40_000,
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: { timeout: 5_000, ...(socketPath ? { socketPath } : {}) }
    })
  }

  /**
   * @returns also an answer with an error of Kubo
   * @throws ClusterError `kubo_unreachable`, or `timeout`. See {@link hasStalled}
   */
  async answer(call: Call, { mayTakeLong = false }: Patient = {}): Promise<KuboAnswer> {
    try {
      const answer = await callKubo(this.#agent, { ...call, origin: this.#origin, headers: this.#headers })
      if (isFromProxy(answer.status) && !(mayTakeLong && answer.status === 504)) throw this.#gone(answer.status)
      return answer
    } catch (error) {
      throw error instanceof StoodStill ? this.#silence(call.idleMs, error) : this.#explain(error, call.signal)
    }
  }

  /** @returns the text of the answer. Empty if it was read line by line @throws ClusterError `kubo_error` and those of {@link answer} */
  async call(call: Call, options?: Patient): Promise<string> {
    const { status, text, lateError } = await this.answer(call, options)
    if (status !== 200) throw kuboError(status, text)
    if (lateError) throw kuboError(status, lateError)
    return text
  }

  /** Makes a call with a short answer in JSON. */
  async json<T>(path: string, shape: z.ZodType<T>, { signal }: Abortable): Promise<T> {
    return this.parse(await this.call({ path, signal }), shape)
  }

  /** @throws ClusterError `kubo_error` if the text does not have this shape */
  parse<T>(text: string, shape: z.ZodType<T>): T {
    try {
      return shape.parse(JSON.parse(text))
    } catch (error) {
      throw this.#explain(error, undefined)
    }
  }

  /**
   * Makes a call with bytes: an answer of at most `bytesMax`, and a file if there is one to send.
   * @throws ClusterError `kubo_error`, also for a longer answer; those of {@link answer}
   */
  async bytes(
    path: string,
    { file, bytesMax, signal }: { readonly file?: readonly Uint8Array[]; readonly bytesMax: number } & Abortable
  ): Promise<Uint8Array> {
    let answer: Dispatcher.ResponseData | undefined
    try {
      const { headers, body } = file === undefined ? { headers: this.#headers, body: null } : formWith(file, this.#headers)
      const request = { origin: this.#origin, path: `/api/v0/${path}`, method: 'POST', headers, body } as const
      answer = await this.#agent.request({ ...request, ...(signal && { signal }) })
      const chunks: Uint8Array[] = []
      let length = 0
      // Errors have any length.
      const limit = answer.statusCode === 200 ? bytesMax : Math.max(bytesMax, errorBytesMax)
      for await (const chunk of answer.body as AsyncIterable<Uint8Array>) {
        length += chunk.length
        if (length > limit) throw brokenOff(`Kubo sent more than ${limit} bytes`)
        chunks.push(chunk)
      }
      const read = Buffer.concat(chunks)
      if (isFromProxy(answer.statusCode)) throw this.#gone(answer.statusCode)
      const late = (answer.trailers as Record<string, string>)['x-stream-error']
      if (answer.statusCode !== 200 || late) throw kuboError(answer.statusCode, late || read.toString())
      return read
    } catch (error) {
      throw this.#explain(error, signal)
    } finally {
      answer?.body.destroy()
    }
  }

  /** Makes a call whose answer has one JSON document on each line. @param options.idleMs time limit for the next line */
  async *stream<T>(path: string, shape: z.ZodType<T>, { signal, idleMs }: Abortable & { readonly idleMs?: number }): AsyncIterable<T> {
    using idle = idleMs === undefined ? undefined : new Idle(idleMs, signal)
    const stop = idle?.signal ?? signal
    let answer: Dispatcher.ResponseData | undefined
    try {
      const request = { origin: this.#origin, path: `/api/v0/${path}`, method: 'POST', headers: this.#headers } as const
      answer = await this.#agent.request({ ...request, ...(stop && { signal: stop }) })
      const { statusCode, body, trailers } = answer
      if (statusCode !== 200) {
        const text = await body.text()
        throw isFromProxy(statusCode) ? this.#gone(statusCode) : kuboError(statusCode, text)
      }
      for await (const line of lines(body)) {
        idle?.touch()
        yield shape.parse(line)
        // Do not count the time that the reader has taken.
        idle?.touch()
      }
      const late = (trailers as Record<string, string>)['x-stream-error']
      if (late) throw kuboError(statusCode, late)
    } catch (error) {
      throw idle?.isOver ? this.#silence(idleMs, error) : this.#explain(error, signal)
    } finally {
      // If the reader stops early, Kubo notices the closed connection and stops too.
      answer?.body.destroy()
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy()
  }

  #gone(status: number): ClusterError {
    const reason = `a proxy in front of it answers with status ${status}`
    return new ClusterError({ code: 'kubo_unreachable' }, `Kubo does not answer at ${this.#api}: ${reason}`)
  }

  /** The error if Kubo accepts connections but does not answer. */
  #silence(ms?: number, cause?: unknown): ClusterError {
    const time = ms === undefined ? 'in time' : `for ${Math.round(ms / 1_000)} s`
    return new ClusterError({ code: 'timeout' }, `Kubo at ${this.#api} did not answer ${time}`, { cause })
  }

  #explain(error: unknown, signal: AbortSignal | undefined): unknown {
    if (error instanceof ClusterError) return error
    if (signal?.aborted) {
      const isDeadline = signal.reason instanceof DOMException && signal.reason.name === 'TimeoutError'
      return isDeadline ? this.#silence() : signal.reason
    }
    if (error instanceof SyntaxError || error instanceof z.ZodError)
      return brokenOff(`what answers at ${this.#api} is not Kubo: its answer cannot be read`)
    return new ClusterError({ code: 'kubo_unreachable' }, `Kubo does not answer at ${this.#api}: ${messageOf(error)}`, { cause: error })
  }
}

/** A form with one file, as Kubo reads it. */
function formWith(file: readonly Uint8Array[], headers: Readonly<Record<string, string>>) {
  const boundary = `flotilla${randomBytes(12).toString('hex')}`
  const head = `--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="file"\r\nContent-Type: application/octet-stream\r\n\r\n`
  const body = Buffer.concat([Buffer.from(head), ...file, Buffer.from(`\r\n--${boundary}--\r\n`)])
  return {
    headers: { ...headers, 'content-type': `multipart/form-data; boundary=${boundary}`, 'content-length': String(body.length) },
    body
  }
}

/** Whether a call was given up because it made no progress for its `idleMs`. */
export function hasStalled(error: unknown): boolean {
  return isFault(error, 'timeout') && error.cause instanceof StoodStill
}

/** The error of an answer that is not what Kubo should have sent. */
export function brokenOff(message: string): ClusterError {
  return new ClusterError({ code: 'kubo_error', status: 200, kuboCode: 0 }, message)
}

/** An error with the message of Kubo, which clients rely on. */
export function kuboError(status: number, text: string): ClusterError {
  let message = text.trim()
  let kuboCode = 0
  let isOfCommand = status === 200
  try {
    const parsed = failure.parse(JSON.parse(text))
    message = parsed.Message
    kuboCode = parsed.Code ?? 0
    isOfCommand ||= status === 500
  } catch {
    // If Kubo refuses a call before running the command, the answer is plain text.
  }
  const error = new ClusterError({ code: 'kubo_error', status, kuboCode }, message || `Kubo answered with status ${status}`)
  if (isOfCommand) commandFailures.add(error)
  return error
}

/** Kept beside the errors, because their faults are part of the API. */
const commandFailures = new WeakSet<Error>()

/** Whether Kubo ran the command, and it failed. Not so if Kubo refused the call, or something in front of it answered. */
export function hasCommandFailed(error: Error): boolean {
  return commandFailures.has(error)
}

/** Kubo itself never answers so. A proxy in front of it does if Kubo is gone, starts, or takes too long. */
const isFromProxy = (status: number) => status === 502 || status === 503 || status === 504

/** Aborts a call after some time without `touch`. */
class Idle implements Disposable {
  readonly #abort = new AbortController()
  readonly #timer: NodeJS.Timeout
  readonly signal: AbortSignal

  constructor(ms: number, signal: AbortSignal | undefined) {
    this.signal = signal ? AbortSignal.any([signal, this.#abort.signal]) : this.#abort.signal
    this.#timer = setTimeout(() => this.#abort.abort(new Error('idle')), ms)
    this.#timer.unref()
  }

  get isOver(): boolean {
    return this.#abort.signal.aborted
  }

  touch(): void {
    this.#timer.refresh()
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer)
  }
}
