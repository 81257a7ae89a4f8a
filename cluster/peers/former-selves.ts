/** Recognises the members that were the same machine as a newcomer, before its folder was lost. */
import { isLoopback } from '../../src/text/address.ts'
import type { ClusterMember } from '../consensus/consensus.ts'

/** The members notice a dead peer within seconds. One that some of them still reach after this time is alive. */
export const noticedMs = 15_000

/**
 * The other members that have the name and the address of `self`.
 *
 * One shared address is not enough, because every Docker host has 172.17.0.1, and all lists need not be equal, because a machine that was
 * installed again may lack an interface. So one list has to contain the other.
 */
export function formerSelvesOf(self: ClusterMember, members: readonly ClusterMember[]): readonly ClusterMember[] {
  const own = stableAddressesOf(self)
  return members.filter(member => {
    if (member.id === self.id || member.name === '' || member.name !== self.name) return false
    const theirs = stableAddressesOf(member)
    return own.size > 0 && theirs.size > 0 && (own.isSubsetOf(theirs) || theirs.isSubsetOf(own))
  })
}

/** Loopback addresses are the same on all machines, and IPv6 addresses often change. Each kind counts only if there is no better one. */
export function stableAddressesOf({ id, addresses }: ClusterMember): ReadonlySet<string> {
  const all = addresses.map(address => address.replace(`/p2p/${id}`, ''))
  const remote = all.filter(address => !isLoopback(address))
  const stable = remote.filter(address => !address.startsWith('/ip6/'))
  return new Set([stable, remote, all].find(kind => kind.length > 0))
}
