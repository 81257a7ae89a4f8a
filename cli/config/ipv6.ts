/** The default address for peers is one of IPv4, at which nobody could reach a machine that has only IPv6. */
import { networkInterfaces } from 'node:os'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { ConfigChanges } from './config.ts'

export function hasOnlyIpv6(): boolean {
  const all = Object.values(networkInterfaces()).flatMap(addresses => addresses ?? [])
  const routable = all.filter(({ internal, address }) => !internal && !/^(fe80:|169\.254\.)/.test(address))
  return routable.length > 0 && routable.every(({ family }) => family === 'IPv6')
}

/** The settings of a new peer, with both families if it needs them and no address was given. */
export function withIpv6IfNeeded(changes: ConfigChanges): ConfigChanges {
  if (changes.cluster?.listenMultiaddress !== undefined || !hasOnlyIpv6()) return changes
  const listenMultiaddress = ['/ip4/0.0.0.0/tcp/9096', '/ip6/::/tcp/9096'].map(address => parseMultiaddr(address))
  return { ...changes, cluster: { ...changes.cluster, listenMultiaddress } }
}
