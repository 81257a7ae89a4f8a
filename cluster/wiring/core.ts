/** Builds the core of a peer, from the store upwards. The core keeps pins replicated, and reaches features only through `hooks.ts`. */

import { isFault, messageOf } from '../../src/errors.ts'
import { logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { clusterIdOf } from '../consensus/folder-identity.ts'
import { EventFile } from '../events/event-file.ts'
import { type EmitEvent, Events } from '../events/events.ts'
import { Activity } from '../health/activity.ts'
import { NetworkCheck } from '../health/network-check.ts'
import { Kubo } from '../kubo/kubo.ts'
import { RowWriter } from '../peers/row-writer.ts'
import { ListLimiter } from '../pins/list-limits.ts'
import { Monitor } from '../reports/monitor.ts'
import { Pinset } from '../state/pinset.ts'
import { KeySpaces } from '../state/store/key-spaces.ts'
import { StoreCheck } from '../state/store-check.ts'
import type { Table } from '../state/tables/table.ts'
import { buildAdmission } from './admission.ts'
import { buildConsensus } from './consensus.ts'
import { buildContent } from './content.ts'
import { buildCopies } from './copies.ts'
import { buildHealth } from './health.ts'
import type { FeatureParts, LaterParts } from './later.ts'
import { Later } from './later.ts'
import { liveSettings } from './live-settings.ts'
import type { LowerLayers } from './lower-layers.ts'
import { openNetwork } from './network.ts'
import { buildPeers } from './peers.ts'
import { buildPins, buildRepair } from './pins.ts'
import { buildPipelines } from './pipelines.ts'
import { buildReadiness } from './readiness.ts'
import type { Basis, PeerParts } from './settings.ts'
import { buildTracker, connectKubos } from './tracker.ts'

/** What every feature is built from. */
export type Core = Awaited<ReturnType<typeof buildCore>>

/** Opens the store and the network. Nothing is agreed or pinned before `start.ts` has run. */
export async function buildCore(
  basis: Basis,
  { io, onFatal, onLeft, onRejoined, onWait, strayError, notify }: PeerParts,
  tables: readonly Table[]
) {
  const { self, clock, log, opened } = basis
  const later = new Later<LaterParts>()
  const features = new Later<FeatureParts>()
  const settings = liveSettings(basis.settings, () => features.parts.hooks.policy())

  const store = opened.use(await io.openStore(settings.dataFolder, { self, log, onFailure: onFatal, ...settings.store }))
  const knownCluster = await clusterIdOf(store, self, settings.etcd === null ? 'raft' : 'etcd')
  const entrance = await openNetwork(basis, { io, knownCluster, later, onWait })
  const { network } = entrance
  const kubo = opened.use(new Kubo(settings.kubo, { admit: (blocks, options) => later.parts.admission.gate.admit(blocks, options) }))
  const state = await KeySpaces.open(store)
  const storeCheck = opened.use(new StoreCheck({ store, state, folder: settings.dataFolder, clock, log, onDamage: onFatal }))
  const pinset = new Pinset({ state, store, tables, log, onDamage: damage => storeCheck.noteError(damage) })
  await storeCheck.load(pinset)

  const file = opened.use(new EventFile({ folder: settings.dataFolder, log }))
  const events = new Events({ rpc: network, members: () => later.parts.roster.peers, file, clock, log })
  const emit: EmitEvent = (...event) => events.emit(...event)
  const tasks = opened.use(new Tasks(taskFailureHandler(settings.name, { log, emit })))
  const monitor = new Monitor({ clock })
  const foundation = { ...basis, settings, store, storeCheck, state, pinset, network, rpc: network, monitor, tasks, emit, later, features }

  const ipfs = buildTracker(foundation, kubo)
  const agreed = buildConsensus(foundation, { onFatal: error => storeCheck.noteError(error) || onFatal(error) })
  const { consensus, requireState, isLeader } = agreed
  const readBarrier: LowerLayers['readBarrier'] = options => consensus.readBarrier(options)
  const lower: LowerLayers = { ...foundation, consensus, requireState, isLeader, readBarrier, agreed, ipfs }

  const kubos = connectKubos(foundation, { ipfs, members: agreed.members })
  const { neighbours, swarmGuard } = kubos
  const admission = buildAdmission(lower, swarmGuard)
  const peers = buildPeers(lower, { neighbours, swarmGuard, onLeft, onRejoined, isFolderEmpty: knownCluster === undefined })
  const pinParts = buildPins(lower, peers)
  const { pins, relocator, owners } = pinParts
  const copies = buildCopies(lower, peers, pins, admission)
  const content = buildContent(lower, peers, admission)
  const pipelines = buildPipelines(lower, { peers, pins, content, admission })
  const repair = buildRepair(lower, { peers, pins, relocator, copies })
  const health = buildHealth(lower, { neighbours, swarmGuard, peers, copies, repair, strayError, notify })
  const readiness = buildReadiness(lower, peers, copies, health.areChangesStalled)
  const hasSwarmKey = () => swarmGuard.kind === 'private'
  const networkCheck = new NetworkCheck({ rpc: network, kubo, members: () => peers.roster.peers, hasSwarmKey })
  networkCheck.start()
  const arrived = () => ipfs.tracker.arrived
  const activity = new Activity({ rpc: network, members: agreed.members, pinset, arrived, folder: settings.dataFolder, clock, log })
  const rows = new RowWriter({ ...lower, capabilities: peers.capabilities })
  const lists = new ListLimiter({ clock, log })
  later.set({
    admission,
    time: peers.time,
    consensus,
    invitations: peers.invitations,
    replacement: peers.replacement,
    rejoin: peers.rejoin,
    refill: readiness.refill,
    replacer: copies.replacer,
    owners,
    relocator,
    view: copies.view,
    gcGuard: copies.gcGuard,
    collection: copies.collection,
    roster: peers.roster,
    reporter: health.reporter,
    arrivals: health.arrivals,
    giveUpCopiesOf: health.giveUpCopiesOf,
    memberBlocks: content.memberBlocks,
    pipelines,
    memberKubos: content.blocks
  })
  return {
    ...lower,
    ...pinParts,
    entrance,
    kubos,
    admission,
    peers,
    copies,
    readiness,
    content,
    networkCheck,
    pipelines,
    repair,
    health,
    events,
    activity,
    lists,
    rows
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
