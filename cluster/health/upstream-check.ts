/**
 * Checks whether the server behind a door answers: the Kubo behind the IPFS proxy, if it is not the one that this peer pins in, and Kubo's
 * gateway. Otherwise only clients would notice that it is gone.
 */

import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'

export interface UpstreamCheckParts {
  /** Name for the log, such as `kubo of the door`. */
  readonly name: string
  /** The setting that has its address. */
  readonly setting: string
  /** @throws Error if it does not answer */
  readonly ask: (options: Abortable) => Promise<unknown>
  readonly clock: Clock
  readonly log: Log
  /** Called if it stops answering, and if it answers again. */
  readonly onChange: () => void
}

/** Time between two checks. */
const probeMs = 5_000

export class UpstreamCheck implements AsyncDisposable {
  readonly #parts: UpstreamCheckParts
  readonly #tasks: Tasks
  #error = ''

  constructor(parts: UpstreamCheckParts) {
    this.#parts = parts
    this.#tasks = new Tasks(logFailures(parts.log))
  }

  /** Why it does not answer. Empty if it does. */
  get error(): string {
    return this.#error
  }

  start(): void {
    const { name, clock } = this.#parts
    const watch = async (stop: AbortSignal) => {
      for (;;) {
        await this.#look(stop)
        await clock.sleep(probeMs, { signal: stop })
      }
    }
    this.#tasks.supervise(name, watch, clock)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks[Symbol.asyncDispose]()
  }

  async #look(stop: AbortSignal): Promise<void> {
    const { name, setting, ask, log, onChange } = this.#parts
    const wasGone = this.#error !== ''
    try {
      await ask({ signal: stop })
      this.#error = ''
    } catch (error) {
      stop.throwIfAborted()
      this.#error = messageOf(error)
    }
    const isGone = this.#error !== ''
    if (isGone === wasGone) return
    if (isGone) log.warn({ reason: this.#error, setting }, `${name} does not answer`)
    else log.info({}, `${name} answers again`)
    onChange()
  }
}
