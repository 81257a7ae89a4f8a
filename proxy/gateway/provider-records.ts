/**
 * The records that the router gives out, and the filters that clients apply to them.
 *
 * @see https://specs.ipfs.tech/routing/http-routing-v1/#peer-schema
 */
import { createHash } from 'node:crypto'
import { isIP } from 'node:net'
import { base58btc } from 'multiformats/bases/base58'
import type { Holder } from '../../src/api/gateway.ts'
import { localNetworks } from '../../src/text/networks.ts'

export interface PeerRecord {
  readonly Schema: 'peer'
  readonly ID: string
  readonly Addrs: readonly string[]
  readonly Protocols: readonly string[]
}

/** Protocols of multiaddresses that are followed by a value. */
const withValue = /^(ip[46]|ip6zone|dns[46]?|dnsaddr|tcp|udp|sni|certhash|p2p|ipfs|http-path)$/

/**
 * The id is a hash of the address, because Kubo keeps one set of addresses for each id. So all peers behind one name are one provider. HTTP
 * retrieval never asks for the key of an id.
 */
export function gatewayRecord({ protocol, hostname, port }: URL): PeerRecord {
  const isSecure = protocol === 'https:'
  // Kubo takes plain HTTP only with an IP address.
  const host = hostname === 'localhost' && !isSecure ? '127.0.0.1' : hostname.replace(/^\[|\]$/g, '')
  const kind = isIP(host) === 0 ? 'dns' : `ip${isIP(host)}`
  const address = `/${kind}/${host}/tcp/${port || (isSecure ? 443 : 80)}${isSecure ? '/tls' : ''}/http`
  const multihash = Uint8Array.of(0x12, 32, ...createHash('sha256').update(address).digest())
  return { Schema: 'peer', ID: base58btc.baseEncode(multihash), Addrs: [address], Protocols: ['transport-ipfs-gateway-http'] }
}

/** @param options.isForLocalClient whether it gets loopback and private addresses too */
export function kuboRecords(
  holders: readonly Holder[],
  { isForLocalClient }: { readonly isForLocalClient: boolean }
): readonly PeerRecord[] {
  const isLocal = (address: string) => localNetworks.has(/^\/ip[46]\/([^/]+)/.exec(address)?.[1] ?? '')
  return holders.flatMap(({ kubo }) => {
    if (kubo === undefined) return []
    const addresses = kubo.addresses.filter(address => isForLocalClient || !isLocal(address))
    const Addrs = addresses.map(address => address.replace(`/p2p/${kubo.id}`, ''))
    return [{ Schema: 'peer', ID: kubo.id, Addrs, Protocols: ['transport-bitswap'] }]
  })
}

/** Applies `filter-protocols` and `filter-addrs`. */
export function filterRecords(records: readonly PeerRecord[], query: URLSearchParams): readonly PeerRecord[] {
  const listOf = (name: string) => (query.get(name) ?? '').toLowerCase().split(',').filter(Boolean)
  const [protocols, transports] = [listOf('filter-protocols'), listOf('filter-addrs')]
  const wanted = transports.filter(name => !name.startsWith('!'))
  const passes = (address: string) => {
    const names = protocolsOf(address)
    return !names.some(name => transports.includes(`!${name}`)) && (wanted.length === 0 || names.some(name => wanted.includes(name)))
  }
  return records.flatMap(record => {
    if (protocols.length > 0 && !record.Protocols.some(name => protocols.includes(name))) return []
    if (transports.length === 0 || (record.Addrs.length === 0 && transports.includes('unknown'))) return [record]
    const Addrs = record.Addrs.filter(passes)
    return Addrs.length === 0 ? [] : [{ ...record, Addrs }]
  })
}

function protocolsOf(address: string): readonly string[] {
  const parts = address.split('/').slice(1)
  const names: string[] = []
  for (let name = parts.shift(); name !== undefined; name = parts.shift()) {
    names.push(name)
    if (withValue.test(name)) parts.shift()
  }
  // Two spellings of the same, and clients ask for either.
  return names.includes('tls') && names.includes('http') ? [...names, 'https'] : names
}
