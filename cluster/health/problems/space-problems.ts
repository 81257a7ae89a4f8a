/** Kubos that are full, or nearly so. `reports/member-space.ts` has the thresholds. */
import { z } from 'zod'
import { removedPins } from '../../../src/text/name-lists.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { PeerHealth, ProblemCode } from '../../../src/types.ts'
import { freeBytesAt, type ReportedSpace, roomUntil } from '../../reports/member-space.ts'
import type { Report } from '../../reports/report.ts'
import { reportSection } from '../../reports/report-section.ts'
import { type DetectedProblem, detected, ipfsCommand, ofPeer, type PeerCheck } from '../problem.ts'

/** Whether `flotilla.auto_gc` is off for the member. */
export const autoGcOffSection = reportSection('isAutoGcOff', z.boolean())

export function fullKubo({ id, name }: Pick<PeerHealth, 'id' | 'name'>, report: Report): DetectedProblem {
  const { kuboDiskBytes: diskBytes } = report
  if (report.scarcity?.hasWriteFailed) return failedWrite('kubo-full', ofPeer(id, 'act'), name, report)
  if (report.scarcity?.resource === 'inodes')
    return detected(
      'kubo-full',
      ofPeer(id, 'act'),
      `${name}: small files have used up the inodes of its Kubo's disk, so it takes no new pins`,
      ...adviceForSmallFiles(report)
    )
  if (diskBytes === undefined)
    return detected(
      'kubo-full',
      ofPeer(id, 'act'),
      `${name}: its Kubo is full (Datastore.StorageMax), so it gets no new pins, except those that are on every peer`,
      ...adviceForSpace(report, adviceForLimit(report)),
      ...adviceForCount(report)
    )
  const what = `${name}: the disk of its Kubo is full, ${formatSize(diskBytes)} are left, so it takes no new pins`
  const advice = [...adviceForSpace(report, adviceForDisk), adviceForOtherDisk]
  return detected('kubo-full', ofPeer(id, 'act', { free_bytes: diskBytes }), what, ...advice)
}

const adviceForDisk = 'If a collection frees too little, free up disk space or enlarge the disk'
const adviceForOtherDisk =
  'If its blocks are on another disk, which the peer cannot see, set flotilla.check_kubo_disk to false, and restart the peer'
/** A new peer alone frees nothing: no copy leaves a member without a balance. */
const adviceForPins = [
  'Or remove pins, or move copies to members with room, or to a new one, by "flotilla peers balance", and then collect again',
  'Pins that are on every peer, as by default, first need fewer copies: "flotilla pin edit --all --rmin N --rmax N"'
]

export const nearlyFullKubo: PeerCheck = ({ id, name, freeBytes }, report) => {
  const { maxBytes, totalBytes = maxBytes ?? 0 } = report
  if (!freeBytes || maxBytes === undefined || freeBytes >= freeBytesAt('nearly full', { maxBytes, totalBytes })) return []
  const details = ofPeer(id, 'later', { free_bytes: freeBytes, max_bytes: maxBytes })
  if (report.scarcity?.hasWriteFailed) return failedWrite('kubo-nearly-full', details, name, report)
  const percent = Math.floor((100 * freeBytes) / totalBytes)
  if (report.scarcity !== undefined) {
    const { resource, isEstimate } = report.scarcity
    const left = `${isEstimate ? 'an estimated ' : ''}${percent} % of its ${resource === 'inodes' ? 'inodes' : 'space'} are free`
    return detected(
      'kubo-nearly-full',
      details,
      `${name}: small files will fill the disk of its Kubo soon, ${left}`,
      ...adviceForSmallFiles(report)
    )
  }
  const isDiskSmaller = totalBytes < maxBytes
  const what = `${name}: its Kubo will be full soon, ${percent} % of ${isDiskSmaller ? 'its space on the disk' : 'Datastore.StorageMax'} are free`
  return detected(
    'kubo-nearly-full',
    details,
    what,
    ...adviceForSpace(report, isDiskSmaller ? adviceForDisk : adviceForLimit(report)),
    ...(isDiskSmaller ? [] : adviceForCount(report)),
    whereMovesStop({ freeBytes, maxBytes, totalBytes })
  )
}

function failedWrite(code: ProblemCode, details: ReturnType<typeof ofPeer>, name: string, report: Report): DetectedProblem {
  return detected(
    code,
    details,
    `${name}: its Kubo has about as much as when a write failed for lack of space, although the disk of $IPFS_PATH had free bytes`,
    'Run "df" and "df -i" on the folder of its blocks: they may be on another disk, or have used up the inodes or a quota',
    ...adviceForSpace(report, adviceForDisk),
    'This ends once Kubo has stored more than before, or the peer is restarted'
  )
}

function adviceForCount({ isSizeUnchecked, repoBytes = 0 }: Report): readonly string[] {
  if (!isSizeUnchecked) return []
  return [
    `If "du" shows much less than ${formatSize(repoBytes)} in its folder, Kubo counts too much: stop it, delete blocks/diskUsage.cache, and start it again`
  ]
}

/** Kubo cannot tell how much of its content is garbage, and removing pins frees nothing without a collection. */
function adviceForGarbage(report: Report): readonly string[] {
  const setting = 'With flotilla.auto_gc in its service.json, the peer does that by itself'
  return ['"flotilla ipfs gc" deletes the blocks that have no pin', ...(autoGcOffSection.of(report) ? [setting] : [])]
}

function adviceForSmallFiles(report: Report): readonly string[] {
  const cause =
    report.scarcity?.resource === 'inodes'
      ? 'Each block takes an inode, which "df -i" shows'
      : 'Each block takes at least 4 KiB, which "df" shows and Kubo does not count'
  return [cause, ...adviceForSpace(report, 'If a collection frees too little, enlarge the disk')]
}

/** The ways to get space, in the order in which to try them. @param enlarge how to raise the limit that has been reached */
function adviceForSpace(report: Report, enlarge: string): readonly string[] {
  return [...adviceForGarbage(report), enlarge, ...adviceForPins, ...adviceForHeld(report)]
}

function adviceForLimit(report: Report): string {
  return `If a collection frees too little, and its disk has free space, run ${ipfsCommand(report, 'config Datastore.StorageMax SIZE')} there, and restart Kubo`
}

/** A Kubo that runs out of space can drop the content that it holds for the trash. */
function adviceForHeld({ held, repoBytes = Number.POSITIVE_INFINITY }: Report): readonly string[] {
  if (held === undefined) return []
  const size = held.bytes === 0 || held.unsized > 0 ? '' : ` (at most ${formatSize(Math.min(held.bytes, repoBytes))})`
  return [
    `It keeps the content of ${removedPins(held.copies)}${size}: "flotilla trash empty --all" and then "flotilla ipfs gc" delete it for good, except for blocks that it shares with pins`
  ]
}

function whereMovesStop(space: ReportedSpace): string {
  const roomBytes = roomUntil('moves stop', space) ?? 0
  const amount = roomBytes > 0 ? `at most ${formatSize(roomBytes)} more` : 'no more pins'
  return `Repairs, drains and balances bring it ${amount}, so that the rest is left for uploads`
}
