/**
 * Chooses the Kubo addresses for a reply to a follower. A default Kubo has four per IP address, and a reply holds 64, so each Kubo gets an
 * equal share for its most useful ones. In a large cluster each reply names a random subset, so a follower meets all of them in time.
 */
import { isLoopback } from '../../../../src/text/address.ts'
import { isRelayed } from '../../../kubo/swarm.ts'
import { kuboAddressMax, kuboNodesMax, kubosMax } from '../format/messages.ts'

/** @param kubos the addresses of each Kubo @param random from 0 to 1 */
export function addressesForFollowers(kubos: readonly (readonly string[])[], random: () => number): readonly string[] {
  const usable = kubos
    .map(addresses => addresses.filter(address => address.includes('/p2p/') && address.length <= kuboAddressMax))
    .filter(addresses => addresses.length > 0)
  const chosen = usable
    .map(addresses => ({ addresses, order: random() }))
    .sort((one, other) => one.order - other.order)
    .slice(0, kuboNodesMax)
  return chosen.flatMap(({ addresses }) => {
    // Loopback serves a follower on the same machine, which can use any other address as well.
    const hasOthers = addresses.some(address => !isLoopback(address) && !isRelayed(address))
    return addresses
      .filter(address => !hasOthers || !isLoopback(address))
      .sort((one, other) => rankOf(one) - rankOf(other))
      .slice(0, Math.floor(kubosMax / chosen.length))
  })
}

const privateHost = /^\/(ip4\/(10|192\.168|169\.254|172\.(1[6-9]|2\d|3[01])|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.|ip6\/(f[cd]..|fe80):)/
const plainTransport = /^\/[^/]+\/[^/]+\/(tcp\/\d+|udp\/\d+\/quic-v1)\/p2p\/[^/]+$/

/** Lower is better: TCP and QUIC at public addresses, then at private ones, then relays, by which hole punching begins, then transports for browsers. */
function rankOf(address: string): number {
  if (isRelayed(address)) return 2
  if (!plainTransport.test(address)) return 3
  return privateHost.test(address) ? 1 : 0
}
