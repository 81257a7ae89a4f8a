/** Kubos that are full, or nearly so. `reports/member-space.ts` has the thresholds. */
import { removedPins } from '../../../src/text/name-lists.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { PeerHealth } from '../../../src/types.ts'
import { freeBytesAt, type ReportedSpace, roomUntil } from '../../reports/member-space.ts'
import type { Report } from '../../reports/report.ts'
import { type DetectedProblem, detected, ofPeer, type PeerCheck } from '../problem.ts'

export function fullKubo({ id, name }: Pick<PeerHealth, 'id' | 'name'>, { kuboDiskBytes: diskBytes, held }: Report): DetectedProblem {
  if (diskBytes === undefined)
    return detected(
      'kubo-full',
      ofPeer(id, 'act'),
      `${name}: its Kubo is full (Datastore.StorageMax), so it takes no new pins`,
      adviceForSpace,
      ...adviceForHeld(held)
    )
  const what = `${name}: the disk of its Kubo is full, ${formatSize(diskBytes)} are left, so it takes no new pins`
  const advice = ['free up disk space, add a peer, or remove pins', ...adviceForHeld(held), adviceForOtherDisk]
  return detected('kubo-full', ofPeer(id, 'act', { free_bytes: diskBytes }), what, ...advice)
}

const adviceForOtherDisk = 'If its blocks are on another disk than $IPFS_PATH, set flotilla.check_kubo_disk to false'
const adviceForSpace = 'raise that limit if its disk has free space, add a peer, or remove pins'

export const nearlyFullKubo: PeerCheck = ({ id, name, freeBytes }, { maxBytes, totalBytes, held }) => {
  if (!freeBytes || maxBytes === undefined || freeBytes >= freeBytesAt('nearly full', { maxBytes, totalBytes })) return []
  const what = `${name}: its Kubo will be full soon, ${Math.floor((100 * freeBytes) / maxBytes)} % of Datastore.StorageMax are free`
  return detected(
    'kubo-nearly-full',
    ofPeer(id, 'later', { free_bytes: freeBytes, max_bytes: maxBytes }),
    what,
    adviceForSpace,
    ...adviceForHeld(held),
    whereMovesStop({ freeBytes, maxBytes, totalBytes })
  )
}

/** A Kubo that runs out of space can drop the content that it holds for the trash. */
function adviceForHeld(held: Report['held']): readonly string[] {
  if (held === undefined) return []
  const size = held.bytes === 0 ? '' : ` (${held.unsized > 0 ? 'at least ' : ''}${formatSize(held.bytes)})`
  return [
    `It keeps the content of ${removedPins(held.copies)}${size}: "flotilla trash empty --all" and then "flotilla ipfs gc" free that space for good`
  ]
}

function whereMovesStop(space: ReportedSpace): string {
  const roomBytes = roomUntil('moves stop', space) ?? 0
  const amount = roomBytes > 0 ? `at most ${formatSize(roomBytes)} more` : 'no more pins'
  return `Repairs, drains and balances bring it ${amount}, so that the rest is left for uploads`
}
