/** Builds what decides whether this peer's Kubo may take content. */
import type { Cid } from '../../src/types.ts'
import { Admission } from '../admission/admission.ts'
import { ReadPermits } from '../admission/read-permits.ts'
import type { SwarmGuard } from '../admission/swarm-guard.ts'
import { UploadPermits } from '../admission/upload-permits.ts'
import { Fragments } from '../space/fragments.ts'
import { FreeSpace } from '../space/free-space.ts'
import type { LowerLayers } from './lower-layers.ts'

export interface AdmissionParts {
  readonly gate: Admission
  readonly swarm: SwarmGuard
  readonly fragments: Fragments
  readonly uploads: UploadPermits
  readonly reads: ReadPermits
}

export function buildAdmission({ self, store, ipfs, clock, log, tasks, features, later }: LowerLayers, swarm: SwarmGuard): AdmissionParts {
  const { kubo, tracker, informer, records, isRecorded } = ipfs
  const isAwaited = async (root: Cid): Promise<boolean> =>
    tracker.hasOperation(root) && (await tracker.status(root, null)).errorCode !== 'disk_full'
  const fragments = new Fragments({ store, blocks: kubo.localBlocks, isRecorded, isAwaited, isFull: () => informer.freeBytes === 0, clock })
  const space = new FreeSpace({ kubo, polled: () => informer.watchSpace(), fetches: tracker.spaceGuard, fragments, clock })
  const beginUnpinnedUpload = () => features.parts.hooks.beginUnpinnedUpload()
  const gate = new Admission({ isDenied: cid => features.parts.hooks.denials.isDenied(cid), swarm, space, beginUnpinnedUpload })
  const otherMembers = () => later.parts.roster.candidates.filter(({ id }) => id !== self)
  const uploads = new UploadPermits({ admission: gate, swarm, space, tracker, otherMembers, beginUnpinnedUpload, clock })
  const reads = new ReadPermits({ space, reported: () => informer.reportSection, records, blocks: kubo.blocks, tasks, clock, log })
  return { gate, swarm, fragments, reads, uploads }
}
