/**
 * The failure detector for this peer's Kubo: notices if it stops answering, answers again, or was replaced by another one. Kubo is probed
 * every few seconds, and more often while it is down or a pin makes no progress. One whose disk hangs counts as down.
 */

import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import { type HungDiskDetector, hungMs } from './hung-disk.ts'
import type { Kubo } from './kubo.ts'

export interface PresenceParts {
  readonly kubo: Pick<Kubo, 'id'>
  readonly disk: Pick<HungDiskDetector, 'isHung'>
  readonly clock: Clock
  readonly log: Log
  readonly tasks: Pick<Tasks, 'run'>
  readonly onGone: () => void
  /** `wasAway` is false if only a connection broke. Otherwise Kubo was away for longer or is another one, and may have lost pins. */
  readonly onBack: (options: { readonly wasAway: boolean }) => void
}

/** Time between two checks while Kubo does not answer, or is suspected. */
const probeMs = 1_000
/** Time between two checks while it answers. */
const heartbeatMs = 5_000
const diskHangs = `Kubo has not finished a small write in ${hungMs / 1_000} s`

export class Presence {
  readonly #parts: PresenceParts
  readonly #suspicion = new Wakeup()
  #checkedMs = 0
  #error = ''
  #goneSinceMs = 0
  /** Kubo's peer id, once it is known. */
  #id: string | null = null

  constructor(parts: PresenceParts) {
    this.#parts = parts
  }

  /** Why Kubo does not answer. Empty if it does. */
  get error(): string {
    return this.#error
  }

  /** Whether Kubo is down only because its disk hangs. */
  get isDiskHung(): boolean {
    return this.#error === diskHangs
  }

  /** Milliseconds since Kubo stopped answering. `null` if it answers. */
  get goneMs(): number | null {
    return this.#error === '' ? null : this.#parts.clock.monotonicMs() - this.#goneSinceMs
  }

  readonly worker: Worker = { name: 'presence', intervalMs: heartbeatMs, wakeup: this.#suspicion, work: stop => this.#heartbeat(stop) }

  async #heartbeat(stop: AbortSignal): Promise<void> {
    const { clock, log, onBack } = this.#parts
    try {
      if (this.#error === '' && (await this.#hasIdChanged(stop))) {
        log.warn({ kubo: this.#id }, 'another kubo answers')
        onBack({ wasAway: true })
      }
    } catch (error) {
      stop.throwIfAborted()
      this.lost(messageOf(error))
    }
    this.#checkedMs = clock.monotonicMs()
    // This heartbeat has answered the suspicions that came up while it ran.
    void this.#suspicion.reset()
  }

  /** Call it repeatedly while a call to Kubo makes no progress. A frozen Kubo keeps its connections open, so only a heartbeat detects it. */
  suspect(): void {
    if (this.#parts.clock.monotonicMs() - this.#checkedMs >= probeMs) this.#suspicion.wake()
  }

  /** Call it if Kubo has not answered a call. */
  lost(reason: string): void {
    if (this.#error !== '') return
    this.#error = reason
    this.#goneSinceMs = this.#parts.clock.monotonicMs()
    const { clock, log, tasks, onGone, onBack } = this.#parts
    onGone()
    tasks.run('probe', async stop => {
      for (let probes = 0; ; probes++) {
        try {
          const isReplaced = await this.#hasIdChanged(stop)
          this.#error = ''
          if (probes > 0) log.info({}, 'kubo answers again')
          onBack({ wasAway: probes > 0 || isReplaced })
          return
        } catch (error) {
          stop.throwIfAborted()
          this.#error = messageOf(error)
          if (probes === 0) log.warn({ reason: this.#error }, 'kubo does not answer')
        }
        await clock.sleep(probeMs, { signal: stop })
      }
    })
  }

  /**
   * @returns whether the peer id has changed
   * @throws Error if Kubo does not answer, or its disk hangs
   */
  async #hasIdChanged(stop: AbortSignal): Promise<boolean> {
    const before = this.#id
    const { id } = await this.#parts.kubo.id({ signal: stop })
    if (this.#parts.disk.isHung) throw new Error(diskHangs)
    this.#id = id
    return before !== null && before !== id
  }
}
