/** What this peer reports of the version and the settings of its Kubo, as far as they can keep the cluster from working. */
import type { Clock } from '../../src/runtime/clock.ts'
import { logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Report } from './report.ts'

export interface KuboSetupParts {
  readonly kubo: Pick<Kubo, 'version' | 'swarm'>
  readonly clock: Clock
  readonly log: Log
  readonly onChange: () => void
}

const retryMs = 2_000
/** Address filters that are named in a report. */
const namedMax = 3

export class KuboSetup implements AsyncDisposable {
  readonly #parts: KuboSetupParts
  readonly #intervalMs: number
  readonly #tasks: Tasks
  #section: Report['kuboSetup']

  constructor(parts: KuboSetupParts, { intervalMs }: { readonly intervalMs: number }) {
    this.#parts = parts
    this.#intervalMs = intervalMs
    this.#tasks = new Tasks(logFailures(parts.log))
  }

  /** `undefined` while Kubo does not answer. */
  get reportSection(): Report['kuboSetup'] {
    return this.#section
  }

  start(): void {
    this.#tasks.supervise('kubo setup', stop => this.#poll(stop), this.#parts.clock)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks[Symbol.asyncDispose]()
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { clock, onChange } = this.#parts
    for (;;) {
      const before = JSON.stringify(this.#section)
      // A Kubo that does not answer is a problem of its own.
      this.#section = await this.#read(signal).catch(() => undefined)
      signal.throwIfAborted()
      if (JSON.stringify(this.#section) !== before) onChange()
      await clock.sleep(this.#section ? this.#intervalMs : retryMs, { signal })
    }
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
