/**
 * Translates browser origins between the proxy's port and Kubo's. Kubo trusts local pages on its own port, but a page loaded through the
 * proxy has the proxy's port. So requests get Kubo's port, and `Access-Control-Allow-Origin` in responses gets the proxy's back.
 * ipfs-cluster lacks this: https://github.com/ipfs-cluster/ipfs-cluster/issues/379
 */
import type { Header } from '../http/head.ts'

/** Ports of the proxy's connection and of Kubo's API. `null` for a Unix socket: then nothing is translated. */
export interface Ports {
  readonly proxy: number | null
  readonly kubo: number | null
}

/** Translates an origin or a referer for Kubo. */
export function forKubo(value: string, { proxy, kubo }: Ports): string {
  const [, host, port, rest = ''] = /^(https?:\/\/(?:127\.0\.0\.1|\[::1\]|localhost)):(\d+)((?:[/?#].*)?)$/s.exec(value) ?? []
  return host !== undefined && proxy !== null && kubo !== null && Number(port) === proxy ? `${host}:${kubo}${rest}` : value
}

/** Translates the allowed origin in the headers of a response back to the one of `origins` that the client has sent. */
export function withClientOrigin(headers: readonly Header[], origins: readonly string[], ports: Ports): readonly Header[] {
  if (origins.length === 0) return headers
  return headers.map(([name, value]) => {
    const own = /^access-control-allow-origin$/i.test(name) ? origins.find(origin => forKubo(origin, ports) === value) : undefined
    return [name, own ?? value]
  })
}
