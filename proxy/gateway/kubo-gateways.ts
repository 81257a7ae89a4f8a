/**
 * The gateways of Kubo that can answer: that of this peer, and others for the time in which it does not. They are checked only while there are requests.
 */

import { findGateway } from '../../src/kubo/gateway.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'

/** Minimum time between two checks of a gateway that does not answer. */
const checkMs = 5_000

export class KuboGateways implements Disposable {
  readonly #all: readonly KuboGateway[]
  readonly #closing = new AbortController()

  /** @param addresses multiaddresses, beginning with the gateway of this peer */
  constructor(addresses: readonly string[]) {
    this.#all = addresses.map(address => new KuboGateway(address, this.#closing.signal))
  }

  /** Gateways that answered the last check or request come first. */
  inOrder(): readonly KuboGateway[] {
    for (const gateway of this.#all) gateway.checkIfSilent()
    return this.#all.toSorted((a, b) => Number(a.isSilent) - Number(b.isSilent))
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
  #isSilent = false
  #lookedMs = 0
  #look: Promise<boolean> | undefined

  constructor(address: string, closing: AbortSignal) {
    const place = socketAddressOf(address)
    this.#address = address
    this.#closing = closing
    this.url = urlOf(place)
    const protocol = place.tls ? 'https:' : 'http:'
    this.target =
      'path' in place ? { protocol, host: 'localhost', port: 80, socketPath: place.path } : { protocol, host: place.host, port: place.port }
  }

  /** Whether the last request or check had no answer. */
  get isSilent(): boolean {
    return this.#isSilent
  }

  /** Call when a request had no answer. */
  failed(): void {
    this.#isSilent = true
    this.#lookedMs = performance.now()
  }

  /** Starts a check if the gateway did not answer and the last check is old enough. */
  checkIfSilent(): void {
    if (this.#isSilent && performance.now() - this.#lookedMs > checkMs) void this.isThere()
  }

  /** Concurrent callers share one check. A gateway that does not answer within 3 s counts as silent. */
  isThere(): Promise<boolean> {
    this.#look ??= findGateway(this.#address, { signal: this.#closing }).then(
      () => this.#seen(true),
      () => this.#seen(false)
    )
    return this.#look
  }

  #seen(isThere: boolean): boolean {
    this.#look = undefined
    this.#isSilent = !isThere
    this.#lookedMs = performance.now()
    return isThere
  }
}
