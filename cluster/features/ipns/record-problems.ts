/** Detects IPNS records of names and published lists that are about to expire, do not resolve, or are replaced by somebody else's. */

import { z } from 'zod'
import { namesOf } from '../../../src/text/name-lists.ts'
import type { PeerHealth, PeerId } from '../../../src/types.ts'
import { type DetectedProblem, detected, type ReportOf } from '../../health/problem.ts'
import { reportSection } from '../../reports/report-section.ts'

/** How many names have a fault, and the first few of them. */
const someNames = { count: z.number(), named: z.array(z.string()) }

const findingsShape = z.object({
  expiring: z.object({ ...someNames, validUntil: z.number() }).optional(),
  foreign: z.object({ ...someNames, sequence: z.number() }).optional(),
  unresolved: z.object({ ...someNames, reason: z.string() }).optional()
})

/** What a member has found wrong with IPNS records. The details are those of the first name. */
export type Findings = z.infer<typeof findingsShape>

export const recordsSection = reportSection('records', findingsShape)

/** Each peer knows when the records expire, but checks only its share of them. */
export function recordProblems(answering: readonly Pick<PeerHealth, 'id'>[], reportOf: ReportOf, self: PeerId): DetectedProblem[] {
  const sections = answering.flatMap(({ id }) => recordsSection.of(reportOf(id)) ?? [])
  return [
    ...expiring(recordsSection.of(reportOf(self))?.expiring),
    ...foreign(sections.flatMap(section => section.foreign ?? [])),
    ...unresolved(sections.flatMap(section => section.unresolved ?? []))
  ]
}

function expiring(found: Findings['expiring']): DetectedProblem[] {
  if (found === undefined) return []
  const { count, text } = summed([found])
  const moment = `${new Date(found.validUntil).toISOString().slice(0, 16).replace('T', ' ')} UTC`
  const what = `The IPNS ${count === 1 ? 'record' : 'records'} of ${text} ${count === 1 ? 'was' : 'were'} not renewed in time, and other nodes cannot resolve ${found.named[0]} after ${moment}`
  const advice = ['Only a leader renews records: bring back a majority of the peers', 'If there is a leader, its log says why it cannot']
  return [detected('name-expiring', { urgency: 'act', figures: { names: count } }, what, ...advice)]
}

function foreign(found: readonly NonNullable<Findings['foreign']>[]): DetectedProblem[] {
  if (found.length === 0) return []
  const { count, text } = summed(found)
  const what = `Somebody else publishes with the key of ${text}: the network has a record with sequence number ${found[0]?.sequence} that this cluster has not signed, and other nodes follow it`
  const advice = [
    'Remove the key from the Kubo that it came from ("ipfs key rm"), or from the other cluster',
    'The next deploy, rollback or renewal takes the name back',
    'If the name has moved away, remove it here'
  ]
  return [detected('name-taken-over', { urgency: 'act', figures: { names: count } }, what, ...advice)]
}

function unresolved(found: readonly NonNullable<Findings['unresolved']>[]): DetectedProblem[] {
  if (found.length === 0) return []
  const { count, text } = summed(found)
  const reason = found.find(({ reason }) => reason !== '')?.reason
  const cause =
    reason === undefined ? 'one Kubo of the cluster does not find the record that others have put' : `Kubo refuses the record (${reason})`
  const what = `Other nodes may not resolve ${text} by IPNS, or get an old version, because ${cause}`
  const advice = [
    reason === undefined
      ? 'Check that the Kubos reach the DHT ("ipfs stats dht"). If they are not meant to, set Routing.Type to none, and restart them'
      : 'Check that Kubo allows name/put and name/get, and that its clock is right',
    'The gateways of the cluster are not affected'
  ]
  return [detected('name-unresolved', { urgency: 'later', figures: { names: count } }, what, ...advice)]
}

function summed(found: readonly { readonly count: number; readonly named: readonly string[] }[]): { count: number; text: string } {
  const count = found.reduce((sum, part) => sum + part.count, 0)
  const named = namesOf(found.flatMap(part => part.named).sort(), count)
  return { count, text: count === 1 ? named : `${count} names (${named})` }
}
