/** Resolves a member's name or id, as a user types it, to its peer id. */
import type { FlotillaClient } from '../src/client/node-client.ts'
import { invalid } from '../src/errors.ts'
import { tryPeerId } from '../src/text/codec.ts'
import type { PeerId, PeerInfo } from '../src/types.ts'

/** @throws ClusterError `invalid` if no member, or more than one, has the name */
export async function memberNamed(client: FlotillaClient, text: string): Promise<PeerId> {
  const name = text.trim()
  return tryPeerId(name) ?? idOf(name, (await client.overview()).peers)
}

/** @param names separated by commas, as `--allocations` of `ipfs-cluster-ctl` takes ids */
export async function membersNamed(client: FlotillaClient, names: string): Promise<readonly PeerId[]> {
  const wanted = names.split(',').map(name => name.trim())
  if (wanted.includes('')) throw invalid('--allocations takes names or ids of peers, separated by commas')
  const { peers } = wanted.every(name => tryPeerId(name) !== undefined) ? { peers: [] } : await client.overview()
  return wanted.map(name => tryPeerId(name) ?? idOf(name, peers))
}

function idOf(name: string, peers: readonly { readonly id: PeerId; readonly name: string }[]): PeerId {
  const found = peers.filter(peer => peer.name === name)
  const [first] = found
  if (first !== undefined && found.length === 1) return first.id
  const why = found.length === 0 ? 'no peer has the name or id' : `${found.length} peers have the name`
  throw invalid(`${why} "${name}": "flotilla peers ls" lists them with their ids`)
}

/** Sorts members in the order of numbers: `peer-2` before `peer-10`. */
export function byName(one: Pick<PeerInfo, 'id' | 'name'>, other: Pick<PeerInfo, 'id' | 'name'>): number {
  // `localeCompare` would load its tables, which takes a tenth of the time of a short command.
  const keyOf = ({ name, id }: typeof one): string =>
    `${name.toLowerCase().replace(/\d+/g, digits => digits.padStart(20, '0'))}\0${id}`.normalize('NFD')
  return keyOf(one) < keyOf(other) ? -1 : 1
}
