/** Sets of IP addresses, written as addresses, CIDR ranges, and the words `loopback` and `private`. */
import { BlockList, isIP } from 'node:net'

const named: ReadonlyMap<string, readonly string[]> = new Map([
  ['loopback', ['127.0.0.0/8', '::1']],
  // RFC 1918, the shared range of RFC 6598, which VPNs and pod networks use, and unique local addresses.
  ['private', ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10', 'fc00::/7']]
])

export class Networks {
  readonly #list = new BlockList()

  /** @param networks each has passed {@link isNetwork} */
  constructor(networks: readonly string[]) {
    for (const range of networks.flatMap(network => named.get(network) ?? network)) {
      const [address = '', bits] = range.split('/')
      if (bits === undefined) this.#list.addAddress(address, familyOf(address))
      else this.#list.addSubnet(address, Number(bits), familyOf(address))
    }
  }

  /** `false` for text that is no IP address. */
  has(address: string): boolean {
    return this.#list.check(address, familyOf(address))
  }
}

/** Addresses that no public site can have. */
export const localNetworks = new Networks(['loopback', 'private'])

export function isNetwork(text: string): boolean {
  const [, address = '', bits = '0'] = /^([\da-f:.]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? []
  const version = isIP(address)
  return named.has(text) || (version !== 0 && Number(bits) <= (version === 4 ? 32 : 128))
}

/** The IP address in one item of `X-Forwarded-For`, to which some proxies add the port. `undefined` for a word such as `unknown`. */
export function addressOfHop(hop: string): string | undefined {
  const text = hop.trim()
  const address = /^\[(.+)\](?::\d+)?$/.exec(text)?.[1] ?? /^([\d.]+):\d+$/.exec(text)?.[1] ?? text
  return isIP(address) === 0 ? undefined : address
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return address.includes(':') ? 'ipv6' : 'ipv4'
}
