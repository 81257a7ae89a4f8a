/**
 * The HTTP(S) server behind the REST API, the pinning service, the gateway and the metrics. It listens, applies limits, logs requests and
 * shuts down. Before a route runs, it checks the host name, the credentials, the origin, and a trailing slash.
 */
import { createServer, type IncomingMessage, type Server, STATUS_CODES } from 'node:http'
import { createServer as createHttpsServer, type Server as HttpsServer } from 'node:https'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { type FastifyInstance, type FastifyReply, fastify } from 'fastify'
import type { Access } from '../../src/api/cluster-api.ts'
import { trailerLineHeader } from '../../src/api/json/fault.ts'
import type { ServedCertificate } from '../../src/api/served-certificate.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import { RateLimitedLine } from '../../src/runtime/rate-limited-line.ts'
import { Authentication } from './auth.ts'
import { RequestCallers } from './callers.ts'
import { type CertificateFiles, readCertificate, watchCertificate } from './certificate.ts'
import { closeLingering } from './closing.ts'
import { limitConnections } from './connection-limit.ts'
import { allowOrigin, type CorsSettings, defaultCors, foreignRefusal, isNamed } from './cors.ts'
import { HostNames, isOwnPage, proxiedPageRefusal, wantsPage } from './host-names.ts'
import { RefusedSecrets, type SecretMetrics } from './refused-secrets.ts'
import { begin, type ErrorForm, refuse, sendError, sendJson, stoppingName } from './reply.ts'
import { requestLog } from './request-log.ts'
import { drain, listen, type OpenServer, opened } from './server.ts'
import { TrustedCallers } from './trusted-callers.ts'

/** The defaults are those of `api.restapi` in ipfs-cluster's configuration. */
export interface ApiServerSettings {
  /** Multiaddresses to listen on. */
  readonly listen: readonly string[]
  /** `null` speaks plain HTTP. */
  readonly certificate: CertificateFiles | null
  /** Passwords by user name; `null` needs no password. */
  readonly basicAuth: Readonly<Record<string, string>> | null
  /** Whether a port without passwords refuses callers without a token; the setting `flotilla.require_token`. */
  readonly isTokenRequired: boolean
  /** Networks that need no token otherwise, besides this machine; the setting `flotilla.trusted_networks`. Default: none. */
  readonly trustedNetworks?: readonly string[]
  /** Added to every response of a route. */
  readonly headers: Readonly<Record<string, readonly string[]>>
  readonly cors: CorsSettings
  /** Host names that browsers may use, besides addresses and local names; the setting `flotilla.host_names`. */
  readonly hostNames: readonly string[]
  /** Limit of a request head. As in Go, 4 KiB more are accepted. Longer heads get status 431. */
  readonly maxHeaderBytes: number
  /** 0 means no limit. */
  readonly readTimeoutMs: number
  /** At most {@link readTimeoutMs}, unless that is 0. Node refuses other values. */
  readonly readHeaderTimeoutMs: number
  readonly idleTimeoutMs: number
  /** See {@link limitConnections}. Default: the limit is that of open files. */
  readonly connectionsMax?: number
  /** Grace period for requests in progress at shutdown. After it their connections are destroyed. */
  readonly closeTimeoutMs: number
}

/** What differs between the servers. */
interface Service {
  /** Name in log lines. */
  readonly title: string
  readonly name: 'rest' | 'pinsvc' | 'gateway' | 'metrics'
  /** Section of the configuration with the rules for origins; `null` if pages of other origins may never call. */
  readonly section: string | null
  /** Configuration key with the addresses. */
  readonly listenSetting: string
  readonly errors: ErrorForm
  /** Paths that need no password for `GET`. */
  readonly openPaths?: readonly string[]
  /** Whether this server serves the dashboard at `/`, which may use all routes. */
  readonly hasPage?: boolean
  /** Whether a `GET` of this URL is for a static file of the dashboard, which is public. */
  readonly isPageFile?: (url: string) => boolean
  /** Whether users get a token from `POST /token`. */
  readonly hasTokens?: boolean
  /** The gateway: any origin may read, under any host name, and a trailing slash is kept. */
  readonly isForPages?: boolean
  /** Whether clients may use this server as their HTTP proxy, with `CONNECT`. The tunnel ends at this server, whatever host they name. */
  readonly acceptsConnect?: boolean
}

type AddRoutes = (app: FastifyInstance, callers: RequestCallers) => void

export interface ApiServerParts {
  readonly log: Log
  /** Authorizes callers. The ports for metrics and for a starting peer have none, and accept no tokens. */
  readonly access?: Access | undefined
  /** Passes connections from another transport (libp2p) to this server, as plain HTTP, until its result is disposed of. */
  readonly serveHttp?: ((accept: (connection: Duplex) => void) => Promise<AsyncDisposable>) | undefined
  readonly metrics?: SecretMetrics | undefined
  /** Called with each certificate that this server begins to show. The port of a starting peer has no peer to tell. */
  readonly onCertificate?: ((certificate: ServedCertificate) => void) | undefined
  /** Whether this origin is the dashboard of another member, which has the same rights as this server's own. */
  readonly isOfMember?: ((origin: string) => boolean | Promise<boolean>) | undefined
}

/** Accepted beyond `maxHeaderBytes`, as in Go. */
export const graceBytes = 4_096
/** Limit of a body that a route ignores. */
export const bodyMaxBytes = 64 * 1024
/** Interval at which Node checks the timeouts of requests. */
const timeoutPrecisionMs = 1_000

/** @throws ClusterError `cannot_start` if it cannot listen. Nothing is left open then. */
export function openApiServer(
  parts: ApiServerParts,
  service: Service,
  settings: ApiServerSettings,
  addRoutes: AddRoutes
): Promise<OpenServer> {
  return opened(new ApiServer(parts, service, settings, addRoutes))
}

class ApiServer implements OpenServer {
  readonly addresses: string[] = []
  readonly #app: FastifyInstance
  readonly #parts: ApiServerParts
  readonly #logRequest: ReturnType<typeof requestLog>
  readonly #service: Service
  readonly #settings: ApiServerSettings
  readonly #servers: (Server | HttpsServer)[] = []
  readonly #owned = new AsyncDisposableStack()
  /** Connections from {@link ApiServerParts.serveHttp}. Node's server does not count them. */
  readonly #tunneled = new Set<Duplex>()
  #closing: Promise<void> | undefined
  readonly #stopping = new AbortController()

  constructor(parts: ApiServerParts, service: Service, settings: ApiServerSettings, addRoutes: AddRoutes) {
    const { basicAuth, isTokenRequired, trustedNetworks = [] } = settings
    const port = service.name === 'rest' ? 'rest' : service.name === 'pinsvc' ? 'pinning' : undefined
    const [authentication, trusted] = [new Authentication(basicAuth), new TrustedCallers(trustedNetworks)]
    const callers = new RequestCallers({ authentication, access: parts.access, isTokenRequired, trusted, port })
    this.#app = createApp(parts, service, settings, callers)
    this.#app.decorate(stoppingName, this.#stopping.signal)
    addRoutes(this.#app, callers)
    this.#parts = parts
    this.#logRequest = requestLog(parts.log)
    this.#service = service
    this.#settings = settings
  }

  async start(): Promise<void> {
    await this.#app.ready()
    const { title, listenSetting } = this.#service
    for (const address of this.#settings.listen) {
      const server = await this.#createServer(this.#settings.certificate)
      this.addresses.push(await listen(server, address, listenSetting, this.#settings.listen))
      this.#servers.push(server)
      // For example if there are no file descriptors left. Open connections stay.
      server.on('error', error => this.#parts.log.error({ err: error }, `${title} cannot accept a connection`))
    }
    if (this.#parts.serveHttp !== undefined) await this.#serveTunneled(this.#parts.serveHttp)
    this.#parts.log.info({ addresses: this.addresses }, `${title} open`)
  }

  async #serveTunneled(serveHttp: NonNullable<ApiServerParts['serveHttp']>): Promise<void> {
    const server = await this.#createServer(null)
    // This server never listens, but Node starts to check connection timeouts only at this event.
    server.emit('listening')
    this.#servers.push(server)
    const accept = (connection: Duplex) => {
      this.#tunneled.add(connection)
      connection.once('close', () => this.#tunneled.delete(connection))
      server.emit('connection', connection)
    }
    this.#owned.use(await serveHttp(accept))
  }

  async #createServer(certificate: ApiServerSettings['certificate']): Promise<Server | HttpsServer> {
    const { maxHeaderBytes, readHeaderTimeoutMs, readTimeoutMs, idleTimeoutMs } = this.#settings
    const options = {
      maxHeaderSize: maxHeaderBytes + graceBytes,
      headersTimeout: readHeaderTimeoutMs,
      requestTimeout: readTimeoutMs,
      connectionsCheckingInterval: timeoutPrecisionMs,
      keepAliveTimeout: idleTimeoutMs
    }
    const section = this.#service.section ?? this.#service.name
    let server: Server | HttpsServer
    if (certificate) {
      const first = await readCertificate(certificate, section, this.#parts.log)
      const secure = createHttpsServer({ ...options, ...first, minVersion: 'TLSv1.2' })
      const onChange = (pem: string): void => this.#parts.onCertificate?.({ section, file: certificate.certFile, pem })
      onChange(first.cert)
      this.#owned.use(watchCertificate(secure, certificate, { log: this.#parts.log, section, onChange }))
      server = secure
    } else {
      server = createServer(options)
    }
    if (this.#settings.connectionsMax !== undefined) limitConnections(server, this.#settings.connectionsMax)
    server.on('request', (request, response) => {
      this.#logRequest(request, response)
      this.#app.routing(request, response)
    })
    if (this.#service.acceptsConnect) acceptConnect(server, certificate ? 'secureConnection' : 'connection')
    const otherProtocol = new RateLimitedLine(this.#parts.log)
    server.on('clientError', (error: ClientError, socket) => {
      const reason = protocolMismatch(error)
      if (reason !== undefined) otherProtocol.warn({ reason, setting: this.#service.listenSetting }, 'a client speaks another protocol')
      respondToClientError(error, socket, { errors: this.#service.errors, headBytesMax: options.maxHeaderSize })
    })
    return server
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    // A feed that has not begun yet fails with this reason, and its client must know that another peer may work.
    this.#stopping.abort(new ClusterError({ code: 'not_ready' }, 'this peer stops'))
    await this.#owned.disposeAsync()
    const closed = [
      ...this.#servers.map(server => new Promise(resolve => server.close(resolve))),
      ...[...this.#tunneled].map(connection => new Promise(resolve => connection.once('close', resolve)))
    ]
    const closeIdle = () => {
      for (const server of this.#servers) server.closeIdleConnections()
    }
    const destroyAll = () => {
      for (const server of this.#servers) server.closeAllConnections()
    }
    await drain(closed, { closeIdle, destroyAll }, this.#settings.closeTimeoutMs)
    await this.#app.close()
  }
}

/** The router refuses escapes that are not UTF-8, which file names may have. Routes get the original URL. */
function routableUrl({ url = '' }: { readonly url?: string | undefined }): string {
  return url.replace(/%(?=[89a-f])/gi, '%25')
}

function createApp(
  { log, metrics, isOfMember = () => false }: ApiServerParts,
  service: Service,
  settings: ApiServerSettings,
  callers: RequestCallers
): FastifyInstance {
  const { errors, name } = service
  const app = fastify({
    bodyLimit: bodyMaxBytes,
    exposeHeadRoutes: false,
    // Routes parse their own input. Without these stubs Fastify loads two schema compilers, a hundred files.
    schemaController: { compilersFactory: { buildValidator: noCompiler, buildSerializer: noCompiler } },
    // The router's default is 100 characters. CIDs with an identity hash contain their data and can be longer.
    routerOptions: { maxParamLength: settings.maxHeaderBytes + graceBytes },
    ...(service.isForPages && { rewriteUrl: routableUrl }),
    frameworkErrors: (error, _request, reply) => {
      const fault = new ClusterError({ code: 'invalid' }, `the path cannot be read: ${error.message}`)
      sendError(reply as FastifyReply, fault, errors)
    }
  })
  // Accepts a body of any type and ignores it: most routes need none, but curl and browsers may send an empty one.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body))
  const checks: Checks = {
    service,
    settings,
    callers,
    refusedPages: new RateLimitedLine(log),
    hostNames: new HostNames(settings.hostNames),
    isOfMember,
    refusedSecrets: name === 'metrics' ? undefined : new RefusedSecrets({ log, metrics }, name)
  }
  app.addHook('onRequest', (request, reply, done) => {
    if (service.isForPages) request.raw.url = request.originalUrl
    const proceed = () => {
      for (const [header, values] of Object.entries(settings.headers)) reply.raw.setHeader(header, [...values])
      done()
    }
    const isAllowed = checkRequest(reply, checks)
    if (isAllowed === true) proceed()
    else if (isAllowed !== false) void isAllowed.then(isAllowed => isAllowed && proceed(), done)
  })
  app.setErrorHandler((error, _request, reply) => sendError(reply, error, errors))
  app.setNotFoundHandler(({ url }, reply) => {
    const hint = /^\/ip[fn]s\/./.test(url) ? ': content is served by the gateway, which has another port, by default 9098' : ''
    refuse(reply, errors, 404, `not found${hint}`)
  })
  // `POST /token` gives a user a token to use instead of the password.
  if (service.hasTokens)
    app.post('/token', async ({ raw }, reply) => {
      const token = await callers.tokenFor(raw)
      if (token === undefined) refuse(reply, errors, 401, 'unauthorized: this API has no users, so it needs no token')
      else sendJson(reply, 200, { token })
    })
  return app
}

/** Answers `CONNECT`, and reads further requests from the same socket, as Kubo does. They are checked like any others. */
function acceptConnect(server: Server | HttpsServer, connectionEvent: 'connection' | 'secureConnection'): void {
  const tunnels = new WeakSet<Duplex>()
  server.on('connect', ({ headers }: IncomingMessage, socket: Duplex, head: Buffer) => {
    // In a tunnel through a trusted proxy, a client could write this header itself.
    if (headers['x-forwarded-for'] !== undefined) return void socket.destroy()
    // A second parser on a socket that still writes a response breaks an assertion of Node.
    if ((socket as { _httpMessage?: unknown })._httpMessage) return void socket.destroy()
    // Each `CONNECT` adds listeners to the socket.
    if (tunnels.has(socket)) return void socket.destroy()
    tunnels.add(socket)
    server.emit(connectionEvent, socket)
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    if (head.length > 0) socket.unshift(head)
  })
}

function noCompiler(): never {
  throw new Error('no route has a schema for fastify')
}

interface Checks {
  readonly service: Service
  readonly settings: ApiServerSettings
  readonly callers: RequestCallers
  readonly hostNames: HostNames
  readonly isOfMember: (origin: string) => boolean | Promise<boolean>
  readonly refusedPages: RateLimitedLine
  readonly refusedSecrets: RefusedSecrets | undefined
}

/**
 * Checks the host name, then the credentials, then the origin. Synchronous unless a JWT must be verified or other members must be asked.
 * @returns whether the route may run; if not, the response has been sent or is scheduled
 */
function checkRequest(reply: FastifyReply, checks: Checks): boolean | Promise<boolean> {
  const { raw } = reply.request
  const { service, hostNames, refusedPages } = checks
  const hostRefusal = service.isForPages ? undefined : hostNames.refusal(raw.headers)
  if (hostRefusal !== undefined) {
    refusedPages.warn({ reason: hostRefusal }, 'a page was refused')
    refuse(reply, service.errors, 403, hostRefusal)
    return false
  }
  // The dashboard must load even where it may call nothing, so that it can show why.
  if ((raw.method === 'GET' || raw.method === 'HEAD') && service.isPageFile?.(raw.url ?? '')) return true
  const cors = corsFor(raw, checks)
  return cors instanceof Promise ? cors.then(known => checkCredentials(reply, checks, known)) : checkCredentials(reply, checks, cors)
}

function checkCredentials(reply: FastifyReply, checks: Checks, cors: CorsSettings): boolean | Promise<boolean> {
  const { raw } = reply.request
  const { service, callers, refusedSecrets } = checks
  // CORS headers come first, so that a page can read a 401.
  const isPreflight = !service.isForPages && allowOrigin(raw, reply.raw, cors)
  const path = (raw.url ?? '/').split('?', 1)[0] ?? ''
  const isOpen = service.openPaths?.includes(path) || (path === '/' && service.hasPage && wantsPage(raw.headers))
  if (raw.method === 'OPTIONS' || ((raw.method === 'GET' || raw.method === 'HEAD') && isOpen))
    return checkOrigin(reply, checks, cors, { isPreflight, hasToken: false })
  const onVerified = (refused: Awaited<ReturnType<RequestCallers['refusal']>>) => {
    if (refused === undefined) return checkOrigin(reply, checks, cors, { isPreflight, hasToken: callers.hasBearerToken(raw) })
    if (refused instanceof ClusterError) {
      sendError(reply, refused, service.errors)
      return false
    }
    const answer = () => {
      // Our client asks for the password itself. A `Basic` challenge would make the browser open its own prompt too.
      const isOurClient = raw.headers[trailerLineHeader] !== undefined
      const challenges = refused.challenges.filter(challenge => !isOurClient || !challenge.startsWith('Basic'))
      if (challenges.length > 0) reply.raw.setHeader('WWW-Authenticate', challenges)
      refuse(reply, service.errors, 401, refused.message)
    }
    if (refused.isWrong && refusedSecrets) refusedSecrets.refuse(raw.socket.remoteAddress, answer, refused.expiredToken)
    else answer()
    return false
  }
  const refused = callers.refusal(raw)
  return refused instanceof Promise ? refused.then(onVerified) : onVerified(refused)
}

/** Answers preflights, refuses origins that are not allowed, and redirects a path with a trailing slash. */
function checkOrigin(
  reply: FastifyReply,
  checks: Checks,
  cors: CorsSettings,
  { isPreflight, hasToken }: { isPreflight: boolean; hasToken: boolean }
): boolean {
  const { raw } = reply.request
  const { service, refusedPages } = checks
  if (service.isForPages) return true
  const isOwn = service.hasPage && isOwnPage(raw.headers, checks.hostNames)
  const foreign = isOwn ? undefined : foreignRefusal(raw, cors, { section: service.section, hasToken })
  const refusal = foreign && ((service.hasPage && proxiedPageRefusal(raw.headers)) || foreign)
  // Browsers do not show the text of a refused preflight, so the reason is logged.
  if (refusal !== undefined) refusedPages.warn({ reason: refusal }, 'a page was refused')
  if (isPreflight) {
    begin(reply, 204).end()
    return false
  }
  if (refusal !== undefined) {
    refuse(reply, service.errors, 403, refusal)
    return false
  }
  const [path = '/', ...query] = (raw.url ?? '/').split('?')
  // A redirect to a path that begins with `//` would lead to another host. Browsers treat a backslash as a slash.
  if (path.length > 1 && path.endsWith('/') && !/^\/[/\\]/.test(path)) {
    // Relative for browsers, to keep the path prefix of a reverse proxy.
    const target = wantsPage(raw.headers) ? `../${path.split('/').at(-2)}` : path.slice(0, -1)
    begin(reply, 307, { Location: [target, ...query].join('?') }).end()
    return false
  }
  return true
}

/** The CORS rules for a request. The dashboards of other members may do everything that this server's own may. */
function corsFor(
  request: IncomingMessage,
  { service, settings: { cors }, hostNames, isOfMember }: Checks
): CorsSettings | Promise<CorsSettings> {
  const { origin } = request.headers
  if (!service.hasPage || origin === undefined || isOwnPage(request.headers, hostNames)) return cors
  if (isNamed(origin, cors)) return cors
  const rules = (isMember: boolean) => (isMember ? { ...memberCors, allowedOrigins: [origin] } : cors)
  const isMember = isOfMember(origin)
  return isMember instanceof Promise ? isMember.then(rules) : rules(isMember)
}

const memberCors: CorsSettings = {
  ...defaultCors,
  allowedMethods: ['GET', 'POST', 'DELETE'],
  allowedHeaders: ['authorization'],
  allowCredentials: false,
  maxAgeSeconds: 600
}

interface ClientError extends NodeJS.ErrnoException {
  /** The bytes that were read of it. */
  readonly rawPacket?: Buffer
}

/** First byte of a TLS connection. */
const tlsHandshake = 0x16

/** @returns a message if the client sent HTTP to an HTTPS port, or the reverse */
function protocolMismatch({ code, rawPacket }: ClientError): string | undefined {
  if (code === 'ERR_SSL_HTTP_REQUEST') return 'this port speaks HTTPS, and the request came by plain HTTP: ask https://'
  return rawPacket?.[0] === tlsHandshake ? 'this port speaks plain HTTP, and the request came by HTTPS: ask http://' : undefined
}

/** Responds to malformed, too large or too slow requests, if the socket is still writable. */
function respondToClientError(
  error: ClientError,
  socket: Duplex,
  { errors, headBytesMax }: { readonly errors: ErrorForm; readonly headBytesMax: number }
): void {
  const status = error.code === 'HPE_HEADER_OVERFLOW' ? 431 : error.code === 'ERR_HTTP_REQUEST_TIMEOUT' ? 408 : 400
  const reason = STATUS_CODES[status] ?? ''
  const more = status === 431 ? `path, options and headers may have ${headBytesMax / 1_024} KiB together` : protocolMismatch(error)
  const body = errors.body(status, more === undefined ? reason : `${reason}: ${more}`)
  const head = `HTTP/1.1 ${status} ${reason}\r\nContent-Type: ${errors.type}\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close`
  // Node is about to close this TLS socket, but the TCP socket under it can still carry a response.
  if (error.code === 'ERR_SSL_HTTP_REQUEST') (socket as { _parent?: Socket })._parent?.on('error', () => {}).write(`${head}\r\n\r\n${body}`)
  if (!socket.writable || error.code === 'ECONNRESET' || error.code === 'ERR_SSL_HTTP_REQUEST') {
    socket.destroy()
    return
  }
  socket.write(`${head}\r\n\r\n${body}`)
  closeLingering(socket as Socket) // servers here listen on TCP or Unix sockets, so it is a `Socket`
}
