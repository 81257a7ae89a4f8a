/** Builds what this peer knows of the members, and what changes them: invitations, votes, removals, duties and the secret. */

import type { PeerId, PeerServices } from '../../src/types.ts'
import type { SwarmGuard } from '../admission/swarm-guard.ts'
import { type LastCopiesOptions, type LastCopiesParts, lastCopiesOf } from '../copies/last-copies.ts'
import { LagDetector } from '../health/problems/lag.ts'
import type { Neighbours } from '../kubo/neighbours.ts'
import { Distances } from '../net/distances.ts'
import { Capabilities } from '../peers/capabilities.ts'
import { MachineDuties } from '../peers/duties.ts'
import { Invitations } from '../peers/invitations.ts'
import { Peers } from '../peers/peer-info.ts'
import { Rejoin } from '../peers/rejoin.ts'
import { PeerRemoval } from '../peers/removal.ts'
import { Replacement } from '../peers/replacement.ts'
import { Roster } from '../peers/roster.ts'
import { Secrets } from '../peers/secret-rotation.ts'
import { Votes } from '../peers/votes.ts'
import { Absences } from '../reports/absences.ts'
import { ClusterTime } from '../reports/cluster-time.ts'
import { StoredField } from '../reports/stored-field.ts'
import type { LowerLayers } from './lower-layers.ts'

export type PeersParts = ReturnType<typeof buildPeers>

export function buildPeers(
  lower: LowerLayers,
  {
    neighbours,
    swarmGuard,
    onLeft,
    onRejoined,
    isFolderEmpty
  }: { neighbours: Neighbours; swarmGuard: SwarmGuard; onLeft: () => void; onRejoined: () => void; isFolderEmpty: boolean }
) {
  const { self, clock, log, settings, network, pinset, agreed, ipfs, monitor, emit, later } = lower
  const { consensus, removalTime, members, requireState } = agreed
  const { tracker, informer, verifier, reported } = ipfs
  const isConnected = (peer: PeerId) => network.isConnected(peer)
  const absences = new Absences({ self, members, isConnected, monitor, kuboGoneMs: () => tracker.kuboGoneMs, clock })
  const lag = new LagDetector({ clock })
  const distances = new Distances({ rpc: network, clock, tasks: lower.tasks })
  // Without them, a peer that restarts during the outage of a region would take the absent members off their pins.
  const storedTags = new StoredField({ store: lower.store, members, reported: peer => monitor.of(peer)?.report.tags }, 'tags')
  // The roster needs the duties and the removals, which need the roster.
  const roster: Roster = new Roster(
    {
      self,
      name: settings.name,
      members: () => consensus.members,
      voters: () => consensus.status().voters,
      isConnected,
      monitor,
      storedTags,
      informer,
      tracker,
      pinLock: ipfs.kubo.pinLock,
      gcGuard: () => later.parts.gcGuard,
      isInOtherSwarm: () => swarmGuard.isOutside,
      leavingHere: () => removal.leaving,
      absences,
      lag,
      dutyOf: peer => duties.of(peer)
    },
    {
      tags: settings.placement.tags,
      get spreadOver() {
        return settings.placement.spreadOver
      },
      get expectedForMs() {
        return settings.restoring.delayMs ?? lower.features.parts.hooks.policy().repinDelayMs ?? settings.policy.keys.repinDelayMs.own
      },
      get lostAfterMs() {
        return settings.restoring.delayMs ?? Number.POSITIVE_INFINITY
      }
    }
  )
  const time = new ClusterTime({ self, consensus, isConnected, monitor, clock })
  const { agreedMs: agreedTimeMs, nowMs } = time
  const capabilities = new Capabilities({
    self,
    members: () => consensus.members,
    reportOf: peer => monitor.of(peer)?.report,
    pinset
  })
  const duties = new MachineDuties({ consensus, pinset, time, emit, requireState })
  const isSecretEnough = () => lower.features.parts.hooks.policy().admission === 'secret'
  const invitations = new Invitations({
    ...lower,
    nowMs,
    time,
    isAlive: peer => roster.isAlive(peer),
    // One member that requires invitations is enough, whichever peer leads. Their reports lag behind a setting for the cluster.
    isInvitationNeeded: () => !isSecretEnough() && (settings.invitesOnly || members().some(peer => monitor.of(peer)?.report.invitesOnly)),
    isSecretEnough
  })
  const lastCopies = (peer: PeerId, options: LastCopiesOptions) => {
    const gone = roster.leaving
    // An unreachable peer is not fetching anything.
    const others = () => members().filter(id => id !== peer && !gone.has(id) && (options.copies !== 'minimum' || roster.isAlive(id)))
    const { arrivals, view } = later.parts
    const parts: LastCopiesParts = {
      ...{ pinset, view, verifier, others, arrivals },
      mayHave: (gone, pin) => reported.mayHave(gone, pin),
      // A member whose Kubo is down counts as absent too, and may have got the pin all the same.
      wasAway: (gone, cid) => !isConnected(gone) && reported.wasAddedWithin(cid, absences.of(gone)),
      readBarrier: barrier => consensus.readBarrier(barrier)
    }
    return lastCopiesOf(peer, parts, options)
  }
  const removal = new PeerRemoval({
    ...lower,
    relocator: { relocate: (cids, options) => later.parts.relocator.relocate(cids, options) },
    lastCopies,
    giveUpCopiesOf: (peer, options) => later.parts.giveUpCopiesOf(peer, options),
    isConnected,
    onLeavingChange: () => later.parts.reporter.schedule(),
    exclude: (peer, options) => invitations.exclude(peer, options),
    onLeft,
    saveLeaveTime: () => removalTime.left()
  })
  const candidates = () => roster.candidates
  const rejoin = new Rejoin({ network, consensus, onRejoined, clock, log })
  const replacement = new Replacement(
    {
      ...lower,
      me: agreed.me,
      relocator: { agree: (moves, options) => later.parts.relocator.agree(moves, options) },
      duties,
      candidates,
      isConnected,
      reportOf: peer => monitor.of(peer)?.report,
      lastCopies,
      invitations,
      rejoin,
      beginRefill: () => later.parts.refill.begin(),
      onChange: () => later.parts.reporter.schedule()
    },
    { isFolderEmpty }
  )
  const votes = new Votes({
    ...lower,
    candidates,
    awayMs: peer => absences.of(peer),
    dutyOf: peer => duties.of(peer),
    hasReported: peer => (monitor.of(peer) ?? storedTags.of(peer)) !== undefined,
    isEnabled: () => settings.demotesSilentVoters
  })
  let services: PeerServices = {}
  const peers = new Peers({
    rpc: network,
    status: () => consensus.status(),
    addresses: () => network.addresses,
    // The tracker notices a missing Kubo sooner than `informer`, which only polls.
    kubo: () => (tracker.kuboError === '' ? informer.identity : { ...informer.identity, error: tracker.kuboError }),
    links: () => ({ peers: members().filter(id => id !== self && roster.isAlive(id)), kubos: neighbours.connected }),
    services: () => services,
    name: settings.name,
    version: settings.version
  })
  const secrets = new Secrets({ network, consensus, keeper: settings.secrets, clock, log })
  return {
    roster,
    storedTags,
    candidates,
    time,
    agreedTimeMs,
    nowMs,
    absences,
    lag,
    distances,
    areMembersNear: (): boolean => distances.areNear(lower.agreed.members()),
    capabilities,
    duties,
    invitations,
    removal,
    replacement,
    rejoin,
    votes,
    peers,
    secrets,
    offer(open: PeerServices) {
      services = open
    },
    /** Answers calls from other members. */
    start() {
      secrets.start()
      peers.start()
    }
  }
}
