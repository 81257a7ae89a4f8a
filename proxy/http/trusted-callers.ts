/** Decides who may use a port that has no login: programs on this machine, and those in `flotilla.trusted_networks`. */
import { addressOfHop, Networks } from '../../src/text/networks.ts'

export const loginNeeded =
  'callers from other machines need a token: run "flotilla token add" on the machine of a peer, or add their network to flotilla.trusted_networks'

/** Of a socket. */
interface Ends {
  readonly remoteAddress?: string | undefined
  readonly localAddress?: string | undefined
  readonly destroyed: boolean
}

export class TrustedCallers {
  readonly #networks: Networks

  constructor(networks: readonly string[]) {
    this.#networks = new Networks(['loopback', ...networks])
  }

  /**
   * @param forwardedFor the header `X-Forwarded-For`. A reverse proxy on this machine must not make its clients local, so every address in it
   *   has to be trusted too. A client that forges one can therefore only lose.
   */
  has({ remoteAddress, localAddress, destroyed }: Ends, forwardedFor: string | readonly string[] | undefined): boolean {
    // A Unix socket has no address, and neither has the port for peers, which asks for the secret. Nor has a TCP socket that is closed.
    const isNear = localAddress === undefined ? !destroyed : remoteAddress === localAddress || this.#networks.has(remoteAddress ?? '')
    if (!isNear || forwardedFor === undefined) return isNear
    const hops = String(forwardedFor).split(',').map(addressOfHop)
    return hops.every(address => address === undefined || this.#networks.has(address))
  }
}
