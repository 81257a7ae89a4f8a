/** The headline of the first page. It reassures only if the count of copies proves it, and each figure of pins leads to those pins. */
import { hasAllCopies, isAllReadable } from '../../../src/json/shortage.ts'
import type { Overview, PeerHealth, Problem, Shortage, ShortageKind } from '../../../src/types.ts'
import { count, list, many, plain, span } from './words.ts'

export interface Verdict {
  readonly title: string
  readonly text: string
  /** For the tab of the browser. */
  readonly tab: string
  readonly links: readonly Link[]
}

export interface Link {
  readonly text: string
  readonly href: string
}

export interface ClusterState {
  readonly overview: Overview
  readonly shortage: Shortage | null
  /** The reader's token has a prefix, so the problems and the figures of the cluster are hidden. */
  readonly isRestricted: boolean
  /** Of the reader's clock, from 0 to 23. */
  readonly hour: number
}

/** Before this hour, people want to know what can wait. */
const morning = 6
/** A large cluster counts for minutes. From this age on, the page says how old the count is. */
const oldMs = 60_000

export function verdictOf(state: ClusterState): Verdict {
  if (state.isRestricted) return restricted(state.overview)
  const { shortage } = state
  const { title, sentences, tab = title.replace(/\.$/, '') } = headline(state)
  const age = shortage !== null && shortage.ageMs > oldMs && `The copies were counted ${span(shortage.ageMs)} ago.`
  return { title, tab, text: [...sentences, age].filter(Boolean).join(' '), links: linksOf(shortage) }
}

/** What somebody should see to. The cluster repairs the others by itself, and a pin that fails may be a client's typing error. */
export function needingAction({ problemDetails = [] }: Overview): readonly Problem[] {
  return problemDetails.filter(({ urgency, code }) => urgency !== 'mending' || code === 'peer-unreachable')
}

/** Leads to the pins that a problem counts. Where no list has exactly those, the text says what the list has. */
export function problemLink({ code }: Problem, peer: Pick<PeerHealth, 'id' | 'name'> | undefined): Link | undefined {
  switch (code) {
    case 'pins-cannot-move':
      return { text: 'Show them', href: '#/pins?state=stuck' }
    case 'too-few-peers-for-pins':
      return { text: 'Show them', href: '#/pins?state=unplaced' }
    case 'pins-lost-everywhere':
      return { text: 'Show all pins that cannot be read, for any reason', href: '#/pins?state=unreachable' }
    case 'pins-unreadable':
      return peer && { text: `Show all failed pins on ${plain(peer.name, 40)}`, href: `#/pins?state=failed&peer=${peer.id}` }
    default:
      return undefined
  }
}

interface Headline {
  readonly title: string
  readonly sentences: readonly (string | false)[]
  readonly tab?: string
}

function headline({ overview, shortage, hour }: ClusterState): Headline {
  const { unreachable = 0, arriving = 0, short = 0 } = shortage ?? {}
  const problems = needingAction(overview)
  const away = overview.peers.filter(({ role }) => role === 'unreachable')
  const trouble = troubleOf(overview)
  const troubles = trouble !== '' && `${trouble}.`
  const isLost = problems.some(({ code }) => code === 'pins-lost-everywhere')
  if (unreachable > 0 || isLost)
    return { title: `${unreachable > 0 ? many(unreachable, 'pin') : 'Some pins'} cannot be read now.`, sentences: [troubles] }
  const isReadable = isAllReadable(shortage, overview)
  const readable = isReadable ? 'Every pin has a copy that can be read.' : arriving === 0 && uncounted(shortage)
  if (overview.leader === null) return { title: 'Nothing can be changed now.', sentences: [troubles, readable], tab: 'No majority' }
  if (arriving > 0) {
    const isFailing = (overview.copies.pin_error ?? 0) > 0
    const why = isFailing
      ? 'The peers keep trying, but some attempts have failed.'
      : `${arriving === 1 ? 'It is' : 'They are'} being fetched.`
    return { title: `${many(arriving, 'pin has', 'pins have')} no copy${isFailing ? '' : ' yet'}.`, sentences: [why, troubles] }
  }
  if (trouble !== '' && !isReadable) return { title: `${trouble}.`, sentences: [readable] }
  if (away.length > 0 && away.every(({ duty }) => duty === 'maintenance') && problems.every(({ urgency }) => urgency === 'later'))
    return { title: 'All is taken care of.', sentences: [`${namesAre(away)} in maintenance.`, readable], tab: 'Maintenance' }
  if (trouble !== '') {
    const canWait = hour < morning && problems.every(({ urgency }) => urgency !== 'act') && 'All of this can wait until morning.'
    return { title: `Nothing is lost, but ${trouble}.`, sentences: [readable, canWait], tab: trouble }
  }
  if (short > 0) return { title: `${many(short, 'pin has', 'pins have')} too few copies for now.`, sentences: [readable] }
  if (!hasAllCopies(shortage, overview)) return { title: 'The copies are being counted.', sentences: [readable] }
  const all = `${many(overview.pins, 'pin')}, and every one has the copies you asked for.`
  if (overview.problems.length > 0)
    return { title: 'Every pin has its copies.', sentences: overview.problems.slice(0, 3).map(text => plain(text)) }
  return { title: 'All is well.', sentences: [all], tab: 'All well' }
}

/** Without a full stop. Empty if nothing needs anybody. */
function troubleOf(overview: Overview): string {
  const away = overview.peers.filter(({ role }) => role === 'unreachable')
  if (away.length > 0) return `${namesAre(away)} away`
  if (overview.leader === null) return 'No majority of the peers answers'
  // Peers of earlier versions send only the sentences.
  const problems = overview.problemDetails?.length ? needingAction(overview) : overview.problems
  return problems.length === 0 ? '' : many(problems.length, 'thing needs you', 'things need you')
}

function uncounted(shortage: Shortage | null): string {
  if (shortage === null) return 'Whether every pin can be read is not known yet.'
  return `At the last count, each of ${many(shortage.pins, 'pin')} had a copy. Later changes are not counted yet.`
}

function linksOf(shortage: Shortage | null): readonly Link[] {
  const { short = 0, unreachable = 0, arriving = 0 } = shortage ?? {}
  const link = (kind: ShortageKind, pins: number, what: string) =>
    pins === 0 ? [] : [{ text: `Show the ${pins === 1 ? 'pin' : `${count(pins)} pins`} ${what}`, href: `#/pins?state=${kind}` }]
  return [
    ...link('unreachable', unreachable, 'that cannot be read'),
    ...link('arriving', arriving, 'without a copy'),
    ...link('short', short === unreachable || short === arriving ? 0 : short, 'with too few copies')
  ]
}

function restricted({ pins, peers, leader }: Overview): Verdict {
  const down = peers.filter(({ role, kuboError }) => role === 'unreachable' || kuboError !== '')
  const sentences = [
    down.length > 0 && `${namesAre(down)} out of service, so some of your pins may have fewer copies, or none.`,
    leader === null && 'Nothing can be changed now.',
    'This token does not see the health of the cluster. The list of pins shows the copies of each.'
  ]
  const links = [
    { text: 'Show your pins', href: '#/pins' },
    { text: 'Show those that have failed', href: '#/pins?state=failed' }
  ]
  return { title: `You have ${many(pins, 'pin')}.`, text: sentences.filter(Boolean).join(' '), tab: 'Your pins', links }
}

function namesAre(peers: Overview['peers']): string {
  return `${list(peers.map(({ name }) => plain(name, 40)))} ${peers.length === 1 ? 'is' : 'are'}`
}
