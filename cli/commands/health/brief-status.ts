/** The status of the cluster at a glance. `status --long` has the figures of consensus, checks and garbage collections. */
import { isAllReadable } from '../../../src/api/json/shortage.ts'
import { capacityText } from '../../../src/status/capacity.ts'
import { entriesOf, needsAction } from '../../../src/status/entries.ts'
import { counted } from '../../../src/text/counted.ts'
import { dutyLabel } from '../../../src/text/duty-label.ts'
import type { Overview, PeerHealth, Problem, Shortage } from '../../../src/types.ts'
import { byName } from '../../members.ts'
import { roughly, sizeOrDash, tableOf } from '../../output.ts'
import { kuboLabel, shortened, usedOf } from './peer-cells.ts'
import { Screen } from './screen.ts'
import { describeShortage, describeTolerance } from './shortage.ts'
import { describeTransfers } from './transfers.ts'

/** A healthy cluster that would take more lines lists only its peers with something to say. */
const healthyLinesMax = 12

export function briefStatus(overview: Overview, shortage: Shortage | null, columns?: number): string {
  const peers = overview.peers.toSorted(byName)
  const whole = layOut(overview, shortage, peers, columns)
  if (overview.problems.length > 0 || whole.trimEnd().split('\n').length <= healthyLinesMax) return whole
  const notable = peers.filter(peer => stateOf(peer) !== 'up')
  return layOut(overview, shortage, notable, columns)
}

function layOut(overview: Overview, shortage: Shortage | null, listed: readonly PeerHealth[], columns: number | undefined): string {
  const { peers, capacity, notes = [] } = overview
  const worst = entriesOf(overview).find(needsAction)
  const readable = isAllReadable(shortage, overview) ? 'Every pin has a copy that can be read.' : ''
  const screen = new Screen(overview, shortage, columns, worst && { title: headlineOf(worst, overview), text: readable })
  if (listed.length > 0) screen.addTable([tableOf(['MACHINE', 'STATE', 'COPIES', 'USED', 'FREE'], listed.map(rowOf))])
  const unlisted = peers.length - listed.length
  screen.addText([
    ...(unlisted === 0
      ? []
      : [`${counted(unlisted, listed.length > 0 ? 'other machine' : 'machine')} ${unlisted === 1 ? 'is' : 'are'} up.`]),
    ...describeShortage(shortage, '"'),
    ...describeTolerance(overview),
    ...(capacity ? [capacityText(capacity, peers)] : []),
    ...describeTransfers(overview),
    ...(overview.problems.length === 0 ? screen.noteCount(notes) : [])
  ])
  screen.addProblems()
  return String(screen)
}

/** The problem and its first remedy; a later one may be a last resort. The commonest and the gravest ones have long texts, which the list of problems has in full. */
function headlineOf({ code, text, help, figures, peers: ids }: Problem, { peers }: Overview): string {
  const own = peers.filter(({ id }) => ids.includes(id)).toSorted(byName)
  const [first] = own
  const [remedy] = help
  if (code === 'kubo-unreachable' && own.length > 0 && remedy?.text.startsWith('Start it'))
    return own.length === 1 ? `The Kubo of ${first?.name} does not answer: start it.` : `${own.length} Kubos do not answer: start them.`
  if (code === 'peer-unreachable' && first && !dutyLabel(first) && remedy?.text.startsWith('It catches up'))
    return `${first.name || first.id} does not answer: start flotilla there, or check its network.`
  if (code === 'pins-lost-everywhere' && figures.pins)
    return `${counted(figures.pins, 'pin')} ${figures.pins === 1 ? 'is' : 'are'} lost: run "flotilla backup restore TARGET --lost".`
  return [text, remedy?.text].filter(Boolean).join(' ')
}

function rowOf(peer: PeerHealth): readonly (string | number)[] {
  // The last known figures of a silent peer or Kubo would look like current ones.
  const isDown = peer.role === 'unreachable' || (peer.kuboError !== '' && !peer.isKuboUp)
  const figures = isDown ? ['-', '-', '-'] : [peer.pinned, usedOf(peer), sizeOrDash(peer.freeBytes)]
  return [shortened(peer.name || peer.id, 24), stateOf(peer), ...figures]
}

function stateOf(peer: PeerHealth): string {
  const { role, silentMs, queued, pinning, failed } = peer
  const duty = dutyLabel(peer)
  if (role === 'unreachable') return [`no answer${silentMs > 0 ? ` for ${roughly(silentMs)}` : ''}`, duty].filter(Boolean).join(', ')
  const work = [role === 'learner' && 'joining', queued + pinning > 0 && `${queued + pinning} to copy`, failed > 0 && `${failed} failed`]
  return [kuboLabel(peer) || 'up', duty, ...work].filter(Boolean).join(', ')
}
