/**
 * The proxy's own client secrets (`flotilla.door_access`), with the rules of Kubo's `API.Authorizations`: a secret allows all paths that
 * begin with one of its prefixes. Secrets are compared in constant time and never logged.
 */

import { timingSafeEqual } from 'node:crypto'
import { type AccessRule, authorizationOf } from '../../../src/secret.ts'
import { digest } from '../../http/auth.ts'
import { headerOf } from '../http/head.ts'

/** Kubo's message for a client without a valid secret. */
export const accessDenied =
  'Kubo RPC Access Denied: Please provide a valid authorization token as defined in the API.Authorizations configuration.\n'

export class ProxySecrets {
  readonly #rules: readonly { readonly digest: Buffer; readonly paths: readonly string[] }[]

  constructor(rules: readonly AccessRule[]) {
    this.#rules = rules.map(({ secret, paths }) => ({ digest: digest(authorizationOf(secret)), paths }))
  }

  /** Whether any secrets are configured. Then a client's `Authorization` header is for the proxy, and is not sent to Kubo. */
  get isOn(): boolean {
    return this.#rules.length > 0
  }

  /** Whether the client sends an unknown secret. */
  isWrong(headers: readonly string[]): boolean {
    const authorization = headerOf(headers, 'authorization')
    return authorization !== undefined && this.#rulesFor(authorization).length === 0
  }

  /** @param path decoded; `undefined` if it cannot be decoded, which is never allowed */
  allows(path: string | undefined, headers: readonly string[]): boolean {
    if (!this.isOn) return true
    const authorization = headerOf(headers, 'authorization')
    if (authorization === undefined || path === undefined) return false
    const rules = this.#rulesFor(authorization)
    return rules.length > 0 && (path === '/api/v0/version' || rules.some(rule => rule.paths.some(prefix => path.startsWith(prefix))))
  }

  /** The text for a client that may not call: Kubo's message, and then the way in. */
  refusal(path: string | undefined, headers: readonly string[]): string {
    if (headerOf(headers, 'authorization') === undefined)
      return `${accessDenied}Send a token from "flotilla token add". If the program cannot, have the load balancer add the header Authorization, as in docs/applications.md.\n`
    if (this.isWrong(headers) || path === undefined) return accessDenied
    return `${accessDenied}This secret needs ${path} among its AllowedPaths in flotilla.door_access.\n`
  }

  #rulesFor(authorization: string) {
    const given = digest(authorization)
    return this.#rules.filter(rule => timingSafeEqual(rule.digest, given))
  }
}
