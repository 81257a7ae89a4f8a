/** Detects what keeps readers outside the cluster from a Kubo's content. None of it affects the copies, or the cluster's own gateway. */

import { namedPeersMax } from '../../../src/text/name-lists.ts'
import type { PeerHealth } from '../../../src/types.ts'
import type { Report } from '../../reports/report.ts'
import { type DetectedProblem, detected, ipfsCommand, ofPeer, type PeerCheck, type ReportOf } from '../problem.ts'

type Findings = NonNullable<Report['findability']>
type Peer = Pick<PeerHealth, 'id' | 'name' | 'kuboError'>

const hourMs = 3_600_000
const ifPrivate = 'If its content is not meant to be found, set Provide.Enabled to false, and restart Kubo'
const fewerCids =
  'with Kubo 0.42 or later set Provide.Strategy to "pinned+entities" or "roots", which announce fewer CIDs (the first with Import.FastProvideDAG, or new files wait a day)'

export const unfindableKubo: PeerCheck = (peer, report) => {
  const { findability } = report
  if (findability === undefined || peer.kuboError !== '') return []
  return [...cutOff(peer, findability, report), ...lateAnnouncements(peer, findability, report), ...undialable(peer, findability, report)]
}

/** Nothing shows that the operator wants readers here: many private clusters are behind a NAT, or have no way out. So these are only notes. */
export function findabilityNotes(answering: readonly Peer[], reportOf: ReportOf): string[] {
  const namesWith = (applies: (report: Report) => boolean | undefined) => {
    const names = answering.flatMap(({ id, name, kuboError }) => {
      const report = reportOf(id)
      return kuboError === '' && report && applies(report) ? name : []
    })
    return [...names.slice(0, namedPeersMax), ...(names.length > namedPeersMax ? [`${names.length - namedPeersMax} more`] : [])].join(', ')
  }
  const undialable = namesWith(({ findability }) => findability?.undialable?.hasGateway === false)
  const withoutDht = namesWith(({ findability, kuboSwarm }) => findability?.lacksDht && kuboSwarm !== 'private')
  return [
    undialable &&
      `Nodes on the internet cannot dial the Kubo of ${undialable}, so browsers cannot load content from there. ` +
        `If they should, open or forward the swarm port (4001, TCP and UDP). ${ifPrivate}.`,
    withoutDht &&
      `The Kubo of ${withoutDht} has never reached the DHT, so readers outside the cluster do not find content there. ` +
        `If they should, check its outgoing connections and its Bootstrap list. ${ifPrivate}.`
  ].filter(Boolean)
}

function cutOff({ id, name }: Peer, { isCutOff }: Findings, report: Report): DetectedProblem[] {
  if (!isCutOff) return []
  const what = `${name}: its Kubo has not reached the DHT for over an hour, so readers outside the cluster do not find its new content, and within two days none of it`
  const advice = [`check its outgoing connections (${ipfsCommand(report, 'swarm peers')}) and its Bootstrap list`, ifPrivate]
  return [detected('kubo-cannot-announce', ofPeer(id, 'later'), what, ...advice)]
}

function lateAnnouncements({ id, name }: Peer, { queue, renewalDelayMs, legacyRunMs }: Findings, report: Report): DetectedProblem[] {
  const code = 'kubo-announces-late'
  if (legacyRunMs !== undefined) {
    const hours = Math.floor(legacyRunMs / hourMs)
    const what = `${name}: its Kubo needs at least ${hours} hours to announce its pins, but the DHT forgets them after 48, so readers outside the cluster do not find some of them`
    const advice = ['Set Provide.DHT.SweepEnabled to true (Kubo 0.39 or later), and restart that Kubo', ifPrivate]
    return [detected(code, ofPeer(id, 'later', { cycle_hours: hours }), what, ...advice)]
  }
  if (queue === undefined && renewalDelayMs === undefined) return []
  const hours = Math.floor((renewalDelayMs ?? 0) / hourMs)
  const causes = [
    queue &&
      `${queue.cids} new CIDs wait, of which it announces ${queue.perHour} an hour, and until then readers outside the cluster do not find them`,
    renewalDelayMs && `renewals are ${hours} hours late, and the DHT forgets content 48 hours after its last announcement`
  ]
  const figures = {
    ...(queue && { queued_cids: queue.cids, cids_per_hour: queue.perHour }),
    ...(renewalDelayMs && { late_hours: hours })
  }
  const what = `${name}: its Kubo is behind with announcing its content: ${causes.filter(Boolean).join('; ')}`
  const advice = [
    `Raise Provide.DHT.MaxWorkers, or ${fewerCids}, and restart that Kubo`,
    `See ${ipfsCommand(report, 'provide stat --all')} for details`,
    ifPrivate
  ]
  return [detected(code, ofPeer(id, 'later', figures), what, ...advice)]
}

function undialable({ id, name }: Peer, { undialable }: Findings, report: Report): DetectedProblem[] {
  if (!undialable?.hasGateway) return []
  const what = `${name}: nodes on the internet cannot dial its Kubo, so browsers cannot load content from it except through a gateway, and other nodes may fail to`
  const remedy = undialable.isBehindSecondNat
    ? 'Its router is behind another NAT, so forwarding a port there is not enough: get a public address, or use IPv6'
    : 'Open or forward its swarm port for TCP and UDP (4001 unless Addresses.Swarm says otherwise), and restart Kubo, which may not test it again for an hour'
  const details = `See ${ipfsCommand(report, 'swarm addrs autonat')} for details`
  return [detected('kubo-not-dialable', ofPeer(id, 'later'), what, remedy, details, ifPrivate)]
}
