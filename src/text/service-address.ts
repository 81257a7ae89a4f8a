/** Where clients reach the ports of a peer. */

import type { Multiaddr, PeerInfo, PeerServices } from '../types.ts'
import { isLoopback, socketAddressOf, urlOf } from './address.ts'

export interface ServiceAddress {
  readonly host: string
  readonly port: number
  /** Without a slash at the end. */
  readonly url: string
  /** Whether it is a loopback address. */
  readonly isLocal: boolean
}

/**
 * The address at which clients reach a port of a peer.
 *
 * @param host the host name of the peer's machine. Default: from the addresses of the peer
 * @returns `undefined` if the port is closed, or a Unix socket
 */
export function serviceAddressOf(
  { addresses, services }: Pick<PeerInfo, 'addresses' | 'services'>,
  name: keyof PeerServices,
  host?: string
): ServiceAddress | undefined {
  const listening = (services?.[name] ?? []).filter(address => !address.startsWith('/unix'))
  const chosen = listening.find(address => !isLoopback(address)) ?? listening[0]
  if (chosen === undefined) return undefined
  const address = socketAddressOf(chosen)
  if ('path' in address) return undefined
  const isEverywhere = address.host === '0.0.0.0' || address.host === '::'
  const reachable = { ...address, host: isEverywhere ? (host ?? hostOf(addresses)) : address.host }
  return { host: reachable.host, port: reachable.port, url: urlOf(reachable), isLocal: isLoopback(chosen) }
}

/** The name or the IP address that others use: a name if there is one. */
function hostOf(addresses: readonly Multiaddr[]): string {
  const hosts = addresses.flatMap(address => {
    const [, kind = '', host = ''] = /^\/(dns[46]?|ip4|ip6)\/([^/]+)\/tcp\//.exec(address) ?? []
    return host === '' ? [] : [{ isName: kind.startsWith('dns'), isLocal: isLoopback(address), host }]
  })
  const best = hosts.find(({ isName }) => isName) ?? hosts.find(({ isLocal }) => !isLocal) ?? hosts[0]
  return best?.host ?? '127.0.0.1'
}
