/** Connects this peer with others, and brings it into its cluster. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Newcomer } from '../consensus/members/member-codec.ts'
import { Discovery } from '../discovery/discovery.ts'
import { Mdns } from '../discovery/mdns.ts'
import type { PeerNetwork } from '../net/network.ts'
import { FounderElection } from '../peers/founding.ts'
import { chooseBootstrap, refuseOtherCluster } from '../peers/joining.ts'
import { whyNoFounder } from '../peers/membership-record.ts'
import { allOf } from '../peers/secret-steps.ts'
import type { Engine } from './consensus.ts'
import type { Later, LaterParts } from './later.ts'
import type { Basis, PeerIo } from './settings.ts'

export interface Entrance {
  readonly network: PeerNetwork
  readonly nearby: Mdns
  readonly discovery: Discovery
  /** Starts consensus: it founds a cluster, joins one, or goes on in the one that its folder knows. */
  enter(engine: Engine, me: Newcomer, options: Abortable): Promise<void>
}

/**
 * @param options.knownCluster the id of the cluster that the folder of this peer belongs to
 * @param options.onWait called with the reason, in one sentence, while this peer waits for a cluster to join
 * @throws ClusterError `cannot_start`
 */
export async function openNetwork(
  { self, clock, log, settings, opened }: Basis,
  {
    io,
    knownCluster,
    later,
    onWait
  }: { io: PeerIo; knownCluster: string | undefined; later: Later<LaterParts>; onWait: (reason: string) => void }
): Promise<Entrance> {
  const { bootstrap, invitedBy, peerAddresses, membership } = settings.joining
  const formerMembership = knownCluster === undefined && membership?.addresses !== undefined ? membership : undefined
  // A former member would found its cluster a second time, without the log and the votes that it had.
  const initPeerset = formerMembership ? [] : settings.joining.initPeerset
  const [secret = null, ...otherSecrets] = settings.secrets.present === null ? [] : allOf(settings.secrets.present)
  const network = opened.use(
    io.createNetwork(
      { clock, log },
      { ...settings.network, secret, otherSecrets, name: settings.name, bootstrap: [...bootstrap, ...peerAddresses] }
    )
  )
  let clusterId = knownCluster ?? null
  const nearby = opened.use(
    new Mdns(
      {
        self,
        // A removed peer is of no use to others.
        listened: () => (later.parts.consensus.removedAt === null ? network.listened : []),
        clusterId: () => clusterId,
        clock,
        log
      },
      // Without a secret nothing shows that two peers belong together.
      { intervalMs: secret === null ? 0 : settings.mdnsIntervalMs, announce: settings.network.announce }
    )
  )
  const election = new FounderElection(
    { network, nearby, clock, log, onWait },
    {
      known: bootstrap.length > 0 ? bootstrap : [...peerAddresses, ...(formerMembership?.addresses ?? [])],
      whyNoFounder: formerMembership && whyNoFounder(formerMembership),
      isAskedToJoin: bootstrap.length > 0 || invitedBy !== undefined,
      invitedBy: bootstrap.length > 0 ? undefined : invitedBy?.addresses,
      // Peers that agree by etcd find their cluster there.
      hasCluster: knownCluster !== undefined || initPeerset.length > 0 || settings.etcd !== null
    }
  )
  election.serve()
  await network.start()
  if (knownCluster !== undefined) {
    network.setClusterId(knownCluster)
    await refuseOtherCluster(network, bootstrap, knownCluster)
  } else if (bootstrap.length === 0 && invitedBy !== undefined) {
    // Set this before any call: members of another cluster with the same secret then refuse this peer, and it refuses them.
    network.setClusterId(invitedBy.clusterId)
  }
  const members = () => later.parts.consensus.members.map(({ id }) => id)
  const withoutPeerId = [...bootstrap, ...peerAddresses].filter(address => !/\/(p2p|ipfs)\//.test(address))
  return {
    network,
    nearby,
    discovery: new Discovery({ network, nearby, members, clusterId: () => clusterId, clock, log }, withoutPeerId),
    async enter({ type, consensus }, me, { signal }) {
      const begin = async () => {
        if (type === 'etcd') return consensus.start({ token: invitedBy?.token?.reveal(), onWait, signal })
        const how = await chooseBootstrap(
          { network, election, clock, log, onWait },
          { ...settings.joining, initPeerset, self: me },
          { signal }
        )
        await consensus.start(how, { signal })
      }
      // A cluster can end before it has let this peer in, such as one whose only peer is removed with its volume.
      for (;;) {
        try {
          await begin()
          break
        } catch (error) {
          if (!election.isOver) throw error
        }
      }
      election.settled()
      clusterId = consensus.status().clusterId
      network.setClusterId(clusterId)
      nearby.announce()
    }
  }
}
