/** Detects the Kubo problems that only the user can fix, a refused login and an outdated version, and logs each once. */
import { isFault } from '../../../../src/errors.ts'
import { kuboShortcoming } from '../../../../src/kubo/versions.ts'
import type { Log } from '../../../../src/runtime/log.ts'
import type { Worker } from '../../../../src/runtime/worker.ts'
import type { Kubo } from '../../../kubo/kubo.ts'

export interface KuboCheckParts {
  readonly kubo: Pick<Kubo, 'version'>
  readonly log: Log
}

const retryMs = 5_000

export class KuboCheck {
  /** The check is repeated, because Kubo may be upgraded while the follower runs. */
  readonly worker: Worker = { name: 'kubo check', intervalMs: 60_000, work: signal => this.#check(signal) }
  readonly #parts: KuboCheckParts
  readonly #hasLogin: boolean
  #refusal = ''
  #warning = ''

  constructor(parts: KuboCheckParts, { hasLogin }: { readonly hasLogin: boolean }) {
    this.#parts = parts
    this.#hasLogin = hasLogin
  }

  /** Why Kubo refuses all calls, and what to do. Empty if it accepts them. */
  get refusal(): string {
    return this.#refusal
  }

  /** What this version of Kubo lacks, and what to do. Empty if nothing, or if Kubo has not answered yet. */
  get warning(): string {
    return this.#warning
  }

  async #check(signal: AbortSignal): Promise<number | undefined> {
    const { kubo, log } = this.#parts
    try {
      const shortcoming = kuboShortcoming(await kubo.version({ signal }))
      const warning = shortcoming === null ? '' : `${shortcoming.text}. ${shortcoming.advice}.`
      if (warning !== '' && warning !== this.#warning) log.warn({ reason: warning }, 'kubo lacks a feature')
      this.#warning = warning
      this.#refusal = ''
      return undefined
    } catch (error) {
      signal.throwIfAborted()
      const isRefused = isFault(error, 'kubo_error') && [401, 403].includes(error.fault.status)
      const cause = this.#hasLogin ? 'it refuses the login' : 'it asks for a login'
      const refusal = isRefused ? `${cause}: start the follower with FLOTILLA_KUBO_AUTH set to a secret from its API.Authorizations` : ''
      if (refusal !== '' && refusal !== this.#refusal) log.warn({ reason: refusal }, 'kubo refuses the calls')
      this.#refusal = refusal
      return retryMs
    }
  }
}
