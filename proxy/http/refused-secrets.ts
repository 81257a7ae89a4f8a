/**
 * Counts wrong passwords and tokens, logs them once a minute, and delays each refusal by a second, which slows down guessing. Requests with the right
 * secret are never delayed, even from the same address.
 */
import type { Log } from '../../src/runtime/log.ts'
import { RateLimitedLine } from '../../src/runtime/rate-limited-line.ts'

/** Servers that need a password or token, as named in metrics and the log. */
type ProtectedServer = 'rest' | 'pinsvc' | 'gateway' | 'kubo'

export interface SecretMetrics {
  countRefusedSecret(server: ProtectedServer): void
}

const delayMs = 1_000
/** Maximum of delayed refusals. Further ones are sent at once. */
export const waitingMax = 100
const logIntervalMs = 60_000

export class RefusedSecrets {
  readonly #server: ProtectedServer
  readonly #metrics: SecretMetrics | undefined
  readonly #line: RateLimitedLine
  /** It has its own limit, so that guesses do not hide an application whose token has expired. */
  readonly #expiredLine: RateLimitedLine
  #waiting = 0

  constructor({ log, metrics }: { log: Log; metrics: SecretMetrics | undefined }, server: ProtectedServer) {
    this.#server = server
    this.#metrics = metrics
    this.#line = new RateLimitedLine(log, logIntervalMs)
    this.#expiredLine = new RateLimitedLine(log, logIntervalMs)
  }

  /**
   * @param address of the client; `undefined` for a Unix socket
   * @param answer sends the refusal; also called if the client has left
   * @param expiredToken the name of the token, if the secret was right until it ended
   */
  refuse(address: string | undefined, answer: () => void, expiredToken?: string): void {
    this.#metrics?.countRefusedSecret(this.#server)
    if (expiredToken === undefined) this.#line.warn({ door: this.#server, address }, 'a wrong password or token was shown')
    else this.#expiredLine.warn({ door: this.#server, address, expiredToken }, 'an expired token was shown')
    if (this.#waiting >= waitingMax) {
      answer()
      return
    }
    this.#waiting++
    setTimeout(() => {
      this.#waiting--
      answer()
    }, delayMs)
  }
}
