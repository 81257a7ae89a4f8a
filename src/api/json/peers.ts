/** A peer with its Kubo, and its version, as JSON of ipfs-cluster. */
import { type KuboIdentity, type PeerInfo, type PeerLinks, serviceNames } from '../../types.ts'
import { component, describeFields } from '../descriptions.ts'
import { computed, field, object, omitNull, onlyField, optional } from './fields.ts'
import { multiaddr, partialRecord, peerId, text, textList, texts } from './values.ts'

const kuboJson = object<KuboIdentity>({
  id: omitNull('id', text),
  addresses: field('addresses', texts),
  error: field('error', text)
})
describeFields(kuboJson, { id: 'missing while the Kubo does not answer' })

const linksJson = object<PeerLinks>({ peers: field('peers', textList(peerId)), kubos: field('kubos', texts) })

/** `ID` of ipfs-cluster. */
export const peerInfoJson = object<PeerInfo, 'commit'>({
  id: field('id', peerId),
  addresses: field('addresses', textList(multiaddr)),
  clusterPeers: field('cluster_peers', textList(peerId)),
  clusterPeersAddresses: field('cluster_peers_addresses', textList(multiaddr)),
  version: field('version', text),
  commit: computed(field('commit', text), () => ''),
  rpcProtocolVersion: field('rpc_protocol_version', text),
  error: field('error', text),
  ipfs: field('ipfs', { ...kuboJson, read: (json, name) => kuboJson.read(json ?? {}, name) }),
  name: field('peername', text),
  links: optional('links', linksJson),
  services: optional('services', partialRecord([...serviceNames, 'public'], textList(multiaddr)))
})
component(peerInfoJson, 'Peer', 'A member and its Kubo.', {
  cluster_peers: 'the members that this peer knows',
  error: 'why the peer does not answer',
  ipfs: 'its Kubo',
  links: { description: 'the peers and the Kubos to which they are connected', isOurs: true },
  services: { description: 'the addresses on which the open ports for clients listen', isOurs: true }
})

/** `Version` of ipfs-cluster. */
export const versionJson = onlyField('version', text)
component(versionJson, 'Version')
