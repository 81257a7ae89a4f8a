/** Detects what is wrong with the cluster, worst first: as data, and as sentences that give the cause and what to do. */

import { problemCodes } from '../../../src/problem-codes.ts'
import { formatDuration } from '../../../src/text/codec.ts'
import { counted } from '../../../src/text/counted.ts'
import { namesOf } from '../../../src/text/name-lists.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { MachineDuty, PeerHealth, PeerId } from '../../../src/types.ts'
import type { ConsensusStatus, Outage } from '../../consensus/consensus.ts'
import { reasons } from '../../reports/availability.ts'
import type { LastReport } from '../../reports/monitor.ts'
import type { Report } from '../../reports/report.ts'
import type { FeatureHealth, HealthView } from '../feature-health.ts'
import { type DetectedProblem, detected, detectedIn, lowerFirst, ofPeer, type PeerCheck, type ReportOf, upperFirst } from '../problem.ts'
import { wrongClocks } from './clock-problems.ts'
import { connectivityProblems } from './connectivity-problems.ts'
import { etcdProblems } from './etcd-problems.ts'
import { unfindableKubo } from './findability-problems.ts'
import { differingImports } from './import-problems.ts'
import {
  blockedKubo,
  failingKubo,
  isReported,
  refusedScrub,
  unconnectedKubos,
  unfitKubo,
  unreadablePins,
  unsafeKubo
} from './kubo-problems.ts'
import { isDisplaced, otherClusters } from './other-cluster-problems.ts'
import { failedPins, lostEverywhere, unreachablePins } from './pin-problems.ts'
import { fullKubo, nearlyFullKubo } from './space-problems.ts'
import { unspreadPins } from './spread-problems.ts'
import { replacedPeer, voteAdvice } from './vote-problems.ts'
import { blockingVoters, hungOrSlowDisk, stalledChanges } from './write-problems.ts'

/** What this peer knows of the cluster. */
export interface Observed {
  readonly self: PeerId
  readonly status: () => ConsensusStatus
  /** Why consensus is unavailable. Called only if this peer is out of touch with the leader. */
  readonly outage: () => Outage
  readonly isConnected: (peer: PeerId) => boolean
  readonly known: (peer: PeerId) => LastReport | undefined
  /** Why this peer refuses a member whose release is too old, and how to upgrade it. */
  readonly refusalOf: (peer: PeerId) => string | undefined
  readonly pins: () => number
  /** Why this peer is not ready. Called only in that case. */
  readonly whyNotReady: () => string
  /** A hint how to add pins, shown while the cluster has none. */
  readonly wayToPins: string | null
  /** The log index at which the state of the peer differed from that of this one. */
  readonly differs: (peer: PeerId) => number | undefined
  /** The network has no secret, so any peer can connect. */
  readonly isOpen: boolean
  /** This peer accepts two secrets, because a rotation is in progress. */
  readonly isReplacing: boolean
  /** How long the peer has been unreachable for all other members. 0 if it is present. */
  readonly awayMs: (peer: PeerId) => number
  readonly dutyOf: (peer: PeerId) => MachineDuty
  /** See `Votes.obstacle`. */
  readonly voteObstacle: string | undefined
  /** The member answers, but applies no changes. */
  readonly isStalled: (peer: PeerId) => boolean
  readonly lagging: readonly DetectedProblem[]
  readonly features: readonly FeatureHealth[]
}

type Peers = readonly PeerHealth[]

export function problemsOf(observed: Observed, view: HealthView): readonly DetectedProblem[] {
  // What a removed peer knows of the others is out of date.
  if (view.consensus.removedAt !== null)
    return [detectedIn('removed', { urgency: 'act', peers: [view.self] }, `${upperFirst(observed.whyNotReady())}.`)]
  const ofFeatures = observed.features.flatMap(feature => feature.problems?.(view) ?? [])
  const rankOf = ({ code }: DetectedProblem) => problemCodes.indexOf(code)
  return [...coreProblems(observed, view), ...ofFeatures].sort((one, other) => rankOf(one) - rankOf(other))
}

function coreProblems(observed: Observed, view: HealthView): readonly DetectedProblem[] {
  const { pins, wayToPins } = observed
  const { consensus, peers, answering, reportOf, leaderReport: leader, checkEach } = view
  return [
    ...differingStates(peers, observed),
    ...lostEverywhere(view),
    ...unreachablePins(view),
    ...unavailable(consensus, observed),
    ...stalledChanges(view),
    ...checkEach(answering, hungOrSlowDisk),
    ...(consensus.problems ?? []).map(text => detectedIn('log-entry-skipped', { about: text, urgency: 'act' }, text)),
    ...(consensus.limitation === undefined ? [] : [detectedIn('etcd-full', { urgency: 'act' }, consensus.limitation)]),
    ...etcdProblems(answering, reportOf),
    ...outdatedPeers(peers, observed),
    ...unreachablePeers(view, observed),
    ...unreachableKubos(peers, observed, leader?.restoring),
    ...checkEach(answering, failingKubo),
    ...checkEach(answering, blockedKubo),
    ...checkEach(answering, unreadablePins),
    ...failedPins(view),
    ...checkEach(answering, (peer, report) => (isReported(reasons.full, report) ? fullKubo(peer, report) : [])),
    // Without a leader no member can catch up, whatever its disk does.
    ...(consensus.voters.length > 0 && consensus.leader === null ? [] : observed.lagging),
    ...connectivityProblems(peers, reportOf),
    ...checkEach(answering, lostPins),
    ...checkEach(answering, refusedScrub),
    ...checkEach(answering, unfitKubo({ isAlone: answering.length <= 1 })),
    ...checkEach(answering, unsafeKubo),
    ...checkEach(answering, brokenIpfsProxy),
    ...undeliveredNotices(answering, reportOf),
    ...checkEach(answering, uncaughtError),
    ...checkEach(answering, nearlyFullDisk),
    ...checkEach(peers, nearlyFullKubo),
    ...differingImports(view),
    ...(wayToPins !== null && pins() === 0 ? [detectedIn('pins-not-imported', { urgency: 'later' }, wayToPins)] : []),
    ...wrongClocks(peers, observed.known),
    ...secrets(observed),
    ...otherClusters(view),
    ...sharedKubos(peers, reportOf),
    ...shortPins(leader?.short),
    ...stuckPins(leader?.restoring?.stuck),
    ...unspreadPins(view),
    ...unconnectedKubos(answering, reportOf),
    ...checkEach(answering, unfindableKubo)
  ]
}

/**
 * Peers whose state has diverged, although they have applied the same log. If most others differ from this peer, its own state is wrong.
 * This ranks first because such a peer gives wrong answers, and passes its state on to new members.
 */
function differingStates(peers: Peers, { self, differs }: Observed): DetectedProblem[] {
  const others = peers.filter(({ id }) => id !== self)
  const diverged = others.flatMap(({ id, name }) => {
    const index = differs(id)
    return index === undefined ? [] : [{ id, name, index }]
  })
  const own = peers.find(({ id }) => id === self)?.name ?? 'this peer'
  const code = 'state-differs'
  if (diverged.length > others.length / 2 && others.length > 1) {
    const names = diverged.map(({ name }) => name).join(' and ')
    const index = diverged[0]?.index ?? 0
    return [
      detected(
        code,
        ofPeer(self, 'act', { index }),
        `${own} has a different state from ${names} at index ${index}, so its state is wrong`,
        ...adviceForDiverged(self, own)
      )
    ]
  }
  return diverged.map(({ id, name, index }) => {
    const what = `${name} has a different state from ${own} at index ${index}, although both have applied the same changes`
    const doubt = `Either may be wrong, so first check that a third peer names ${name} too, or compare the pins of both`
    return detected(code, ofPeer(id, 'act', { index }), what, doubt, ...adviceForDiverged(id, name))
  })
}

/** A member that comes back with an empty data folder is refused, so it has to be removed first. */
function adviceForDiverged(id: PeerId, name: string): readonly string[] {
  return [
    `Run "flotilla state export --file pins.ndjson" at ${name}, in case only it has some pins`,
    `Then run "flotilla peers rm ${id}" at another peer`,
    `After that, the health of ${name} says how it joins again`
  ]
}

/** Why this peer, or the whole cluster, does not work. */
function unavailable({ isReady, isAvailable }: ConsensusStatus, { self, whyNotReady, outage }: Observed): DetectedProblem[] {
  if (!isReady) return [detectedIn('not-ready', ofPeer(self, isAvailable ? 'mending' : 'act'), `${upperFirst(whyNotReady())}.`)]
  if (isAvailable) return []
  const { what, why, isTransient, missing, voters = [] } = outage()
  const figures = { voters: voters.length, voters_reached: voters.length - missing.length }
  const text = `${what}, so pins cannot be changed: ${why}. Reads still work, but may be out of date.`
  return [detectedIn('no-leader', { urgency: isTransient ? 'mending' : 'act', peers: missing, figures }, text)]
}

function outdatedPeers(peers: Peers, { refusalOf }: Observed): DetectedProblem[] {
  return peers.flatMap(({ id }) => {
    const refusal = refusalOf(id)
    return refusal === undefined ? [] : detectedIn('peer-outdated', ofPeer(id, 'act'), `${refusal}.`)
  })
}

function unreachablePeers(view: HealthView, observed: Observed): DetectedProblem[] {
  const { peers, leaderReport } = view
  const own = peers.find(({ id }) => id === observed.self)?.name ?? 'this peer'
  const areChangesStalled = blockingVoters(view).length > 0
  return peers.flatMap(peer => {
    const { id, name, role, silentMs } = peer
    if (role !== 'unreachable') return []
    const replaced = replacedPeer(peer, view)
    if (replaced) return [replaced]
    const silence = silentMs >= 1_000 ? `has not heard from it for ${formatDuration(silentMs - (silentMs % 1_000))}` : 'cannot reach it'
    const end = observed.known(id)?.report.end
    const reason = end ? `, because it had to stop: ${end}` : ''
    const { urgency, figures, advice } = repinningOf(id, observed, leaderReport?.restoring)
    const outlook = isDisplaced(peer, view) ? 'A peer of another cluster answers in its place' : 'It catches up when it is back'
    const attributes = ofPeer(id, end || (areChangesStalled && peer.isVoter) ? 'act' : urgency, {
      silent_seconds: Math.round(silentMs / 1_000),
      ...(end && { has_stopped: 1 }),
      ...figures
    })
    return [
      detected(
        'peer-unreachable',
        attributes,
        `${name} does not answer: ${own} ${silence}${reason}`,
        // The reason for a stop has its own remedy, and a damaged peer never comes back.
        ...(end ? [] : [outlook]),
        ...advice,
        ...(areChangesStalled ? [] : voteAdvice(peer, view, observed))
      )
    ]
  })
}

function unreachableKubos(peers: Peers, observed: Observed, restoring: Report['restoring']): DetectedProblem[] {
  return peers.flatMap(({ id, name, kuboError }) => {
    if (kuboError === '') return []
    const { urgency, figures, advice } = repinningOf(id, observed, restoring)
    const remedy = outageRemedy(observed.known(id)?.report)
    // A Kubo does not start by itself, and there may be no other peer that can take its pins.
    const attributes = ofPeer(id, urgency === 'mending' ? 'act' : urgency, figures)
    return [detected('kubo-unreachable', attributes, `${name}: pins wait, because ${lowerFirst(kuboError)}`, remedy, ...advice)]
  })
}

function outageRemedy(report: Report | undefined): string {
  if (report?.isKuboDiskHung) return 'Its disk hangs: check that disk, and the log of the kernel'
  if (isReported(reasons.loginRefused, report))
    return 'Set flotilla.kubo_authorization in service.json to a secret from API.Authorizations of that Kubo, and restart the peer'
  return 'Start it, or correct ipfs_connector.ipfshttp.node_multiaddress in service.json and restart the peer'
}

interface Repinning extends Pick<DetectedProblem, 'urgency' | 'figures'> {
  readonly advice: readonly string[]
}

/** What happens to the pins of an absent peer or Kubo: whether and when they are copied to other peers. */
function repinningOf(peer: PeerId, { dutyOf, awayMs }: Observed, restoring: Report['restoring']): Repinning {
  if (dutyOf(peer) === 'maintenance')
    return { urgency: 'later', figures: {}, advice: ['It is in maintenance, so its pins are not copied to others meanwhile'] }
  const ms = awayMs(peer)
  // Without a leader nothing is copied.
  if (restoring === undefined) return { urgency: 'act', figures: {}, advice: [] }
  if (ms === 0) return { urgency: 'mending', figures: {}, advice: [] }
  const { delayMs, lost, moved, running, isAnyRepinnable } = restoring
  if (delayMs === null)
    return { urgency: 'act', figures: {}, advice: ['Its pins are not copied to other peers, because cluster.disable_repinning is set'] }
  if (!isAnyRepinnable && moved === 0) return { urgency: 'mending', figures: {}, advice: [] }
  const what = 'Pins that have too few copies without it, but at least one, are copied to other peers'
  if (!lost.includes(peer)) {
    const seconds = Math.max(1, Math.ceil((delayMs - ms) / 1_000))
    return { urgency: 'mending', figures: { seconds_until_copied: seconds }, advice: [`${what} in ${formatDuration(seconds * 1_000)}`] }
  }
  const figures = { pins_copied: moved, pins_incomplete: running }
  return { urgency: 'mending', figures, advice: [`${what} now: ${moved} so far, ${running} of them are not complete yet`] }
}

/** Kubo was emptied, replaced or damaged, and has not fetched all its pins again yet. */
const lostPins: PeerCheck = ({ id, name, kuboError }, { lost }) => {
  const count = (lost?.count ?? 0) - (lost?.unreadable ?? 0)
  if (kuboError !== '' || count <= 0) return []
  const [pins, them] = count === 1 ? ['pin', 'it'] : ['pins', 'them']
  const what = `${name}: its Kubo has lost ${count} ${pins}, wholly or in part, and is fetching ${them} again`
  return detected('pins-lost', ofPeer(id, 'mending', { pins: count }), what, 'Until then, leave the Kubos of the other peers as they are')
}

const brokenIpfsProxy: PeerCheck = ({ id, name }, { doorError: error }) => {
  if (!error) return []
  const advice =
    'Correct api.ipfsproxy.node_multiaddress in service.json, or remove it to use the Kubo of ipfs_connector.ipfshttp, and restart the peer'
  return detected(
    'ipfs-proxy-broken',
    ofPeer(id, 'act'),
    `${name}: calls through its IPFS proxy fail, because ${lowerFirst(error)}`,
    advice
  )
}

/** Notifications are configured, but no peer can deliver them. One working peer is enough. */
function undeliveredNotices(answering: Peers, reportOf: ReportOf): DetectedProblem[] {
  const senders = answering.filter(({ id }) => reportOf(id)?.notices !== undefined)
  const errors = senders.flatMap(({ id }) => reportOf(id)?.notices?.error ?? [])
  if (errors.length === 0 || errors.length < senders.length) return []
  const what = `Notifications are not delivered, because the receiver of ${senders.map(({ name }) => name).join(', ')} ${errors[0]}`
  const advice = ['Fix the receiver, or correct flotilla.notify_url and restart the peer', '"flotilla health --notify" tries it']
  return [detected('notices-undelivered', { urgency: 'act', peers: senders.map(({ id }) => id) }, what, ...advice)]
}

const uncaughtError: PeerCheck = ({ id, name }, { strayError }) => {
  if (strayError === undefined) return []
  const advice = ['Its log has the details: please report it', 'This message disappears after an hour']
  return detected('unexpected-error', ofPeer(id, 'later'), `${name} had an unexpected error, and kept running: ${strayError}`, ...advice)
}

const nearlyFullDisk: PeerCheck = ({ id, name }, { scarceBytes: bytes }) => {
  if (bytes === undefined) return []
  const what = `${name}: the disk of its data folder will be full soon, ${formatSize(bytes)} are free`
  return detected(
    'disk-nearly-full',
    ofPeer(id, 'act', { free_bytes: bytes }),
    what,
    'The peer stops when the disk is full: free up space there'
  )
}

/** The cluster has no secret, or accepts two. */
function secrets({ isOpen, isReplacing }: Observed): DetectedProblem[] {
  const problems: DetectedProblem[] = []
  if (isOpen) {
    const what = 'cluster.secret is empty, so anyone who can reach a peer can become a member'
    const remedy = 'stop all peers, and start them with one CLUSTER_SECRET of 64 hexadecimal digits ("openssl rand -hex 32")'
    problems.push(detected('no-secret', { urgency: 'act' }, what, remedy))
  }
  if (isReplacing) {
    const advice = ['"flotilla secret end-old" ends the old one', '"flotilla secret status" shows which peer knows which']
    problems.push(detected('two-secrets', { urgency: 'later' }, 'Two secrets of the network are valid', ...advice))
  }
  return problems
}

/** Members that share a Kubo: what looks like two copies is one. */
function sharedKubos(peers: Peers, reportOf: ReportOf): DetectedProblem[] {
  const byKubo = Map.groupBy(peers, ({ id }) => reportOf(id)?.ipfsId ?? null)
  // A former self has a problem of its own.
  const replaced = peers.flatMap(({ id }) => reportOf(id)?.replacing?.map(({ peer }) => peer) ?? [])
  return [...byKubo].flatMap(([kubo, sharing]) => {
    const members = sharing.filter(({ id }) => !replaced.includes(id))
    if (kubo === null || members.length < 2) return []
    const names = members.map(({ name }) => name)
    const what = `${names.slice(0, -1).join(', ')} and ${names.at(-1)} have the same Kubo, so their copies count as one`
    // A machine that has lost its peer's folder comes back as a new member with the same name.
    const isReplaced = ({ name, role }: PeerHealth) => role === 'unreachable' && members.some(one => one.name === name && one.role !== role)
    const former = members.find(isReplaced)
    // Without --force the removal is refused if only that Kubo has a pin, although the Kubo stays.
    const remedy = former
      ? `remove the former peer of that machine with "flotilla peers rm --force ${former.id}", and leave the Kubo running`
      : 'give each a Kubo of its own (node_multiaddress in service.json), and restart those peers; if a repository was copied, stop its Kubo, run "ipfs key rotate -o old", and start it again'
    return [detected('kubo-shared', { about: kubo, urgency: 'act', peers: members.map(({ id }) => id) }, what, remedy)]
  })
}

function shortPins(short: Report['short']): DetectedProblem[] {
  if (short === undefined || short.count === 0) return []
  const { count, named } = short
  const what = `${count} ${count === 1 ? 'pin has fewer holders than its' : 'pins have fewer holders than their'} minimum (${namesOf(named, count)})`
  return [
    detected('too-few-peers-for-pins', { urgency: 'act', figures: { pins: count } }, what, 'add a peer, or free up space in the Kubos')
  ]
}

/** Pins of drained or lost peers that no other peer can take. */
function stuckPins(stuck: NonNullable<Report['restoring']>['stuck']): DetectedProblem[] {
  if (stuck === undefined) return []
  const { count, named } = stuck
  const what = `${counted(count, 'pin')} (${namesOf(named, count)}) cannot move away from drained or lost peers, because no other peer can take ${count === 1 ? 'it' : 'them'}`
  return [detected('pins-cannot-move', { urgency: 'act', figures: { pins: count } }, what, 'add a peer, or free up space in the Kubos')]
}
