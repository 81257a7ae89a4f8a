/** The state of the cluster for an administrator: every peer, the pins by status, and the problems. */
import type { Overview, PeerHealth, PeerId, Problem, Role, Status, Transfer } from '../../src/types.ts'
import type { ConsensusStatus } from '../consensus/consensus.ts'
import { indexNotes } from '../features/block-index/block-index-problems.ts'
import { heldNotes, heldSpace } from '../features/trash/held-space.ts'
import { etcdNotes } from './etcd-problems.ts'
import { undialableNotes } from './findability-problems.ts'
import type { DetectedProblem } from './problem.ts'
import { type Observed, problemsOf } from './problems.ts'
import type { Report } from './report.ts'

/** @param dated adds the id and the start time to a problem */
export function overview(observed: Observed, dated?: (problem: DetectedProblem) => Problem): Overview {
  const { self, status, isConnected, pins } = observed
  const consensus = status()
  const peers = peersOf(observed, consensus)
  const problems = problemsOf(observed, peers)
  const answering = peers.filter(({ role }) => role !== 'unreachable')
  const reportOf = (peer: PeerId) => observed.known(peer)?.report
  const { balance } = observed
  const notes = [
    ...etcdNotes(answering, reportOf),
    ...heldNotes(peers, reportOf),
    ...undialableNotes(answering, reportOf),
    ...indexNotes(peers)
  ]
  const { heldPins = 0 } = observed
  const moves = restoringOf(observed, consensus)?.moves
  return {
    clusterId: consensus.clusterId,
    answeredBy: self,
    leader: consensus.leader,
    term: consensus.leaderTerm,
    voters: consensus.voters.length,
    votersReached: consensus.voters.filter(id => id === self || isConnected(id)).length,
    peers,
    pins: pins(),
    copies: copiesOf(peers),
    problems: problems.map(({ sentences }) => sentences),
    ...(dated && { problemDetails: problems.map(dated) }),
    ...(notes.length > 0 && { notes }),
    ...(moves && { moves }),
    ...(observed.backup && { backup: observed.backup.status }),
    ...(balance && { balance }),
    ...(heldPins > 0 && { held: heldSpace(heldPins, peers, reportOf) })
  }
}

/** The problems of the overview as data. */
export function problems(observed: Observed): readonly DetectedProblem[] {
  return problemsOf(observed, peersOf(observed, observed.status()))
}

function peersOf(observed: Observed, consensus: ConsensusStatus): readonly PeerHealth[] {
  const { self, isConnected, known, dutyOf } = observed
  const voters = new Set(consensus.voters)
  return consensus.members.map(({ id, name }): PeerHealth => {
    const isVoter = voters.has(id)
    const last = known(id)
    const isReached = id === self || isConnected(id)
    const counts = last?.report.counts
    const index = isReached ? last?.report.blockIndex : undefined
    const fetching = isReached ? last?.report.fetching : undefined
    return {
      id,
      name: name || id,
      role: roleOf(id, { self, consensus, isLearner: voters.size > 0 && !isVoter, isReached }),
      isVoter,
      duty: dutyOf(id),
      ...(last?.report.tags && { tags: last.report.tags }),
      lagEntries: isReached && last ? Math.max(0, consensus.agreed - (id === self ? consensus.applied : last.report.applied)) : null,
      appliedIndex: isReached ? (last?.report.applied ?? null) : null,
      stateHash: isReached ? (last?.report.stateHash ?? '') : '',
      freeBytes: isReached ? (last?.report.freeBytes ?? null) : null,
      queued: counts?.queued ?? 0,
      pinning: counts?.pinning ?? 0,
      failed: counts?.failed ?? 0,
      pinned: counts?.pinned ?? 0,
      ...(isReached && last?.report.held && { heldBytes: last.report.held.bytes }),
      ...(index && { blockIndex: { isCurrent: index.isCurrent, indexed: index.indexed, waiting: index.waiting, blocks: index.blocks } }),
      ...(fetching && { fetching: withMoves(fetching, restoringOf(observed, consensus)) }),
      kuboError: isReached ? (last?.report.kuboError ?? '') : '',
      inspectionAgeMs: isReached ? (last?.report.inspectionAgeMs ?? null) : null,
      recordsAgeMs: isReached && last?.report.recordsAgeMs != null ? Math.round(last.report.recordsAgeMs + last.ageMs) : null,
      silentMs: id === self ? 0 : Math.round(last?.ageMs ?? 0)
    }
  })
}

function restoringOf({ self, isConnected, known }: Observed, { leader }: ConsensusStatus): Report['restoring'] {
  return leader !== null && (leader === self || isConnected(leader)) ? known(leader)?.report.restoring : undefined
}

/**
 * While the leader hands out pins a few at a time, the queue of a peer does not show what is left for it. Its time left then holds only
 * if the moves end sooner.
 * @param restoring `undefined` if the leader is not heard
 */
function withMoves(own: Transfer, restoring: Report['restoring']): Transfer {
  if (restoring && !restoring.moves && !restoring.running && !restoring.hasMore) return own
  const { pinsLeft: _, leftMs = 0, ...done } = own
  return leftMs >= (restoring?.moves?.leftMs ?? Number.POSITIVE_INFINITY) ? { ...done, leftMs } : done
}

function roleOf(
  id: PeerId,
  { self, consensus, isLearner, isReached }: { self: PeerId; consensus: ConsensusStatus; isLearner: boolean; isReached: boolean }
): Role {
  if (id === self) return consensus.role
  if (!isReached) return 'unreachable'
  if (id === consensus.leader) return 'leader'
  return isLearner ? 'learner' : 'follower'
}

function copiesOf(peers: readonly PeerHealth[]): Overview['copies'] {
  const sum = (pick: (peer: PeerHealth) => number) =>
    peers.filter(({ role }) => role !== 'unreachable').reduce((total, peer) => total + pick(peer), 0)
  const copies: readonly (readonly [Status, number])[] = [
    ['pinned', sum(({ pinned }) => pinned)],
    ['pinning', sum(({ pinning }) => pinning)],
    ['pin_queued', sum(({ queued }) => queued)],
    ['pin_error', sum(({ failed }) => failed)]
  ]
  return Object.fromEntries(copies.filter(([, count]) => count > 0))
}
