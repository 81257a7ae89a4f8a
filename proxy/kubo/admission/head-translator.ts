/** Changes the heads of requests on their way to Kubo, and the heads of Kubo's responses on their way back. */
import { changedHead, headerOf, type RequestHead } from '../http/head.ts'
import { changedQuery } from '../http/target.ts'
import { forKubo, isTranslated, type Ports, withClientOrigin } from './origins.ts'

export class HeadTranslator {
  readonly #authorization: string | null
  readonly #host: string | null
  readonly #hasOwnSecrets: boolean

  /**
   * @param kubo.authorization the secret of this peer
   * @param kubo.host the `Host` that a reverse proxy in front of Kubo expects; `null` keeps the client's
   * @param hasOwnSecrets clients authenticate to the proxy, and this peer's secret replaces theirs. Otherwise Kubo gets the client's own.
   */
  constructor(kubo: { readonly authorization: string | null; readonly host: string | null }, hasOwnSecrets: boolean) {
    this.#authorization = kubo.authorization
    this.#host = kubo.host
    this.#hasOwnSecrets = hasOwnSecrets
  }

  /** @returns `null` if the head can be sent as it is */
  changedRequest(head: RequestHead, ports: Ports): string | null {
    const hasOrigin = ['origin', 'referer'].some(name => isTranslated(headerOf(head.headers, name), ports))
    return hasOrigin || this.#hasOwnSecrets || this.#host !== null ? this.request(head, ports) : null
  }

  request({ text }: RequestHead, ports: Ports): string {
    const changed = changedHead(this.#hasOwnSecrets ? withoutSecret(text) : text, (name, value) => {
      if (name === 'origin' || name === 'referer') return forKubo(value, ports)
      if (name === 'authorization' && this.#hasOwnSecrets) return null
      return name === 'host' && this.#host !== null ? this.#host : value
    })
    return this.#authorization === null || !this.#hasOwnSecrets
      ? changed
      : changed.replace('\n', () => `\nAuthorization: ${this.#authorization}\r\n`)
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
