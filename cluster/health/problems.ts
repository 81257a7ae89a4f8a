/** Finds what is wrong with the cluster, the worst first: as data, and in sentences that name the cause and what to do. */
import { gatewayAdvice } from '../../src/kubo/gateway.ts'
import { formatDuration } from '../../src/text/codec.ts'
import type { MachineDuty, PeerHealth, PeerId, Urgency } from '../../src/types.ts'
import type { ConsensusStatus, Outage } from '../consensus/consensus.ts'
import { etcdProblems } from './etcd-problems.ts'
import { gaps } from './gaps.ts'
import { failedChecks, unconnectedKubos, unfitKubos, unreadablePins } from './kubo-problems.ts'
import type { Known } from './monitor.ts'
import { namesOf } from './names.ts'
import { type Found, found, foundIn, upperFirst } from './problem.ts'
import type { Report } from './report.ts'

/** What this peer knows of the cluster. */
export interface Observed {
  readonly self: PeerId
  readonly status: () => ConsensusStatus
  /** Why nothing can be agreed. Asked for only if this peer is not in touch. */
  readonly outage: () => Outage
  readonly isConnected: (peer: PeerId) => boolean
  readonly known: (peer: PeerId) => Known | undefined
  readonly pins: () => number
  /** Why this peer cannot serve. Asked for only if it cannot. */
  readonly whyNot: () => string
  /** A hint how to add pins, shown while the cluster has none. */
  readonly wayToPins?: string | null
  /** The log index at which the state of the peer differed from that of this one. */
  readonly differs: (peer: PeerId) => number | undefined
  /** The network of the cluster has no secret, so every peer can connect. */
  readonly isOpen: boolean
  /** This peer accepts two secrets, because a replacement has not ended. */
  readonly isReplacing: boolean
  /** An address of each other cluster with the same secret. */
  readonly otherClusters?: readonly string[]
  /** How long all other members have missed the peer. 0 if it is there. */
  readonly awayMs: (peer: PeerId) => number
  readonly dutyOf: (peer: PeerId) => MachineDuty
  /** The cluster has tokens for clients. */
  readonly hasTokens?: boolean
}

type Peers = readonly PeerHealth[]

export function problemsOf(observed: Observed, peers: Peers): readonly Found[] {
  const { self, status, known, whyNot, pins, wayToPins = null } = observed
  const consensus = status()
  // What a removed peer knows of the others is out of date.
  if (consensus.removedAt !== null) return [foundIn('removed', { urgency: 'act', peers: [self] }, `${upperFirst(whyNot())}.`)]
  const leader = consensus.leader === null ? undefined : known(consensus.leader)?.report
  const answering = peers.filter(({ role }) => role !== 'unreachable')
  const reportOf = (peer: PeerId) => known(peer)?.report
  return [
    ...differingStates(peers, observed),
    ...pinsNowhere(peers, reportOf),
    ...unavailable(consensus, observed),
    ...(consensus.problems ?? []).map(text => foundIn('log-entry-skipped', { about: text, urgency: 'act' }, text)),
    ...(consensus.limitation === undefined ? [] : [foundIn('etcd-full', { urgency: 'act' }, consensus.limitation)]),
    ...etcdProblems(answering, reportOf),
    ...silentPeers(peers, observed, leader?.restoring),
    ...silentKubos(peers, observed, leader?.restoring),
    ...unreadablePins(answering, reportOf),
    ...failedPins(peers, reportOf),
    ...gaps(peers, reportOf),
    ...lostPins(answering, reportOf),
    ...failedChecks(answering, reportOf),
    ...unfitKubos(answering, reportOf),
    ...brokenIpfsProxies(answering, reportOf),
    ...brokenGateways(answering, reportOf),
    ...undeliveredNotices(answering, reportOf),
    ...strayErrors(answering, reportOf),
    ...nearlyFullDisks(answering, reportOf),
    ...nearlyFullKubos(peers, reportOf),
    ...(wayToPins !== null && pins() === 0 ? [foundIn('pins-not-imported', { urgency: 'later' }, wayToPins)] : []),
    ...secrets(observed),
    ...(observed.hasTokens ? withoutTokens(answering, reportOf) : []),
    ...sharedKubos(peers, reportOf),
    ...shortPins(leader?.short),
    ...stuckPins(leader?.restoring?.stuck),
    ...unconnectedKubos(answering, reportOf)
  ]
}

type ReportOf = (peer: PeerId) => Report | undefined

/** For a problem that one peer has. */
function of(id: PeerId, urgency: Urgency, figures: Found['figures'] = {}) {
  return { about: id, peers: [id], urgency, figures }
}

/**
 * Names peers whose state differs, although they have applied the same log. If most others differ from this peer, its own state is wrong.
 * This comes before most other problems: such a peer gives wrong answers, and copies its state to new members.
 */
function differingStates(peers: Peers, { self, differs }: Observed): Found[] {
  const others = peers.filter(({ id }) => id !== self)
  const odd = others.flatMap(({ id, name }) => {
    const index = differs(id)
    return index === undefined ? [] : [{ id, name, index }]
  })
  const own = peers.find(({ id }) => id === self)?.name ?? 'this peer'
  const way = 'stop it, move its data folder aside, and let it join again with a new identity'
  const code = 'state-differs'
  if (odd.length > others.length / 2 && others.length > 1) {
    const names = odd.map(({ name }) => name).join(' and ')
    const index = odd[0]?.index ?? 0
    return [found(code, of(self, 'act', { index }), `${own} has another state than ${names} at index ${index}, so its state is wrong`, way)]
  }
  return odd.map(({ id, name, index }) => {
    const what = `${name} has another state than ${own} at index ${index}, although both have applied the same changes`
    return found(code, of(id, 'act', { index }), what, way)
  })
}

/** Pins that peers once had, and that none has whole now. Every holder reports those that its own Kubo has lost. */
function pinsNowhere(peers: Peers, reportOf: ReportOf): Found[] {
  const present = peers.filter(({ id, role }) => role !== 'unreachable' && reportOf(id)?.lost?.nowhere !== undefined)
  const reported = present.flatMap(({ id }) => reportOf(id)?.lost?.nowhere ?? [])
  const named = [...new Set(reported.flatMap(({ named }) => named))]
  const count = Math.max(named.length, ...reported.map(({ count }) => count))
  if (named.length === 0) return []
  const silent = peers.filter(({ role, kuboError }) => role === 'unreachable' || kuboError !== '').map(({ name }) => name)
  const where = silent.length === 0 ? 'no peer' : `no peer that answers (${silent.join(', ')} may have ${count === 1 ? 'it' : 'them'})`
  return [
    found(
      'pins-lost-everywhere',
      { urgency: 'act', peers: present.map(({ id }) => id), figures: { pins: count } },
      `${count} ${count === 1 ? 'pin is' : 'pins are'} whole on ${where}: ${namesOf(named, count)}`,
      'Kubos have lost blocks or their repositories: start one that still has the content, keep the old repositories, and collect no garbage until then'
    )
  ]
}

/** Why this peer, or the whole cluster, does not work. */
function unavailable({ isReady, isInTouch, deciders }: ConsensusStatus, { self, whyNot, outage }: Observed): Found[] {
  if (!isReady) return [foundIn('not-ready', of(self, isInTouch ? 'mending' : 'act'), `${upperFirst(whyNot())}.`)]
  if (isInTouch) return []
  const { what, why, isMending, missing } = outage()
  const figures = { voters: deciders.length, voters_reached: deciders.length - missing.length }
  return [
    foundIn(
      'no-leader',
      { urgency: isMending ? 'mending' : 'act', peers: missing, figures },
      `${what}, so pins cannot be changed: ${why}. Reads still work, but may be out of date.`
    )
  ]
}

function silentPeers(peers: Peers, observed: Observed, restoring: Report['restoring']): Found[] {
  const own = peers.find(({ id }) => id === observed.self)?.name ?? 'this peer'
  return peers.flatMap(({ id, name, role, silentMs }) => {
    if (role !== 'unreachable') return []
    const silence = silentMs > 0 ? ` for ${Math.round(silentMs / 1_000)} s` : ''
    const end = observed.known(id)?.report.end
    const reason = end ? `, because it had to stop: ${end}` : ''
    const { urgency, figures, ways } = fateOfPins(id, observed, restoring)
    const basis = of(id, end ? 'act' : urgency, { silent_seconds: Math.round(silentMs / 1_000), ...figures })
    return [found('peer-unreachable', basis, `${name} does not answer ${own}${silence}${reason}`, 'It catches up when it is back', ...ways)]
  })
}

function silentKubos(peers: Peers, observed: Observed, restoring: Report['restoring']): Found[] {
  const way = 'Start it, or correct ipfs_connector.ipfshttp.node_multiaddress in service.json'
  return peers.flatMap(({ id, name, kuboError }) => {
    if (kuboError === '') return []
    const { urgency, figures, ways } = fateOfPins(id, observed, restoring)
    // A Kubo does not start by itself, and there may be no other peer that can take its pins.
    const basis = of(id, urgency === 'mending' ? 'act' : urgency, figures)
    return [found('kubo-unreachable', basis, `${name}: pins wait, because ${lowerFirst(kuboError)}`, way, ...ways)]
  })
}

interface Fate extends Pick<Found, 'urgency' | 'figures'> {
  readonly ways: readonly string[]
}

/** What happens to the pins of a peer that is away, or whose Kubo is: whether and when they are copied to others. */
function fateOfPins(peer: PeerId, { dutyOf, awayMs }: Observed, restoring: Report['restoring']): Fate {
  if (dutyOf(peer) === 'maintenance')
    return { urgency: 'later', figures: {}, ways: ['It is in maintenance, so its pins are not copied to others meanwhile'] }
  const ms = awayMs(peer)
  // Without a leader nothing is copied.
  if (restoring === undefined) return { urgency: 'act', figures: {}, ways: [] }
  if (ms === 0) return { urgency: 'mending', figures: {}, ways: [] }
  const { delayMs, lost, moved, running } = restoring
  if (delayMs === null)
    return { urgency: 'act', figures: {}, ways: ['Its pins are not copied to other peers, because cluster.disable_repinning is set'] }
  const what = 'Pins that have too few copies without it are copied to other peers'
  if (!lost.includes(peer)) {
    const seconds = Math.max(1, Math.ceil((delayMs - ms) / 1_000))
    return { urgency: 'mending', figures: { seconds_until_copied: seconds }, ways: [`${what} in ${formatDuration(seconds * 1_000)}`] }
  }
  const figures = { pins_copied: moved, pins_incomplete: running }
  return { urgency: 'mending', figures, ways: [`${what} now: ${moved} so far, ${running} of them are not complete yet`] }
}

/** Pins that Kubos could not fetch, and Kubos that are full. */
function failedPins(peers: Peers, reportOf: ReportOf): Found[] {
  return peers.flatMap(({ id, name, failed, freeBytes }) => {
    const problems: Found[] = []
    if (failed > 0) {
      const what = `${name}: ${failed} ${failed === 1 ? 'pin' : 'pins'} failed and will be tried again`
      const ways = ['"flotilla status --filter error" says which and why', '"flotilla pin recover <cid>" tries at once']
      problems.push(found('pins-failed', of(id, 'mending', { pins: failed }), what, ...ways))
    }
    if (freeBytes === 0) problems.push(fullKubo({ id, name }, reportOf(id)?.kuboDiskBytes))
    return problems
  })
}

/** @param diskBytes free bytes on the disk of the Kubo, if that has less room than `Datastore.StorageMax` allows */
function fullKubo({ id, name }: Pick<PeerHealth, 'id' | 'name'>, diskBytes: number | undefined): Found {
  if (diskBytes === undefined)
    return found('kubo-full', of(id, 'act'), `${name}: its Kubo is full (Datastore.StorageMax), so it takes no new pins`, wayToRoom)
  const what = `${name}: the disk of its Kubo is full, ${Math.floor(diskBytes / 2 ** 20)} MiB are left, so it takes no new pins`
  return found(
    'kubo-full',
    of(id, 'act', { free_bytes: diskBytes }),
    what,
    'make room on the disk, add a peer, or remove pins',
    wayPastDiskCheck
  )
}

const wayPastDiskCheck = 'If its blocks are on another disk than $IPFS_PATH, set flotilla.check_kubo_disk to false'
const wayToRoom = 'raise that limit if its disk has room, add a peer, or remove pins'

/** Kubos that were emptied, replaced or damaged, and do not have all their pins again. */
function lostPins(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name, kuboError }) => {
    const lost = kuboError === '' ? reportOf(id)?.lost : undefined
    const count = (lost?.count ?? 0) - (lost?.unreadable ?? 0)
    if (count <= 0) return []
    const [pins, them] = count === 1 ? ['pin', 'it'] : ['pins', 'them']
    const what = `${name}: its Kubo has lost ${count} ${pins}, wholly or in part, and is getting ${them} again`
    return [found('pins-lost', of(id, 'mending', { pins: count }), what, 'Until then, leave the Kubos of the other peers as they are')]
  })
}

/** Peers whose IPFS proxy leads to a Kubo that does not answer. */
function brokenIpfsProxies(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name }) => {
    const error = reportOf(id)?.doorError
    if (!error) return []
    const way =
      'Correct api.ipfsproxy.node_multiaddress in service.json, or remove it: then the proxy uses the Kubo of ipfs_connector.ipfshttp'
    return [found('ipfs-proxy-broken', of(id, 'act'), `${name}: calls through its IPFS proxy fail, because ${lowerFirst(error)}`, way)]
  })
}

/** Peers whose gateway does not answer. If the Kubo of the peer does not answer either, another problem says so. */
function brokenGateways(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name, kuboError }) => {
    const error = kuboError === '' ? reportOf(id)?.gatewayError : undefined
    if (!error) return []
    const what = `${name}: its gateway shows nothing, because ${lowerFirst(error)}`
    return [found('gateway-broken', of(id, 'act'), what, `Start it, or ${gatewayAdvice}`)]
  })
}

/** Nobody is told of problems, although somebody should be. If the notices of one peer arrive, that is enough. */
function undeliveredNotices(answering: Peers, reportOf: ReportOf): Found[] {
  const senders = answering.filter(({ id }) => reportOf(id)?.notices !== undefined)
  const errors = senders.flatMap(({ id }) => reportOf(id)?.notices?.error ?? [])
  if (errors.length === 0 || errors.length < senders.length) return []
  const what = `Nobody is told of problems, because the receiver of ${senders.map(({ name }) => name).join(', ')} ${errors[0]}`
  const ways = ['Correct flotilla.notify_url, or mend the receiver', '"flotilla health --notify" tries it']
  return [found('notices-undelivered', { urgency: 'act', peers: senders.map(({ id }) => id) }, what, ...ways)]
}

function strayErrors(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name }) => {
    const error = reportOf(id)?.strayError
    if (error === undefined) return []
    const ways = ['Its log has the details: please report it', 'This message disappears after an hour']
    return [found('unexpected-error', of(id, 'later'), `${name} had an unexpected error, and went on: ${error}`, ...ways)]
  })
}

/** Peers whose data folder is on a disk that will soon be full. */
function nearlyFullDisks(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name }) => {
    const bytes = reportOf(id)?.scarceBytes
    if (bytes === undefined) return []
    const what = `${name}: the disk of its data folder will be full soon, ${Math.floor(bytes / 2 ** 20)} MiB are free`
    return [found('disk-nearly-full', of(id, 'act', { free_bytes: bytes }), what, 'The peer stops when nothing is left: make room there')]
  })
}

/**
 * A Kubo with less than this share of `Datastore.StorageMax` left is nearly full. Kubo's own garbage collection starts at the same share.
 */
const littleShare = 0.1

function nearlyFullKubos(peers: Peers, reportOf: ReportOf): Found[] {
  return peers.flatMap(({ id, name, freeBytes }) => {
    const max = reportOf(id)?.maxBytes
    if (!freeBytes || max === undefined || freeBytes >= max * littleShare) return []
    const what = `${name}: its Kubo will be full soon, ${Math.floor((100 * freeBytes) / max)} % of Datastore.StorageMax are free`
    return [found('kubo-nearly-full', of(id, 'later', { free_bytes: freeBytes, max_bytes: max }), what, wayToRoom)]
  })
}

/** Clusters that anybody can join, that accept two secrets, or that share theirs with another one. */
function secrets({ isOpen, isReplacing, otherClusters = [] }: Observed): Found[] {
  const problems: Found[] = []
  if (isOpen) {
    const what = 'cluster.secret is empty, so anybody who reaches a peer can become a member'
    const way = 'stop all peers, and start them with one CLUSTER_SECRET of 64 hexadecimal digits ("openssl rand -hex 32")'
    problems.push(found('no-secret', { urgency: 'act' }, what, way))
  }
  if (isReplacing) {
    const ways = ['"flotilla secret end-old" ends the old one', '"flotilla secret status" shows which peer knows which']
    problems.push(found('two-secrets', { urgency: 'later' }, 'Two secrets of the network are valid', ...ways))
  }
  if (otherClusters.length > 0) {
    problems.push(
      found(
        'other-cluster',
        { urgency: 'act', figures: { clusters: otherClusters.length } },
        `Another cluster with the same secret is at ${otherClusters.slice(0, namedMax).join(' and ')}, and neither copies the pins of the other`,
        'To make them one: "flotilla state export" on one of them, stop all its peers, move their "data" folders aside, start them, and import',
        'To keep both: "flotilla secret replace" on one'
      )
    )
  }
  return problems
}

/** Members of a version that does not know tokens. They can come after the first token was made. */
function withoutTokens(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name }) => {
    const report = reportOf(id)
    if (report === undefined || report.features?.includes('tokens')) return []
    const what = `${name} has version ${report.version}, which does not know the tokens of this cluster, so it refuses their holders`
    return [found('tokens-unknown', of(id, 'act'), what, 'upgrade it')]
  })
}

/** Members that share a Kubo: what looks like two copies is one. */
function sharedKubos(peers: Peers, reportOf: ReportOf): Found[] {
  const byKubo = Map.groupBy(peers, ({ id }) => reportOf(id)?.ipfsId ?? null)
  return [...byKubo].flatMap(([kubo, members]) => {
    if (kubo === null || members.length < 2) return []
    const names = members.map(({ name }) => name)
    const what = `${names.slice(0, -1).join(', ')} and ${names.at(-1)} have the same Kubo, so their copies count as one`
    const way = 'give each a Kubo of its own (node_multiaddress in service.json)'
    return [found('kubo-shared', { about: kubo, urgency: 'act', peers: members.map(({ id }) => id) }, what, way)]
  })
}

function shortPins(short: Report['short']): Found[] {
  if (short === undefined || short.count === 0) return []
  const { count, named } = short
  const what = `${count} ${count === 1 ? 'pin has fewer holders than its' : 'pins have fewer holders than their'} minimum (${namesOf(named, count)})`
  return [found('too-few-peers-for-pins', { urgency: 'act', figures: { pins: count } }, what, 'add a peer, or make room in the Kubos')]
}

/** Pins of drained or lost peers that no other peer can take. */
function stuckPins(stuck: NonNullable<Report['restoring']>['stuck']): Found[] {
  if (stuck === undefined) return []
  const { count, named } = stuck
  const what = `${count} ${count === 1 ? 'pin' : 'pins'} (${namesOf(named, count)}) cannot move away from drained or lost peers, because no other peer can take ${count === 1 ? 'it' : 'them'}`
  return [found('pins-cannot-move', { urgency: 'act', figures: { pins: count } }, what, 'add a peer, or make room in the Kubos')]
}

const namedMax = 4

function lowerFirst(text: string): string {
  // "Kubo" is a name and keeps its capital.
  return text.startsWith('Kubo') ? text : text.charAt(0).toLowerCase() + text.slice(1)
}
