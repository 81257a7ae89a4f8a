/** The Kubo gateways to proxy to: this peer's, and fallbacks for while it is down. Health checks run only while there are requests. */

import { findGateway } from '../../src/kubo/gateway.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'

/** Minimum time between two health checks of a gateway that is down. */
const recheckMs = 5_000

export class KuboGateways implements Disposable {
  readonly #all: readonly KuboGateway[]
  readonly #closing = new AbortController()

  /** @param addresses multiaddresses, beginning with the gateway of this peer */
  constructor(addresses: readonly string[]) {
    this.#all = addresses.map(address => new KuboGateway(address, this.#closing.signal))
  }

  /** Gateways that answered the last check or request come first. */
  inOrder(): readonly KuboGateway[] {
    for (const gateway of this.#all) gateway.recheckIfDown()
    return this.#all.toSorted((a, b) => Number(a.isDown) - Number(b.isDown))
  }

  /** The gateway of this peer; empty if there is none. */
  get own(): readonly KuboGateway[] {
    return this.#all.slice(0, 1)
  }

  [Symbol.dispose](): void {
    this.#closing.abort(new Error('closed'))
  }
}

export class KuboGateway {
  readonly url: string
  /** Options for http-proxy. */
  readonly target: { readonly protocol: string; readonly host: string; readonly port: number; readonly socketPath?: string }
  readonly #address: string
  readonly #closing: AbortSignal
  #isDown = false
  #checkedAtMs = 0
  #pendingCheck: Promise<boolean> | undefined

  constructor(address: string, closing: AbortSignal) {
    const socketAddress = socketAddressOf(address)
    this.#address = address
    this.#closing = closing
    this.url = urlOf(socketAddress)
    const protocol = socketAddress.tls ? 'https:' : 'http:'
    this.target =
      'path' in socketAddress
        ? { protocol, host: 'localhost', port: 80, socketPath: socketAddress.path }
        : { protocol, host: socketAddress.host, port: socketAddress.port }
  }

  /** Whether the last request or health check got no response. */
  get isDown(): boolean {
    return this.#isDown
  }

  /** Call when a request had no answer. */
  markDown(): void {
    this.#isDown = true
    this.#checkedAtMs = performance.now()
  }

  /** Starts a health check if the gateway is down and the last check is old enough. */
  recheckIfDown(): void {
    if (this.#isDown && performance.now() - this.#checkedAtMs > recheckMs) void this.checkHealth()
  }

  /** Concurrent callers share one health check. A gateway that does not respond within 3 s counts as down. */
  checkHealth(): Promise<boolean> {
    this.#pendingCheck ??= findGateway(this.#address, { signal: this.#closing }).then(
      () => this.#recordCheck(true),
      () => this.#recordCheck(false)
    )
    return this.#pendingCheck
  }

  #recordCheck(isUp: boolean): boolean {
    this.#pendingCheck = undefined
    this.#isDown = !isUp
    this.#checkedAtMs = performance.now()
    return isUp
  }
}
