/** Changes the heads of requests on their way to Kubo, and the headers of Kubo's responses on their way back. */
import { headerOf, headerPairs, type RequestHead, valuesOf } from '../http/head.ts'
import type { PassedRequest } from '../http/pass-through.ts'
import { changedQuery, splitTarget } from '../http/target.ts'
import type { Upstream } from '../http/upstream.ts'
import { forKubo, type Ports, withClientOrigin } from './origins.ts'

/** The headers that belong to the client's connection. */
const hopByHop: ReadonlySet<string> = new Set(['connection', 'expect', 'host', 'keep-alive', 'transfer-encoding', 'upgrade'])

export class HeadTranslator {
  readonly #kubo: Pick<Upstream, 'authorization' | 'host'>
  readonly #hasOwnSecrets: boolean

  /** @param hasOwnSecrets clients authenticate to the proxy, and this peer's secret replaces theirs. Otherwise Kubo gets the client's own. */
  constructor(kubo: Pick<Upstream, 'authorization' | 'host'>, hasOwnSecrets: boolean) {
    this.#kubo = kubo
    this.#hasOwnSecrets = hasOwnSecrets
  }

  translate({ method, target, headers: given }: RequestHead, ports: Ports): PassedRequest {
    const { authorization, host } = this.#kubo
    const headers = ['Host', host ?? headerOf(given, 'host') ?? 'kubo']
    if (this.#hasOwnSecrets && authorization !== null) headers.push('Authorization', authorization)
    for (const [name, value] of headerPairs(given)) {
      const lowerCase = name.toLowerCase()
      if (hopByHop.has(lowerCase) || (lowerCase === 'authorization' && this.#hasOwnSecrets)) continue
      headers.push(name, lowerCase === 'origin' || lowerCase === 'referer' ? forKubo(value, ports) : value)
    }
    return {
      head: { method, target: this.#hasOwnSecrets ? withoutSecret(target) : target, headers },
      toClient: ofKubo => withClientOrigin(ofKubo, valuesOf(given, 'origin'), ports)
    }
  }
}

/** `ipfs --api-auth` repeats the secret in the query. It is for the proxy alone, and Kubo would show it in `ipfs diag cmds`. */
export function withoutSecret(target: string): string {
  const { path, query } = splitTarget(target)
  const kept = changedQuery(query, ['api-auth'], [])
  return kept === '' ? path : `${path}?${kept}`
}
