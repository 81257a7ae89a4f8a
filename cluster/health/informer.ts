/**
 * What this peer reports of its Kubo: its identity, and its room for pins. It is asked at intervals, so that no call has to wait for Kubo.
 */

import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { KuboIdentity } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { KuboRoom } from '../tracker/fetch-monitor.ts'

export interface InformerParts {
  readonly kubo: Pick<Kubo, 'id' | 'space' | 'diskSpace'>
  /** Bytes that running pins still have to fetch, as far as their size is known. */
  readonly reservedBytes: () => number
  readonly clock: Clock
  readonly log: Log
  /** Called after every change. */
  readonly onChange: () => void
}

const retryMs = 2_000
/** Time between two questions to Kubo while its room is watched. */
const watchedMs = 5_000
const reserveBytesMax = 1 << 30
/** Reserve of a small Kubo, as a share of its limit. */
const reserveShare = 0.01

export class Informer implements AsyncDisposable {
  readonly #parts: InformerParts
  readonly #intervalMs: number
  readonly #tasks: Tasks
  #identity: KuboIdentity = { id: null, addresses: [], error: 'Kubo was not asked yet' }
  #room: KuboRoom | null = null
  #maxBytes: number | null = null
  #lookedMs = Number.NEGATIVE_INFINITY
  #looking: Promise<boolean> | undefined

  constructor(parts: InformerParts, { intervalMs }: { intervalMs: number }) {
    this.#parts = parts
    this.#intervalMs = intervalMs
    this.#tasks = new Tasks(logFailures(parts.log))
  }

  /** The identity at the last check. */
  get identity(): KuboIdentity {
    return this.#identity
  }

  /** Bytes that Kubo may still take, without those that running pins need. 0 if it is full, `null` while it is unknown. */
  get freeBytes(): number | null {
    if (this.#room === null) return null
    const { limitBytes, diskBytes, reserveBytes } = this.#room
    const free = Math.min(limitBytes, diskBytes ?? limitBytes) - this.#parts.reservedBytes()
    return free < reserveBytes ? 0 : free
  }

  /** Bytes that Kubo may store in all. `null` while it is unknown. */
  get maxBytes(): number | null {
    return this.#maxBytes
  }

  /** Free bytes on its disk, if the disk has less room than the limit allows; otherwise `null`. */
  get scarceDiskBytes(): number | null {
    const { limitBytes = 0, diskBytes = null } = this.#room ?? {}
    return diskBytes !== null && diskBytes < limitBytes ? diskBytes : null
  }

  /** The room at the last check. Kubo is asked more often if this is called regularly. `null` while it is unknown. */
  watchRoom(): KuboRoom | null {
    if (this.#parts.clock.monotonicMs() - this.#lookedMs >= watchedMs) this.#tasks.run('room', async stop => void (await this.#look(stop)))
    return this.#room
  }

  start(): void {
    const { clock } = this.#parts
    const watch = async (stop: AbortSignal) => {
      for (;;) {
        const isAnswered = await this.#look(stop)
        await clock.sleep(isAnswered ? this.#intervalMs : retryMs, { signal: stop })
      }
    }
    this.#tasks.supervise('informer', watch, clock)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks[Symbol.asyncDispose]()
  }

  /** @returns whether Kubo answered */
  #look(stop: AbortSignal): Promise<boolean> {
    this.#lookedMs = this.#parts.clock.monotonicMs()
    this.#looking ??= this.#ask(stop).finally(() => {
      this.#looking = undefined
    })
    return this.#looking
  }

  async #ask(stop: AbortSignal): Promise<boolean> {
    const before = JSON.stringify([this.#identity, this.#room])
    try {
      this.#identity = await this.#parts.kubo.id({ signal: stop })
      await this.#measure(stop)
    } catch (error) {
      stop.throwIfAborted()
      this.#identity = { ...this.#identity, error: messageOf(error) }
      this.#room = null
    }
    if (JSON.stringify([this.#identity, this.#room]) !== before) this.#parts.onChange()
    return this.#identity.error === ''
  }

  /** A large repository may take long to tell its size. Until then the last size counts. */
  async #measure(stop: AbortSignal): Promise<void> {
    const { kubo, log } = this.#parts
    try {
      const [{ repoBytes, maxBytes }, diskBytes] = await Promise.all([kubo.space({ signal: stop }), kubo.diskSpace({ signal: stop })])
      this.#maxBytes = maxBytes
      const reserveBytes = Math.min(reserveBytesMax, reserveShare * maxBytes)
      this.#room = { limitBytes: Math.max(0, maxBytes - repoBytes), diskBytes, reserveBytes }
    } catch (error) {
      if (this.#room === null) throw error
      stop.throwIfAborted()
      log.info({ reason: messageOf(error) }, 'kubo does not say its free space: the last figure counts')
    }
  }
}
