/** The addresses at which this browser opens content and sites. A gateway's `public_url` goes before its port. */
import type { Name } from '../../../src/api/names.ts'
import { gatewayAddresses } from '../../../src/client/name-addresses.ts'
import { serviceAddressOf } from '../../../src/text/service-address.ts'
import type { Cid, PeerInfo } from '../../../src/types.ts'
import { live } from './live.ts'
import { isUnreachable } from './member-state.ts'
import { isLocalPage, isLoopbackUrl } from './page-client.ts'

/** A member whose gateway has a `public_url`. */
export function publicPeer(): PeerInfo | undefined {
  return knownPeers().find(peer => serviceAddressOf(peer, 'public'))
}

export function publicUrl(): string | undefined {
  const peer = publicPeer()
  const address = peer && serviceAddressOf(peer, 'public')
  return address && new URL(address.url).origin
}

export function gatewayLink(cid: Cid): string | undefined {
  const ports = knownPeers().flatMap(peer => serviceAddressOf(peer, 'gateway', hostOf(peer))?.url ?? [])
  const gateway = publicUrl() ?? ports.find(isReachable)
  return gateway && `${gateway}/ipfs/${cid}`
}

/** The addresses of a name without its domains, the best first. */
export function nameAddresses(name: Name): readonly string[] {
  for (const peer of [publicPeer() ?? [], knownPeers()].flat()) {
    const addresses = gatewayAddresses(name, peer, hostOf(peer)).filter(isReachable)
    if (addresses.length > 0) return addresses
  }
  return []
}

/** The member that answers comes first. */
function knownPeers(): readonly PeerInfo[] {
  return [live.source, ...live.members.filter(member => !isUnreachable(member))].flatMap(member => member?.info ?? [])
}

function hostOf(peer: PeerInfo): string {
  return peer.id === live.home ? location.hostname : (serviceAddressOf(peer, 'gateway')?.host ?? '')
}

function isReachable(url: string): boolean {
  return isLocalPage || !isLoopbackUrl(new URL(url))
}
