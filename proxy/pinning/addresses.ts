/** Sorts addresses of a node by who can reach them, and finds the addresses of the Kubos that hold a pin. */
import type { PeerStatus, Pin, PinStatus } from '../../src/types.ts'

const localName = /^\/dns[46]?\/([^/.]+|[^/]*\.(local|internal|localhost))\//
const privateRanges =
  /^\/ip4\/(10|192\.168|172\.(1[6-9]|2\d|3[01])|169\.254|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.|^\/ip6\/f[cde]|^\/ip6zone\//i
const ownRanges = /^\/ip4\/(127|0)\.|^\/ip6\/::1?\/|^\/dns[46]?\/localhost\//

/** Who can reach an address. 0: the internet. 1: the internet, through a relay. 2: the local network. 3: the same machine. */
function reachOf(address: string): 0 | 1 | 2 | 3 {
  if (ownRanges.test(address)) return 3
  if (privateRanges.test(address) || localName.test(address)) return 2
  return address.includes('/p2p-circuit') ? 1 : 0
}

/** Addresses that most nodes can reach come first. */
export function byReach<Address extends string>(addresses: readonly Address[]): readonly Address[] {
  return addresses.toSorted((one, other) => reachOf(one) - reachOf(other))
}

/** Limit of the specification. */
const delegatesMax = 20

/**
 * Addresses of the Kubos that hold a pin, or will hold it. A client that has the content connects to them, so that they need not search for it. Clients try
 * one address after the other, so each Kubo has only those that most nodes can reach.
 */
export function delegatesOf({ peers }: Pick<PinStatus, 'peers'>): readonly string[] {
  return addressesOf([...peers.values()].filter(({ status }) => status !== 'remote'))
}

/** Like {@link delegatesOf}, for a pin without a status. @param peers those of another pin's status */
export function likelyDelegatesOf({ allocations }: Pick<Pin, 'allocations'>, peers: PinStatus['peers']): readonly string[] {
  return addressesOf([...peers].flatMap(([id, peer]) => (allocations.length === 0 || allocations.includes(id) ? peer : [])))
}

function addressesOf(peers: readonly PeerStatus[]): readonly string[] {
  const holders = peers.filter(({ ipfsId }) => ipfsId !== null)
  const each = Math.max(1, Math.floor(delegatesMax / Math.max(1, holders.length)))
  const addresses = holders.flatMap(({ ipfsId, ipfsAddresses }) => {
    const [first, ...others] = byReach(ipfsAddresses)
    if (first === undefined) return []
    const best = [first, ...others.filter(address => Math.max(1, reachOf(address)) === Math.max(1, reachOf(first)))]
    // Kubo's client refuses the whole response if an address has no peer id.
    return best.slice(0, each).map(address => (address.endsWith(`/p2p/${ipfsId}`) ? address : `${address}/p2p/${ipfsId}`))
  })
  return [...new Set(addresses)].slice(0, delegatesMax)
}
