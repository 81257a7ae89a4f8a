/** One peer of the cluster: builds its parts, and starts them. `parts/` has a function for each group of parts. */
import type { Duplex } from 'node:stream'
import type { Access, ClusterApi, Signed } from '../src/api.ts'
import { isFault, messageOf } from '../src/errors.ts'
import { diskFaultOf } from '../src/runtime/disk-fault.ts'
import { type Abortable, logFailures, Tasks } from '../src/runtime/lifetime.ts'
import type { Log } from '../src/runtime/log.ts'
import type { PeerId, PeerServices } from '../src/types.ts'
import { clusterApi } from './cluster-api.ts'
import { clusterIdOf } from './consensus/folder-identity.ts'
import { Activity } from './health/activity.ts'
import { EventFile } from './health/event-file.ts'
import { Events } from './health/events.ts'
import { Monitor } from './health/monitor.ts'
import { Kubo, type PinRequests } from './kubo/kubo.ts'
import { openFolder } from './open-folder.ts'
import { buildConsensus } from './parts/consensus.ts'
import { buildCopies } from './parts/copies.ts'
import { buildFeed } from './parts/feed.ts'
import { buildHealth, buildReports } from './parts/health.ts'
import { Later } from './parts/later.ts'
import { openNetwork } from './parts/network.ts'
import { buildPeers } from './parts/peers.ts'
import { buildPins, buildUpkeep } from './parts/pins.ts'
import { buildPublishing } from './parts/publishing.ts'
import { buildRepositories } from './parts/repositories.ts'
import type { PeerParts, PeerSettings } from './parts/settings.ts'
import { buildTokens } from './parts/tokens.ts'
import { buildIpfs, connectKubos } from './parts/tracker.ts'
import { Lists } from './pins/list-limits.ts'
import { addMissingRequests } from './state/missing-requests.ts'
import { Pinset } from './state/pinset.ts'
import { Spaces } from './state/spaces.ts'

export interface Peer extends ClusterApi, AsyncDisposable {
  readonly peerId: PeerId
  readonly clusterId: string
  /** Decides who may do what, for the ports. The calls of this object itself are not limited. */
  readonly access: Access
  /** How many pins this peer has asked of its Kubo, and how many calls failed. */
  pinRequests(): PinRequests
  /** Tells the other peers, and clients, which ports of this peer are open. */
  offer(services: PeerServices): void
  /**
   * Passes HTTP connections of ipfs-cluster clients, which arrive on the port for peers, to `accept` until the result is disposed. These
   * clients have proved that they know the secret.
   */
  serveHttp(accept: (connection: Duplex) => void): Promise<AsyncDisposable>
}

/** A leader that stops waits at most this long until another peer leads. Usually that takes some milliseconds. */
const leadershipTransferMs = 1_000
/** What was sent last needs this long to leave: the end of the network cuts off what still waits. */
const farewellMs = 300
/** Peers that start together have elected a leader by then. */
const catchUpMs = 5_000

/** @throws ClusterError `cannot_start` and others. Everything that was started is stopped before that */
export async function startPeer(parts: PeerParts, settings: PeerSettings, { signal }: Abortable = {}): Promise<Peer> {
  const { clock, log, onLeft, strayError = () => null, notify, onWait = () => {} } = parts
  let sayWhy: (error: unknown) => void = () => {}
  const onFatal = (error: unknown) => {
    sayWhy(error)
    parts.onFatal(error)
  }
  await using opened = new AsyncDisposableStack()
  const self = settings.network.identity.id
  const basis = { self, clock, log, settings, opened }
  const later = new Later()

  const store = opened.use(await openFolder(settings.dataFolder, { self, log, onFailure: onFatal, ...settings.store }))
  const knownCluster = await clusterIdOf(store, self, settings.etcd === null ? 'raft' : 'etcd')
  const entrance = await openNetwork(basis, { knownCluster, later, onWait })
  const { network } = entrance
  const kubo = opened.use(new Kubo(settings.kubo))
  const state = await Spaces.open(store)
  const pinset = new Pinset({ state })
  await pinset.start()

  const file = opened.use(new EventFile({ folder: settings.dataFolder, log }))
  const events = new Events({ rpc: network, members: () => later.parts.roster.peers, file, clock, log })
  const tell = (topic: string, text: string, options?: Pick<Signed, 'author'>) => events.tell(topic, text, options)
  const tasks = opened.use(new Tasks(failuresOf(settings.name, { log, tell })))
  const monitor = new Monitor({ clock })
  const ipfs = buildIpfs(basis, { store, network, pinset, kubo, monitor, tell, later })
  const agreed = buildConsensus(basis, { store, state, pinset, network, monitor, tasks, onFatal, later })
  const reports = buildReports(basis, { entrance, pinset, agreed, ipfs, monitor, later })
  const { absences, reporter } = reports
  const kubos = connectKubos(basis, { network, ipfs, monitor, members: agreed.members })
  const { neighbours } = kubos
  const peers = buildPeers(basis, { network, pinset, agreed, ipfs, neighbours, monitor, absences, tell, onLeft, later })
  const pins = buildPins(basis, { pinset, agreed, ipfs, peers })
  const copies = buildCopies(basis, { network, state, pinset, agreed, ipfs, peers, later })
  const tokens = buildTokens(basis, { network, pinset, agreed, ipfs, peers, tell })
  const repositories = buildRepositories(basis, { network, pinset, agreed, ipfs, copies, tasks })
  const publishing = buildPublishing(basis, { store, network, pinset, monitor, agreed, ipfs, peers, tell })
  const upkeep = buildUpkeep(basis, { pinset, agreed, peers, pins, copies, absences, tell })
  const health = buildHealth(basis, {
    entrance,
    pinset,
    agreed,
    ipfs,
    monitor,
    neighbours,
    reports,
    peers,
    copies,
    upkeep,
    events,
    strayError,
    notify
  })
  const feed = buildFeed(basis, { network, pinset, agreed, ipfs, peers, events, overview: health.overview })
  const activity = new Activity({
    rpc: network,
    members: agreed.members,
    pinset,
    arrived: () => ipfs.tracker.arrived,
    folder: settings.dataFolder,
    clock,
    log
  })
  const { consensus, removalTime } = agreed
  const { roster, invitations } = peers
  later.set({ consensus, invitations, pins: pins.pins, roster, reporter, ownReport: health.report, shortPins: health.shortPins })

  await removalTime.start()
  peers.start()
  copies.start()
  health.shortPins.start()
  repositories.start()
  ipfs.subscriptions.use(tokens.start())
  ipfs.subscriptions.use(publishing.start())
  events.start()
  activity.start()
  ipfs.start()
  let ledTenure = 0
  ipfs.subscriptions.use(
    consensus.onChange(status => {
      const { role, leader, tenure, isReady } = status
      log.info({ role, leader, term: tenure, isReady }, 'consensus changed')
      if (role === 'leader' && ledTenure !== tenure) tell('leader changed', `${settings.name} leads in term ${tenure}`)
      if (role === 'leader') ledTenure = tenure
      ipfs.holder.follow(status)
      removalTime.follow(status)
      reporter.touch()
    })
  )
  entrance.nearby.start()
  await entrance.enter(agreed.engine, agreed.me, { signal })
  reporter.start()
  let hasSaidWhy = false
  sayWhy = error => {
    hasSaidWhy = true
    reporter.sayWhy(endOf(error, settings.dataFolder))
  }
  await kubos.start()
  ipfs.holder.follow(consensus.status())
  // Wait until this peer has caught up, so that the first calls usually succeed. If it takes longer, calls are told to come back later.
  await consensus.caughtUp({ withinMs: catchUpMs, signal })
  const addRequests = () => tasks.supervise('missing requests', stop => addMissingRequests({ store, state, pinset }, stop), clock)
  ipfs.subscriptions.use(pinset.onReplaced(addRequests))
  addRequests()
  tasks.supervise('lookout', stop => entrance.lookout.run(stop), clock)
  tasks.supervise('disk', stop => health.diskRoom.run(stop), clock)
  tasks.supervise('missing pins', stop => ipfs.missing.run(stop), clock)
  tasks.supervise('lost pins', stop => copies.lost.run(stop), clock)
  tasks.supervise('activity', stop => activity.run(stop), clock)
  tasks.supervise('short pins', stop => health.shortPins.run(stop), clock)
  tasks.supervise('old idempotency keys', stop => pins.changes.forget(stop), clock)
  tasks.supervise('upkeep', stop => upkeep.upkeep.run(stop), clock)
  tasks.supervise('copies', stop => upkeep.restoring.run(stop), clock)
  publishing.run(tasks)
  tasks.supervise('alerts', stop => health.alerts.run(stop), clock)
  const { notices } = health
  if (notices) tasks.supervise('notices', stop => notices.run(stop), clock)
  tasks.supervise('expiry', stop => upkeep.upkeep.expire(stop, { intervalMs: settings.expiryIntervalMs }), clock)

  const owned = opened.move()
  const lists = new Lists({ clock, log })
  const api = clusterApi({
    settings,
    pinset,
    agreed,
    peers,
    pins,
    tokens,
    publishing,
    copies,
    repositories,
    reports,
    health,
    events,
    feed,
    activity,
    lists
  })
  return {
    ...api,
    access: tokens.accessTo(api),
    peerId: self,
    clusterId: consensus.status().clusterId,
    pinRequests: () => kubo.pinRequests,
    offer: services => peers.offer(services),
    serveHttp: accept => network.serveSockets('/libp2p-http', accept, { isForStrangers: true }),
    async [Symbol.asyncDispose]() {
      if (!owned.disposed) await consensus.handOver({ signal: AbortSignal.timeout(leadershipTransferMs) })
      if (!owned.disposed && hasSaidWhy) await clock.sleep(farewellMs)
      await owned.disposeAsync()
    }
  }
}

/** What happens if background work fails: people hear of it, unless the store has failed, which stops the peer anyway. */
function failuresOf(name: string, { log, tell }: { log: Log; tell: (topic: string, text: string) => void }) {
  const logFailure = logFailures(log)
  return (task: string, error: unknown) => {
    logFailure(task, error)
    if (!isFault(error, 'storage_failed')) tell('background work failed', `${name}: "${task}" failed: ${messageOf(error)}`)
  }
}

/** Why this peer stops, for the health of the others. */
function endOf(error: unknown, folder: string): string {
  return diskFaultOf(error) === 'full'
    ? `the disk of ${folder} is full, or a quota is used up. It comes back by itself when there is room`
    : messageOf(error)
}
