/** Detects problems in the Kubos: their versions, their settings, their connections to each other, and copies that they cannot read. */
import { specKey } from '../../../src/kubo/datastore.ts'
import { configCommand, hashOnReadKey, recommendedSettings } from '../../../src/kubo/recommended-settings.ts'
import { kuboShortcoming } from '../../../src/kubo/versions.ts'
import { isLoopback } from '../../../src/text/address.ts'
import { counted } from '../../../src/text/counted.ts'
import { namesOf, peerNames } from '../../../src/text/name-lists.ts'
import type { PeerHealth, PeerId } from '../../../src/types.ts'
import { type CopyErrorCode, receivedCode } from '../../kubo/copy-errors.ts'
import { reasons, type Unavailability } from '../../reports/availability.ts'
import { kuboStateOf, type Report } from '../../reports/report.ts'
import { type DetectedProblem, detected, ipfsCommand, ofPeer, type PeerCheck, type ReportOf } from '../problem.ts'

type Peers = readonly Pick<PeerHealth, 'id' | 'name' | 'kuboError'>[]

/** Kubo is too old, or does not serve blocks to the others. */
export function unfitKubo({ isAlone }: { readonly isAlone: boolean }): PeerCheck {
  return ({ id, name }, { kuboSetup }) => {
    const problems: DetectedProblem[] = []
    const defect = kuboSetup && kuboShortcoming(kuboSetup.version)
    if (defect?.isSupported === false) problems.push(detected('kubo-outdated', ofPeer(id, 'act'), `${name}: ${defect.text}`, defect.advice))
    if (kuboSetup?.disabledBitswap && !isAlone) {
      const what = `${name}: other nodes cannot fetch from its Kubo, because ${kuboSetup.disabledBitswap.join(' and ')} is false there`
      problems.push(detected('kubo-serves-no-blocks', ofPeer(id, 'act'), what, 'Set it to true, and restart that Kubo'))
    }
    return problems
  }
}

/** The running Kubo is not known to have the settings that keep content safe. */
export const unsafeKubo: PeerCheck = ({ id, name }, { kuboSetup }) => {
  if (!kuboSetup?.safety?.lacking.length) return []
  const { lacking, unwritten, isHidden, isStartHidden } = kuboSetup.safety
  const problem = (what: string, ...advice: readonly string[]) =>
    detected('kubo-needs-restart', ofPeer(id, 'act'), `${name}: its Kubo ${what}`, ...advice, 'Do that with one member at a time')
  const allow = (path: string) => `Allow ${path} for the secret of this peer (API.Authorizations)`
  if (isHidden)
    return problem('may not keep content safe, because it does not show its settings', `${allow('/api/v0/config')}, and restart that Kubo`)
  const risks = [
    ...(lacking.includes(hashOnReadKey) ? ['serve corrupt bytes'] : []),
    ...(lacking.includes(specKey) ? ['lose new content in a power cut'] : [])
  ]
  return problem(
    `may ${risks.join(' or ') || 'fail to replace a corrupt block'}`,
    ...(isStartHidden ? [`${allow('/api/v0/diag/cmds')}, or it cannot notice a restart`] : []),
    ...(unwritten
      ? [
          `The peer cannot change the settings of that Kubo, because ${unwritten.reason}`,
          `Stop that Kubo, ${unwritten.keys.map(stepFor).join(', ')}, and start it again`
        ]
      : ['Restart that Kubo: the settings that prevent this are in its configuration, and apply from its next start'])
  )
}

function stepFor(key: string): string {
  const setting = recommendedSettings.find(one => one.key === key)
  return setting ? `run "${configCommand(setting)}"` : `set "sync" to true in ${specKey} with "ipfs config edit"`
}

export const failingKubo: PeerCheck = ({ id, name, kuboError }, report) => {
  const failure = report.kuboFailure
  // A Kubo that is down or full has a problem of its own.
  if (failure === undefined || kuboError !== '' || isReported(reasons.full, report)) return []
  const what = `${name} ${reasons.kuboFailing.text}: ${failure.text.replace(/\.$/, '')}`
  const outlook = isReported(reasons.kuboFailing, report)
    ? 'New pins go to other peers meanwhile, as far as these can take them'
    : 'It gets new pins again, and this problem ends when it has made a copy'
  return detected('kubo-cannot-pin', ofPeer(id, 'act'), what, remedyFor(receivedCode(failure.code)), outlook)
}

function remedyFor(code: CopyErrorCode): string {
  if (code === 'login_refused') return 'Allow /api/v0/pin for the secret of this peer (API.Authorizations), and restart that Kubo'
  if (code === 'other')
    return 'Other peers could make the same copies: check the log, disk and connections of that Kubo, and then restart it'
  return 'Check its disk, and then restart that Kubo: after one failed write, its database refuses all others until then'
}

export const blockedKubo: PeerCheck = ({ id, name }, report) => {
  if (!isReported(reasons.kuboBlocked, report)) return []
  if (report.isKuboSearching)
    return detected(
      'kubo-blocked',
      ofPeer(id, 'act'),
      `${name}: a "pin ls" that was sent directly to its Kubo has locked the pins there, so it makes no new copies`,
      'Its uploads go to other members meanwhile',
      `End the program that sent it, or restart that Kubo: ${ipfsCommand(report, 'diag cmds')} there shows the call`,
      `Such a call never ends if a pin lacks a block, and ${ipfsCommand(report, 'pin verify')} then names that pin`,
      'Send "pin ls" to the IPFS proxy instead'
    )
  return detected(
    'kubo-blocked',
    ofPeer(id, 'mending'),
    `${name} ${reasons.kuboBlocked.text}, so it makes no new copies`,
    'It catches up afterwards',
    `If this lasts, ${ipfsCommand(report, 'diag cmds')} on that Kubo shows the commands that hold up the collection`
  )
}

/** Whether a report shows this reason why its peer takes no new copies. */
export function isReported(reason: Unavailability, report: Report | undefined): boolean {
  return reason.applies({ isAlive: true, ...kuboStateOf(report) })
}

/** Copies with blocks that Kubo fails to read, or with corrupt ones that a repair could not replace. */
export const unreadablePins: PeerCheck = ({ id, name, kuboError }, { lost }) => {
  const count = lost?.unreadable ?? 0
  if (kuboError !== '' || count === 0) return []
  return detected(
    'pins-unreadable',
    ofPeer(id, 'act', { pins: count }),
    `${name}: its Kubo cannot read ${counted(count, 'pin')}, whose bad blocks have not been replaced`,
    '"flotilla status --filter error" says which, why, and what to do',
    'If a file that was added with --nocopy was moved or changed, put it back',
    'Otherwise check the disk'
  )
}

/** The calls to Kubo that verify whether a copy is complete keep failing. */
export const refusedScrub: PeerCheck = ({ id, name }, { inspectionError: error }) => {
  if (!error) return []
  return detected(
    'pin-checks-refused',
    ofPeer(id, 'later'),
    `${name}: its pins cannot be verified: ${error.replace(/\.$/, '')}`,
    'Allow /api/v0/block/get, /api/v0/dag/stat and /api/v0/block/stat for the secret of this peer (API.Authorizations) and restart that Kubo, or raise the timeout of any proxy in front of Kubo',
    'The next attempt can be an hour away, so then run "flotilla pin recover"',
    'Until then, copies that move to this peer also stay where they were'
  )
}

/** Kubos that are not connected to each other. Both sides report it, but each pair is named once, under the Kubo that lacks most connections. */
export function unconnectedKubos(answering: Peers, reportOf: ReportOf): DetectedProblem[] {
  // Kubos that do not answer have their own problem.
  const present = new Map(answering.flatMap(peer => (peer.kuboError === '' ? [[peer.id, peer.name]] : [])))
  const named = new Set<string>()
  const swarmsOf = (...peers: PeerId[]) => new Set(peers.map(peer => reportOf(peer)?.kuboSwarm))
  // A missing swarm.key has its own problem too.
  const lacksKey = (one: PeerId, other: PeerId) => lacksKeyOf(one, other, reportOf) || lacksKeyOf(other, one, reportOf)
  return [...present]
    .map(([id, name]) => ({ id, name, missed: (reportOf(id)?.kubosMissed ?? []).filter(other => other !== id && present.has(other)) }))
    .sort((a, b) => b.missed.length - a.missed.length)
    .flatMap(({ id, name, missed }) => {
      const others = missed.filter(other => !named.has(`${other} ${id}`) && !lacksKey(id, other))
      for (const other of others) named.add(`${id} ${other}`)
      if (others.length === 0) return []
      const mayBePrivate = [...swarmsOf(id, ...others)].some(kind => kind !== 'public')
      return detected(
        'kubos-not-connected',
        { about: id, urgency: 'act', peers: [id, ...others] },
        `${name}: its Kubo has no connection to the Kubo of ${listOf(others, present)}, so neither can fetch from the other`,
        ...settingsAtFault([id, ...others], present, reportOf),
        `One must reach the swarm port of the other (4001 unless Addresses.Swarm says otherwise); "kubos not connected" in the log of ${name} has the reason`,
        ...(mayBePrivate ? ['In a private swarm, check that they have the same swarm.key'] : [])
      )
    })
}

/** Whether the Kubo of `peer` is outside the private swarm of `other`, by the verdict of `peer`. */
export function lacksKeyOf(peer: PeerId, other: PeerId, reportOf: ReportOf): boolean {
  return reportOf(peer)?.keyedMembers?.includes(other) ?? false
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
  return peerNames(peers.map(peer => ({ name: names.get(peer) ?? peer })))
}
