/** Builds what changes the pinset: calls of clients, imports, and what the leader does at intervals. */
import type { PinRequest } from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { withOwnNames } from '../content/resolve-path.ts'
import { sizesAtHolders } from '../copies/holder-sizes.ts'
import { BalanceCalls } from '../features/balance/balance-calls.ts'
import { BalanceRecord } from '../features/balance/balance-record.ts'
import { Balancer } from '../features/balance/balancer.ts'
import { Marks } from '../features/balance/marks.ts'
import { Quotas } from '../features/customers/quotas.ts'
import { Usage } from '../features/customers/usage.ts'
import { OwnNames } from '../features/names/own-names.ts'
import { isListed, isServed } from '../features/names/version-requests.ts'
import { Denials } from '../features/takedown/denials.ts'
import { RemovalEvents } from '../features/trash/removal-events.ts'
import { Removals } from '../features/trash/removals.ts'
import { Trash, type TrashParts } from '../features/trash/trash.ts'
import { nameOf } from '../health/name-lists.ts'
import { BulkChanges } from '../pins/bulk-changes.ts'
import { ExportImport } from '../pins/export-import.ts'
import { Owners } from '../pins/owners.ts'
import { Pins } from '../pins/pins.ts'
import { Repinner } from '../upkeep/repinning.ts'
import { expiryWorker, Upkeep } from '../upkeep/upkeep.ts'
import type { CopiesParts } from './copies.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type PinsParts = ReturnType<typeof buildPins>

/** Rows that one change may write in etcd: a transaction has 128 operations, of which the peer, a quota and an idempotency key take four. */
const etcdRowsMax = 124

export function buildPins({ self, clock, settings, store, network, tasks, pinset, agreed, ipfs, monitor, emit }: Core, peers: PeersParts) {
  const { consensus, requireState, isLeader } = agreed
  const { kubo, tracker, verifier } = ipfs
  const { candidates, agreedTimeMs, nowMs, capabilities } = peers
  const owners = new Owners(() => pinset.tokens)
  const holders = { rpc: network, members: () => peers.roster.peers }
  const canMeasure = () =>
    tracker.kuboError === '' ||
    peers.roster.peers.some(({ id, isAlive }) => id !== self && isAlive && monitor.of(id)?.report.kuboError === '')
  const usage = new Usage({ pinset, store, clock, tasks, canMeasure, measure: (some, options) => sizesAtHolders(holders, some, options) })
  const quotas: Quotas = new Quotas({ pinset, usage, sizes: ipfs.sizes, clock, expire: options => pins.expire(options) })
  // The longest delay of any member applies, so that it does not matter which peer takes a removal.
  const delayMs = () =>
    consensus.members.reduce((ms, { id }) => Math.max(ms, monitor.of(id)?.report.unpinDelayMs ?? 0), settings.unpinDelayMs ?? 0)
  const removals = new Removals({ pinset, capabilities, nowMs, delayMs })
  const denials = new Denials(pinset)
  const shared = {
    consensus,
    pinset,
    denials,
    clock,
    candidates,
    requireState,
    agreedTimeMs,
    prefixOf: (name: string) => owners.prefixOf(name)
  }
  const removalEvents = new RemovalEvents({ pinset, isLeader, emit, clock })
  const ownNames = new OwnNames({ names: () => pinset.names, isOfCustomer: label => owners.prefixOf(label) !== undefined })
  const paths = withOwnNames({ kubo, ownName: name => ownNames.find(name), hasNames: () => pinset.names.rows.size > 0 })
  const { resolve } = paths
  const listed = (pin: Pin | undefined, version: { readonly cid: Cid; readonly key: string }) => isListed(pinset, pin, version)
  const served = (pin: Pin, request: PinRequest) => isServed(pinset, pin, request)
  const pins = new Pins(
    {
      ...shared,
      self,
      resolve,
      isUnder: owners.isUnder,
      tracker,
      verifier,
      quotas,
      removals,
      removalEvents,
      isServed: served,
      isListed: listed,
      hasOlderPeer: () => capabilities.isLacked('balance')
    },
    settings.pins
  )
  const rowsMax = settings.etcd === null ? undefined : etcdRowsMax
  const changes = new BulkChanges({ ...shared, pins, capabilities, isLeader, quotas, rowsMax })
  const contentOf: TrashParts['contentOf'] = (restored, options) => ipfs.restored.of(restored, options)
  const defaults = { min: settings.pins.replicationMin, max: settings.pins.replicationMax }
  return {
    pins,
    paths,
    denials,
    owners,
    usage,
    quotas,
    changes,
    removalEvents,
    trash: new Trash(
      { ...shared, pins, changes, owners, contentOf, capabilities, isLeader, nowMs, emit },
      { intervalMs: settings.expiryIntervalMs }
    ),
    transfer: new ExportImport({ ...shared, canBatch: () => capabilities.has('changes') }, defaults)
  }
}

export type UpkeepParts = ReturnType<typeof buildUpkeep>

export function buildUpkeep(core: Core, { peers, pins, copies }: { peers: PeersParts; pins: Pins; copies: CopiesParts }) {
  const { self, clock, log, settings, store, network, monitor, pinset, agreed, ipfs, emit } = core
  const { consensus, requireState, isLeader } = agreed
  const { candidates, roster, absences, capabilities, nowMs } = peers
  const { view, repositories } = copies
  const shared = { pinset, pins, candidates, isLeader, emit, clock, log }
  const moving = { ...shared, view, nowMs, nameOf: (peer: PeerId) => nameOf(roster.peers, peer) }
  const record = new BalanceRecord({ ...moving, consensus, capabilities })
  const repinner = new Repinner({ ...moving, awayMs: peer => absences.of(peer), balanceBytes: () => record.bytesLeft }, settings.restoring)
  const marks = new Marks({ store, capabilities, isReady: () => consensus.isReady, nowMs, clock })
  const holders = { rpc: network, members: () => roster.peers }
  const sizes = ({ signal }: Abortable) => repositories.sizes({ sizeOnly: true, signal })
  const ownReport = () => ({ kuboDiskBytes: ipfs.informer.scarceDiskBytes ?? undefined, marksSince: marks.since })
  const reportOf = (peer: PeerId) => (peer === self ? ownReport() : monitor.of(peer)?.report)
  const balancing = { ...moving, record, sizes, reportOf }
  return {
    upkeep: new Upkeep(shared),
    expiry: expiryWorker(shared, { intervalMs: settings.expiryIntervalMs }),
    repinner,
    marks,
    balance: record,
    balancer: new Balancer(
      { ...balancing, repinner, measure: (some, options) => sizesAtHolders(holders, some, options) },
      settings.restoring
    ),
    balanceCalls: new BalanceCalls({ ...balancing, requireState }, { isFilling: settings.restoring.delayMs !== null })
  }
}
