/** Polls Kubo for its version, sets what keeps content safe, and looks for harmful settings. The result goes into this peer's report. */

import { isDeepStrictEqual } from 'node:util'
import { blockstoreType, layoutIn, type RepositoryLayout } from '../../src/kubo/datastore.ts'
import { importValuesIn } from '../../src/kubo/import-settings.ts'
import { missingSettings, settingOf } from '../../src/kubo/recommended-settings.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import { isLocalOnly } from '../../src/text/address.ts'
import type { Kubo, KuboSettings } from '../kubo/kubo.ts'
import type { Report } from './report.ts'
import { isHashingOnRead, type SafetySettings } from './safety-settings.ts'

export interface KuboSetupParts {
  readonly kubo: Pick<Kubo, 'version' | 'swarm' | 'config' | 'onDisconnect'>
  readonly safety: Pick<SafetySettings, 'apply' | 'suspectRestart'>
  readonly onChange: () => void
  /** {@link KuboSetup.layout} has changed. */
  readonly onLayout: () => void
}

interface KuboSetupSettings extends Pick<KuboSettings, 'api' | 'authorization'> {
  readonly intervalMs: number
}

type Section = NonNullable<Report['kuboSetup']>

/** Kubo's default for `Swarm.ConnMgr.HighWater`. */
const defaultHighWater = 96
const retryMs = 2_000
/** Address filters that are named in a report. */
const namedMax = 3
/** An address that `ipfs --api` takes without quotes. A URL is not reported, because it can have a login. */
const plainMultiaddr = /^\/[\w./:-]+$/

export class KuboSetup {
  readonly worker: Worker
  readonly #parts: KuboSetupParts
  readonly #settings: KuboSetupSettings
  readonly #wakeup = new Wakeup()
  #section: Report['kuboSetup']
  #layout: RepositoryLayout | undefined

  constructor(parts: KuboSetupParts, settings: KuboSetupSettings) {
    const { intervalMs } = settings
    this.#settings = settings
    this.#parts = parts
    this.worker = { name: 'kubo setup', intervalMs, wakeup: this.#wakeup, setUp: () => this.#watch(), work: signal => this.#poll(signal) }
  }

  /** `undefined` while Kubo is unreachable. */
  get reportSection(): Report['kuboSetup'] {
    return this.#section
  }

  /** As of Kubo's last answer. */
  get layout(): RepositoryLayout | undefined {
    return this.#layout
  }

  #watch(): void {
    this.#parts.kubo.onDisconnect(() => {
      this.#parts.safety.suspectRestart()
      this.#wakeup.wake()
    })
  }

  async #poll(signal: AbortSignal): Promise<number | undefined> {
    const before = JSON.stringify(this.#section)
    // An unreachable Kubo is a separate problem.
    this.#section = await this.#read(signal).catch(() => undefined)
    signal.throwIfAborted()
    if (this.#section === undefined) this.#parts.safety.suspectRestart()
    // A reverse proxy that breaks the connection for one of these calls must not make the polls follow each other without a pause.
    void this.#wakeup.reset()
    if (JSON.stringify(this.#section) !== before) this.#parts.onChange()
    return this.#section ? undefined : retryMs
  }

  async #read(signal: AbortSignal): Promise<Report['kuboSetup']> {
    const { kubo } = this.#parts
    const version = await kubo.version({ signal })
    const filters = await kubo.swarm.addressFilters({ signal })
    const config = await kubo.config({ signal })
    this.#setLayout(config ? layoutIn(config) : undefined)
    const safety = await this.#parts.safety.apply(config, { version, signal })
    const { api } = this.#settings
    return {
      version,
      safety,
      hashesOnRead: isHashingOnRead({ version, safety }),
      ...(plainMultiaddr.test(api) && { api }),
      ...(filters.length > 0 && { addressFilters: { count: filters.length, named: filters.slice(0, namedMax) } }),
      ...(config && { ...findingsIn(config, this.#settings), imports: importValuesIn(config, version) })
    }
  }

  #setLayout(layout: RepositoryLayout | undefined): void {
    if (isDeepStrictEqual(layout, this.#layout)) return
    this.#layout = layout
    this.#parts.onLayout()
  }
}

/** The configuration itself stays out of the report, because that of a datastore can have secrets. */
function findingsIn(config: object, settings: KuboSetupSettings): Partial<Section> {
  const disabledBitswap = ['Bitswap.Libp2pEnabled', 'Bitswap.ServerEnabled'].filter(key => settingOf(config, key) === false)
  const missing = missingSettings(config).flatMap(({ key, kind }) => (kind === 'tuning' ? key : []))
  const blockstore = blockstoreType(config) ?? 'flatfs'
  const highWater = settingOf(config, 'Swarm.ConnMgr.HighWater') ?? defaultHighWater
  return {
    ...(disabledBitswap.length > 0 && { disabledBitswap }),
    ...(missing.length > 0 && { missingSettings: missing }),
    ...(blockstore !== 'flatfs' && { blockstore }),
    ...(settingOf(config, 'Datastore.StorageMax') === '10GB' && { hasDefaultStorageMax: true }),
    ...(settingOf(config, 'Swarm.ConnMgr.Type') !== 'none' && typeof highWater === 'number' && { highWater }),
    ...(isRpcExposed(config, settings) && { isRpcExposed: true })
  }
}

/**
 * Kubo hides `API.Authorizations`, but it has none if it answers a peer that sends no secret. A Kubo in another container than its peer
 * has to listen on their network, so only one that the peer calls locally counts.
 */
function isRpcExposed(config: object, { api, authorization }: KuboSetupSettings): boolean {
  if (authorization || !isLocalOnly(api)) return false
  return [settingOf(config, 'Addresses.API')].flat().some(address => typeof address === 'string' && !isLocalOnly(address))
}
