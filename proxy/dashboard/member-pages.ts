/**
 * The origins of the other members' dashboards. They may call this peer too, so that a dashboard can fail over when its own peer is lost.
 * An origin stays known while its member is unreachable.
 */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { isLoopback } from '../../src/text/address.ts'
import { serviceAddressOf } from '../../src/text/service-address.ts'

/** Minimum time between two queries of all members. */
const refreshIntervalMs = 10_000
const timeoutMs = 5_000
/** Origins go into the Content-Security-Policy, where other characters have a meaning. */
const plainOrigin = /^https?:\/\/[\w.:[\]-]+$/

export class MemberPages {
  readonly #api: Pick<ClusterApi, 'peers'>
  readonly #isLocal: boolean
  readonly #origins = new Set<string>()
  #refreshing: Promise<void> | undefined
  #refreshedAtMs = Number.NEGATIVE_INFINITY

  /** @param settings.listen the addresses of the REST API of this peer */
  constructor({ api }: { readonly api: Pick<ClusterApi, 'peers'> }, { listen }: { readonly listen: readonly string[] }) {
    this.#api = api
    // For a browser on another machine, a loopback address would lead to unrelated programs.
    this.#isLocal = listen.every(isLoopback)
  }

  get origins(): readonly string[] {
    return [...this.#origins]
  }

  /** Whether this origin is a member's dashboard. An unknown origin triggers a refresh. */
  has(origin: string): boolean | Promise<boolean> {
    return this.#origins.has(origin) || this.refresh().then(() => this.#origins.has(origin))
  }

  /** Asks the members for their addresses, unless they were asked recently. Never rejects. */
  refresh(): Promise<void> {
    if (this.#refreshing === undefined && performance.now() - this.#refreshedAtMs < refreshIntervalMs) return Promise.resolve()
    this.#refreshing ??= this.#ask().finally(() => {
      this.#refreshing = undefined
      this.#refreshedAtMs = performance.now()
    })
    return this.#refreshing
  }

  async #ask(): Promise<void> {
    try {
      for await (const peer of this.#api.peers({ signal: AbortSignal.timeout(timeoutMs) })) {
        const service = serviceAddressOf(peer, 'rest')
        if (service === undefined || (service.isLocal && !this.#isLocal) || !URL.canParse(service.url)) continue
        const { origin } = new URL(service.url)
        if (plainOrigin.test(origin)) this.#origins.add(origin)
      }
    } catch {
      // Keep the origins of the members that have answered.
    }
  }
}
