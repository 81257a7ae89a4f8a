/** Converts multiaddresses of servers and Kubos to the socket addresses and URLs that Node.js takes. */

import { invalid } from '../errors.ts'
import { withoutLogin } from '../secret.ts'
import { parseMultiaddr } from './codec.ts'

/** A TCP endpoint or the path of a Unix socket. `tls` is true if the multiaddress asks for it. */
export type SocketAddress =
  { readonly host: string; readonly port: number; readonly tls: boolean } | { readonly path: string; readonly tls: boolean }

/**
 * Reads `/ip4|ip6|dns|dns4|dns6/<host>/tcp/<port>`, optionally followed by `/http`, `/https` or `/tls/http`, and `/unix/<path>`.
 * @throws ClusterError `invalid`
 */
export function socketAddressOf(multiaddr: string): SocketAddress {
  const [, kind, host, transport, port, ...rest] = parseMultiaddr(multiaddr).split('/')
  if (kind === 'unix') return { path: decodeURIComponent(multiaddr.slice('/unix'.length)), tls: false }
  const scheme = rest.join('/')
  const isKnown = ['ip4', 'ip6', 'dns', 'dns4', 'dns6'].includes(kind ?? '') && ['', 'http', 'https', 'tls', 'tls/http'].includes(scheme)
  // A multiaddress has no credentials. Parsed as a part of the host, a password would appear in every message about it.
  if (!isKnown || host?.includes('@') || transport !== 'tcp' || !/^\d{1,5}$/.test(port ?? '') || Number(port) > 65_535) {
    throw invalid(
      `"${withoutLogin(multiaddr).slice(0, 120)}" is no address for HTTP: expected text like /ip4/127.0.0.1/tcp/9094 or /unix/run/flotilla.sock`
    )
  }
  return { host: host ?? '', port: Number(port), tls: scheme === 'https' || scheme.startsWith('tls') }
}

/** Whether the address is reachable only from its own machine. */
export function isLoopback(multiaddr: string): boolean {
  return /^\/(ip4\/127\.|ip6\/::1\/)/.test(multiaddr)
}

/** Whether only programs on the same machine can reach a server that listens at this address. */
export function isLocalOnly(multiaddr: string): boolean {
  return isLoopback(multiaddr) || /^\/(unix|dns[46]?\/localhost)\//.test(multiaddr)
}

/** The address as a URL without a path, for people and for HTTP clients. */
export function urlOf(address: SocketAddress): string {
  if ('path' in address) return `unix:${address.path}`
  const host = address.host.includes(':') ? `[${address.host}]` : address.host
  return `${address.tls ? 'https' : 'http'}://${host}:${address.port}`
}

/** The host and port of Kubo's API. `null` if it is a Unix socket. @throws ClusterError `invalid` */
export function kuboHostAndPort(api: string): { readonly host: string; readonly port: number } | null {
  const { origin, socketPath } = kuboAddress(api)
  if (socketPath !== null) return null
  const { hostname, port, protocol } = new URL(origin)
  return { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port) || (protocol === 'https:' ? 443 : 80) }
}

/** Kubo's API for an HTTP client. @param api a multiaddress or a URL, TCP or a Unix socket @throws ClusterError `invalid` */
export function kuboAddress(api: string): { readonly origin: string; readonly socketPath: string | null } {
  if (api.startsWith('/')) {
    const address = socketAddressOf(api)
    return 'path' in address ? { origin: 'http://unix', socketPath: address.path } : { origin: urlOf(address), socketPath: null }
  }
  if (!URL.canParse(api) || !/^https?:$/.test(new URL(api).protocol)) {
    throw invalid(
      `"${withoutLogin(api).slice(0, 120)}" is no address of Kubo's API: expected text like /ip4/127.0.0.1/tcp/5001 or http://127.0.0.1:5001`
    )
  }
  const url = new URL(api)
  requireEscapedLogin(url)
  return { origin: url.origin, socketPath: null }
}

/**
 * An unescaped `/`, `?` or `#` in a password ends the host early. The password would be read as port and path, and messages repeat those.
 * @throws ClusterError `invalid`
 */
export function requireEscapedLogin({ pathname, search, hash }: URL): void {
  if (`${pathname}${search}${hash}`.includes('@'))
    throw invalid('the password in the address has a character that a URL must escape: write / as %2F, ? as %3F, # as %23 and @ as %40')
}
