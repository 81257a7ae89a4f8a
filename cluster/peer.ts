/** One peer of the cluster: builds its parts, and starts them. `parts/` has a function for each group of parts. */
import type { Duplex } from 'node:stream'
import type { Access, ClusterApi } from '../src/api/cluster-api.ts'
import type { ContentApi } from '../src/api/gateway.ts'
import type { FailoverApi } from '../src/api/proxy-failover.ts'
import { isFault, messageOf } from '../src/errors.ts'
import { diskFaultOf } from '../src/runtime/disk-fault.ts'
import { type Abortable, logFailures, Tasks } from '../src/runtime/lifetime.ts'
import type { Log } from '../src/runtime/log.ts'
import type { PeerId, PeerServices } from '../src/types.ts'
import { clusterApi } from './cluster-api.ts'
import { clusterIdOf } from './consensus/folder-identity.ts'
import { buildBackups } from './features/backup/backup-feature.ts'
import { buildBlockIndex } from './features/block-index/block-index-feature.ts'
import { buildTokens } from './features/customers/customers-feature.ts'
import { buildPublishing } from './features/followers/followers-feature.ts'
import { buildNames } from './features/names/names-feature.ts'
import { buildTakedown } from './features/takedown/takedown-feature.ts'
import { Activity } from './health/activity.ts'
import { EventFile } from './health/event-file.ts'
import { type EmitEvent, Events } from './health/events.ts'
import { Monitor } from './health/monitor.ts'
import { Kubo, type PinRequests } from './kubo/kubo.ts'
import { buildConsensus } from './parts/consensus.ts'
import { buildContent } from './parts/content.ts'
import { buildCopies } from './parts/copies.ts'
import { buildHealth } from './parts/health.ts'
import { Later } from './parts/later.ts'
import { openNetwork } from './parts/network.ts'
import { openFolder } from './parts/open-folder.ts'
import { buildPeers } from './parts/peers.ts'
import { buildPins, buildUpkeep } from './parts/pins.ts'
import type { PeerParts, PeerSettings } from './parts/settings.ts'
import { buildTracker, connectKubos } from './parts/tracker.ts'
import { ListLimiter } from './pins/list-limits.ts'
import { Pinset } from './state/pinset.ts'
import { backfillRequestIndex } from './state/request-backfill.ts'
import { Spaces } from './state/spaces.ts'

export interface Peer extends ClusterApi, AsyncDisposable {
  readonly peerId: PeerId
  readonly clusterId: string
  /** Authorization, for the servers. Calls on this object itself are unrestricted. */
  readonly access: Access
  /** For the gateway. */
  readonly content: ContentApi
  /** For the IPFS proxy. */
  readonly failover: FailoverApi
  /** How many pins this peer has requested from its Kubo, and how many requests failed. */
  pinRequests(): PinRequests
  /** Number of removals in the trash. */
  trashSize(): number
  /** Announces to other peers and to clients which ports of this peer are open. */
  offer(services: PeerServices): void
  /**
   * Passes HTTP connections of ipfs-cluster clients, which arrive on the port for peers, to `accept` until the result is disposed. These
   * clients have proved that they know the secret.
   */
  serveHttp(accept: (connection: Duplex) => void): Promise<AsyncDisposable>
}

/** A leader that stops waits at most this long until another peer leads. Usually that takes some milliseconds. */
const leadershipTransferMs = 1_000
/** Time for the last report to be sent, because closing the network drops pending messages. */
const flushMs = 300
/** Peers that start together have elected a leader by then. */
const catchUpMs = 5_000

/** @throws ClusterError `cannot_start` and others. Everything that was started is stopped before that */
export async function startPeer(parts: PeerParts, settings: PeerSettings, { signal }: Abortable = {}): Promise<Peer> {
  const { clock, log, onLeft, strayError = () => null, notify, onWait = () => {} } = parts
  let reportFatal: (error: unknown) => void = () => {}
  const onFatal = (error: unknown) => {
    reportFatal(error)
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
  const emit: EmitEvent = (...event) => events.emit(...event)
  const tasks = opened.use(new Tasks(taskFailureHandler(settings.name, { log, emit })))
  const monitor = new Monitor({ clock })
  const foundation = { ...basis, store, state, pinset, network, monitor, tasks, emit, later }
  const ipfs = buildTracker(foundation, kubo)
  const agreed = buildConsensus(foundation, { onFatal })
  const core = { ...foundation, agreed, ipfs }
  const kubos = connectKubos(foundation, { ipfs, members: agreed.members })
  const { neighbours } = kubos
  const peers = buildPeers(core, { neighbours, onLeft })
  const pins = buildPins(core, peers)
  const copies = buildCopies(core, peers, pins)
  const blocks = buildBlockIndex(core, peers)
  const content = buildContent(core, peers, blocks)
  const takedown = buildTakedown(core, { peers, pins, copies, blocks })
  const publishing = buildPublishing(core, peers)
  const { names, tracked, ...naming } = buildNames(core, { peers, pins, copies, publishing })
  const tokens = buildTokens(core, peers, { ...pins, names })
  const upkeep = buildUpkeep(core, { peers, pins: pins.pins, copies })
  const health = buildHealth(core, {
    entrance,
    neighbours,
    peers,
    copies,
    upkeep,
    blocks,
    takedown,
    publishing,
    tracked,
    strayError,
    notify
  })
  const { reporter, notices } = health
  const feed = copies.openFeed({ events, overview: health.overview })
  const arrived = () => ipfs.tracker.arrived
  const activity = new Activity({ rpc: network, members: agreed.members, pinset, arrived, folder: settings.dataFolder, clock, log })
  const { consensus, removalTime } = agreed
  const { roster, invitations } = peers
  later.set({
    consensus,
    invitations,
    pins: pins.pins,
    roster,
    reporter,
    shortPins: health.shortPins,
    disk: health.disk,
    memberBlocks: content.memberBlocks,
    memberKubos: content.blocks
  })

  await removalTime.start()
  ipfs.subscriptions.use(await health.massRemovals.start())
  tasks.supervise('removal events', stop => pins.removalEvents.run(stop), clock)
  ipfs.subscriptions.use(await pins.usage.start())
  peers.start()
  copies.start()
  blocks.start()
  takedown.start()
  health.shortPins.start()
  ipfs.subscriptions.use(health.emptiedNames.start())
  tokens.start()
  ipfs.subscriptions.use(naming.start())
  ipfs.subscriptions.use(publishing.start())
  events.start()
  activity.start()
  tasks.spawn(clock, ...ipfs.workers)
  let ledTerm = 0
  ipfs.subscriptions.use(
    consensus.onChange(status => {
      const { role, leader, leaderTerm, isReady } = status
      log.info({ role, leader, term: leaderTerm, isReady }, 'consensus changed')
      if (role === 'leader' && ledTerm !== leaderTerm) emit('leader changed', `${settings.name} leads in term ${leaderTerm}`)
      if (role === 'leader') ledTerm = leaderTerm
      ipfs.desired.onStatus(status)
      removalTime.onStatus(status)
      reporter.schedule()
    })
  )
  entrance.nearby.start()
  await entrance.enter(agreed.engine, agreed.me, { signal })
  reporter.start()
  let hasReportedFatal = false
  reportFatal = error => {
    hasReportedFatal = true
    reporter.reportFatal(stopReasonOf(error, settings.dataFolder))
  }
  await kubos.start()
  ipfs.desired.onStatus(consensus.status())
  // Wait until this peer has caught up, so that the first calls usually succeed. If it takes longer, calls fail with `not_ready`.
  await consensus.caughtUp({ withinMs: catchUpMs, signal })
  const addRequests = () => tasks.supervise('missing requests', stop => backfillRequestIndex({ store, state, pinset }, stop), clock)
  ipfs.subscriptions.use(pinset.onReplaced(addRequests))
  addRequests()
  tasks.supervise('missing pins', stop => ipfs.missing.run(stop), clock)
  tasks.supervise('lost pins', stop => copies.lost.run(stop), clock)
  tasks.supervise('activity', stop => activity.run(stop), clock)
  tasks.supervise('short pins', stop => health.shortPins.run(stop), clock)
  tasks.supervise('mass removals', stop => health.massRemovals.run(stop), clock)
  tasks.supervise('usage', stop => pins.usage.run(stop), clock)
  tasks.supervise('upkeep', stop => upkeep.upkeep.run(stop), clock)
  tasks.supervise('copies', stop => upkeep.repinner.run(stop), clock)
  tasks.supervise('marks', stop => upkeep.marks.run(stop), clock)
  tasks.supervise('balance', stop => upkeep.balancer.run(stop), clock)
  tasks.spawn(clock, entrance.discovery.worker, health.disk.worker, health.episodes.worker, pins.changes.worker, ...publishing.workers)
  if (notices) tasks.supervise('notices', stop => notices.run(stop), clock)
  tasks.spawn(clock, upkeep.expiry, copies.failover.worker, pins.trash.worker, tracked.worker, ...takedown.workers)

  const owned = opened.move()
  const lists = new ListLimiter({ clock, log })
  const backups = buildBackups(core, peers, { rules: takedown.rules, names })
  const api = clusterApi(core, {
    peers,
    pins,
    tokens,
    publishing,
    copies,
    health,
    rules: takedown.rules,
    blocks: content.blocks,
    backups,
    upkeep,
    names,
    events,
    feed,
    activity,
    lists
  })
  return {
    ...api,
    access: tokens.accessTo(api, copies, health),
    content: content.api,
    failover: content.failover,
    peerId: self,
    clusterId: consensus.status().clusterId,
    trashSize: () => pinset.trashCounts.rows,
    pinRequests: () => kubo.pinRequests,
    offer: services => peers.offer(services),
    serveHttp: accept => network.serveSockets('/libp2p-http', accept, { isOpen: true }),
    async [Symbol.asyncDispose]() {
      if (!owned.disposed) await consensus.handOver({ signal: AbortSignal.timeout(leadershipTransferMs) })
      if (!owned.disposed && hasReportedFatal) await clock.sleep(flushMs)
      await owned.disposeAsync()
    }
  }
}

/** Logs a failed background task and emits an event. A failed store needs no event, because it stops the peer. */
function taskFailureHandler(name: string, { log, emit }: { log: Log; emit: EmitEvent }) {
  const logFailure = logFailures(log)
  return (task: string, error: unknown) => {
    logFailure(task, error)
    if (!isFault(error, 'storage_failed')) emit('background work failed', `${name}: "${task}" failed: ${messageOf(error)}`)
  }
}

/** Why this peer stops, as the other peers' health will show it. */
function stopReasonOf(error: unknown, folder: string): string {
  return diskFaultOf(error) === 'full'
    ? `the disk of ${folder} is full, or a quota is used up. It comes back by itself when there is free space`
    : messageOf(error)
}
