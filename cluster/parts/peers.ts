/** Builds what this peer knows of the members, and what changes them: invitations, removals, duties and the secret. */
import type { Signed } from '../../src/api.ts'
import type { PeerId, PeerServices } from '../../src/types.ts'
import { lastCopiesOf } from '../copies/last-copies.ts'
import type { Absences } from '../health/absences.ts'
import type { Monitor } from '../health/monitor.ts'
import type { Neighbours } from '../kubo/neighbours.ts'
import type { Network } from '../net/network.ts'
import { MachineDuties } from '../peers/duties.ts'
import { Features } from '../peers/features.ts'
import { Invitations } from '../peers/invitations.ts'
import { Peers } from '../peers/peer-info.ts'
import { Departure } from '../peers/removal.ts'
import { Roster } from '../peers/roster.ts'
import { Secrets } from '../peers/secret-rotation.ts'
import type { Pinset } from '../state/pinset.ts'
import type { ConsensusParts } from './consensus.ts'
import type { Later } from './later.ts'
import type { Basis } from './settings.ts'
import type { IpfsParts } from './tracker.ts'

interface Given {
  readonly network: Network
  readonly pinset: Pinset
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
  readonly neighbours: Neighbours
  readonly monitor: Monitor
  readonly absences: Absences
  readonly tell: (topic: string, text: string, options?: Pick<Signed, 'author'>) => void
  readonly onLeft: () => void
  readonly later: Later
}

export type PeersParts = ReturnType<typeof buildPeers>

export function buildPeers(
  { self, clock, log, settings }: Basis,
  { network, pinset, agreed, ipfs, neighbours, monitor, absences, tell, onLeft, later }: Given
) {
  const { consensus, removalTime, members, requireState } = agreed
  const { tracker, informer, verifier, missing } = ipfs
  const isConnected = (peer: PeerId) => network.isConnected(peer)
  // The roster needs the duties and the removals, which need the roster.
  const roster: Roster = new Roster(
    {
      self,
      name: settings.name,
      members: () => consensus.members,
      timekeepers: () => consensus.timekeepers,
      isConnected,
      monitor,
      informer,
      leavingHere: () => departure.leaving,
      absences,
      dutyOf: peer => duties.of(peer),
      clock
    },
    { ...settings.placement, lostAfterMs: settings.restoring.delayMs ?? Number.POSITIVE_INFINITY }
  )
  const agreedTimeMs = () => roster.agreedTimeMs()
  const features = new Features({
    self,
    members: () => consensus.members,
    reportOf: peer => monitor.of(peer)?.report,
    isInUse: {
      invitations: () => pinset.admission.invitations.size > 0,
      machines: () => pinset.machines.size > 0,
      tokens: () => pinset.tokens.byName.size > 0,
      changes: () => pinset.hasCalls,
      publications: () => pinset.publications.size > 0
    }
  })
  const duties = new MachineDuties({ consensus, pinset, features, agreedTimeMs, tell, requireState })
  const invitations = new Invitations({
    self,
    consensus,
    pinset,
    features,
    nowMs: () => Math.round(agreedTimeMs() ?? clock.wallMs()),
    // One member that requires invitations is enough, whichever peer leads.
    isInvitationNeeded: () => settings.invitesOnly || members().some(peer => monitor.of(peer)?.report.invitesOnly),
    requireState
  })
  const departure = new Departure({
    self,
    consensus,
    pins: { relocate: (cids, options) => later.parts.pins.relocate(cids, options) },
    pinset,
    lastCopies: (peer, options) => {
      const gone = roster.leaving
      // One that is away fetches nothing now.
      const others = () => members().filter(id => id !== peer && !gone.has(id) && (options.copies !== 'minimum' || roster.isAlive(id)))
      return lastCopiesOf(peer, { pinset, verifier, others, wasWithout: (gone, cid) => missing.wasWithout(gone, cid) }, options)
    },
    isConnected,
    onMarked: () => later.parts.reporter.touch(),
    exclude: (peer, options) => invitations.exclude(peer, options),
    requireState,
    tell,
    onLeft,
    noteLeft: () => removalTime.left(),
    clock
  })
  let services: PeerServices = {}
  const peers = new Peers({
    rpc: network,
    status: () => consensus.status(),
    addresses: () => network.addresses,
    // The tracker notices a missing Kubo sooner than `informer`, which asks only now and then.
    kubo: () => (tracker.kuboError === '' ? informer.identity : { ...informer.identity, error: tracker.kuboError }),
    links: () => ({ peers: members().filter(id => id !== self && roster.isAlive(id)), kubos: neighbours.connected }),
    services: () => services,
    name: settings.name,
    version: settings.version
  })
  const secrets = new Secrets({ network, consensus, keeper: settings.secrets, clock, log })
  return {
    roster,
    candidates: () => roster.candidates,
    agreedTimeMs,
    features,
    duties,
    invitations,
    departure,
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
