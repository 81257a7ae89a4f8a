/**
 * HTTP calls to Kubo's RPC API. Every failure becomes a `ClusterError`. If a command fails after its response has begun, Kubo reports the
 * error in the trailer `X-Stream-Error`, so every kind of call checks it.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */

import { randomBytes } from 'node:crypto'
import type { Readable } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Dispatcher } from 'undici'
import { z } from 'zod'
import { ClusterError, isFault, messageOf } from '../../src/errors.ts'
import { isFromReverseProxy } from '../../src/kubo/reverse-proxy.ts'
import { Agent, watchedConnector } from '../../src/runtime/http-agent.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { unjoined } from '../../src/runtime/unjoined.ts'
import { kuboAddress } from '../../src/text/address.ts'

export interface TransportSettings {
  /** Address of Kubo's RPC API: a multiaddress or a URL. */
  readonly api: string
  /** The `Authorization` header, for a Kubo with `API.Authorizations`. */
  readonly authorization: string | null
  /** Time limit of calls that need no blocks. */
  readonly requestTimeoutMs: number
}

interface Call extends Abortable {
  /** The path after `/api/v0/`, with its query. One that begins with a slash is outside the RPC API. */
  readonly path: string
  /** Called for each JSON line of a response with status 200. If it throws, the call ends. @returns whether the line shows progress */
  readonly onLine?: (line: unknown) => boolean
  /** Gets the body of a response with status 200, in place of its text. If it throws, the call ends. */
  readonly onBytes?: (chunk: Buffer) => void
  /** The parts of a file to upload. */
  readonly file?: readonly Uint8Array[] | undefined
  /** The call is aborted after this time without progress. */
  readonly idleMs?: number
  /** Called when `idleMs` has passed. If it resolves to `true`, the timer restarts. Must not reject. */
  readonly shouldKeepWaiting?: () => Promise<boolean>
  /** A 504 from a reverse proxy means that this call took too long, not that Kubo is unreachable. */
  readonly mayTakeLong?: boolean
}

interface Response {
  readonly status: number
  /** The whole body. Empty if it was read line by line. */
  readonly text: string
  /** The error in the trailer. Empty if there is none. */
  readonly streamError: string
}

/**
 * Node reads megabytes from a socket before it turns to another, and a consumer that only reads the store never waits. So a stream gives the
 * event loop a turn after this many lines. Otherwise a list of Kubo's pins stops heartbeats for seconds, and the leader is deposed.
 */
const linesPerTurn = 500
/** Upper bounds, in characters, for a body that is read as a whole, and for one line. */
const textMax = 16 << 20
const lineMax = 4 << 20
/** The parts of an upload are joined if they are smaller on average. */
const joinedBytesMax = 64 << 10

export class Transport implements AsyncDisposable {
  readonly #settings: TransportSettings
  readonly #agent: Agent
  readonly #origin: string
  readonly #headers: Readonly<Record<string, string>>

  constructor(settings: TransportSettings) {
    const { api, authorization } = settings
    const { origin, socketPath } = kuboAddress(api)
    this.#settings = settings
    this.#origin = origin
    this.#headers = { 'content-length': '0', ...(authorization && { authorization }) }
    this.#agent = new Agent({
      // Enough for one connection for each pin that waits for blocks, and some for short calls.
      connections: 512,
      // Longer than the interval between the polls of an idle peer, which would otherwise reconnect for each. Proxies mostly allow a minute.
      keepAliveTimeout: 40_000,
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: watchedConnector({ timeout: 5_000, ...(socketPath ? { socketPath } : {}) })
    })
  }

  /**
   * Calls `listener` when the other side ends a connection unannounced, for as long as this transport lives. Kubo does that when it stops,
   * so this reveals a restart between two heartbeats.
   */
  onDisconnect(listener: () => void): void {
    this.#agent.on('disconnect', (_origin, _targets, { code }) => {
      if (code === 'UND_ERR_SOCKET' || code === 'ECONNRESET') listener()
    })
  }

  /**
   * Like {@link call}, but returns Kubo's errors instead of throwing them.
   * @throws ClusterError `kubo_unreachable`, or `timeout` ({@link hasStalled})
   */
  async request(call: Call): Promise<Response> {
    try {
      const response = await this.#dispatch(call)
      if (!(call.mayTakeLong && response.status === 504)) rejectProxyStatus(response.status)
      return response
    } catch (error) {
      throw error instanceof Stalled ? this.#timeout(call.idleMs, error) : this.#translate(error, call.signal)
    }
  }

  /** @returns the body. Empty if it was read line by line @throws {@link KuboError}, and the errors of {@link request} */
  async call(call: Call): Promise<string> {
    const { status, text, streamError } = await this.request(call)
    if (status !== 200) throw new KuboError(status, text)
    if (streamError) throw new KuboError(status, streamError)
    return text
  }

  /** A call with a short JSON response and a time limit. The timer ends with the call, so that it does not wake an idle peer. */
  async json<T>(path: string, schema: z.ZodType<T>, { ms, signal }: { readonly ms?: number } & Abortable): Promise<T> {
    using limit = new AbortScope([signal], { ms: ms ?? this.#settings.requestTimeoutMs })
    return this.parse(await this.call({ path, signal: limit.signal }), schema)
  }

  /** Like {@link json}, but `null` if Kubo answers with an error: it may be configured to allow only some commands. */
  jsonIfAllowed<T>(path: string, schema: z.ZodType<T>, options: { readonly ms?: number } & Abortable): Promise<T | null> {
    return this.json(path, schema, options).catch(error => (isFault(error, 'kubo_error') ? null : Promise.reject(error)))
  }

  /** @throws ClusterError `kubo_error` if the text does not match the schema */
  parse<T>(text: string, schema: z.ZodType<T>): T {
    try {
      return schema.parse(JSON.parse(text))
    } catch (error) {
      throw this.#translate(error, undefined)
    }
  }

  /** A call with a binary response, which may upload a file. @throws like {@link call}, also if the response exceeds `bytesMax` */
  async bytes(
    path: string,
    { file, bytesMax, signal }: { readonly file?: readonly Uint8Array[]; readonly bytesMax: number } & Abortable
  ): Promise<Uint8Array> {
    const chunks: Buffer[] = []
    let length = 0
    const onBytes = (chunk: Buffer): void => {
      length += chunk.length
      if (length > bytesMax) throw new ResponseTooLong(bytesMax)
      chunks.push(chunk)
    }
    await this.call({ path, file, onBytes, signal })
    return Buffer.concat(chunks)
  }

  /** A call with a binary response of any length, and with backpressure. @throws like {@link call} */
  async *chunks(path: string, { signal }: Abortable): AsyncIterable<readonly Uint8Array[]> {
    try {
      yield* this.#read(unjoined, { path, signal })
    } catch (error) {
      throw this.#translate(error, signal)
    }
  }

  /** A call with one JSON document on each line, and with backpressure. @param options.idleMs time limit for the next line */
  async *stream<T>(path: string, schema: z.ZodType<T>, { signal, idleMs }: Abortable & { readonly idleMs?: number }): AsyncIterable<T> {
    using limit = new AbortScope([signal])
    const timer = idleMs === undefined ? undefined : setTimeout(() => limit.abort(this.#timeout(idleMs)), idleMs).unref()
    const lines = new JsonLines()
    let count = 0
    try {
      for await (const chunk of this.#body(path, limit.signal))
        for (const line of lines.push(chunk)) {
          timer?.refresh()
          if (++count % linesPerTurn === 0) await nextTurn()
          yield schema.parse(line)
          // The time that the consumer has taken does not count.
          timer?.refresh()
        }
      for (const line of lines.end()) yield schema.parse(line)
    } catch (error) {
      throw this.#translate(error, limit.signal)
    } finally {
      clearTimeout(timer)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy()
  }

  /** The chunks of a successful response. */
  #body(path: string, signal: AbortSignal | undefined): AsyncIterable<Buffer> {
    return this.#read<Buffer>(body => body, { path, signal })
  }

  async *#read<T>(itemsOf: (body: Readable) => AsyncIterable<T>, { path, signal }: Pick<Call, 'path' | 'signal'>): AsyncIterable<T> {
    const request = { origin: this.#origin, path: `/api/v0/${path}`, method: 'POST', headers: this.#headers } as const
    const { statusCode, body, trailers } = await this.#agent.request({ ...request, ...(signal && { signal }) })
    try {
      if (statusCode !== 200) {
        const text = (await readAtMost(textMax, body)).toString()
        rejectProxyStatus(statusCode)
        throw new KuboError(statusCode, text)
      }
      yield* itemsOf(body)
      const streamError = trailers['x-stream-error']
      if (streamError) throw new KuboError(statusCode, streamError)
    } finally {
      // If the consumer stops early, Kubo notices the closed connection and stops too.
      body.destroy()
    }
  }

  /**
   * Uses undici's dispatcher directly, because streams and combined signals would cost more than the rest of a pin. There is no
   * backpressure, so a long list needs {@link stream}.
   *
   * @throws the signal's reason, `Stalled`, SyntaxError if a line is not JSON, or an error of undici
   */
  #dispatch({ path, file, signal, onLine, onBytes, idleMs, shouldKeepWaiting }: Call): Promise<Response> {
    if (signal?.aborted) return Promise.reject(signal.reason)
    const { promise, resolve, reject } = Promise.withResolvers<Response>()
    const lines = new JsonLines()
    let controller: Dispatcher.DispatchController | undefined
    let status = 0
    let text = ''
    let progressLines = 0
    let isSettled = false
    const cleanUp = () => {
      isSettled = true
      clearTimeout(timer)
      signal?.removeEventListener('abort', onAbort)
    }
    const fail = (reason: unknown) => {
      cleanUp()
      reject(reason)
      controller?.abort(reason instanceof Error ? reason : new Error('aborted'))
    }
    const onAbort = () => fail(signal?.reason)
    const onIdle = async () => {
      const before = progressLines
      const keepsWaiting = await shouldKeepWaiting?.()
      if (isSettled) return
      if (keepsWaiting || progressLines !== before) timer?.refresh()
      else fail(new Stalled('no progress'))
    }
    const timer = idleMs === undefined ? undefined : setTimeout(() => void onIdle(), idleMs).unref()
    signal?.addEventListener('abort', onAbort, { once: true })
    const read = (documents: readonly unknown[]) => {
      for (const document of documents) {
        if (!onLine?.(document)) continue
        progressLines++
        timer?.refresh()
      }
    }
    this.#agent.dispatch(
      {
        origin: this.#origin,
        path: path.startsWith('/') ? path : `/api/v0/${path}`,
        method: 'POST',
        headers: this.#headers,
        ...(file && multipart(file, this.#headers))
      },
      {
        onRequestStart(started) {
          controller = started
          // The call was aborted while it waited for a connection.
          if (signal?.aborted) started.abort(signal.reason)
        },
        onResponseStart(_controller, statusCode) {
          status = statusCode
        },
        onResponseData(_controller, chunk) {
          try {
            if (onLine && status === 200) read(lines.push(chunk))
            else if (onBytes && status === 200) onBytes(chunk)
            else if ((text += lines.decoder.write(chunk)).length > textMax) throw new ResponseTooLong(textMax)
          } catch (error) {
            fail(error)
          }
        },
        onResponseEnd(_controller, trailers) {
          try {
            read(lines.end())
            cleanUp()
            resolve({ status, text, streamError: String(trailers?.['x-stream-error'] ?? '') })
          } catch (error) {
            fail(error)
          }
        },
        onResponseError(_controller, error) {
          cleanUp()
          reject(error)
        }
      }
    )
    return promise
  }

  /** The error if Kubo accepts connections but does not respond. */
  #timeout(ms?: number, cause?: unknown): ClusterError {
    const time = ms === undefined ? 'in time' : `for ${Math.round(ms / 1_000)} s`
    return new ClusterError({ code: 'timeout' }, `Kubo at ${this.#settings.api} did not answer ${time}`, { cause })
  }

  /** Turns whatever a call has thrown into a `ClusterError`, or into the reason of the caller's abort. */
  #translate(error: unknown, signal: AbortSignal | undefined): unknown {
    const { api } = this.#settings
    if (error instanceof ClusterError) return error
    if (signal?.aborted) {
      const isDeadline = signal.reason instanceof DOMException && signal.reason.name === 'TimeoutError'
      return isDeadline ? this.#timeout() : signal.reason
    }
    if (error instanceof SyntaxError || error instanceof z.ZodError)
      return badResponse(`what answers at ${api} is not Kubo: its answer cannot be read`)
    return new ClusterError({ code: 'kubo_unreachable' }, `Kubo does not answer at ${api}: ${messageOf(error)}`, { cause: error })
  }
}

/** An error response, with Kubo's message, which clients rely on. */
export class KuboError extends ClusterError {
  /** Kubo ran the command, and it failed. `false` if Kubo refused the call, or a proxy answered. Not in `fault`, which is part of the API. */
  readonly hasCommandFailed: boolean

  constructor(status: number, text: string) {
    const body = errorBodyOf(text)
    const message = (body?.Message ?? text.trim()) || `Kubo answered with status ${status}`
    super({ code: 'kubo_error', status, kuboCode: body?.Code ?? 0 }, message)
    this.hasCommandFailed = status === 200 || (status === 500 && body !== null)
  }
}

const errorBody = z.object({ Message: z.string(), Code: z.number().optional() })

/** `null` for plain text, which Kubo sends if it refuses a call before running the command. */
function errorBodyOf(text: string): z.infer<typeof errorBody> | null {
  try {
    return errorBody.parse(JSON.parse(text))
  } catch {
    return null
  }
}

/** The error for a response that is incomplete, or not what Kubo should have sent. */
export function badResponse(message: string): ClusterError {
  return new ClusterError({ code: 'kubo_error', status: 200, kuboCode: 0 }, message)
}

export class ResponseTooLong extends ClusterError {
  constructor(bytesMax: number) {
    super({ code: 'kubo_error', status: 200, kuboCode: 0 }, `Kubo sent more than ${bytesMax} bytes`)
  }
}

class Stalled extends Error {}

/** Whether a call was aborted because it made no progress for its `idleMs`. */
export function hasStalled(error: unknown): boolean {
  return isFault(error, 'timeout') && error.cause instanceof Stalled
}

function rejectProxyStatus(status: number): void {
  if (isFromReverseProxy(status)) throw new Error(`a proxy in front of it answers with status ${status}`)
}

async function readAtMost(bytesMax: number, body: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of body) {
    length += chunk.length
    if (length > bytesMax) throw new ResponseTooLong(bytesMax)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

/** Headers and body of a form with one file. */
function multipart(file: readonly Uint8Array[], headers: Readonly<Record<string, string>>) {
  const boundary = `flotilla${randomBytes(12).toString('hex')}`
  const head = `--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="file"\r\nContent-Type: application/octet-stream\r\n\r\n`
  const parts = [Buffer.from(head), ...file, Buffer.from(`\r\n--${boundary}--\r\n`)]
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  return {
    headers: { ...headers, 'content-type': `multipart/form-data; boundary=${boundary}`, 'content-length': String(length) },
    // Each part is a write, so small ones are joined. A copy of large ones would cause full garbage collections.
    body: length < parts.length * joinedBytesMax ? Buffer.concat(parts) : (parts as unknown as Readable) // undici takes any iterable
  }
}

/** Parses newline-delimited JSON that arrives in chunks. Its methods throw SyntaxError. */
class JsonLines {
  readonly decoder = new StringDecoder()
  #rest = ''

  /** @returns the documents that `chunk` completes */
  push(chunk: Buffer): readonly unknown[] {
    const lines = (this.#rest + this.decoder.write(chunk)).split('\n')
    this.#rest = lines.pop() ?? ''
    if (this.#rest.length > lineMax) throw new SyntaxError('a line is too long')
    return lines.filter(line => line !== '').map(line => JSON.parse(line))
  }

  /** @returns the last document, if no line break ended it */
  end(): readonly unknown[] {
    return this.#rest.trim() === '' ? [] : [JSON.parse(this.#rest)]
  }
}
