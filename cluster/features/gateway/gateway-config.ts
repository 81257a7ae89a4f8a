/** The hosts in the configuration of this peer's Kubo. They hold for every request to this peer, whichever Kubo has the content. */
import { defaultGatewayConfig, type GatewayConfig } from '../../../src/api/gateway-hosts.ts'
import { isFault } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { KuboNames } from '../../kubo/kubo-names.ts'

interface GatewayConfigParts {
  readonly kubo: Pick<KuboNames, 'gatewayConfig'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
  /** Aborts when the peer stops. */
  readonly signal: AbortSignal
}

/** The configuration is read again at this interval, but only while there are requests. */
const keptMs = 10_000
const readMs = 2_000

export class GatewayConfigCache {
  readonly #parts: GatewayConfigParts
  #config: GatewayConfig | undefined
  #reading: Promise<GatewayConfig> | undefined
  #expiresMs = Number.NEGATIVE_INFINITY
  #hasWarned = false

  constructor(parts: GatewayConfigParts) {
    this.#parts = parts
  }

  /** Only the first callers wait for Kubo. */
  async get(): Promise<GatewayConfig> {
    if (this.#config !== undefined && this.#parts.clock.monotonicMs() < this.#expiresMs) return this.#config
    this.#reading ??= this.#read().then(config => {
      this.#config = config
      this.#expiresMs = this.#parts.clock.monotonicMs() + keptMs
      this.#reading = undefined
      return config
    })
    return this.#config ?? this.#reading
  }

  async #read(): Promise<GatewayConfig> {
    const { kubo, log, signal } = this.#parts
    using limit = new AbortScope([signal], { ms: readMs })
    try {
      return await kubo.gatewayConfig({ signal: limit.signal })
    } catch (error) {
      if (isFault(error, 'kubo_error') && error.fault.status === 403 && !this.#hasWarned) {
        this.#hasWarned = true
        const reason = 'Kubo refuses /api/v0/config/show: add it to the AllowedPaths of this peer'
        log.warn({ reason }, 'the gateway ignores PublicGateways, NoDNSLink and DeserializedResponses of Kubo')
      }
      return this.#config ?? defaultGatewayConfig
    }
  }
}
