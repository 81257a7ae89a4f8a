/** Finds what only the user can change about the follower's Kubo: a login that it refuses, and a version that lacks something. Logs each once. */
import { isFault } from '../../src/errors.ts'
import { kuboShortcoming } from '../../src/kubo/versions.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Kubo } from '../kubo/kubo.ts'

export interface KuboCheckParts {
  readonly kubo: Pick<Kubo, 'version'>
  readonly clock: Clock
  readonly log: Log
}

/** Kubo may be upgraded while the follower runs. */
const intervalMs = 60_000
const retryMs = 5_000

export class KuboCheck {
  readonly #parts: KuboCheckParts
  readonly #hasLogin: boolean
  #refusal = ''
  #warning = ''

  constructor(parts: KuboCheckParts, { hasLogin }: { readonly hasLogin: boolean }) {
    this.#parts = parts
    this.#hasLogin = hasLogin
  }

  /** Why Kubo lets no call in, and what helps. Empty if it does. */
  get refusal(): string {
    return this.#refusal
  }

  /** What the version of Kubo lacks, and what helps. Empty if nothing, or if Kubo has not answered yet. */
  get warning(): string {
    return this.#warning
  }

  async run(stop: AbortSignal): Promise<void> {
    for (;;) await this.#parts.clock.sleep((await this.#check(stop)) ? intervalMs : retryMs, { signal: stop })
  }

  /** @returns whether Kubo answered */
  async #check(signal: AbortSignal): Promise<boolean> {
    const { kubo, log } = this.#parts
    try {
      const shortcoming = kuboShortcoming(await kubo.version({ signal }))
      const warning = shortcoming === null ? '' : `${shortcoming.text}. ${shortcoming.advice}.`
      if (warning !== '' && warning !== this.#warning) log.warn({ reason: warning }, 'kubo lacks a feature')
      this.#warning = warning
      this.#refusal = ''
      return true
    } catch (error) {
      signal.throwIfAborted()
      const isRefused = isFault(error, 'kubo_error') && [401, 403].includes(error.fault.status)
      const cause = this.#hasLogin ? 'it refuses the login' : 'it asks for a login'
      const refusal = isRefused ? `${cause}: start the follower with FLOTILLA_KUBO_AUTH set to a secret from its API.Authorizations` : ''
      if (refusal !== '' && refusal !== this.#refusal) log.warn({ reason: refusal }, 'kubo refuses the calls')
      this.#refusal = refusal
      return false
    }
  }
}
