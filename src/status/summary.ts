/** Sums up the cluster in a headline, for the dashboard and the terminal. It reassures only if the shortage count proves it. */
import { hasAllCopies, isAllReadable } from '../api/json/shortage.ts'
import type { Overview, Problem, Shortage } from '../types.ts'
import { entriesOf, needsAction } from './entries.ts'
import { durationInWords, formatCount, joinNames, plural, sanitize } from './format.ts'

export interface Summary {
  readonly title: string
  readonly text: string
  /** For the browser tab. */
  readonly tab: string
}

export interface ClusterState {
  readonly overview: Overview
  readonly shortage: Shortage | null
  /** The user's token has a prefix, so the counts and problems cover only their own pins. */
  readonly isRestricted: boolean
  /** Local time, from 0 to 23. */
  readonly hour: number
  /** The problems that need no action are listed below the headline too, so it does not repeat them. */
  readonly listsAllProblems?: boolean
}

/** Before this hour the headline says whether the problems can wait until morning. */
const morningHour = 6
/** Counting takes minutes in a large cluster. From this age on, the age of the count is shown. */
const staleCountMs = 60_000

export function summaryOf(state: ClusterState): Summary {
  const { shortage } = state
  const { title, sentences, tab = title.replace(/\.$/, '') } = state.isRestricted ? summarizeOwn(state) : summarize(state)
  const age = shortage !== null && shortage.ageMs > staleCountMs && `The copies were counted ${durationInWords(shortage.ageMs)} ago.`
  return { title, tab, text: [...sentences, age].filter(Boolean).join(' ') }
}

export function needingAction(overview: Overview): readonly Problem[] {
  return entriesOf(overview).filter(needsAction)
}

interface Draft {
  readonly title: string
  readonly sentences: readonly (string | false)[]
  readonly tab?: string
}

function summarize(state: ClusterState): Draft {
  const { overview, shortage, hour } = state
  const { unreachable = 0, arriving = 0, short = 0 } = shortage ?? {}
  const problems = needingAction(overview)
  const offline = overview.peers.filter(({ role }) => role === 'unreachable')
  const problem = problemSummary(overview)
  const problemSentence = problem !== '' && `${problem}.`
  const isLost = problems.some(({ code }) => code === 'pins-lost-everywhere')
  if (unreachable > 0 || isLost)
    return { title: `${unreachable > 0 ? plural(unreachable, 'pin') : 'Some pins'} cannot be read now.`, sentences: [problemSentence] }
  // The count of copies covers only the pins that are left.
  const removed = problems.reduce((sum, { code, figures }) => sum + (code === 'mass-removal' ? (figures.requests ?? 0) : 0), 0)
  if (problems.some(({ code }) => code === 'mass-removal'))
    return {
      title: `${removed > 0 ? plural(removed, 'pin request was', 'pin requests were') : 'Many pins were'} removed.`,
      sentences: [problemSentence]
    }
  const isReadable = isAllReadable(shortage, overview)
  const readable = isReadable ? 'Every pin has a copy that can be read.' : arriving === 0 && staleCountText(shortage)
  if (overview.leader === null) return { title: 'Nothing can be changed now.', sentences: [problemSentence, readable], tab: 'No majority' }
  // Pins that nobody provides can stay for ever, so they must not take the place of a problem.
  if (arriving > (problem === '' ? 0 : (shortage?.neverArrived ?? 0))) {
    const isFailing = (overview.copies.pin_error ?? 0) > 0
    const why = isFailing
      ? 'The peers keep trying, but some attempts have failed.'
      : `${arriving === 1 ? 'It is' : 'They are'} being fetched.`
    return { title: `${plural(arriving, 'pin has', 'pins have')} no copy${isFailing ? '' : ' yet'}.`, sentences: [why, problemSentence] }
  }
  if (problem !== '' && !isReadable) return { title: `${problem}.`, sentences: [readable] }
  if (offline.length > 0 && offline.every(({ duty }) => duty === 'maintenance') && problems.every(({ urgency }) => urgency === 'later'))
    return { title: 'Planned maintenance.', sentences: [`${namesAre(offline)} in maintenance.`, readable], tab: 'Maintenance' }
  if (problem !== '') {
    const canWait = hour < morningHour && problems.every(({ urgency }) => urgency !== 'act') && 'All of this can wait until morning.'
    return { title: `Nothing is lost, but ${problem}.`, sentences: [readable, canWait], tab: problem }
  }
  if (short > 0) return { title: `${plural(short, 'pin has', 'pins have')} too few copies for now.`, sentences: [readable] }
  if (!hasAllCopies(shortage, overview)) return { title: 'The copies are being counted.', sentences: [readable] }
  return summarizeComplete(state)
}

function summarizeComplete({ overview, listsAllProblems }: ClusterState): Draft {
  const all =
    overview.pins === 0 ? 'There are no pins yet.' : `${plural(overview.pins, 'pin')}, and every one has the copies you asked for.`
  if (overview.problems.length > 0)
    return {
      title: 'Every pin has its copies.',
      sentences: listsAllProblems ? [] : overview.problems.slice(0, 3).map(text => sanitize(text))
    }
  return { title: 'All is well.', sentences: [all], tab: 'All well' }
}

/** What is wrong, without a full stop. Empty if nothing needs attention. */
function problemSummary(overview: Overview): string {
  const offline = overview.peers.filter(({ role }) => role === 'unreachable')
  if (offline.length > 0) return `${namesAre(offline)} unreachable`
  if (overview.leader === null) return 'The cluster has no majority'
  const problems = needingAction(overview)
  return problems.length === 0 ? '' : plural(problems.length, 'problem needs attention', 'problems need attention')
}

function staleCountText(shortage: Shortage | null): string {
  if (shortage === null) return 'Whether every pin can be read is not known yet.'
  return `At the last count, each of ${plural(shortage.pins, 'pin')} had a copy. Later changes are not counted yet.`
}

/** A customer is told of peers only that they are out of service. The count may be older than that, so it then proves nothing. */
function summarizeOwn({ overview, shortage }: ClusterState): Draft {
  const { unreachable = 0, arriving = 0, short = 0, failed = 0 } = shortage ?? {}
  const down = overview.peers.filter(({ role, kuboError }) => role === 'unreachable' || kuboError !== '')
  const refusal = overview.problemDetails?.find(({ code }) => code === 'etcd-full' || code === 'not-ready')
  const outages = [
    down.length > 0 && `${namesAre(down)} out of service.`,
    overview.leader === null ? 'Nothing can be changed now.' : refusal !== undefined && sanitize(refusal.text)
  ]
  const some = (n: number, one: string, more: string) => `${formatCount(n)} of your pins ${n === 1 ? one : more}`
  const offline = overview.problemDetails?.find(({ code }) => code === 'name-without-content')?.figures.names
  if (offline)
    return {
      title: `${formatCount(offline)} of your sites ${offline === 1 ? 'is' : 'are'} offline.`,
      sentences: ['Deploy again, or roll back to an earlier version.', ...outages]
    }
  if (unreachable > 0) return { title: `${formatCount(unreachable)} of your pins cannot be read now.`, sentences: outages }
  if (arriving > 0) {
    const why = failed > 0 ? 'The peers keep trying, but some attempts have failed.' : 'The peers are fetching the content.'
    return {
      title: `${some(arriving, 'has', 'have')} no copy${failed > 0 ? '' : ' yet'}.`,
      sentences: [down.length === 0 && why, ...outages]
    }
  }
  if (short > 0) return { title: `${some(short, 'has', 'have')} too few copies for now.`, sentences: outages }
  const pins = plural(overview.pins, 'pin')
  const isCounted = hasAllCopies(shortage, overview) && failed === 0
  if (isCounted && overview.pins > 0 && !outages.some(Boolean) && overview.problems.length === 0)
    return { title: 'All is well.', sentences: [`You have ${pins}, and every one has the copies you asked for.`], tab: 'All well' }
  const count = isCounted
    ? 'The last count found none with too few copies.'
    : 'Whether each has its copies is not known yet. The list of pins shows them.'
  return { title: `You have ${pins}.`, sentences: [...outages, count], tab: 'Your pins' }
}

function namesAre(peers: Overview['peers']): string {
  return `${joinNames(peers.map(({ name }) => sanitize(name, 40)))} ${peers.length === 1 ? 'is' : 'are'}`
}
