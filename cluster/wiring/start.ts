/** The steps by which a peer that is built begins to work. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { refillHealth } from '../health/problems/refill-health.ts'
import { membershipWorker } from '../peers/membership-record.ts'
import { ownAddressesWorker } from '../peers/own-addresses.ts'
import { assertDistinct } from '../reports/report.ts'
import { backfillWorker } from '../state/indexes/request-backfill.ts'
import type { Core } from './core.ts'
import type { Feature } from './feature.ts'
import type { Hooks } from './hooks.ts'

/** Peers that start together have elected a leader within this time. */
export const catchUpMs = 5_000

export function attachFeatures(core: Core, features: readonly Feature[], hooks: Hooks): void {
  const health = [refillHealth(core.readiness.refill), ...features.flatMap(feature => feature.health ?? [])]
  const sections = health.flatMap(one => one.sections ?? [])
  assertDistinct(sections)
  core.features.set({ hooks, health, sections })
}

/** Serves the calls of other members, and subscribes to changes. This comes before consensus, so that no change is missed. */
export async function serveMembers(core: Core, features: readonly Feature[]): Promise<void> {
  const { clock, tasks, agreed, ipfs, peers, copies, health, events, activity } = core
  await agreed.removalTime.start()
  await core.admission.fragments.load()
  await core.admission.grace.load()
  await peers.replacement.load()
  await core.readiness.refill.load()
  core.pipelines.start()
  for (const feature of features) await feature.start?.(ipfs.subscriptions)
  peers.start()
  copies.start()
  ipfs.subscriptions.use(await health.arrivals.start())
  health.shortPins.start()
  events.start()
  activity.start()
  tasks.spawn(clock, ...features.flatMap(feature => feature.earlyWorkers ?? []), ...ipfs.workers)
  ipfs.subscriptions.use(watchConsensus(core))
}

/** Founds a cluster, joins one, or returns to the one that the folder belongs to. */
export async function enterCluster(
  { clock, settings, tasks, self, entrance, agreed, peers, readiness, health }: Core,
  options: Abortable
): Promise<void> {
  entrance.nearby.start()
  await entrance.enter(agreed.engine, agreed.me, options)
  await peers.replacement.save()
  if (agreed.engine.type === 'etcd' && agreed.engine.consensus.hasLostFolder) await readiness.refill.begin()
  health.reporter.start()
  const { membership } = settings.joining
  // With etcd a peer needs no data to find its cluster, and an old record would stand in the way of a later move to Raft.
  if (settings.etcd !== null) await membership?.remove()
  else if (membership) tasks.spawn(clock, membershipWorker(membership, { self, consensus: agreed.consensus }))
}

/** Waits until this peer has caught up, so that the first calls usually succeed. If that takes long, calls fail with `not_ready`. */
export async function catchUp({ kubos, ipfs, peers, agreed: { consensus } }: Core, { signal }: Abortable): Promise<void> {
  await kubos.start()
  ipfs.desired.onStatus(consensus.status())
  peers.rejoin.onStatus(consensus.status())
  await consensus.caughtUp({ withinMs: catchUpMs, signal })
}

export function startWorkers(core: Core, features: readonly Feature[]): void {
  const { clock, tasks, store, state, pinset, entrance, ipfs, changes, copies, repair, health, activity } = core
  const addRequests = () => tasks.spawn(clock, backfillWorker({ store, state, pinset }))
  ipfs.subscriptions.use(pinset.onReplaced(addRequests))
  addRequests()
  ipfs.subscriptions.use(ipfs.reported.watchPins())
  tasks.spawn(clock, core.storeCheck.worker, pinset.groups.worker(clock), core.admission.fragments.worker, copies.spareBlock.worker)
  tasks.spawn(clock, ipfs.missing.worker, copies.lost.worker, core.readiness.refill.worker, activity.worker, health.shortPins.worker)
  tasks.spawn(clock, health.arrivals.copyWorker, health.arrivals.storeWorker, core.admission.uploaded.worker)
  tasks.spawn(clock, core.peers.storedTags.worker, repair.repinner.worker, repair.expiry, copies.failover.worker)
  tasks.spawn(clock, core.peers.votes.worker, core.peers.replacement.worker, core.peers.rejoin.worker)
  tasks.spawn(clock, ownAddressesWorker({ ...core.agreed, log: core.log }))
  tasks.spawn(clock, entrance.discovery.worker, health.disk.worker, health.writeWatch.worker, health.episodes.worker, changes.worker)
  if (health.notices) tasks.spawn(clock, health.notices.worker)
  tasks.spawn(clock, ...features.flatMap(feature => feature.workers ?? []))
}

function watchConsensus({ log, settings, emit, agreed, ipfs, peers, health }: Core): Disposable {
  let ledTerm = 0
  return agreed.consensus.onChange(status => {
    const { role, leader, leaderTerm, isReady } = status
    log.info({ role, leader, term: leaderTerm, isReady }, 'consensus changed')
    if (role === 'leader' && ledTerm !== leaderTerm) emit('leader changed', `${settings.name} leads in term ${leaderTerm}`)
    if (role === 'leader') ledTerm = leaderTerm
    ipfs.desired.onStatus(status)
    peers.rejoin.onStatus(status)
    agreed.removalTime.onStatus(status)
    health.reporter.schedule()
  })
}
