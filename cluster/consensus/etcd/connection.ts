/**
 * gRPC to etcd over one HTTP/2 connection at a time. After a transport failure, or an answer that this member cannot serve the call, the next
 * call connects to the next endpoint. With TLS 1.3, a refused certificate fails the calls but not the connection. Certificates are read for
 * each connection, so new files need no restart.
 */
import { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import type { ClientHttp2Session, ClientHttp2Stream, IncomingHttpHeaders } from 'node:http2'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { messageOf, tryParse } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Endpoints } from './endpoints.ts'
import { EtcdError, isRefusal } from './etcd-error.ts'
import { GrpcFrames, grpcFrame } from './frames.ts'
import { loginRequest, readLogin } from './messages.ts'
import type { EtcdSettings } from './settings.ts'

export interface CallOptions extends Abortable {
  readonly timeoutMs?: number
  /** Called just before the request is sent. If it returns `false`, it is not sent. */
  readonly onSend?: () => boolean
}

interface Session {
  readonly http: ClientHttp2Session
  /** Closes it at once, also while it connects. */
  readonly destroy: () => void
  readonly endpoint: string
  /** {@link Endpoints.attempt} when it was opened. */
  readonly attempt: number
  /** Why it ended. */
  failure: unknown
  /** This peer has closed it, so its end is not the fault of the member. */
  isRetired: boolean
  /** The certificate of this peer has expired. Go answers that with the same alert as to any bad one. */
  readonly isExpired: boolean
}

interface Call {
  readonly stream: ClientHttp2Stream
  readonly session: Session
  /** Resolves when nothing more comes. @throws EtcdError */
  readonly end: Promise<void>
  /** Cancels the call. That is not the fault of the member. */
  readonly stop: () => void
}

/** Timeouts of a connection and of a response. Long enough for a busy disk, and short enough for clients that wait during an election. */
const connectMs = 1_500
const answerMs = 3_000
/** Calls in flight at a failover get this long for their response. A refusal tells their callers more than a closed connection. */
const drainMs = 200
const login = '/etcdserverpb.Auth/Authenticate'
/** The HTTP/2 error code CANCEL. */
const cancel = 8
/** Flow control window. With the default, a listing would wait after every 64 KiB. */
const windowBytes = 8 << 20

export class EtcdConnection implements Disposable {
  readonly #settings: EtcdSettings
  readonly #endpoints: Endpoints
  readonly #failovers: Disposable
  /** The session for the next call. */
  #session: Promise<Session> | undefined
  /** The same session, also while it connects. */
  #current: Session | undefined
  /** The user's auth token, shared by all connections. */
  #token: Promise<string> | undefined
  #isClosed = false

  constructor(settings: EtcdSettings, endpoints = new Endpoints(settings.endpoints)) {
    this.#settings = settings
    this.#endpoints = endpoints
    this.#failovers = endpoints.onFailover(() => {
      if (this.#current?.endpoint !== endpoints.current) this.retire()
    })
  }

  /** A unary call. @throws EtcdError; `signal.reason` */
  async call(path: string, request: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    const token = path === login ? undefined : await this.#login()
    try {
      return await this.#send(path, request, { ...options, token })
    } catch (error) {
      if (!(error instanceof EtcdError && error.isTokenExpired) || path === login) throw error
      this.#token = undefined
      return this.#send(path, request, { ...options, token: await this.#login() })
    }
  }

  /** Sends one message, and yields the responses in batches, with backpressure. Ends only with an error. @throws EtcdError */
  async *watch(path: string, request: Uint8Array, { signal }: Abortable = {}): AsyncIterable<readonly Uint8Array[]> {
    const call = await this.#open(path, await this.#login(), signal)
    try {
      call.stream.write(grpcFrame(request))
      const frames = new GrpcFrames()
      for await (const bytes of call.stream.iterator({ destroyOnReturn: false })) yield frames.add(bytes)
      await call.end
      throw new EtcdError('etcd has ended the watch', { endpoint: call.session.endpoint })
    } catch (error) {
      signal?.throwIfAborted()
      // `end` has the status from etcd, if there was one. The stream knows only that it was closed.
      const cause = call.stream.destroyed ? await call.end.catch(reason => reason) : undefined
      const failure = cause ?? error
      if (failure instanceof EtcdError && failure.isTokenExpired) this.#token = undefined
      throw failure
    } finally {
      call.stop()
    }
  }

  /** Connects, unless it is connected. Calls do so by themselves. @throws EtcdError */
  async connect(): Promise<void> {
    await this.#connected()
  }

  /** The certificate of the member, followed by its issuers up to the trusted one. Empty without TLS. @throws EtcdError */
  async serverCertificates(): Promise<readonly X509Certificate[]> {
    // Only a socket with TLS has this method.
    const socket = (await this.#connected()).http.socket as Partial<TLSSocket> | undefined
    const chain = new Set<DetailedPeerCertificate>()
    // The certificate of an authority is its own issuer.
    for (let one = socket?.getPeerCertificate?.(true); one?.raw !== undefined && !chain.has(one); one = one.issuerCertificate)
      chain.add(one)
    return Array.from(chain, ({ raw }) => new X509Certificate(raw))
  }

  /** Closes the connection after a short grace period for calls in flight. The next call reconnects to the same member. */
  retire(): void {
    if (this.#current !== undefined) this.#drain(this.#current)
  }

  /** As {@link retire}, without the grace period. */
  renew(): void {
    const session = this.#current
    if (session === undefined) return
    session.isRetired = true
    this.#forget(session)
    session.destroy()
  }

  [Symbol.dispose](): void {
    this.#isClosed = true
    this.#failovers[Symbol.dispose]()
    this.renew()
  }

  async #send(path: string, request: Uint8Array, options: CallOptions & { readonly token: string | undefined }): Promise<Uint8Array> {
    const { timeoutMs = answerMs, signal, onSend, token } = options
    const { stream, session, end, stop } = await this.#open(path, token, signal)
    const frames = new GrpcFrames()
    let answer: Uint8Array | undefined
    stream.on('data', (bytes: Buffer) => {
      for (const message of frames.add(bytes)) answer = message
    })
    using _timer = setTimeout(() => {
      this.#drop(session, new Error(`no answer within ${timeoutMs} ms`))
      stream.close(cancel)
    }, timeoutMs)
    try {
      if (onSend?.() === false) {
        stop()
        throw new EtcdError('the caller has given up', { endpoint: session.endpoint, isRefusal: true })
      }
      stream.end(grpcFrame(request))
      await end
      if (answer === undefined) throw new EtcdError('an answer without a message', { endpoint: session.endpoint })
      return answer
    } catch (error) {
      signal?.throwIfAborted()
      throw error
    }
  }

  async #open(path: string, token: string | undefined, signal: AbortSignal | undefined): Promise<Call> {
    signal?.throwIfAborted()
    const session = await this.#connected()
    signal?.throwIfAborted()
    const { endpoint } = session
    const headers = {
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
      // A member without a leader then fails the call at once, instead of letting it wait.
      hasleader: 'true',
      ...(token && { token })
    }
    let stream: ClientHttp2Stream
    try {
      stream = session.http.request(headers, { endStream: false })
    } catch (error) {
      this.#drop(session, error)
      throw new EtcdError(messageOf(error), { endpoint, cause: error })
    }
    let isCanceled = false
    const stop = () => {
      isCanceled = true
      stream.close(cancel)
    }
    signal?.addEventListener('abort', stop, { once: true })
    const end = new Promise<void>((resolve, reject) => {
      let status: string | undefined
      let message = ''
      let failure: unknown
      const readStatus = (headers: IncomingHttpHeaders) => {
        status ??= headers['grpc-status']?.toString()
        message ||= decoded(headers['grpc-message']?.toString() ?? '')
      }
      stream.on('response', readStatus)
      stream.on('trailers', readStatus)
      stream.on('error', error => {
        failure = error
      })
      stream.on('close', () => {
        signal?.removeEventListener('abort', stop)
        if (status === '0') return resolve()
        if (status !== undefined) {
          const error = new EtcdError(message, { code: Number(status), isRefusal: isRefusal(message), endpoint })
          if (error.isMemberSpecific) {
            this.#drain(session)
            this.#endpoints.failOver(session.attempt)
          }
          return reject(error)
        }
        if (!isCanceled) this.#drop(session, failure)
        const cause = session.failure ?? failure
        reject(new EtcdError(describeFailure(session, cause, 'the connection was cut'), { endpoint, cause }))
      })
    })
    // The caller may have stopped waiting.
    end.catch(() => {})
    return { stream, session, end, stop }
  }

  #drop(session: Session, failure: unknown): void {
    session.failure ??= failure
    this.#forget(session)
    session.destroy()
    if (!session.isRetired) this.#endpoints.failOver(session.attempt)
  }

  /** Not `http.close()`, which would wait for a watch, and for calls that the member never answers. */
  #drain(session: Session): void {
    if (session !== this.#current) return
    session.isRetired = true
    this.#forget(session)
    setTimeout(() => {
      session.failure ??= new Error('this peer has given the connection up')
      session.destroy()
    }, drainMs).unref()
  }

  #forget(session: Session): void {
    if (session !== this.#current) return
    this.#current = undefined
    this.#session = undefined
  }

  #connected(): Promise<Session> {
    if (this.#isClosed) return Promise.reject(stopping())
    if (this.#session !== undefined) return this.#session
    const session = this.#connect()
    this.#session = session
    session.catch(() => {
      if (this.#session === session) this.#session = undefined
    })
    return session
  }

  async #connect(): Promise<Session> {
    const { caFile, certFile, keyFile } = this.#settings
    const [ca, cert, key] = await Promise.all([caFile, certFile, keyFile].map(file => this.#file(file, this.#endpoints.current)))
    // Loaded here, because peers without etcd do not need it.
    const { connect } = await import('node:http2')
    if (this.#isClosed) throw stopping()
    const { current: endpoint, attempt } = this.#endpoints
    const socket = new AbortController()
    const tls = { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) }
    const options = { settings: { initialWindowSize: windowBytes }, signal: socket.signal, ...tls }
    const http = connect(endpoint, options)
    const destroy = () => {
      http.destroy()
      // The session alone would wait for a socket that still connects: two minutes, if the machine is switched off.
      socket.abort()
    }
    const isExpired = cert !== undefined && hasExpired(cert)
    const session: Session = { http, destroy, endpoint, attempt, failure: undefined, isRetired: false, isExpired }
    this.#current = session
    http.on('error', error => {
      session.failure ??= error
    })
    http.on('close', () => this.#forget(session))
    http.on('goaway', () => {
      this.#forget(session)
      http.close()
    })
    await new Promise<void>((resolve, reject) => {
      const fail = () => {
        clearTimeout(timer)
        if (!session.isRetired) this.#endpoints.failOver(attempt)
        const cause = session.failure
        // A server without TLS closes the connection, or resets it if it has not read all of the handshake. Node.js explains only the first.
        const isReset = endpoint.startsWith('https:') && (cause as NodeJS.ErrnoException | undefined)?.code === 'ECONNRESET'
        const reason = isReset
          ? 'disconnected before secure TLS was established'
          : describeFailure(session, cause, `no connection within ${connectMs} ms`)
        reject(new EtcdError(reason, { endpoint, cause }))
      }
      const timer = setTimeout(destroy, connectMs)
      http.once('connect', () => {
        // Node.js also emits this for a connection that was destroyed meanwhile. Its `close` follows.
        if (http.destroyed) return
        clearTimeout(timer)
        http.off('close', fail)
        http.setLocalWindowSize(2 * windowBytes)
        resolve()
      })
      http.once('close', fail)
    })
    return session
  }

  async #file(path: string | null, endpoint: string): Promise<Buffer | undefined> {
    if (path === null) return undefined
    try {
      return await readFile(path)
    } catch (error) {
      throw new EtcdError(`${path} cannot be read: ${messageOf(error)}`, { endpoint })
    }
  }

  /** @returns `undefined` if etcd has no users */
  #login(): Promise<string> | undefined {
    const { user, password } = this.#settings
    if (user === '') return undefined
    if (this.#token !== undefined) return this.#token
    const token = this.call(login, loginRequest({ user, password: password?.reveal() ?? '' })).then(readLogin, error => {
      if (this.#token === token) this.#token = undefined
      // Then no token is needed.
      if (error instanceof EtcdError && /authentication is not enabled/.test(error.message)) return ''
      throw error
    })
    this.#token = token
    return token
  }
}

function stopping(): EtcdError {
  return new EtcdError('this peer stops', { endpoint: '' })
}

function describeFailure({ isExpired }: Session, cause: unknown, otherwise: string): string {
  if (cause === undefined) return otherwise
  return isExpired ? `alert certificate expired: ${messageOf(cause)}` : messageOf(cause)
}

/** An unreadable certificate has not expired. TLS says what is wrong with it. */
function hasExpired(pem: Buffer): boolean {
  return tryParse(() => new X509Certificate(pem).validToDate.getTime() < Date.now()) ?? false
}

function decoded(message: string): string {
  return tryParse(() => decodeURIComponent(message)) ?? message
}
