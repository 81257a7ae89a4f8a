/** Finds etcd members that are unusable or too old. Each peer probes the endpoints in its own configuration and reports the results. */

import { namesOf } from '../../../src/text/name-lists.ts'
import type { PeerHealth, PeerId } from '../../../src/types.ts'
import type { Report } from '../../reports/report.ts'
import { type DetectedProblem, detected } from '../problem.ts'

type ReportOf = (peer: PeerId) => Pick<Report, 'etcdMembers'> | undefined
type Peers = readonly Pick<PeerHealth, 'id' | 'name'>[]
type Finding = NonNullable<Report['etcdMembers']>[number] & { readonly peer: Peers[number] }

/** By release line: the first supported patch, the defect of earlier patches, and the first patch whose watches lose no events. */
const releases: Readonly<Record<string, { readonly supported: number; readonly defect: string; readonly reliableWatches: number }>> = {
  '3.4': { supported: 21, defect: 'can lose an acknowledged change in a crash if it is the only member', reliableWatches: 36 },
  '3.5': { supported: 7, defect: 'can refuse reads and unpins while it is full, and lose data in a crash', reliableWatches: 18 }
}
const upgrade = 'etcd 3.4.36, 3.5.18, 3.6 or newer'

export function etcdProblems(answering: Peers, reportOf: ReportOf): DetectedProblem[] {
  const findings = findingsOf(answering, reportOf)
  const faulty = findings.filter(({ fault }) => fault !== undefined)
  const outdated = findings.filter(({ version }) => defectOf(version) !== undefined)
  return [
    ...[...Map.groupBy(faulty, ({ endpoint }) => endpoint)].map(([endpoint, group]) => badMember(endpoint, group)),
    ...[...Map.groupBy(outdated, ({ version = '' }) => version)].map(([version, group]) =>
      detected(
        'etcd-unsupported',
        { about: version, urgency: 'later' },
        `etcd ${version} (${endpointsOf(group)}) is not supported, because it ${defectOf(version)}`,
        `upgrade to ${upgrade}`
      )
    )
  ]
}

/** Defects of supported versions. These are only notes, because the peers work around them and distributions ship such versions for years. */
export function etcdNotes(answering: Peers, reportOf: ReportOf): string[] {
  const versions = new Set(findingsOf(answering, reportOf).flatMap(({ version }) => version ?? []))
  return [...versions].flatMap(version => {
    const { release, patch } = parsed(version)
    if (release === undefined || patch < release.supported || patch >= release.reliableWatches) return []
    return `etcd ${version} can lose events of a watch when it compacts. The peers notice that and read again; ${upgrade} does not lose them.`
  })
}

function findingsOf(answering: Peers, reportOf: ReportOf): Finding[] {
  return answering.flatMap(peer => (reportOf(peer.id)?.etcdMembers ?? []).map(member => ({ ...member, peer })))
}

function badMember(endpoint: string, findings: readonly Finding[]): DetectedProblem {
  const member = `The member of etcd at ${endpoint}`
  const attributes = { about: endpoint, peers: findings.map(({ peer }) => peer.id) }
  const has = (fault: string) => findings.some(finding => finding.fault === fault)
  if (has('learner')) {
    const remedy = 'promote it ("etcdctl member promote ID"), or take it out of consensus.etcd.endpoints and restart the peers'
    return detected(
      'etcd-member-unusable',
      { ...attributes, urgency: 'later' },
      `${member} is a learner, so the peers use the others`,
      remedy
    )
  }
  const names = listed(findings.map(({ peer }) => peer.name))
  const [what, remedy] = has('no-leader')
    ? [`${member} is cut off from the other members`, 'restore its connection to them']
    : [
        `${member} cannot be used by ${names} (${findings[0]?.reason ?? 'no answer'})`,
        'start it, or correct the network or consensus.etcd.endpoints'
      ]
  return detected(
    'etcd-member-unusable',
    { ...attributes, urgency: 'act' },
    what,
    remedy,
    'Pins are changed through the other members meanwhile'
  )
}

function defectOf(version: string | undefined): string | undefined {
  if (version === undefined) return undefined
  if (/^3\.[0-3]\./.test(version)) return 'cannot send a large change to a watch in parts, and does not report that it is full'
  const { release, patch } = parsed(version)
  return release !== undefined && patch < release.supported ? release.defect : undefined
}

function parsed(version: string) {
  const [, line = '', patch] = /^(\d+\.\d+)\.(\d+)/.exec(version) ?? []
  return { release: releases[line], patch: Number(patch) }
}

function endpointsOf(findings: readonly Finding[]): string {
  return listed([...new Set(findings.map(({ endpoint }) => endpoint))])
}

function listed(names: readonly string[]): string {
  return namesOf(names.toSorted())
}
