/**
 * Translates browser origins between the proxy's port and Kubo's. Kubo trusts local pages on its own port, but a page loaded through the
 * proxy has the proxy's port. So requests get Kubo's port, and `Access-Control-Allow-Origin` in responses gets the proxy's back.
 * ipfs-cluster lacks this: https://github.com/ipfs-cluster/ipfs-cluster/issues/379
 */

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

/** Whether {@link forKubo} changes the value. */
export function isTranslated(value: string | undefined, ports: Ports): value is string {
  return value !== undefined && forKubo(value, ports) !== value
}

/** Translates the allowed origin in a response head back to the client's `origin`. */
export function withClientOrigin(answerHead: string, origin: string, ports: Ports): string {
  const translated = forKubo(origin, ports)
  return answerHead.replace(/^(access-control-allow-origin:[ \t]*)([^\r\n]*)/gim, (line, name: string, value: string) =>
    value === translated ? name + origin : line
  )
}
