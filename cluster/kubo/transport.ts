/**
 * Makes the HTTP calls to Kubo's RPC API. Every failure becomes a `ClusterError`. If a command fails after its response has begun, Kubo
 * reports the error in the trailer `X-Stream-Error`, so every kind of call checks it.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */

import { randomBytes } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { z } from 'zod'
import { ClusterError, isFault, messageOf } from '../../src/errors.ts'
import { KuboError, streamErrorOf } from '../../src/kubo/kubo-error.ts'
import { LineSplitter } from '../../src/kubo/lines.ts'
import { isFromReverseProxy } from '../../src/kubo/reverse-proxy.ts'
import { recycled } from '../../src/runtime/chunks.ts'
import { Agent, watchedConnector } from '../../src/runtime/http-agent.ts'
import { HttpCall, type HttpRequest } from '../../src/runtime/http-call.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { kuboAddress } from '../../src/text/address.ts'

export interface TransportSettings {
  /** The address of Kubo's RPC API is a multiaddress or a URL. */
  readonly api: string
  /** A Kubo with `API.Authorizations` needs this `Authorization` header. */
  readonly authorization: string | null
  /** Calls that need no blocks have this time limit. */
  readonly requestTimeoutMs: number
}

interface Call extends Abortable {
  /** This follows `/api/v0/`, and includes the query. A path that begins with a slash is outside the RPC API. */
  readonly path: string
  /** It gets each JSON line of a response with status 200. If it throws, the call ends. @returns whether the line shows progress */
  readonly onLine?: (line: unknown) => boolean
  /** The call fails if the body of a response with status 200 is collected, and is longer than this. */
  readonly bytesMax?: number
  /** These parts are uploaded as one file. */
  readonly file?: readonly Uint8Array[] | undefined
  /** The call is aborted after this time without progress. */
  readonly idleMs?: number
  /** It is called when `idleMs` has passed. If it resolves to `true`, the timer restarts. It must not reject. */
  readonly shouldKeepWaiting?: () => Promise<boolean>
  /** A 504 from a reverse proxy means that this call took too long, not that Kubo is unreachable. */
  readonly mayTakeLong?: boolean
}

interface Response {
  readonly status: number
  /** The body is empty if `onLine` has got it. */
  readonly body: Buffer
  /** This is empty unless the trailer has an error. */
  readonly streamError: string
}

/**
 * Node reads megabytes from a socket before it turns to another, and a consumer that only reads the store never waits. So a stream gives the
 * event loop a turn after this many lines. Otherwise a list of Kubo's pins stops heartbeats for seconds, and the leader is deposed.
 */
const linesPerTurn = 500
/** A body that is read as a whole may be this long, unless the call has a limit of its own. */
const bodyBytesMax = 16 << 20
/** The parts of an upload are joined if they are smaller on average. */
const joinedBytesMax = 64 << 10

export class Transport implements AsyncDisposable {
  readonly #settings: TransportSettings
  readonly #connection: { readonly client: Agent; readonly origin: string }
  readonly #headers: readonly string[]

  constructor(settings: TransportSettings) {
    const { api, authorization } = settings
    const { origin, socketPath } = kuboAddress(api)
    this.#settings = settings
    this.#headers = authorization ? ['authorization', authorization] : []
    const client = new Agent({
      // This is enough for one connection for each pin that waits for blocks, and some for short calls.
      connections: 512,
      // An idle peer polls more often than this, so it need not reconnect for each poll. Proxies mostly allow a minute.
      keepAliveTimeout: 40_000,
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: watchedConnector({ timeout: 5_000, ...(socketPath ? { socketPath } : {}) })
    })
    this.#connection = { client, origin }
  }

  /**
   * Calls `listener` when the other side ends a connection unannounced, for as long as this transport lives. Kubo does that when it stops,
   * so this reveals a restart between two heartbeats.
   */
  onDisconnect(listener: () => void): void {
    this.#connection.client.on('disconnect', (_origin, _targets, { code }) => {
      if (code === 'UND_ERR_SOCKET' || code === 'ECONNRESET') listener()
    })
  }

  /**
   * Makes a call like {@link call}, but returns Kubo's errors instead of throwing them.
   * @throws ClusterError `kubo_unreachable`, or `timeout` ({@link hasStalled})
   */
  async request(call: Call): Promise<Response> {
    try {
      using sent = this.#send(call)
      return await responseOf(sent, call)
    } catch (error) {
      throw error instanceof Stalled ? this.#timeout(call.idleMs, error) : this.#translate(error, call.signal)
    }
  }

  /** @returns the body as text, which is empty if it was read line by line @throws {@link KuboError}, and the errors of {@link request} */
  async call(call: Call): Promise<string> {
    return bodyOf(await this.request(call)).toString()
  }

  /** Makes a call with a short JSON response and a time limit. The timer ends with the call, so that it does not wake an idle peer. */
  async json<T>(path: string, schema: z.ZodType<T>, { ms, signal }: { readonly ms?: number } & Abortable): Promise<T> {
    using limit = new AbortScope([signal], { ms: ms ?? this.#settings.requestTimeoutMs })
    return this.parse(await this.call({ path, signal: limit.signal }), schema)
  }

  /** Works like {@link json}, but returns `null` if Kubo answers with an error: it may be configured to allow only some commands. */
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

  /** Makes a call with a binary response, which may upload a file. @throws like {@link call}, also if the response exceeds `bytesMax` */
  async bytes(path: string, options: Pick<Call, 'file' | 'bytesMax' | 'signal'>): Promise<Uint8Array> {
    return bodyOf(await this.request({ path, ...options }))
  }

  /**
   * Yields a binary response of any length, with backpressure. A chunk is valid until the next one is read.
   * @throws like {@link call}, after all bytes that came before the error
   */
  async *chunks(path: string, { signal }: Abortable): AsyncIterable<Buffer> {
    try {
      // If the consumer stops early, Kubo notices the closed connection and stops too.
      using sent = this.#send({ path, signal })
      if ((await sent.head()).status === 200) yield* recycled(sent.content())
      bodyOf(await responseOf(sent, {}))
    } catch (error) {
      throw this.#translate(error, signal)
    }
  }

  /** Yields the JSON document on each line of the response, with backpressure. @param options.idleMs time limit for the next line */
  async *stream<T>(path: string, schema: z.ZodType<T>, { signal, idleMs }: Abortable & { readonly idleMs?: number }): AsyncIterable<T> {
    using limit = new AbortScope([signal])
    using timer = idleMs === undefined ? undefined : setTimeout(() => limit.abort(this.#timeout(idleMs)), idleMs).unref()
    const lines = new LineSplitter()
    let count = 0
    try {
      for await (const chunk of this.chunks(path, limit))
        for (const line of documentsOf(lines, chunk)) {
          limit.signal.throwIfAborted()
          timer?.refresh()
          if (++count % linesPerTurn === 0) await nextTurn()
          yield schema.parse(line)
          // The time that the consumer has taken does not count.
          timer?.refresh()
        }
      for (const line of lastDocumentOf(lines)) yield schema.parse(line)
    } catch (error) {
      throw this.#translate(error, limit.signal)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#connection.client.destroy()
  }

  #send({ path, file, signal }: Call): HttpCall {
    const { headers, body } = file ? multipart(file) : { headers: [], body: undefined }
    const target = path.startsWith('/') ? path : `/api/v0/${path}`
    return new HttpCall(this.#connection, { method: 'POST', path: target, headers: [...this.#headers, ...headers], body }, signal)
  }

  /** Makes the error for a Kubo that accepts connections but does not respond. */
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

/** Makes the error for a response that is incomplete, or not what Kubo should have sent. */
export function badResponse(message: string): ClusterError {
  return new ClusterError({ code: 'kubo_error', status: 200, kuboCode: 0 }, message)
}

class Stalled extends Error {}

/** Tells whether a call was aborted because it made no progress for its `idleMs`. */
export function hasStalled(error: unknown): boolean {
  return isFault(error, 'timeout') && error.cause instanceof Stalled
}

/**
 * Reads the rest of a response. `onLine` has no backpressure, so a long list needs {@link Transport.stream}.
 * @throws the signal's reason, `Stalled`, `ResponseTooLong`, SyntaxError if a line is not JSON, or an error of undici
 */
async function responseOf(sent: HttpCall, call: Omit<Call, 'path'>): Promise<Response> {
  const { onLine, bytesMax = bodyBytesMax, idleMs, shouldKeepWaiting, mayTakeLong } = call
  let progressLines = 0
  const onIdle = async (): Promise<void> => {
    const before = progressLines
    if ((await shouldKeepWaiting?.()) || progressLines !== before) timer?.refresh()
    else sent.abort(new Stalled('no progress'))
  }
  using timer = idleMs === undefined ? undefined : setTimeout(() => void onIdle(), idleMs).unref()
  const read = (documents: Iterable<unknown>): void => {
    for (const document of documents) {
      if (!onLine?.(document)) continue
      progressLines++
      timer?.refresh()
    }
  }
  const { status } = await sent.head()
  if (isFromReverseProxy(status) && !(mayTakeLong && status === 504))
    throw new Error(`a proxy in front of it answers with status ${status}`)
  if (onLine && status === 200) {
    const lines = new LineSplitter()
    for await (const chunk of sent.content()) read(documentsOf(lines, chunk))
    read(lastDocumentOf(lines))
  }
  const body = await sent.bytes(status === 200 ? bytesMax : bodyBytesMax)
  return { status, body, streamError: streamErrorOf(sent.trailers) ?? '' }
}

/** @throws {@link KuboError} if Kubo has reported an error */
function bodyOf({ status, body, streamError }: Response): Buffer {
  if (status !== 200) throw new KuboError(status, body.toString())
  if (streamError) throw new KuboError(status, streamError)
  return body
}

/** Returns the headers and the body of a form with one file. */
function multipart(file: readonly Uint8Array[]): Pick<HttpRequest, 'headers' | 'body'> {
  const boundary = `flotilla${randomBytes(12).toString('hex')}`
  const head = `--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="file"\r\nContent-Type: application/octet-stream\r\n\r\n`
  const parts = [Buffer.from(head), ...file, Buffer.from(`\r\n--${boundary}--\r\n`)]
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  return {
    headers: ['content-type', `multipart/form-data; boundary=${boundary}`, 'content-length', String(length)],
    // Each part is a write, so small ones are joined. A copy of large ones would cause full garbage collections.
    body: length < parts.length * joinedBytesMax ? Buffer.concat(parts) : parts
  }
}

/** Yields the JSON documents whose lines the chunk completes. @throws SyntaxError */
function* documentsOf(lines: LineSplitter, chunk: Buffer): Iterable<unknown> {
  for (const line of lines.split(chunk)) if (line.length > 0) yield JSON.parse(line.toString())
}

/** @returns the last document, if no line break ended it @throws SyntaxError */
function lastDocumentOf(lines: LineSplitter): readonly unknown[] {
  const rest = lines.takeRest().toString()
  return rest.trim() === '' ? [] : [JSON.parse(rest)]
}
