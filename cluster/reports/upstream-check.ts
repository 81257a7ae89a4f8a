/**
 * Probes a server that this peer proxies: the Kubo behind the IPFS proxy, if that is not the Kubo it pins in, or Kubo's gateway. Otherwise
 * only clients would notice an outage.
 */

import { messageOf } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Worker } from '../../src/runtime/worker.ts'

export interface UpstreamCheckParts {
  /** Name for the log, such as `gateway of kubo`. */
  readonly name: string
  /** The setting that has its address. */
  readonly setting: string
  /** @throws Error if it does not answer */
  readonly ask: (options: Abortable) => Promise<unknown>
  readonly log: Log
  /** Called when it goes down, and when it is back. */
  readonly onChange: () => void
}

export class UpstreamCheck {
  readonly worker: Worker
  readonly #parts: UpstreamCheckParts
  #error = ''

  constructor(parts: UpstreamCheckParts) {
    this.#parts = parts
    this.worker = { name: parts.name, intervalMs: 5_000, work: signal => this.#probe(signal) }
  }

  /** Why it does not answer. Empty if it does. */
  get error(): string {
    return this.#error
  }

  async #probe(signal: AbortSignal): Promise<void> {
    const { name, setting, ask, log, onChange } = this.#parts
    const wasDown = this.#error !== ''
    try {
      await ask({ signal })
      this.#error = ''
    } catch (error) {
      signal.throwIfAborted()
      this.#error = messageOf(error)
    }
    const isDown = this.#error !== ''
    if (isDown === wasDown) return
    if (isDown) log.warn({ reason: this.#error, setting }, `${name} does not answer`)
    else log.info({}, `${name} answers again`)
    onChange()
  }
}
