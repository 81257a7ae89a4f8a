/**
 * Finds the client of a request, also behind reverse proxies. Anybody can send `X-Forwarded-For`, so it is read from the right, and only as
 * far as trusted proxies have written it.
 */
import { Recent } from '../../src/runtime/recent.ts'
import { addressOfHop, localNetworks, Networks } from '../../src/text/networks.ts'

export interface ClientSettings {
  /** Networks whose `X-Forwarded-For` is believed. */
  readonly trustedProxies: readonly string[]
  /** Networks without a limit per client. */
  readonly unlimitedClients: readonly string[]
}

export interface Client {
  readonly address: string
  /** What limits count by: an IPv4 address, or the /64 of an IPv6 address, because one machine can use all of that. */
  readonly key: string
  readonly isLimited: boolean
  /** Whether it is on this machine or in a private network. */
  readonly isLocal: boolean
  /** Whether it has named another client, and is not trusted to. */
  readonly isUndeclaredProxy: boolean
}

type Known = Omit<Client, 'isUndeclaredProxy'> & { readonly isTrusted: boolean }

/** Looking an address up in the networks costs microseconds, and most requests come from one that was just seen. */
const cachedMax = 2_048

export class Clients {
  readonly #trusted: Networks
  readonly #unlimited: Networks
  readonly #known = new Recent<string, Known>(cachedMax)

  constructor({ trustedProxies, unlimitedClients }: ClientSettings) {
    this.#trusted = new Networks(trustedProxies)
    this.#unlimited = new Networks(unlimitedClients)
  }

  /** @param remoteAddress `undefined` for a Unix socket, which counts as loopback */
  of(remoteAddress: string | undefined, forwardedFor: string | readonly string[] | undefined): Client {
    const hops = forwardedFor === undefined ? [] : String(forwardedFor).split(',')
    let client = this.#classify(remoteAddress ?? '127.0.0.1')
    while (client.isTrusted && hops.length > 0) {
      const address = addressOfHop(hops.pop() ?? '')
      // Such as `unknown`. The request counts as that of the proxy.
      if (address === undefined) break
      client = this.#classify(address)
    }
    const { address, key, isLimited, isLocal, isTrusted } = client
    return { address, key, isLimited, isLocal, isUndeclaredProxy: !isTrusted && hops.length > 0 }
  }

  #classify(written: string): Known {
    const cached = this.#known.get(written)
    if (cached !== undefined) return cached
    const { address, key } = canonical(written)
    const known = {
      address,
      key,
      isTrusted: this.#trusted.has(address),
      isLimited: !this.#unlimited.has(address),
      isLocal: localNetworks.has(address)
    }
    this.#known.set(written, known)
    return known
  }
}

function canonical(address: string): Pick<Client, 'address' | 'key'> {
  if (!address.includes(':')) return { address, key: address }
  // A URL has the shortest form, in hexadecimal groups only. It takes no zone.
  const short = new URL(`http://[${address.replace(/%.*/, '')}]`).hostname.slice(1, -1)
  const [head = [], tail = []] = short.split('::').map(part => (part === '' ? [] : part.split(':')))
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail]
  if (groups.slice(0, 6).join(':') !== '0:0:0:0:0:ffff') return { address: short, key: `${groups.slice(0, 4).join(':')}::/64` }
  // A socket that listens on IPv6 reports IPv4 clients so.
  const ip4 = groups
    .slice(6)
    .map(group => Number.parseInt(group, 16))
    .flatMap(bits => [bits >> 8, bits & 0xff])
    .join('.')
  return { address: ip4, key: ip4 }
}
