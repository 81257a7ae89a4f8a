/** The problems as people read them, with one entry for each cause. Programs, metrics and notifications get every problem. */
import type { Overview, Problem, ProblemCode } from '../types.ts'
import { someNames } from './format.ts'

const ofCopies: readonly ProblemCode[] = ['pins-lost', 'pins-unreadable', 'pins-failed']
const outages: readonly ProblemCode[] = ['peer-unreachable', 'kubo-unreachable']

/** The worst comes first. */
export function entriesOf({ problemDetails: all = [], peers }: Overview): readonly Problem[] {
  const causes = all.filter(problem => !all.some(other => explains(other, problem, copiesLike(problem, all, peers))))
  return mergeEqual(withUnreadablePins(causes), peers)
}

/** Whether an operator is needed. The cluster repairs the other problems itself, and a failed pin may be just a client's typo. */
export function needsAction({ urgency, code }: Problem): boolean {
  return urgency !== 'mending' || code === 'peer-unreachable'
}

/** All failed copies of the problem's peer, or all lost and unreadable ones. If they outnumber those of a cause, there is another cause. */
function copiesLike({ code, peers: [peer] }: Problem, all: readonly Problem[], peers: Overview['peers']): number {
  if (code === 'pins-failed') return peers.find(({ id }) => id === peer)?.failed ?? 0
  const damaged = all.filter(other => other.peers[0] === peer && (other.code === 'pins-lost' || other.code === 'pins-unreadable'))
  return damaged.reduce((sum, { figures }) => sum + (figures.pins ?? 0), 0)
}

function explains(cause: Problem, effect: Problem, copies: number): boolean {
  // An election cannot end while the voters store nothing.
  if (cause.code === 'changes-stalled') return effect.code === 'no-leader' && !needsAction(effect)
  if (effect.peers.length === 0 || !effect.peers.every(peer => cause.peers.includes(peer))) return false
  switch (cause.code) {
    case 'pins-lost-everywhere':
      return ofCopies.includes(effect.code) && copies <= (cause.figures.pins ?? 0)
    case 'no-leader':
      // It names the missing peers, but not why one of them had to stop.
      return needsAction(cause) && effect.code === 'peer-unreachable' && effect.figures.has_stopped === undefined
    case 'disk-hung':
      return effect.code === 'peer-lagging'
    case 'pins-unreadable':
      return effect.code === 'pins-failed' && copies <= (cause.figures.pins ?? 0)
    case 'peer-unreachable':
    case 'kubo-unreachable':
    case 'kubo-cannot-pin':
    case 'kubo-full':
      return effect.code === 'pins-failed'
    default:
      return false
  }
}

/** If one absent member makes pins unreadable, its entry says so, and takes their rank. */
function withUnreadablePins(problems: readonly Problem[]): readonly Problem[] {
  const pins = problems.find(({ code, peers }) => code === 'holders-unreachable' && peers.length === 1)
  const outage = problems.find(({ code, peers }) => outages.includes(code) && peers[0] === pins?.peers[0])
  if (pins === undefined || outage === undefined) return problems
  const remedy = outage.code === 'kubo-unreachable' ? outage.help.slice(0, 1) : []
  const both: Problem = { ...outage, urgency: 'act', figures: pins.figures, help: [...remedy, { text: pins.text }, ...pins.help] }
  return problems.filter(problem => problem !== outage).map(problem => (problem === pins ? both : problem))
}

/** Merges the problems that differ only in the name with which they begin. */
function mergeEqual(problems: readonly Problem[], peers: Overview['peers']): readonly Problem[] {
  const nameOf = (id: string | undefined): string => peers.find(peer => peer.id === id)?.name ?? ''
  const entries = new Map<string | Problem, Problem>()
  for (const problem of problems) {
    const name = nameOf(problem.peers[0])
    const rest = problem.text.slice(name.length)
    const isOfOnePeer = problem.peers.length === 1 && problem.text.startsWith(`${name}: `)
    const key = isOfOnePeer ? JSON.stringify([problem.code, problem.urgency, rest, problem.help]) : problem
    const first = entries.get(key)
    const all = [...(first?.peers ?? []), ...problem.peers]
    entries.set(key, first ? { ...first, peers: all, text: `On each of ${someNames(all.map(nameOf).sort())}${rest}` } : problem)
  }
  return [...entries.values()]
}
