/** Where a browser opens a name, and the DNS records that lead a domain to it. */

import { currentVersion, type Name } from '../api/names.ts'
import { tryPath } from '../text/ipfs-path.ts'
import { serviceAddressOf } from '../text/service-address.ts'
import type { PeerInfo } from '../types.ts'

export interface DnsRecord {
  /** With a dot at the end. */
  readonly name: string
  readonly type: 'A' | 'AAAA' | 'CNAME' | 'TXT'
  /** `null`: the public address of the gateway, which the peer does not know. */
  readonly value: string | null
}

type Peer = Pick<PeerInfo, 'addresses' | 'services'>

const dnsLabelMax = 63
const loopbackHost = /^(localhost|127\.[\d.]+|\[::1\])$/

/**
 * The addresses of a name at the gateway of `peer`, without its domains. The first is the best. Empty if the caller reaches no gateway, or
 * the name has no version.
 *
 * @param host by which the caller has reached the peer, as in a URL
 */
export function gatewayAddresses(name: Name, peer: Peer, host: string): readonly string[] {
  const version = currentVersion(name)
  if (version === undefined) return []
  // A tracked name has no key, so only its content has an address.
  const [space, root, below] = name.id === null ? ['ipfs', version.cid, encodedPath(version.path)] : ['ipns', name.id, '']
  const path = `/${space}/${root}${below}/`
  const published = publicGateway(peer)
  const own = serviceAddressOf(peer, 'gateway', host.replace(/^\[|\]$/g, ''))
  const isHere = loopbackHost.test(host)
  if (own === undefined || (!isHere && (own.isLocal || published))) return published ? [`${published.origin}${path}`] : []
  // Links that begin with a slash, and `_redirects`, work only where a site has a host of its own.
  const hasHost = isHere && own.url.startsWith('http:') && loopbackHost.test(new URL(own.url).hostname) && isHostLabel(root)
  return [
    ...(published ? [`${published.origin}${path}`] : []),
    ...(hasHost ? [`http://${root}.${space}.localhost:${own.port}${below}/`] : []),
    `${own.url}${path}`
  ]
}

/** The first record leads browsers to the gateway. The DNSLink is for other IPFS nodes. */
export function dnsRecords({ id, tracking }: Name, domain: string, peer: Peer): readonly DnsRecord[] {
  const host = publicGateway(peer)?.hostname
  const name = `${domain}.`
  const address: DnsRecord =
    host === undefined || host === domain || loopbackHost.test(host)
      ? { name, type: 'A', value: null }
      : host.startsWith('[')
        ? { name, type: 'AAAA', value: host.slice(1, -1) }
        : /^[\d.]+$/.test(host)
          ? { name, type: 'A', value: host }
          : { name, type: 'CNAME', value: `${host}.` }
  const link = id === null ? tracking?.source : `/ipns/${id}`
  // A DNSLink that is tracked must not be replaced by one that leads to itself.
  if (link === undefined || tryPath(link)?.root === domain) return [address]
  return [address, { name: `_dnslink.${name}`, type: 'TXT', value: `dnslink=${link}` }]
}

function publicGateway(peer: Peer): URL | undefined {
  const address = serviceAddressOf(peer, 'public')
  return address && new URL(address.url)
}

function isHostLabel(root: string): boolean {
  return root.length <= dnsLabelMax && root === root.toLowerCase()
}

function encodedPath(path: string): string {
  return path.split('/').map(encodeURIComponent).join('/')
}
