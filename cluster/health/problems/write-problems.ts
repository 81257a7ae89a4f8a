/** Says that changes are not agreed although enough members answer, which members are at fault, and which disks are slow or hang. */

import { peerNames } from '../../../src/text/name-lists.ts'
import type { PeerId } from '../../../src/types.ts'
import type { ConsensusStatus } from '../../consensus/consensus.ts'
import { majority } from '../../raft/quorum.ts'
import type { Report, WritesReport } from '../../reports/report.ts'
import { stallSeconds } from '../../reports/write-watch.ts'
import type { HealthView } from '../feature-health.ts'
import { type DetectedProblem, detected, ofPeer, type PeerCheck } from '../problem.ts'

export interface WritesView {
  readonly consensus: Pick<ConsensusStatus, 'voters' | 'leader' | 'agreed'>
  readonly answering: readonly { readonly id: PeerId }[]
  readonly reportOf: (peer: PeerId) => Pick<Report, 'writes'> | undefined
}

/** Whether changes through this member fail, whatever the others do. */
export function cannotWrite(writes: WritesReport | undefined): boolean {
  return writes?.isDiskHung === true || writes?.etcdError !== undefined
}

/** The voters that keep changes from being agreed, although a majority answers. Empty if changes go on, and with etcd. */
export function blockingVoters({ consensus: { voters, leader, agreed }, answering, reportOf }: WritesView): readonly PeerId[] {
  const needed = majority(voters.length)
  const reached = voters.filter(voter => answering.some(({ id }) => id === voter))
  const writing = reached.filter(voter => !cannotWrite(reportOf(voter)?.writes))
  if (reached.length >= needed && writing.length < needed) return voters.filter(voter => !writing.includes(voter))
  const entry = leader === null ? undefined : reportOf(leader)?.writes?.stuckEntry
  // The entry may have been committed since the report.
  return entry !== undefined && entry.index > agreed ? voters.filter(voter => entry.lacking.includes(voter)) : []
}

export function stalledChanges(view: HealthView): readonly DetectedProblem[] {
  return view.consensus.voters.length === 0 ? stalledByEtcd(view) : stalledByVoters(view)
}

function stalledByVoters(view: HealthView): readonly DetectedProblem[] {
  const blocking = blockingVoters(view)
  if (blocking.length === 0) return []
  const voters = view.consensus.voters.length
  const atFault = view.peers.filter(({ id }) => blocking.includes(id))
  const silent = atFault.filter(({ role }) => role === 'unreachable')
  const stuck = atFault.filter(({ role }) => role !== 'unreachable')
  const fault = `${peerNames(atFault)} ${atFault.length === 1 ? 'stores' : 'store'} none`
  return [
    detected(
      'changes-stalled',
      { urgency: 'act', peers: blocking, figures: { voters, voters_at_fault: blocking.length } },
      `Pins cannot be changed: ${majority(voters)} of ${voters} voters must store each change, and ${fault}`,
      ...(stuck.length > 0 ? [`Check the disk, the log and the network of ${peerNames(stuck)}`] : []),
      ...(silent.length > 0 ? [`Start ${peerNames(silent)}, or repair the network`] : [])
    )
  ]
}

function stalledByEtcd({ consensus, answering, reportOf }: HealthView): readonly DetectedProblem[] {
  const affected = answering.filter(({ id }) => reportOf(id)?.writes?.etcdError !== undefined)
  const [first] = affected
  // If this peer cannot even read from etcd, `no-leader` has the reason.
  if (first === undefined || !consensus.isAvailable) return []
  const through = affected.length === answering.length ? '' : ` through ${peerNames(affected)}`
  return [
    detected(
      'changes-stalled',
      { urgency: 'act', peers: affected.map(({ id }) => id) },
      `Pins cannot be changed${through}, because etcd has taken no write for ${stallSeconds} s (${reportOf(first.id)?.writes?.etcdError})`,
      'Check the logs and the disks of its members, the network, and the rights of the user in consensus.etcd'
    )
  ]
}

export const hungOrSlowDisk: PeerCheck = ({ id, name }, report) => {
  const { isDiskHung, slowDiskMs } = report.writes ?? {}
  if (isDiskHung) {
    const what = `${name}: the disk of its data folder has not finished a write for over ${stallSeconds} s, so it stores no changes`
    return detected('disk-hung', ofPeer(id, 'act'), what, 'Check that disk, and the log of the kernel')
  }
  if (slowDiskMs === undefined || isKuboBusy(report)) return []
  const advice = 'Check that disk, or move the data folder to a faster one'
  return detected('disk-slow', ofPeer(id, 'later', { write_ms: slowDiskMs }), slowDiskText(name, slowDiskMs), advice)
}

/** A sound disk can be slow while Kubo keeps it busy, so that is no problem. */
export function busyDiskNotes({ answering, reportOf }: HealthView): readonly string[] {
  return answering.flatMap(({ id, name }) => {
    const report = reportOf(id)
    if (report?.writes?.slowDiskMs === undefined || !isKuboBusy(report)) return []
    return `${slowDiskText(name, report.writes.slowDiskMs)}. Its Kubo is fetching or checking pins, which may be the cause.`
  })
}

function isKuboBusy({ fetching, scrubbing }: Report): boolean {
  return fetching !== undefined || scrubbing !== undefined
}

function slowDiskText(name: string, ms: number): string {
  return `${name}: the disk of its data folder takes ${(ms / 1_000).toFixed(1)} s or more for each write, which delays pins and uploads`
}
