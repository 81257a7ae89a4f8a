/** The identities of the peers of `test-cluster.ts`. They are the same in every run, and their ids ascend. */
import { generateKeyPairFromSeed } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { PeerIdentity } from '../../cluster/net/identity.ts'
import { parsePeerId } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'

type Three<T> = [T, T, T]

export const identities = await identitiesOf([1, 2, 3])
export const peerIds = identities.map(({ id }) => id) as Three<PeerId>
export const kuboIds = (await identitiesOf([4, 5, 6])).map(({ id }) => id) as Three<PeerId>

async function identitiesOf(seeds: Three<number>): Promise<readonly PeerIdentity[]> {
  const keys = await Promise.all(seeds.map(seed => generateKeyPairFromSeed('Ed25519', new Uint8Array(32).fill(seed))))
  const unsorted = keys.map(privateKey => ({ id: parsePeerId(peerIdFromPrivateKey(privateKey).toString()), privateKey }))
  return unsorted.toSorted((one, other) => (one.id < other.id ? -1 : 1))
}
