/** Lets a request in once its client may have a slot, answers it if not, and reports it to the metrics. */
import type { FastifyReply } from 'fastify'
import { type Clock, systemClock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import { RateLimitedLine } from '../../src/runtime/rate-limited-line.ts'
import { SocketReader } from '../http/reader.ts'
import { refuse, textErrors } from '../http/reply.ts'
import type { GatewayMetrics } from '../metrics/gateway.ts'
import { onAnswer } from './client-side.ts'
import { type Client, type ClientSettings, Clients } from './clients.ts'
import { endOfTurn } from './end-of-turn.ts'
import { type Refusal, RequestSlots, requestsMax, type SlotSettings } from './slots.ts'

export type ThrottleSettings = ClientSettings & SlotSettings

export interface ThrottleParts {
  readonly log: Log
  readonly gatewayMetrics?: GatewayMetrics | undefined
  /** Default: the system's. */
  readonly clock?: Clock | undefined
}

const refusalLogIntervalMs = 60_000
const proxyLogIntervalMs = 3_600_000

export class GatewayThrottle implements Disposable {
  readonly #settings: ThrottleSettings
  readonly #metrics: GatewayMetrics | undefined
  readonly #clients: Clients
  readonly #slots: RequestSlots
  readonly #refusals: RateLimitedLine
  readonly #undeclaredProxies: RateLimitedLine

  constructor({ log, gatewayMetrics: metrics, clock = systemClock }: ThrottleParts, settings: ThrottleSettings) {
    this.#settings = settings
    this.#metrics = metrics
    this.#clients = new Clients(settings)
    this.#slots = new RequestSlots({ clock, onCutOff: reason => metrics?.countCutOff(reason) }, settings)
    this.#refusals = new RateLimitedLine(log, refusalLogIntervalMs)
    this.#undeclaredProxies = new RateLimitedLine(log, proxyLogIntervalMs)
    metrics?.watchSlots(this.#slots)
  }

  /** Calls `serve` unless the request is refused, or its client leaves before. The request keeps its slot until the response closes. */
  async admit(reply: FastifyReply, serve: (client: Client) => Promise<void>): Promise<void> {
    const { raw: request } = reply.request
    const response = reply.raw
    const client = this.#clients.of(request.socket.remoteAddress, request.headers['x-forwarded-for'])
    // Another member's gateway may get this request as a fallback, and trust this peer. It must not get what the client has claimed.
    request.headers['x-forwarded-for'] = client.address
    if (client.isUndeclaredProxy && client.isLocal) this.#warnOfProxy(client)
    const done = new Promise<void>(resolve => (request.socket.destroyed ? resolve() : response.once('close', resolve)))
    const meter = this.#metrics?.beginRequest()
    if (meter !== undefined) {
      onAnswer(response, answer => meter.onAnswer(answer))
      void done.then(() => meter.end(response.headersSent ? response.statusCode : undefined))
    }
    const outcome = await this.#slots.take(client, new SocketReader(request.socket, run => void done.then(run)))
    if (typeof outcome !== 'string') return this.#refuse(reply, client, outcome)
    if (outcome === 'admitted' && response.socket === null) await Promise.race([done, new Promise(turn => response.once('socket', turn))])
    await endOfTurn()
    if (outcome === 'gone' || request.socket.destroyed) return void reply.hijack()
    await serve(client)
  }

  [Symbol.dispose](): void {
    this.#slots[Symbol.dispose]()
  }

  #refuse(reply: FastifyReply, client: Client, { reason, retryAfterSeconds }: Refusal): void {
    const { clientRequestsMax, clientRequestsPerSecond } = this.#settings
    const messages = {
      client_requests: `your address has ${clientRequestsMax} other requests open here: ask again when one of them has ended`,
      client_rate: `your address sends more than ${clientRequestsPerSecond} requests a second: ask again shortly`,
      busy: `this gateway is busy with ${requestsMax} other requests: ask again shortly`
    }
    this.#metrics?.countRefusal(reason)
    this.#refusals.warn({ reason, address: client.address }, 'the gateway refused a request')
    // From a public address the header alone proves nothing, but a proxy there soon reaches the limit of one client.
    if (client.isUndeclaredProxy && !client.isLocal) this.#warnOfProxy(client)
    reply.raw.setHeader('Retry-After', retryAfterSeconds).setHeader('Cache-Control', 'no-store')
    // Otherwise a page sees only a network error.
    reply.raw.setHeader('Access-Control-Allow-Origin', '*').setHeader('Access-Control-Expose-Headers', 'Retry-After')
    refuse(reply, textErrors, reason === 'busy' ? 503 : 429, messages[reason])
  }

  #warnOfProxy({ address }: Client): void {
    const reason = 'it sends X-Forwarded-For: if it is your reverse proxy, add it to api.gateway.trusted_proxies'
    this.#undeclaredProxies.warn({ address, reason }, 'the gateway cannot tell the clients behind an address apart')
  }
}
