/** `flotilla status`: the whole cluster at a glance; with a CID, its status on each peer. */

import { setTimeout as sleep } from 'node:timers/promises'
import { statusFilter } from '../../../src/api/json/options.ts'
import { overviewJson } from '../../../src/api/json/overview.ts'
import { pinStatusToJson } from '../../../src/api/json/pins.ts'
import { hasAllCopies } from '../../../src/api/json/shortage.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid } from '../../../src/errors.ts'
import { capacityText } from '../../../src/status/capacity.ts'
import { counted } from '../../../src/text/counted.ts'
import { dutyLabel } from '../../../src/text/duty-label.ts'
import { recordsAgeMs } from '../../../src/text/records-age.ts'
import {
  type Cid,
  type Overview,
  type PeerHealth,
  type PeerStatus,
  type PinQuery,
  type PinStatus,
  type Shortage,
  type ShortageFilter,
  type Status,
  shortageFilters
} from '../../../src/types.ts'
import type { CommonOptions } from '../../connection.ts'
import { byName } from '../../members.ts'
import { formatUtc, printJson, printLine, printLines, roleOf, roughly, sizeOrDash, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedCid } from '../../pin-names.ts'
import { foundPins } from '../../pin-pages.ts'
import { copiesOutside, outsideCopies } from '../follower-copies.ts'
import { describeGcPauses } from '../health/gc-pauses.ts'
import { describeHeld } from '../health/held.ts'
import { kuboLabel, shortened, usedOf } from '../health/peer-cells.ts'
import { type RestrictedView, restrictedView } from '../health/restricted-view.ts'
import { describeShortage, describeTolerance, shortageOf } from '../health/shortage.ts'
import { describeTransfers } from '../health/transfers.ts'
import { fetchedText, isFetching } from './progress.ts'
import { describeRequests } from './requests.ts'
import { noteUnpinnedHint } from './unpinned-hints.ts'

export const statusCommand = peerCommand({
  builder: parser =>
    parser
      .positional('cid', { type: 'string', describe: 'Name or CID of a pin, to show its status on each peer' })
      .option('local', { type: 'boolean', describe: 'With a CID or --filter: show only the contacted peer' })
      .option('long', { type: 'boolean', default: false, describe: 'Also show votes, lag, scrubs, held content and garbage collections' })
      .option('filter', {
        type: 'string',
        nargs: 1,
        describe:
          'List the pins with a copy in one of these states: error, queued, pinning, pinned, …, separated by commas. Or those with too few copies (short), no reachable copy (unreachable), no copy yet (arriving), no peer to move to (stuck), fewer holders than their minimum (unplaced), or copies in the fewest places (weakest)'
      })
      // COMPAT(0.8.0): these are values of --filter now.
      .option('shortage', { type: 'string', nargs: 1, choices: shortageFilters, hidden: true })
      .option('weakest', { type: 'boolean', hidden: true })
      .option('watch', { type: 'boolean', default: false, describe: 'Repeat every two seconds, until Ctrl-C' })
      .conflicts('filter', 'cid')
      .conflicts('shortage', ['cid', 'filter', 'local'])
      .conflicts('weakest', ['cid', 'filter', 'local', 'shortage'])
      .example('$0 status', 'the worst problem and its remedy, the machines, and the space')
      .example('$0 status --json | jq .problems', 'problems, for a script')
      .example('$0 status --filter error', 'failed pins, with the peer and the reason')
      .example('$0 status letters', 'one pin on each peer, with errors'),
  async handler(options, client) {
    const cid = options.cid === undefined ? undefined : await namedCid(client, options.cid)
    const shortage = options.shortage ?? shortageFilters.find(kind => kind === options.filter)
    const weakest = options.weakest || options.filter === 'weakest'
    const isCounted = weakest || shortage !== undefined
    if (isCounted && options.local) throw invalid(`--filter ${options.filter} is about the whole cluster: leave out --local`)
    const filter = isCounted ? undefined : statusFilter(options.filter ?? '')
    if (options.filter !== undefined && filter === undefined && !isCounted)
      throw invalid('--filter is empty: expected a state such as error, or no --filter to show the whole cluster')
    for (;;) {
      await show(client, { ...options, cid, filter, shortage, weakest })
      if (!options.watch) return
      await sleep(watchMs)
      // On a terminal, the new status replaces the last one.
      if (process.stdout.isTTY && !options.json) process.stdout.write('\x1b[H\x1b[2J')
      else if (!options.json) printLine()
    }
  }
})

const watchMs = 2_000

interface StatusQuery extends CommonOptions {
  readonly cid: Cid | undefined
  readonly filter: readonly Status[] | undefined
  readonly shortage?: ShortageFilter | undefined
  readonly weakest?: boolean | undefined
  readonly local?: boolean | undefined
  readonly long: boolean
}

async function show(client: FlotillaClient, { cid, filter, shortage, weakest, ...options }: StatusQuery): Promise<void> {
  const byCount = weakest ? { isWeakest: true } : shortage && { shortage }
  if (byCount !== undefined || filter !== undefined) {
    for await (const status of byCount ? countedPins(client, byCount) : client.statuses({ filter, local: options.local })) {
      if (options.json) printJson(pinStatusToJson(status))
      else printLines(describeCopies(status))
    }
    if (!byCount && !options.json) console.error(describeAge(recordsAgeMs(await client.overview(), options)))
    return
  }
  if (cid === undefined) {
    const overview = await client.overview()
    const own = await restrictedView(client, overview)
    if (own !== undefined) return showRestricted(own, options)
    if (options.json) printJson(overviewJson.write(overview))
    else if (!options.long) await showBrief(client, overview)
    else if (process.stdout.isTTY) await showScreen(client, overview)
    else
      printLines([
        ...describeOverview(overview, await shortageOf(client, overview)),
        ...(await outsideCopies(client)).flatMap(line => ['', line])
      ])
    return
  }
  const status = await client.status(cid, { local: options.local })
  if (options.json) printJson(pinStatusToJson(status))
  else printLines([...describeStatus(status), ...[await copiesOutside(client, cid)].flatMap(line => (line === '' ? [] : ['', line]))])
  if (!options.json) printLines(await describeRequests(client, status))
  if ([...status.peers.values()].some(one => one.status.startsWith('unpin'))) await noteUnpinnedHint(client, cid, options)
}

/** Without the figures of the peers, which are hidden from a token with a prefix. */
function showRestricted({ overview, summary }: RestrictedView, { json }: CommonOptions): void {
  const { peers, pins, problems, notes = [] } = overview
  if (json) {
    printJson(overviewJson.write({ ...overview, notes: [...notes, summary] }))
    return
  }
  // The hidden counts are 0, which must not look like the end of a drain.
  const rows = peers.toSorted(byName).map(peer => peerRow({ ...peer, recordsAgeMs: null }).slice(0, 2))
  printLines([
    ...tableOf(['PEER', 'ROLE'], rows),
    '',
    `You have ${counted(pins, 'pin')}.`,
    '',
    ...(problems.length > 0 ? ['Problems:', ...problems.map(problem => `- ${problem}`), ''] : []),
    summary
  ])
}

async function* countedPins(client: FlotillaClient, query: PinQuery): AsyncIterable<PinStatus> {
  for await (const { cid, name, allocations, origins, metadata, timestamp, copies } of foundPins(client, query))
    yield { cid, name, allocations, origins, metadata, created: timestamp, peers: copies }
}

/** Says that nothing is wrong only if the count of copies proves it. */
export function describeHealth(overview: Pick<Overview, 'pins' | 'copies' | 'problems'>, shortage: Shortage | null): readonly string[] {
  const lacking = describeShortage(shortage)
  if (overview.problems.length > 0)
    return [...lacking, ...(lacking.length > 0 ? [''] : []), 'Problems:', ...overview.problems.map(problem => `- ${problem}`)]
  if (lacking.length > 0) return lacking
  if (hasAllCopies(shortage, overview)) return ['Nothing is wrong.']
  return [
    shortage === null
      ? 'Whether all pins have their copies is not known: they are being counted.'
      : 'No problem is known. The copies of the latest changes are not counted yet.'
  ]
}

const peerHeads = ['PEER', 'ROLE', 'LAG', 'USED', 'FREE', 'QUEUED', 'PINNING', 'PINNED', 'FAILED', 'CHECKED']
/** A narrow terminal lacks these columns, from the first on. */
const optionalHeads = ['CHECKED', 'LAG', 'PINNING', 'QUEUED']

async function showBrief(client: FlotillaClient, overview: Overview): Promise<void> {
  const { briefStatus } = await import('../health/brief-status.ts')
  const shortage = await shortageOf(client, overview)
  if (process.stdout.isTTY) process.stdout.write(briefStatus(overview, shortage))
  // Scripts look for this sentence, and for a problem on one line.
  else process.stdout.write(briefStatus(overview, shortage, Number.POSITIVE_INFINITY).replace(/^All is well/, 'Nothing is wrong'))
}

async function showScreen(client: FlotillaClient, overview: Overview): Promise<void> {
  const { Screen } = await import('../health/screen.ts')
  const shortage = await shortageOf(client, overview)
  const peers = overview.peers.toSorted(byName)
  const screen = new Screen(overview, shortage)
  screen.addTable([peerTable(peers), ...optionalHeads.map((_, at) => peerTable(peers, optionalHeads.slice(0, at + 1)))])
  screen.addText([
    describeConsensus(overview),
    describePins(overview),
    ...describeTolerance(overview),
    ...describeCapacity(overview),
    ...describeShortage(shortage, '"'),
    ...describeTransfers(overview),
    // The table has the age of each peer's last scrub.
    ...describeScrubs(peers.map(({ scrubEndAgeMs: _, ...peer }) => peer)),
    ...(overview.held ? [describeHeld(overview.held, overview.peers)] : []),
    ...describeGcPauses(overview),
    ...(await outsideCopies(client))
  ])
  screen.addProblems()
  screen.addText(screen.noteCount(overview.notes ?? []))
  process.stdout.write(screen.toString())
}

function peerTable(peers: readonly PeerHealth[], omitted: readonly string[] = []): readonly string[] {
  const isShown = (_: unknown, column: number): boolean => !omitted.includes(peerHeads[column] ?? '')
  return tableOf(
    peerHeads.filter(isShown),
    peers.map(peer => peerRow(peer).filter(isShown))
  )
}

function describeConsensus({ peers, leader, term, answeredBy, voters, votersReached, spareVoters }: Overview): string {
  const nameOf = (id: string | null) => peers.find(peer => peer.id === id)?.name || id
  // Peers that agree by etcd have no votes.
  const votes = voters === 0 ? '' : `; ${votersReached} of ${counted(voters, 'voter')} reached`
  const spare = spareVoters === undefined ? '' : `, ${spareVoters || 'none'} may fail`
  return `${nameOf(answeredBy)} answers; ${leader === null ? 'no peer leads' : `${nameOf(leader)} leads`} in term ${term}${votes}${spare}`
}

function describePins(overview: Overview): string {
  return `${counted(overview.pins, 'pin')} agreed; copies: ${copiesOf(overview)}`
}

function describeCapacity({ capacity, peers }: Overview): readonly string[] {
  return capacity ? [capacityText(capacity, peers)] : []
}

function describeOverview(overview: Overview, shortage: Shortage | null): readonly string[] {
  const { peers } = overview
  return [
    describeConsensus(overview),
    '',
    // Scripts rely on the columns of this table, so the used space has lines of its own.
    ...peerTable(peers.toSorted(byName), ['USED']),
    '',
    describePins(overview),
    ...describeTolerance(overview),
    ...describeCapacity(overview),
    ...peers.toSorted(byName).flatMap(peer => (peer.totalBytes ? `Used on ${peer.name || peer.id}: ${usedOf(peer)}` : [])),
    ...describeTransfers(overview),
    ...describeScrubs(peers.toSorted(byName)),
    ...(overview.held ? [describeHeld(overview.held, overview.peers)] : []),
    ...describeGcPauses(overview),
    '',
    ...describeHealth(overview, shortage)
  ]
}

/** One line for each running scrub, and one for the ends of the last ones. Peers without copies have nothing to scrub. */
export function describeScrubs(
  peers: readonly Pick<PeerHealth, 'id' | 'name' | 'pinned' | 'scrubbing' | 'scrubEndAgeMs'>[]
): readonly string[] {
  const running: string[] = []
  const ends: string[] = []
  for (const { id, name, scrubbing, scrubEndAgeMs } of peers.filter(({ pinned }) => pinned > 0)) {
    if (scrubEndAgeMs !== undefined) ends.push(`${roughly(scrubEndAgeMs)} ago on ${name || id}`)
    if (scrubbing === undefined) continue
    const { pins, pinsLeft = 0, bytes } = scrubbing
    running.push(`${name || id} is scrubbing: ${counted(pins, 'pin')} checked, ${counted(pinsLeft, 'pin')} left, ${sizeOrDash(bytes)} read`)
  }
  return ends.length === 0 ? running : [...running, `The last scrub ended ${ends.join(', ')}`]
}

function peerRow(peer: PeerHealth): readonly (string | number)[] {
  // The time is unknown for a peer that has not answered since the contacted one started.
  const silence = peer.silentMs > 0 ? `silent ${roughly(peer.silentMs)}` : 'silent'
  const state = peer.role === 'unreachable' ? silence : roleOf(peer)
  const role = [state, kuboLabel(peer), dutyLabel(peer)].filter(Boolean).join(', ')
  const { queued, pinning, pinned, failed } = peer
  // The last known counts of a silent peer would look like current ones.
  const counts = peer.role === 'unreachable' ? ['-', '-', '-', '-'] : [queued, pinning, pinned, failed]
  const checked = peer.inspectionAgeMs === null ? '-' : `${roughly(peer.inspectionAgeMs)} ago`
  return [shortened(peer.name || peer.id, 24), role, peer.lagEntries ?? '-', usedOf(peer), sizeOrDash(peer.freeBytes), ...counts, checked]
}

function copiesOf({ copies }: Overview): string {
  const parts = Object.entries(copies).filter(([, count]) => count > 0)
  return parts.length === 0 ? 'none' : parts.map(([status, count]) => `${count} ${status}`).join(', ')
}

/** The status of one pin on each peer, with the reasons as sentences. */
export function describeStatus(status: PinStatus): readonly string[] {
  const peers = [...status.peers].sort(([a, one], [b, other]) => byName({ id: a, name: one.peerName }, { id: b, name: other.peerName }))
  const rows = peers.map(([id, one]) => [shortened(one.peerName || id, 24), statusLabel(one), formatUtc(one.timestamp)] as const)
  // Reasons are whole sentences, so they are below the table.
  const reasons = peers.filter(([, one]) => one.error !== '').map(([id, one]) => `- ${one.peerName || id}: ${reasonOf(one)}`)
  return [
    status.name === '' ? status.cid : `${status.cid}  ${status.name}`,
    '',
    ...tableOf(['PEER', 'STATUS', 'SINCE'], rows),
    ...(reasons.length > 0 ? ['', ...reasons] : []),
    ...(status.heldUntil === undefined
      ? []
      : [
          '',
          `It was removed, and its copies are held until ${formatUtc(status.heldUntil)}: "flotilla trash restore ${status.cid}" brings it back.`
        ])
  ]
}

/** Printed to stderr, so that the output of a script contains only the list. */
function describeAge(ageMs: number | null): string {
  const when = ageMs === null ? 'some peers do not report when they last asked Kubo' : `last compared with Kubo ${roughly(ageMs)} ago`
  return `\nThis list is from the records of the peers (${when}). "flotilla status <cid>" asks Kubo.`
}

/** A pin in a list: one line for the pin, and one for each listed copy. */
function describeCopies(status: PinStatus): readonly string[] {
  const copies = [...status.peers].map(([id, one]) => `  ${one.peerName || id}: ${statusLabel(one)}${one.error && `, ${one.error}`}`)
  return [status.name === '' ? status.cid : `${status.cid}  ${status.name}`, ...copies]
}

function reasonOf({ error, nextAttempt }: PeerStatus): string {
  if (nextAttempt === undefined) return error
  return nextAttempt > Date.now() ? `${error} (next attempt: ${formatUtc(nextAttempt)})` : `${error} (it is being tried again)`
}

function statusLabel(one: PeerStatus): string {
  if (one.progress !== null && isFetching(one)) return `${one.status}, ${fetchedText(one.progress)}`
  return one.attemptCount > 1 ? `${one.status}, attempt ${one.attemptCount}` : one.status
}
