/**
 * Calls to the HTTP API of a peer: requests with failover, responses that are documents or streams of lines, and errors as faults. The
 * routes are in `declared-client.ts` and `client-calls.ts`.
 */

import {
  errorFromJson,
  faultFromHeader,
  faultHeader,
  fromHeaderText,
  streamErrorTrailer,
  type Trailers,
  trailerLineHeader,
  trailersOfLine
} from '../api/json/fault.ts'
import type { Codec } from '../api/json/fields.ts'
import type { Chunks } from '../blocks/sections.ts'
import { ClusterError, type Fault, invalid, isFault, messageOf, tryParse } from '../errors.ts'
import { linesOf } from '../pin-files/lines.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { requireEscapedLogin, socketAddressOf, urlOf } from '../text/address.ts'
import { utf8Bytes } from '../text/bytes.ts'
import type { Cid } from '../types.ts'
import type { HttpReply, HttpTarget, HttpTransport, OpenTransport, UploadProgress } from './transport.ts'

export interface ClientSettings {
  /**
   * A multiaddress (`/ip4/127.0.0.1/tcp/9094`, `/unix/run/flotilla.sock`) or a URL, which may have a path (`https://example.org/cluster`).
   * Without `basicAuth`, the credentials in the URL are used. With a list, the client uses one peer until it fails, then the next.
   */
  readonly address: string | readonly string[]
  /** `user:password` */
  readonly basicAuth?: string | undefined
  /** A token of the cluster. It takes precedence over `basicAuth`. */
  readonly token?: string | undefined
}

export type Call = Abortable & {
  readonly method?: 'GET' | 'POST' | 'DELETE'
  readonly query?: URLSearchParams
  /** The pin of a call that ipfs-cluster has too. It names no fault, so status 404 then means that this CID is not pinned. */
  readonly cid?: Cid
  readonly body?: AsyncIterable<Uint8Array>
  /** Content type of the body. */
  readonly type?: string
  readonly headers?: Readonly<Record<string, string>>
  /** No timeout for the response headers, which may take hours. */
  readonly isLong?: boolean
  /** No timeout between two lines of the response either. */
  readonly mayPause?: boolean
  /** The call is idempotent, although the method is not `GET`. */
  readonly isRepeatable?: boolean
  /** Whether this item is always the last one, so that a stream which ends with it is complete even if its trailers are lost. */
  readonly isLast?: (item: never) => boolean
}

type Decoder<T> = Pick<Codec<T>, 'read'>

interface FormCall {
  readonly path: string
  readonly call: Omit<Call, 'method' | 'body' | 'type'>
  readonly onProgress?: ((progress: UploadProgress) => void) | undefined
}

/** A peer that can be asked. */
interface Server {
  /** The address in messages, without a password. */
  readonly label: string
  readonly hasBasePath: boolean
  readonly headers: Readonly<Record<string, string>>
  readonly transport: HttpTransport
}

/** An answer, and the peer that gave it. */
interface Reply extends HttpReply {
  readonly server: Server
}

/** Errors of calls that were never sent. */
const unsent = new WeakSet<ClusterError>()

/** If a call that could fail over has no response after this long, the peer is probed with `GET /health`. */
const probeAfterMs = 3_000
const probeTimeoutMs = 3_000

/** The connections to one or more peers of a cluster, and all calls over them. */
export class HttpCalls implements AsyncDisposable {
  readonly #servers: readonly Server[]
  /** Index of the peer that is tried first. */
  #first = 0

  /** @throws ClusterError `invalid` if an address is invalid */
  constructor({ address, basicAuth, token }: ClientSettings, open: OpenTransport) {
    // A port without passwords would treat calls with an empty token as those of an administrator.
    if (token?.trim() === '') throw invalid('the token is empty: give it a value, or leave it out')
    this.#servers = [address].flat().map(one => {
      const { target, label, credentials } = targetOf(one)
      const login = basicAuth ?? credentials
      const password = login === undefined ? {} : { authorization: `Basic ${btoa(String.fromCharCode(...utf8Bytes(login)))}` }
      const authorization = token === undefined ? password : { authorization: `Bearer ${token}` }
      const headers = { ...authorization, [trailerLineHeader]: '1' }
      return { label, hasBasePath: target.basePath !== '', headers, transport: open(target) }
    })
    if (this.#servers.length === 0) throw invalid('the client needs the address of a peer')
  }

  /** Closes the connections. Running calls fail. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#servers.map(({ transport }) => transport[Symbol.asyncDispose]()))
  }

  /** @returns a response with status 200 or 204, whose body the caller reads or dumps */
  async request(path: string, call: Call): Promise<Reply> {
    if (call.body) await this.#findServer(call)
    return this.#withFailover(server => this.#ask(server, path, call), call)
  }

  async #ask(server: Server, path: string, call: Call): Promise<Reply> {
    const { method = 'GET', query, body, type, isLong, mayPause } = call
    const headers = { ...server.headers, ...(type !== undefined && { 'content-type': type }), ...call.headers }
    const request = { method, path: withQuery(path, query), headers, body, isLong, mayPause }
    const isWatched = this.#servers.length > 1 && isIdempotent(call)
    const watch = isWatched ? probeWhileWaiting(server) : undefined
    const signals = [call.signal, watch?.signal].filter(signal => signal !== undefined)
    let reply: HttpReply
    try {
      reply = await server.transport.request({ ...request, signal: signals.length > 1 ? AbortSignal.any(signals) : signals[0] })
    } catch (error) {
      throw explained(watch?.signal.aborted ? watch.signal.reason : error, server, call)
    } finally {
      watch?.end()
    }
    return checked(reply, server, call)
  }

  /** Tries one peer after the other, until one succeeds. */
  async #withFailover<T>(ask: (server: Server) => Promise<T>, call: Call): Promise<T> {
    const { length } = this.#servers
    const first = this.#first
    for (let tried = 1; ; tried++) {
      const index = (first + tried - 1) % length
      try {
        const answer = await ask(this.#servers[index] as Server) // below the length
        this.#first = index
        return answer
      } catch (error) {
        if (tried === length || !mayFailOver(error, call)) throw error
      }
    }
  }

  /** Makes the next call start with another peer, because this one failed in the middle of a response. */
  #skip(server: Server): void {
    if (this.#servers[this.#first] === server) this.#first = (this.#first + 1) % this.#servers.length
  }

  /** A body can be sent only once, so a working peer is found first. */
  async #findServer({ signal }: Abortable): Promise<void> {
    if (this.#servers.length === 1) return
    await this.perform('/version', { signal })
  }

  /** A call whose response body is not needed. */
  async perform(path: string, call: Call): Promise<void> {
    await (await this.request(path, call)).body.dump()
  }

  /** A call whose answer is one JSON document. */
  async document<T>(path: string, call: Call, codec: Decoder<T>): Promise<T> {
    const reply = await this.request(path, call)
    try {
      return parsed(await reply.body.text(), reply.server, codec)
    } catch (error) {
      throw explained(error, reply.server, call)
    }
  }

  /** A call whose answer is a stream of JSON lines. */
  async *lines<T>(path: string, call: Call, codec: Decoder<T>): AsyncGenerator<T, void, undefined> {
    yield* this.linesOf(await this.request(path, call), call, codec)
  }

  /** The lines of a response that {@link request} returned. Throws if it is incomplete. */
  async *linesOf<T>(reply: Reply, call: Call, codec: Decoder<T>): AsyncGenerator<T, void, undefined> {
    let trailers: Trailers | undefined
    let last: T | undefined
    try {
      for await (const line of linesOf(reply.body)) {
        trailers = trailersOfLine(line)
        if (trailers !== undefined) continue
        last = parsed(line, reply.server, codec)
        yield last
      }
    } catch (error) {
      // A truncated response is the fault of the peer, not of the caller.
      const fault = isFault(error, 'invalid') ? new ClusterError({ code: 'peer_unreachable', peer: null }, error.message) : error
      if (!call.signal?.aborted || isFault(call.signal.reason, 'timeout')) this.#skip(reply.server)
      throw explained(fault, reply.server, call)
    }
    trailers ??= reply.trailers
    const failure = trailers[streamErrorTrailer]
    // Status 204: there are no items.
    const isComplete = failure !== undefined || reply.statusCode === 204 || (last !== undefined && call.isLast?.(last as never))
    if (!isComplete) throw truncated(reply.server, call)
    const message = [failure ?? []]
      .flat()
      .filter(value => value !== '')
      .join('; ')
    if (message !== '')
      throw new ClusterError(faultFromHeader(String(trailers[faultHeader] ?? '')) ?? { code: 'refused' }, fromHeaderText(message))
  }

  /** A call whose answer is binary. @param decode throws `invalid` if the answer is malformed or cut off */
  async *decoded<T>(path: string, call: Call, decode: (chunks: Chunks) => AsyncIterable<T>): AsyncGenerator<T, void, undefined> {
    const { body, server } = await this.request(path, call)
    try {
      yield* decode(body)
    } catch (error) {
      if (!call.signal?.aborted) this.#skip(server)
      if (!isFault(error, 'invalid')) throw explained(error, server, call)
      throw new ClusterError({ code: 'peer_unreachable', peer: null }, `the answer of ${server.label} cannot be read: ${error.message}`)
    }
  }

  /** Sends `bytes` as fast as the peer takes them, and yields lines of the answer at the same time. */
  async *send<T>(
    path: string,
    bytes: AsyncIterable<Uint8Array>,
    call: Omit<Call, 'method' | 'body'>,
    codec: Decoder<T>
  ): AsyncGenerator<T, void, undefined> {
    let failure: { readonly error: unknown } | undefined
    const body = (async function* () {
      // The transport throws its own errors into this generator, at the `yield`.
      let isSending = false
      try {
        for await (const chunk of bytes) {
          isSending = true
          yield chunk
          isSending = false
        }
      } catch (error) {
        if (!isSending) failure = { error }
        throw error
      }
    })()
    try {
      yield* this.lines(path, { ...call, method: 'POST', body }, codec)
    } catch (error) {
      // The source of the bytes failed, and this broke the connection: report the cause.
      throw failure === undefined ? error : failure.error
    }
  }

  /** Sends a form, and yields the lines of the answer. */
  async *upload<T>(form: FormData, { path, call, onProgress }: FormCall, codec: Decoder<T>): AsyncGenerator<T, void, undefined> {
    await this.#findServer(call)
    const server = this.#servers[this.#first] as Server // below the length
    const posted: Call = { ...call, method: 'POST' }
    let reply: HttpReply
    try {
      const request = { path: withQuery(path, call.query), headers: server.headers, form, onProgress, signal: call.signal }
      reply = await server.transport.upload(request)
    } catch (error) {
      throw explained(error, server, posted)
    }
    yield* this.linesOf(await checked(reply, server, posted), posted, codec)
  }
}

/** @throws ClusterError unless the status is 200 or 204 */
async function checked(reply: HttpReply, server: Server, call: Call): Promise<Reply> {
  if (reply.statusCode !== 200 && reply.statusCode !== 204) throw await failureOf(reply, server, call)
  // Not a copy, because the trailers come after the body.
  return Object.assign(reply, { server })
}

function withQuery(path: string, query: URLSearchParams | undefined): string {
  return query?.size ? `${path}?${query}` : path
}

/**
 * Probes `server` while a response is outstanding. A frozen peer, or one whose machine is gone, would otherwise block the call for minutes.
 * @returns a signal that aborts when a probe fails
 */
function probeWhileWaiting(server: Server): { readonly signal: AbortSignal; readonly end: () => void } {
  const frozen = new AbortController()
  const answered = new AbortController()
  let timer = setTimeout(probe, probeAfterMs)
  async function probe() {
    try {
      const signal = AbortSignal.any([answered.signal, AbortSignal.timeout(probeTimeoutMs)])
      await (await server.transport.request({ method: 'GET', path: '/health', headers: {}, signal })).body.dump()
      if (!answered.signal.aborted) timer = setTimeout(probe, probeAfterMs)
    } catch {
      // Once the response has begun, this signal would cut off its body.
      if (!answered.signal.aborted)
        frozen.abort(new ClusterError({ code: 'timeout' }, `${server.label} took the request but does not answer`))
    }
  }
  const end = () => {
    clearTimeout(timer)
    answered.abort()
  }
  return { signal: frozen.signal, end }
}

function isIdempotent({ method = 'GET', body, isRepeatable }: Call): boolean {
  return body === undefined && (method === 'GET' || isRepeatable === true)
}

/** Whether the call may be retried on another peer after this error: it has changed nothing, or is idempotent. */
function mayFailOver(error: unknown, call: Call): boolean {
  if (!(error instanceof ClusterError) || call.body !== undefined) return false
  switch (error.fault.code) {
    case 'not_ready':
    case 'no_leader':
    case 'overloaded':
      return true
    case 'peer_unreachable':
    case 'outcome_unknown':
    case 'timeout':
      return isIdempotent(call) || unsent.has(error)
    // During an upgrade, another peer may know the call.
    case 'older_peers':
      return isIdempotent(call)
    default:
      return false
  }
}

function truncated({ label }: Server, { method = 'GET' }: Call): ClusterError {
  const fault: Fault = method === 'GET' ? { code: 'peer_unreachable', peer: null } : { code: 'outcome_unknown' }
  return new ClusterError(
    fault,
    `the answer of ${label} may be incomplete: it came without the trailers that mark its end. Connect to the peer without a proxy`
  )
}

async function failureOf(reply: HttpReply, server: Server, call: Call): Promise<ClusterError> {
  let body: string
  try {
    body = await reply.body.text()
  } catch (error) {
    return explained(error, server, call)
  }
  const failure = errorFromJson(tryParse(() => JSON.parse(body)))
  if (failure === undefined) return failureOfProxy(reply.statusCode, server, call)
  const reported = faultFromHeader(String(reply.headers[faultHeader] ?? ''))
  // A peer answers a wrong path with 404, too, which must not be read as "not pinned".
  if (reported === undefined && reply.statusCode === 404 && server.hasBasePath && !(await servesApi(server, call))) {
    const message = `${server.label} is not the address of the REST API: check the path, which the reverse proxy must remove from requests`
    const error = new ClusterError({ code: 'peer_unreachable', peer: null }, message)
    unsent.add(error)
    return error
  }
  if (reported === undefined && isUnknownRoute(reply.statusCode, failure.message, call)) {
    const message = `the server at ${server.label} does not know this call: upgrade it, or check whether ipfs-cluster is still running there`
    return new ClusterError({ code: 'older_peers' }, message)
  }
  return new ClusterError(reported ?? faultOfStatus(reply, call.cid), failure.message)
}

/** Whether an error without a fault header means that the server lacks the route. Both flotilla and ipfs-cluster answer in these ways. */
function isUnknownRoute(status: number, message: string, { cid, body }: Call): boolean {
  if (status === 404) return cid === undefined && message === 'not found'
  // A peer limits the body of a route that it does not know, and checks that first.
  return status === 405 || (status === 413 && body !== undefined)
}

/** An error page of a reverse proxy, or of another server than a peer. */
function failureOfProxy(status: number, { label }: Server, { method = 'GET' }: Call): ClusterError {
  const unreachable: Fault = { code: 'peer_unreachable', peer: null }
  switch (status) {
    case 401:
      return new ClusterError({ code: 'unauthorized' }, `the server at ${label} wants a user and a password`)
    case 413:
      return new ClusterError(
        { code: 'refused' },
        `the server at ${label} refuses a request of this size: raise its limit (client_max_body_size in nginx)`
      )
    case 502:
    case 504: {
      const message = `${label} answers ${status}: the reverse proxy got no answer from the peer`
      // The proxy also answers so if the peer has died after the change.
      if (method !== 'GET') return new ClusterError({ code: 'outcome_unknown' }, `${message}, so the call may have had its effect`)
      return new ClusterError(unreachable, message)
    }
    default:
      return new ClusterError(unreachable, `${label} answers ${status}, but not as a cluster peer does: is it the address of the REST API?`)
  }
}

async function servesApi(server: Server, { signal }: Call): Promise<boolean> {
  try {
    const reply = await server.transport.request({ method: 'GET', path: '/version', headers: server.headers, signal })
    await reply.body.dump()
    return reply.statusCode === 200
  } catch (error) {
    throw explained(error, server, { signal })
  }
}

function parsed<T>(text: string, { label }: Server, codec: Decoder<T>): T {
  try {
    const json = tryParse((): unknown => JSON.parse(text))
    if (json === undefined) throw invalid('the answer is not JSON')
    return codec.read(json, 'answer')
  } catch (error) {
    const message = `${label} does not answer as a cluster peer does: ${messageOf(error)}`
    throw new ClusterError({ code: 'peer_unreachable', peer: null }, message, { cause: error })
  }
}

/** Turns a network error into a fault with one sentence. */
function explained(error: unknown, { label: at, transport }: Server, { method = 'GET', signal }: Call): ClusterError {
  // An abort by the caller is thrown unchanged.
  if (signal?.aborted) throw signal.reason
  if (error instanceof ClusterError) return error
  // Errors of an open connection have the same codes as those of a failed connect, but the request may have arrived.
  const code = /^(read|write)$/.test((error as { syscall?: string }).syscall ?? '') ? undefined : codeOf(error)
  const fault = (fault: Fault, message: string) => new ClusterError(fault, message, { cause: error })
  const neverSent = (message: string) => {
    const error = fault({ code: 'peer_unreachable', peer: null }, message)
    unsent.add(error)
    return error
  }
  const refusal = transport.refusalOfTls?.(code, error, at)
  if (refusal !== undefined) return neverSent(refusal)
  switch (code) {
    case 'ECONNREFUSED':
    case 'ENOENT':
      return neverSent(`nothing answers at ${at}: is the daemon running?`)
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return neverSent(`no address is known for ${at}`)
    case 'UND_ERR_CONNECT_TIMEOUT':
      return neverSent(`${at} cannot be reached: ${messageOf(error)}`)
    case 'EHOSTUNREACH':
    case 'ENETUNREACH':
    case 'ETIMEDOUT':
      return fault({ code: 'peer_unreachable', peer: null }, `${at} cannot be reached: ${messageOf(error)}`)
    case 'UND_ERR_HEADERS_TIMEOUT':
    case 'UND_ERR_BODY_TIMEOUT':
      return fault({ code: 'timeout' }, `${at} took the request but does not answer`)
    default:
      // Apart from GET, the request may have had its effect before the connection broke.
      return method === 'GET'
        ? fault({ code: 'peer_unreachable', peer: null }, `the connection to ${at} broke: ${messageOf(error)}`)
        : fault({ code: 'outcome_unknown' }, `the connection to ${at} broke before the answer: repeat the call if it had no effect`)
  }
}

function targetOf(address: string): { readonly target: HttpTarget; readonly label: string; readonly credentials?: string } {
  if (!/^https?:\/\//i.test(address)) {
    const socket = socketAddressOf(address)
    const label = urlOf(socket)
    const target = 'path' in socket ? { origin: 'http://localhost', socketPath: socket.path } : { origin: label }
    return { target: { ...target, basePath: '' }, label }
  }
  const url = tryParse(() => new URL(address))
  // The address is not in the message, because it may contain a password.
  if (url === undefined) throw invalid('the address is not a URL like http://127.0.0.1:9094')
  requireEscapedLogin(url)
  const basePath = url.pathname.replace(/\/+$/, '')
  const label = `${url.origin}${basePath}`
  if (url.search !== '') throw invalid(`the address of the REST API has no query: leave out what follows ${label}`)
  const credentials = `${decodeURIComponent(url.username)}:${decodeURIComponent(url.password)}`
  return { target: { origin: url.origin, basePath }, label, ...(credentials !== ':' && { credentials }) }
}

/** The fault for an answer without a fault header, as from ipfs-cluster or a proxy. */
function faultOfStatus({ statusCode, headers }: HttpReply, cid: Cid | undefined): Fault {
  switch (statusCode) {
    case 400:
      return { code: 'invalid' }
    case 401:
    case 403:
      return { code: 'unauthorized' }
    case 404:
      return cid === undefined ? { code: 'refused' } : { code: 'not_pinned', cid }
    case 429:
      return { code: 'overloaded', retryAfterMs: (Number(headers['retry-after']) || 1) * 1_000 }
    case 503:
      return { code: 'not_ready' }
    case 504:
      return { code: 'timeout' }
    default:
      return { code: 'refused' }
  }
}

/** The code of a network error, also if several addresses failed. */
function codeOf(error: unknown): unknown {
  if (error instanceof AggregateError && error.errors.length > 0) return codeOf(error.errors[0])
  const { code, cause } = error as { code?: unknown; cause?: unknown }
  return code ?? (cause instanceof Error ? codeOf(cause) : undefined)
}
