/**
 * Secrets of the proxy itself, with the rules of Kubo's `API.Authorizations`: a secret allows all paths that begin with one of its prefixes. Secrets are
 * compared in constant time and never logged.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { type AccessRule, authorizationOf } from '../../../src/secret.ts'
import { headerOf } from '../http/head.ts'

/** Kubo's message for a client without a valid secret. */
export const accessDenied =
  'Kubo RPC Access Denied: Please provide a valid authorization token as defined in the API.Authorizations configuration.\n'

export class Access {
  readonly #rules: readonly { readonly digest: Buffer; readonly paths: readonly string[] }[]

  constructor(rules: readonly AccessRule[]) {
    this.#rules = rules.map(({ secret, paths }) => ({ digest: digestOf(authorizationOf(secret)), paths }))
  }

  /** The proxy has secrets. Then a client's `Authorization` header is for the proxy and is not sent to Kubo. */
  get isOn(): boolean {
    return this.#rules.length > 0
  }

  /** Whether the client shows a secret that the proxy does not know. */
  isWrong(headers: readonly string[]): boolean {
    const shown = headerOf(headers, 'authorization')
    return shown !== undefined && this.#rulesFor(shown).length === 0
  }

  /** @param path decoded; `undefined` if it cannot be decoded, which is never allowed */
  allows(path: string | undefined, headers: readonly string[]): boolean {
    if (!this.isOn) return true
    const shown = headerOf(headers, 'authorization')
    if (shown === undefined || path === undefined) return false
    const rules = this.#rulesFor(shown)
    return rules.length > 0 && (path === '/api/v0/version' || rules.some(rule => rule.paths.some(prefix => path.startsWith(prefix))))
  }

  #rulesFor(shown: string) {
    const digest = digestOf(shown)
    return this.#rules.filter(rule => timingSafeEqual(rule.digest, digest))
  }
}

function digestOf(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
