/** The gateways of Kubo that can answer a request, with their connections and health. Health checks run only while there are requests. */
import { Agent, type AgentOptions } from 'node:http'
import { Agent as SecureAgent } from 'node:https'
import type { ContentApi } from '../../src/api/gateway.ts'
import { connectToGateway, findGateway, probeMs, probePath } from '../../src/kubo/gateway.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import type { PeerId } from '../../src/types.ts'
import { HolderConnections } from './holder-connections.ts'
import type { KuboProxy } from './kubo-proxy.ts'

/** `own`: this peer's Kubo holds the content. `holder`: another member's does. `fetched`: a configured gateway, which may have to fetch it. */
export type SourceKind = 'own' | 'holder' | 'fetched'

export interface Source {
  readonly kind: SourceKind
  readonly gateway: KuboGateway
  /** The member whose Kubo it is. `undefined` for a further configured gateway. */
  readonly peer: PeerId | undefined
}

interface KuboGatewaysParts {
  readonly content: Pick<ContentApi, 'self' | 'connect'>
  readonly proxy: KuboProxy
}

/** Minimum time between two health checks of a gateway that is down. */
const recheckMs = 5_000
/** An idle connection is closed after `timeout` milliseconds. */
const pooling: AgentOptions = { keepAlive: true, maxFreeSockets: 32, timeout: 30_000 }

export class KuboGateways implements Disposable {
  readonly #configured: readonly KuboGateway[]
  readonly #content: Pick<ContentApi, 'self' | 'connect'>
  /** One for each member that was ever asked. */
  readonly #members = new Map<PeerId, KuboGateway>()
  readonly #closing = new AbortController()

  /** @param addresses multiaddresses, beginning with the gateway of this peer */
  constructor(addresses: readonly string[], { content, proxy }: KuboGatewaysParts) {
    const routes = addresses.map((address, at) => routeTo(address, at === 0 ? ownConnections(address) : proxiedConnections(address, proxy)))
    this.#configured = routes.map(route => new KuboGateway(route, this.#closing.signal))
    this.#content = content
  }

  /**
   * The holders, then the configured gateways. Within each group, those that answered the last check or request come first.
   * @param options.isOwnOnly of the configured gateways, only that of this peer
   */
  inOrder(holders: readonly PeerId[], { isOwnOnly }: { readonly isOwnOnly: boolean }): readonly Source[] {
    const holding = holders.map(peer => this.#sourceOf(peer)).filter(source => source !== undefined)
    const fetching = this.#configured
      .slice(0, isOwnOnly ? 1 : undefined)
      .filter(gateway => !holding.some(source => source.gateway === gateway))
      .map((gateway): Source => ({ kind: 'fetched', gateway, peer: this.isFallback(gateway) ? undefined : this.#content.self }))
    for (const { gateway } of [...holding, ...fetching]) gateway.recheckIfDown()
    const upFirst = (a: Source, b: Source) => Number(a.gateway.isDown) - Number(b.gateway.isDown)
    return [...holding.sort(upFirst), ...fetching.sort(upFirst)]
  }

  /** Whether it is one of the further configured gateways, which may be that of another peer. */
  isFallback(gateway: KuboGateway): boolean {
    return this.#configured.indexOf(gateway) > 0
  }

  [Symbol.dispose](): void {
    this.#closing.abort(new Error('closed'))
    for (const { route } of [...this.#configured, ...this.#members.values()]) route.connections[Symbol.dispose]()
  }

  #sourceOf(peer: PeerId): Source | undefined {
    const content = this.#content
    const [own] = this.#configured
    if (peer === content.self) return own && { kind: 'own', gateway: own, peer }
    const gateway = this.#members.getOrInsertComputed(peer, () => new KuboGateway(routeToMember(peer, content), this.#closing.signal))
    return { kind: 'holder', gateway, peer }
  }
}

/** How a gateway is reached. */
interface Route {
  /** For messages. */
  readonly name: string
  readonly connections: Connections
  /** @throws if the gateway does not answer */
  probe(options: Abortable): Promise<unknown>
}

type Connections = Pick<HolderConnections, 'send'> & Disposable

function routeTo(address: string, connections: Connections): Route {
  return { name: urlOf(socketAddressOf(address)), connections, probe: options => findGateway(address, options) }
}

function ownConnections(address: string): Connections {
  return new HolderConnections(options => connectToGateway(address, options))
}

function proxiedConnections(address: string, proxy: KuboProxy): Connections {
  const socket = socketAddressOf(address)
  const protocol = socket.tls ? 'https:' : 'http:'
  const where = 'path' in socket ? { host: 'localhost', port: 80, socketPath: socket.path } : { host: socket.host, port: socket.port }
  const agent = socket.tls ? new SecureAgent(pooling) : new Agent(pooling)
  return {
    send: (request, signal) => proxy.send(request, { target: { protocol, ...where }, agent }, signal),
    [Symbol.dispose]: () => agent.destroy()
  }
}

function routeToMember(peer: PeerId, content: Pick<ContentApi, 'connect'>): Route {
  const connections = new HolderConnections(options => content.connect(peer, options))
  const probe = async ({ signal }: Abortable) => {
    using limit = new AbortScope([signal], { ms: probeMs })
    using _response = await connections.send({ method: 'GET', path: probePath, headers: {} }, limit.signal)
  }
  return { name: peer, connections, probe }
}

export class KuboGateway {
  readonly route: Route
  readonly #closing: AbortSignal
  #isDown = false
  #checkedAtMs = 0
  #pendingCheck: Promise<boolean> | undefined

  constructor(route: Route, closing: AbortSignal) {
    this.route = route
    this.#closing = closing
  }

  /** Whether the last request or health check got no response. */
  get isDown(): boolean {
    return this.#isDown
  }

  /** Call when a request had a response, or had none. */
  record(isUp: boolean): void {
    this.#isDown = !isUp
    this.#checkedAtMs = performance.now()
  }

  /** Starts a health check if the gateway is down and the last check is old enough. */
  recheckIfDown(): void {
    if (this.#isDown && performance.now() - this.#checkedAtMs > recheckMs) void this.checkHealth()
  }

  /** Concurrent callers share one health check. A gateway that does not respond within 3 s counts as down. */
  checkHealth(): Promise<boolean> {
    const end = (isUp: boolean) => {
      this.#pendingCheck = undefined
      this.record(isUp)
      return isUp
    }
    this.#pendingCheck ??= this.route.probe({ signal: this.#closing }).then(
      () => end(true),
      () => end(false)
    )
    return this.#pendingCheck
  }
}
