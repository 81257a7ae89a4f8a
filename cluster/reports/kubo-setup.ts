/** Polls Kubo for its version, and for settings that harm the cluster or need advice. The result goes into this peer's report. */

import { blockstoreType, lacksSync } from '../../src/kubo/datastore.ts'
import { missingSettings, settingOf } from '../../src/kubo/recommended-settings.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import { isLocalOnly } from '../../src/text/address.ts'
import type { Kubo, KuboSettings } from '../kubo/kubo.ts'
import type { Report } from './report.ts'

export interface KuboSetupParts {
  readonly kubo: Pick<Kubo, 'version' | 'swarm' | 'config'>
  readonly onChange: () => void
}

interface KuboSetupSettings extends Pick<KuboSettings, 'api' | 'authorization'> {
  readonly intervalMs: number
}

type Section = NonNullable<Report['kuboSetup']>

/** Kubo's default for `Swarm.ConnMgr.HighWater`. */
const defaultHighWater = 96
const hashOnReadKey = 'Datastore.HashOnRead'
const retryMs = 2_000
/** Address filters that are named in a report. */
const namedMax = 3
/** An address that `ipfs --api` takes without quotes. A URL is not reported, because it can have a login. */
const plainMultiaddr = /^\/[\w./:-]+$/

export class KuboSetup {
  readonly worker: Worker
  readonly #parts: KuboSetupParts
  readonly #settings: KuboSetupSettings
  #section: Report['kuboSetup']

  constructor(parts: KuboSetupParts, settings: KuboSetupSettings) {
    const { intervalMs } = settings
    this.#settings = settings
    this.#parts = parts
    this.worker = { name: 'kubo setup', intervalMs, work: signal => this.#poll(signal) }
  }

  /** `undefined` while Kubo is unreachable. */
  get reportSection(): Report['kuboSetup'] {
    return this.#section
  }

  async #poll(signal: AbortSignal): Promise<number | undefined> {
    const before = JSON.stringify(this.#section)
    // An unreachable Kubo is a separate problem.
    this.#section = await this.#read(signal).catch(() => undefined)
    signal.throwIfAborted()
    if (JSON.stringify(this.#section) !== before) this.#parts.onChange()
    return this.#section ? undefined : retryMs
  }

  async #read(signal: AbortSignal): Promise<Report['kuboSetup']> {
    const { kubo } = this.#parts
    const version = await kubo.version({ signal })
    const filters = await kubo.swarm.addressFilters({ signal })
    const config = await kubo.config({ signal })
    const { api } = this.#settings
    return {
      version,
      ...(plainMultiaddr.test(api) && { api }),
      ...(filters.length > 0 && { addressFilters: { count: filters.length, named: filters.slice(0, namedMax) } }),
      ...(config && findingsIn(config, this.#settings))
    }
  }
}

/** Whether a report shows that its Kubo has `Datastore.HashOnRead`. A Kubo that hides its configuration has no findings at all. */
export function isHashingOnRead(setup: Report['kuboSetup']): boolean {
  // COMPAT(0.7.0): its peers do not say so, but report `highWater` only if they have read the configuration.
  return setup?.hashesOnRead ?? (setup?.highWater !== undefined && !setup.missingSettings?.includes(hashOnReadKey))
}

/** The configuration itself stays out of the report, because that of a datastore can have secrets. */
function findingsIn(config: object, settings: KuboSetupSettings): Partial<Section> {
  const disabledBitswap = ['Bitswap.Libp2pEnabled', 'Bitswap.ServerEnabled'].filter(key => settingOf(config, key) === false)
  const missing = missingSettings(config).flatMap(({ key, kind }) => (kind === 'network' ? [] : key))
  const blockstore = blockstoreType(config) ?? 'flatfs'
  const highWater = settingOf(config, 'Swarm.ConnMgr.HighWater') ?? defaultHighWater
  return {
    hashesOnRead: settingOf(config, hashOnReadKey) === true,
    ...(disabledBitswap.length > 0 && { disabledBitswap }),
    ...(missing.length > 0 && { missingSettings: missing }),
    ...(blockstore !== 'flatfs' && { blockstore }),
    ...(lacksSync(config) && { lacksSync: true }),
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
