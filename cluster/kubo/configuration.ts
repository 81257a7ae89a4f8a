/** Reads and writes the datastore settings of Kubo, and asks the running process about its start. Settings apply only from the next one. */
import { z } from 'zod'
import { isFault } from '../../src/errors.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Transport } from './transport.ts'

/** What a process of Kubo tells of itself. A reverse proxy or a login may hide any of it. */
export interface KuboProcess {
  /** Its start, in seconds since 1970. */
  readonly startSeconds?: number
  /** The number of calls that it has had. It is asked for only if the start is unknown. */
  readonly calls?: number
  /** It was started with a `Datastore.BlockKeyCacheSize` other than 0. */
  readonly hasKeyCache?: boolean
}

const section = z.looseObject({})
const schemas = {
  field: z.object({ Value: section }),
  dryRun: z.object({ OldCfg: z.object({ Datastore: section }) }),
  commands: z.array(z.object({ ID: z.number() }))
}
const metricsMs = 10_000

export class KuboConfiguration {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /** The section `Datastore` in the file that {@link set} writes. `null` if Kubo refuses this command, and so also writes. */
  async inFile(options: Abortable): Promise<object | null> {
    const field = await this.#transport.jsonIfAllowed('config?arg=Datastore', schemas.field, options)
    return field && { Datastore: field.Value }
  }

  /**
   * The section `Datastore` as Kubo has last read it: at its start, or when a setting was changed through its API. Only the dry run of a
   * profile shows that. `null` if Kubo refuses it.
   */
  async inMemory(options: Abortable): Promise<object | null> {
    const path = 'config/profile/apply?arg=local-discovery&dry-run=true'
    return (await this.#transport.jsonIfAllowed(path, schemas.dryRun, options))?.OldCfg ?? null
  }

  /** Kubo also reports success if it could not replace its file, so read that again. @throws ClusterError */
  async set(key: string, value: unknown, options: Abortable): Promise<void> {
    await this.#transport.json(`config?arg=${key}&arg=${encodeURIComponent(JSON.stringify(value))}&json=true`, z.unknown(), options)
  }

  async process(options: Abortable): Promise<KuboProcess> {
    const metrics = await this.#metrics(options)
    const startSeconds = Number(/^process_start_time_seconds (\S+)$/m.exec(metrics)?.[1])
    const cache = /^\w+_blockstore_cache_total /m.test(metrics) && { hasKeyCache: true }
    if (startSeconds > 0) return { startSeconds, ...cache }
    // The list ends with this call, and each process counts from 0.
    const calls = (await this.#transport.jsonIfAllowed('diag/cmds', schemas.commands, options))?.at(-1)?.ID
    return { ...(calls !== undefined && { calls }), ...cache }
  }

  /** Kubo serves them without a login. Empty if a reverse proxy does not pass them on, however it refuses. */
  async #metrics({ signal }: Abortable): Promise<string> {
    using limit = new AbortScope([signal], { ms: metricsMs })
    return await this.#transport
      .call({ path: '/debug/metrics/prometheus', signal: limit.signal })
      .catch(error => (isFault(error, 'kubo_error') || isFault(error, 'kubo_unreachable') ? '' : Promise.reject(error)))
  }
}
