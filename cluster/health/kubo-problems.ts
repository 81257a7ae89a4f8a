/** Problems that lie in the Kubos: their versions, their settings, their connections to each other, and copies that they cannot read. */
import { kuboShortcoming } from '../../src/kubo/versions.ts'
import { isLoopback } from '../../src/text/address.ts'
import type { PeerHealth, PeerId } from '../../src/types.ts'
import { namesOf } from './names.ts'
import { type Found, found } from './problem.ts'
import type { Report } from './report.ts'

type Peers = readonly Pick<PeerHealth, 'id' | 'name' | 'kuboError'>[]
type ReportOf = (peer: PeerId) => Report | undefined

/** The most peers in one sentence. */
const namedMax = 4

/** Kubos that are too old, or do not send blocks to the others. */
export function unfitKubos(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name }) => {
    const setup = reportOf(id)?.kuboSetup
    if (setup === undefined) return []
    const problems: Found[] = []
    const basis = { about: id, peers: [id] }
    const lack = kuboShortcoming(setup.version)
    if (lack)
      problems.push(found('kubo-outdated', { ...basis, urgency: lack.isSupported ? 'later' : 'act' }, `${name}: ${lack.text}`, lack.advice))
    if (setup.disabledBitswap && answering.length > 1) {
      const what = `${name}: other peers cannot copy pins from its Kubo, because ${setup.disabledBitswap.join(' and ')} is false there`
      problems.push(found('kubo-serves-no-blocks', { ...basis, urgency: 'act' }, what, 'Set it to true, and restart that Kubo'))
    }
    return problems
  })
}

/** Copies with blocks that Kubo has, but cannot read. It does not fetch such blocks again, so a person has to act. */
export function unreadablePins(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name, kuboError }) => {
    const count = kuboError === '' ? (reportOf(id)?.lost?.unreadable ?? 0) : 0
    if (count === 0) return []
    return [
      found(
        'pins-unreadable',
        { about: id, peers: [id], urgency: 'act', figures: { pins: count } },
        `${name}: its Kubo cannot read ${count} ${count === 1 ? 'pin' : 'pins'}, and does not fetch unreadable blocks again`,
        '"flotilla status --filter error" says which and why',
        'If a file that was added with --nocopy was moved or changed, put it back',
        'Otherwise, if another peer has the pin, run "ipfs pin rm CID" and "ipfs repo gc" on that Kubo, which then gets a new copy'
      )
    ]
  })
}

/** Kubos that do not tell their peer whether pins are whole. */
export function failedChecks(answering: Peers, reportOf: ReportOf): Found[] {
  return answering.flatMap(({ id, name }) => {
    const error = reportOf(id)?.inspectionError
    if (!error) return []
    return [
      found(
        'pin-checks-refused',
        { about: id, peers: [id], urgency: 'later' },
        `${name}: whether its pins are whole cannot be checked: ${error.replace(/\.$/, '')}`,
        'Allow /api/v0/dag/stat and /api/v0/block/stat to the secret of this peer (API.Authorizations), and let a proxy in front of Kubo wait for their answers',
        'Until then, copies that move to this peer also stay where they were'
      )
    ]
  })
}

/** Kubos without a connection to each other. Both sides report it, but each pair is named once: by the Kubo that lacks most connections. */
export function unconnectedKubos(answering: Peers, reportOf: ReportOf): Found[] {
  // Kubos that do not answer have their own problem.
  const present = new Map(answering.flatMap(peer => (peer.kuboError === '' ? [[peer.id, peer.name]] : [])))
  const named = new Set<string>()
  return [...present]
    .map(([id, name]) => ({ id, name, missed: (reportOf(id)?.kubosMissed ?? []).filter(other => other !== id && present.has(other)) }))
    .sort((a, b) => b.missed.length - a.missed.length)
    .flatMap(({ id, name, missed }) => {
      const others = missed.filter(other => !named.has(`${other} ${id}`))
      for (const other of others) named.add(`${id} ${other}`)
      if (others.length === 0) return []
      return [
        found(
          'kubos-not-connected',
          { about: id, urgency: 'act', peers: [id, ...others] },
          `${name}: its Kubo has no connection to the Kubo of ${listOf(others, present)}, so neither can fetch from the other`,
          ...settingsAtFault([id, ...others], present, reportOf),
          `One must reach the swarm port of the other (4001 unless Addresses.Swarm says otherwise); "kubos not connected" in the log of ${name} has the reason`
        )
      ]
    })
}

/** Sentences about settings that can keep the Kubos of `peers` from connecting directly. */
export function settingsAtFault(peers: readonly PeerId[], names: ReadonlyMap<string, string>, reportOf: ReportOf): string[] {
  const filtersOf = (peer: PeerId) => reportOf(peer)?.kuboSetup?.addressFilters
  const filtering = peers.filter(filtersOf)
  const [filters] = filtering.map(filtersOf)
  const hidden = peers.filter(peer => !filtersOf(peer) && reportOf(peer)?.kuboSetup && reportOf(peer)?.ipfsAddresses.every(isLoopback))
  const sentences: string[] = []
  if (filters)
    sentences.push(
      `Swarm.AddrFilters in the Kubo of ${listOf(filtering, names)} blocks networks (${namesOf(filters.named, filters.count)}), as the profile "server" does: ` +
        'take loopback and the networks of the cluster out of Swarm.AddrFilters and Addresses.NoAnnounce, and restart that Kubo'
    )
  if (hidden.length > 0)
    sentences.push(
      `The Kubo of ${listOf(hidden, names)} announces no address that another machine can dial: ` +
        'check Addresses.Swarm and Addresses.NoAnnounce, and that it does not run with --offline'
    )
  return sentences
}

function listOf(peers: readonly PeerId[], names: ReadonlyMap<string, string>): string {
  const listed = peers.slice(0, namedMax).map(peer => names.get(peer))
  return [...listed, ...(peers.length > namedMax ? [`${peers.length - namedMax} more`] : [])].join(', ')
}
