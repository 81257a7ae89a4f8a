/** Formats lists of pins and peers for messages. */

import type { PeerId } from '../types.ts'
import { counted } from './counted.ts'

/** The most pins that a message names. */
export const namedMax = 3
/** The most peers, or pairs of peers, that a message names. */
export const namedPeersMax = 4

/** The first few CIDs, then "..." if there are more. @param count the total, if `cids` is truncated */
export function namesOf(cids: readonly string[], count: number = cids.length): string {
  const named = cids.slice(0, namedMax)
  return `${named.join(', ')}${count > named.length ? ', ...' : ''}`
}

/** The name of a member, or its id if it has none. */
export function nameOf(members: readonly { readonly id: PeerId; readonly name: string }[], peer: PeerId): string {
  return members.find(({ id }) => id === peer)?.name || peer
}

export function removedPins(count: number): string {
  return counted(count, 'removed pin')
}

/** The names of the first few peers, then the number of the others. */
export function peerNames(peers: readonly { readonly name: string }[]): string {
  const names = peers.map(({ name }) => name).sort()
  const more = names.length - namedPeersMax
  return `${names.slice(0, namedPeersMax).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}
