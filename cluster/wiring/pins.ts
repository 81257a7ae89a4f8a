/** Builds what changes the pinset: calls of clients, imports, and what the leader does at intervals. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { nameOf } from '../../src/text/name-lists.ts'
import type { IpfsPath, Pin } from '../../src/types.ts'
import { CompleteHolders } from '../copies/complete-holders.ts'
import { missingBytesAt } from '../copies/missing-bytes.ts'
import { BulkChanges } from '../pins/bulk-changes.ts'
import { expiryWorker } from '../pins/expiry.ts'
import { ExportImport } from '../pins/export-import.ts'
import { Owners } from '../pins/owners.ts'
import { Pins } from '../pins/pins.ts'
import { Relocator } from '../pins/relocator.ts'
import { ReplicationChanges } from '../pins/replication-changes.ts'
import { completeUncheckedUpload, type UncheckedUploadParts } from '../pins/unchecked-uploads.ts'
import type { Uploads } from '../pins/upload.ts'
import { ExpectedSpace } from '../repair/expected-space.ts'
import { RepairLoop } from '../repair/repair-loop.ts'
import type { CopiesParts } from './copies.ts'
import { liveFactors } from './live-settings.ts'
import type { LowerLayers } from './lower-layers.ts'
import type { PeersParts } from './peers.ts'

/** Rows that one change may write in etcd: a transaction has 128 operations, of which the peer, a quota and an idempotency key take four. */
const etcdRowsMax = 124

export function buildPins({ self, clock, settings, pinset, agreed, ipfs, features, later, emit }: LowerLayers, peers: PeersParts) {
  const { consensus, requireState, isLeader } = agreed
  const { tracker, verifier } = ipfs
  const { candidates, agreedTimeMs, time } = peers
  const owners = new Owners(() => pinset.tokens)
  const hooks = () => features.parts.hooks
  const prefixOf = (name: string) => owners.prefixOf(name)
  const holders = new CompleteHolders({ view: () => later.parts.view, candidates, clock })
  const completeHolders = (pin: Pin) => holders.of(pin)
  const shared = { consensus, pinset, hooks, clock, candidates, completeHolders, requireState, agreedTimeMs, time, prefixOf }
  const resolve = (path: IpfsPath, options: Abortable) => hooks().paths.resolve(path, options)
  const unchecked: UncheckedUploadParts = {
    kubo: ipfs.kubo,
    locate: (cid, options) => hooks().locate(cid, options),
    // With the root alone as its path, the permit would go by the record of this very pin.
    admitFetch: () => later.parts.admission.reads.admit([])
  }
  const uploads: Uploads = {
    completeUnchecked: (cid, options) => completeUncheckedUpload(unchecked, cid, options),
    pinWithoutLinks: (cid, options) => ipfs.kubo.blocks.pinWithoutLinks(cid, options),
    lacksBlock: async (cid, options) => (await ipfs.kubo.missing({ cid, mode: 'recursive' }, options))?.code === 'bad_block',
    noteArrival: pin => later.parts.arrivals.noteUpload(pin),
    receiversOf: cid => later.parts.pipelines.source.receiversOf(cid),
    isSmall: cid => later.parts.pipelines.smallUploads.isSmall(cid),
    readAhead: (cid, options) => later.parts.pipelines.smallUploads.readAhead(cid, options),
    offer: (pin, before, content) => later.parts.pipelines.smallUploads.offer(pin, before, content)
  }
  const rowsMax = settings.etcd === null ? Number.POSITIVE_INFINITY : etcdRowsMax
  const { areMembersNear } = peers
  const pins = new Pins({ ...shared, areMembersNear, self, uploads, resolve, isUnder: owners.isUnder, tracker, rowsMax }, settings.pins)
  const defaults = liveFactors(settings)
  const changes = new BulkChanges({ ...shared, pins, isLeader, rowsMax })
  return {
    pins,
    relocator: new Relocator({ ...shared, pins, verifier, rowsMax }),
    owners,
    changes,
    replication: new ReplicationChanges({ ...shared, changes, owners, emit }),
    transfer: new ExportImport(shared, defaults)
  }
}

export type RepairParts = ReturnType<typeof buildRepair>

export function buildRepair(
  lower: LowerLayers,
  { peers, pins, relocator, copies }: { peers: PeersParts; pins: Pins; relocator: Relocator; copies: CopiesParts }
) {
  const { clock, log, settings, pinset, agreed, emit, features } = lower
  const { candidates, roster, absences } = peers
  const shared = { pinset, pins, candidates, isLeader: agreed.isLeader, emit, clock, log }
  return {
    expiry: expiryWorker(shared, { intervalMs: settings.expiryIntervalMs }),
    repinner: new RepairLoop(
      {
        ...shared,
        relocator,
        space: new ExpectedSpace(shared, { reportLagMs: settings.informerIntervalMs + settings.reportIntervalMs }),
        view: copies.view,
        measure: copies.measure,
        estimateMissing: missingBytesAt(lower.network),
        rpc: lower.network,
        replacer: copies.replacer,
        nameOf: peer => nameOf(roster.peers, peer),
        awayMs: peer => absences.of(peer),
        isBalancing: cid => features.parts.hooks.balance.isMoving(cid),
        marksSince: () => features.parts.hooks.balance.marksSince(),
        balanceBytes: () => features.parts.hooks.balance.bytesLeft()
      },
      settings.restoring
    )
  }
}
