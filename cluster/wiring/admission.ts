/** Builds what decides whether this peer's Kubo may take content. */
import type { Cid, Pin } from '../../src/types.ts'
import { Admission } from '../admission/admission.ts'
import { ReadPermits } from '../admission/read-permits.ts'
import type { SwarmGuard } from '../admission/swarm-guard.ts'
import { UploadPermits } from '../admission/upload-permits.ts'
import { Fragments } from '../space/fragments.ts'
import { FreeSpace } from '../space/free-space.ts'
import { GracePeriods } from '../space/grace-periods.ts'
import { Leases } from '../space/leases.ts'
import { UploadedContent } from '../space/uploaded-content.ts'
import type { LowerLayers } from './lower-layers.ts'

export type AdmissionParts = ReturnType<typeof buildAdmission>

export function buildAdmission(lower: LowerLayers, swarm: SwarmGuard) {
  const { self, store, pinset, ipfs, clock, log, tasks, features, later } = lower
  const { kubo, tracker, informer, records, isRecorded } = ipfs
  const isAwaited = async (root: Cid): Promise<boolean> =>
    tracker.hasOperation(root) && (await tracker.status(root, null)).errorCode !== 'disk_full'
  const fragments = new Fragments({ store, blocks: kubo.localBlocks, isRecorded, isAwaited, isFull: () => informer.freeBytes === 0, clock })
  const space = new FreeSpace({ kubo, polled: () => informer.watchSpace(), fetches: tracker.spaceGuard, fragments, clock })
  const nowMs = () => later.parts.time.latestMs()
  const ownerOf = (pin: Pin) => later.parts.owners.latestPrefixOf(pin)
  const grace = new GracePeriods({ store, tasks, ownerOf, onPinned: cid => uploaded.add(cid), nowMs })
  ipfs.subscriptions.use(pinset.onChange(changes => grace.onPins(changes)))
  ipfs.subscriptions.use(pinset.onTrashChange(changes => grace.onTrash(changes)))
  const leases = new Leases({ grace, nowMs })
  const gate = new Admission({ isDenied: cid => features.parts.hooks.denials.isDenied(cid), swarm, space, leases })
  const otherMembers = () => later.parts.roster.candidates.filter(({ id }) => id !== self)
  const uploads = new UploadPermits({ admission: gate, swarm, space, disk: ipfs.disk, tracker, otherMembers, clock })
  const reported = () => informer.reportSection
  const reads = new ReadPermits({ space, reported, records, blocks: kubo.blocks, supplier: tracker.supplier, tasks, clock, log })
  const uploaded: UploadedContent = new UploadedContent({ store, pinset, kubo: ipfs.kuboOfProxy, reads, tasks, clock })
  return { gate, swarm, fragments, reads, uploads, grace, leases, uploaded }
}
