/** Polls Kubo for its version, and for settings that can keep the cluster from working. The result goes into this peer's report. */
import type { Worker } from '../../src/runtime/worker.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Report } from './report.ts'

export interface KuboSetupParts {
  readonly kubo: Pick<Kubo, 'version' | 'swarm'>
  readonly onChange: () => void
}

const retryMs = 2_000
/** Address filters that are named in a report. */
const namedMax = 3

export class KuboSetup {
  readonly worker: Worker
  readonly #parts: KuboSetupParts
  #section: Report['kuboSetup']

  constructor(parts: KuboSetupParts, { intervalMs }: { readonly intervalMs: number }) {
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
    const disabled = await kubo.swarm.disabledBitswapSettings({ signal })
    return {
      version,
      ...(filters.length > 0 && { addressFilters: { count: filters.length, named: filters.slice(0, namedMax) } }),
      ...(disabled.length > 0 && { disabledBitswap: [...disabled] })
    }
  }
}
