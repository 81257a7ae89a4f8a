/** Changes the heads of requests on their way to Kubo, and the heads of Kubo's responses on their way back. */
import { changedHead, headerOf, type RequestHead } from '../http/head.ts'
import { changedQuery } from '../http/target.ts'
import type { Upstream } from '../http/upstream.ts'
import { forKubo, isTranslated, type Ports, withClientOrigin } from './origins.ts'

export class HeadTranslator {
  readonly #kubo: Pick<Upstream, 'authorization' | 'host'>
  readonly #hasOwnSecrets: boolean

  /** @param hasOwnSecrets clients authenticate to the proxy, and this peer's secret replaces theirs. Otherwise Kubo gets the client's own. */
  constructor(kubo: Pick<Upstream, 'authorization' | 'host'>, hasOwnSecrets: boolean) {
    this.#kubo = kubo
    this.#hasOwnSecrets = hasOwnSecrets
  }

  /** @returns `null` if the head can be sent as it is */
  changedRequest(head: RequestHead, ports: Ports): string | null {
    const hasOrigin = ['origin', 'referer'].some(name => isTranslated(headerOf(head.headers, name), ports))
    return hasOrigin || this.#hasOwnSecrets || this.#kubo.host !== null ? this.request(head, ports) : null
  }

  request({ text }: RequestHead, ports: Ports): string {
    const changed = changedHead(this.#hasOwnSecrets ? withoutSecret(text) : text, (name, value) => {
      if (name === 'origin' || name === 'referer') return forKubo(value, ports)
      if (name === 'authorization' && this.#hasOwnSecrets) return null
      return name === 'host' && this.#kubo.host !== null ? this.#kubo.host : value
    })
    return this.#kubo.authorization === null || !this.#hasOwnSecrets
      ? changed
      : changed.replace('\n', () => `\nAuthorization: ${this.#kubo.authorization}\r\n`)
  }

  /** @returns what changes the response head for this request; `undefined` if it can be sent as it is */
  response({ headers }: RequestHead, ports: Ports): ((responseHead: string) => string) | undefined {
    const origin = headerOf(headers, 'origin')
    return isTranslated(origin, ports) ? responseHead => withClientOrigin(responseHead, origin, ports) : undefined
  }
}

/** `ipfs --api-auth` repeats the secret in the query. It is for the proxy alone, and Kubo would show it in `ipfs diag cmds`. */
function withoutSecret(head: string): string {
  return head.replace(/^(\S+ [^\s?]*)\?(\S*)/, (_, before: string, query: string) => {
    const kept = changedQuery(query, ['api-auth'], [])
    return kept === '' ? before : `${before}?${kept}`
  })
}
