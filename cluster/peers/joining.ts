/** How a peer with an empty folder starts: it founds a cluster, or joins one through any reachable member. */

import { createHash, randomBytes } from 'node:crypto'
import type { Invitation } from '../../src/api/json/invitation-line.ts'
import { cannotStart, isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import type { Newcomer } from '../consensus/members/member-codec.ts'
import type { Bootstrap } from '../consensus/raft-consensus.ts'
import { clusterProbe } from '../net/endpoint.ts'
import type { Network } from '../net/network.ts'
import type { FounderElection } from './founding.ts'
import type { MembershipRecord } from './membership-record.ts'

export interface JoiningSettings {
  readonly self: Newcomer
  /** Members to join through. */
  readonly bootstrap: readonly Multiaddr[]
  /** The cluster to join if there is no bootstrap address. This peer joins no other. */
  readonly invitedBy: Omit<Invitation, 'secret'> | undefined
  /** All founding members; each must be started with the same list. */
  readonly initPeerset: readonly PeerId[]
  /** Addresses of other peers. */
  readonly peerAddresses: readonly Multiaddr[]
  /** Absent for a peer that has no folder besides its store. */
  readonly membership?: MembershipRecord | undefined
}

const retryMs = 500

export interface JoiningParts {
  readonly network: Pick<Network, 'dialAny'>
  readonly election: Pick<FounderElection, 'decide' | 'members'>
  readonly clock: Clock
  readonly log: Log
  /** Called with the reason, in one sentence, while this peer waits. */
  readonly onWait: (reason: string) => void
}

/** @throws ClusterError `cannot_start` if waiting cannot help; `signal.reason` */
export async function chooseBootstrap(parts: JoiningParts, settings: JoiningSettings, { signal }: Abortable = {}): Promise<Bootstrap> {
  const { self, bootstrap, invitedBy, initPeerset, peerAddresses } = settings
  if (initPeerset.length > 0) {
    if (!initPeerset.includes(self.id))
      throw cannotStart(
        `consensus.raft.init_peerset does not list this peer (${self.id}): add it, or leave the list empty and use --bootstrap`
      )
    const members = initPeerset.map(id =>
      id === self.id ? self : { id, name: '', addresses: peerAddresses.filter(address => address.endsWith(`/p2p/${id}`)) }
    )
    // All founders must get the same id without talking to each other.
    const clusterId = createHash('sha256').update(initPeerset.toSorted().join()).digest('hex').slice(0, 32)
    return { type: 'found', clusterId, members }
  }
  const onRefused = (reason: string) => parts.onWait(`the cluster has not let this peer in yet: ${reason}`)
  if (bootstrap.length === 0 && invitedBy !== undefined) {
    const contacts = (options: Abortable) => reach(parts, invitedBy.addresses, options)
    return { type: 'join', contacts, token: invitedBy.token?.reveal(), onRefused }
  }
  if ((await parts.election.decide({ signal })) === 'join')
    return { type: 'join', contacts: options => parts.election.members(options), onRefused }
  return { type: 'found', clusterId: randomBytes(16).toString('hex'), members: [self] }
}

/** Dials the addresses in an endless cycle, and yields each peer that answers. Throws on an error that waiting cannot solve. */
async function* reach(
  { network, clock, log, onWait }: JoiningParts,
  addresses: readonly Multiaddr[],
  { signal }: Abortable
): AsyncIterable<PeerId> {
  for (let round = 0; ; round++) {
    for (const address of addresses) {
      try {
        yield await network.dialAny(address, { signal })
      } catch (error) {
        signal?.throwIfAborted()
        if (isFault(error, 'refused')) throw cannotStart(`cannot join: ${error.message}`, error)
        onWait(`no member that the invitation names answers: ${messageOf(error)}`)
        if (round % 20 === 0) log.warn({ address, reason: messageOf(error) }, 'waiting to join')
      }
    }
    await clock.sleep(retryMs, { signal })
  }
}

/**
 * Refuses to start if a bootstrap address belongs to another cluster. A folder that has a cluster keeps it, so the address would have no
 * effect, and the operator should know.
 */
export async function refuseOtherCluster(
  network: Pick<Network, 'self' | 'dialAny' | 'call'>,
  bootstrap: readonly Multiaddr[],
  own: string
): Promise<void> {
  for (const address of bootstrap) {
    try {
      const peer = await network.dialAny(address, { signal: AbortSignal.timeout(2_000) })
      await clusterProbe.call(network, peer, null, { signal: AbortSignal.timeout(2_000) })
    } catch (error) {
      if (isFault(error, 'wrong_cluster')) {
        throw cannotStart(
          `the data folder belongs to cluster ${own}, but ${address} is a member of another one: start without --bootstrap, or with an empty data folder to join there`,
          error
        )
      }
      // The peer does not answer, or does not know this one yet. The members in the log are dialled anyway.
    }
  }
}
