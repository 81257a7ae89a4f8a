/** The state of the cluster for an administrator: every peer, the pins by status, and the problems. */

import type { Overview, PeerHealth, PeerId, Problem, Role, Status, Transfer } from '../../src/types.ts'
import type { ClusterMember, ConsensusStatus } from '../consensus/consensus.ts'
import { isKuboUpIn, type Report } from '../reports/report.ts'
import type { HealthView } from './feature-health.ts'
import type { DetectedProblem } from './problem.ts'
import { etcdNotes } from './problems/etcd-problems.ts'
import { findabilityNotes } from './problems/findability-problems.ts'
import { importNotes } from './problems/import-problems.ts'
import { kuboNotes } from './problems/kubo-advice.ts'
import { Majority } from './problems/majority.ts'
import { neverArrivedNotes, oldVersionNotes } from './problems/pin-problems.ts'
import { type Observed, problemsOf } from './problems/problems.ts'
import { spreadNotes } from './problems/spread-problems.ts'
import { learnerNotes, spareVoters } from './problems/vote-problems.ts'
import { busyDiskNotes } from './problems/write-problems.ts'

/** @param dated adds the id and the start time to a problem */
export function overview(observed: Observed, dated?: (problem: DetectedProblem) => Problem): Overview {
  const { self, isConnected, pins, features } = observed
  const view = viewOf(observed)
  const { consensus, peers, answering, reportOf } = view
  const problems = problemsOf(observed, view)
  const notes = [
    ...neverArrivedNotes(view),
    ...oldVersionNotes(view),
    ...learnerNotes(view),
    ...busyDiskNotes(view),
    ...spreadNotes(view),
    ...etcdNotes(answering, reportOf),
    ...findabilityNotes(answering, reportOf),
    ...kuboNotes(view),
    ...importNotes(view),
    ...features.flatMap(feature => feature.notes?.(view) ?? [])
  ]
  const { voters = consensus.voters } = consensus.isAvailable ? consensus : observed.outage()
  const spare = spareVoters(view, observed)
  const ofLeader = currentLeaderReport(observed, consensus)
  const moves = ofLeader?.restoring?.moves
  const tolerance = (ofLeader ?? reportOf(self))?.tolerance
  return {
    clusterId: consensus.clusterId,
    answeredBy: self,
    leader: consensus.leader,
    term: consensus.leaderTerm,
    voters: voters.length,
    votersReached: voters.filter(id => id === self || isConnected(id)).length,
    ...(spare !== undefined && { spareVoters: spare }),
    peers,
    pins: pins(),
    copies: copiesOf(peers),
    problems: problems.map(({ sentences }) => sentences),
    ...(dated && { problemDetails: problems.map(dated) }),
    ...(notes.length > 0 && { notes }),
    ...(moves && { moves }),
    ...(tolerance && { tolerance }),
    ...merged(features.map(feature => feature.overviewFields?.(view)))
  }
}

/** The problems of the overview as data. */
export function problems(observed: Observed): readonly DetectedProblem[] {
  return problemsOf(observed, viewOf(observed))
}

export function majorityOf(observed: Observed): Majority {
  return new Majority(viewOf(observed), observed.isStalled)
}

function viewOf(observed: Observed): HealthView {
  const consensus = observed.status()
  const peers = consensus.members.map(member => peerHealthOf(member, observed, consensus))
  const reportOf = (peer: PeerId) => observed.known(peer)?.report
  return {
    self: observed.self,
    consensus,
    peers,
    answering: peers.filter(({ role }) => role !== 'unreachable'),
    reportOf,
    leaderReport: consensus.leader === null ? undefined : reportOf(consensus.leader),
    checkEach: (checked, check) =>
      checked.flatMap(peer => {
        const report = reportOf(peer.id)
        return report === undefined ? [] : check(peer, report)
      })
  }
}

function peerHealthOf({ id, name }: ClusterMember, observed: Observed, consensus: ConsensusStatus): PeerHealth {
  const { self, isConnected, known, dutyOf, features } = observed
  const isVoter = consensus.voters.includes(id)
  const isReached = id === self || isConnected(id)
  const { report: last, ageMs = 0 } = known(id) ?? {}
  const { queued = 0, pinning = 0, failed = 0, pinned = 0 } = last?.counts ?? {}
  // The last report of an unreachable member still gives its tags and counts. Everything else in it is out of date.
  const current = isReached ? last : undefined
  return {
    id,
    name: name || id,
    role: roleOf(id, { self, consensus, isLearner: consensus.voters.length > 0 && !isVoter, isReached }),
    isVoter,
    duty: dutyOf(id),
    ...(last?.tags && { tags: last.tags }),
    lagEntries: current ? Math.max(0, consensus.agreed - (id === self ? consensus.applied : current.applied)) : null,
    appliedIndex: current?.applied ?? null,
    stateHash: current?.stateHash ?? '',
    freeBytes: current?.freeBytes ?? null,
    ...(current && sizeOf(current)),
    queued,
    pinning,
    failed,
    pinned,
    ...(current?.held && { heldBytes: current.held.bytes }),
    ...(current && merged(features.map(feature => feature.peerFields?.(current)))),
    ...(current?.fetching && { fetching: withMoves(current.fetching, currentLeaderReport(observed, consensus)?.restoring) }),
    kuboError: current?.kuboError ?? '',
    ...(current?.kuboError && isKuboUpIn(current) && { isKuboUp: true }),
    inspectionAgeMs: current?.inspectionAgeMs ?? null,
    ...(current?.scrubbing && { scrubbing: current.scrubbing }),
    ...(current?.scrubEndAgeMs !== undefined && { scrubEndAgeMs: Math.round(current.scrubEndAgeMs + ageMs) }),
    recordsAgeMs: current?.recordsAgeMs == null ? null : Math.round(current.recordsAgeMs + ageMs),
    silentMs: id === self ? 0 : Math.round(ageMs)
  }
}

/** The sizes in the report of a Kubo that does not answer are out of date. */
function sizeOf({ freeBytes, repoBytes, totalBytes, scarcity }: Report): Pick<PeerHealth, 'usedBytes' | 'totalBytes' | 'scarceResource'> {
  if (freeBytes === null || repoBytes === undefined || totalBytes === undefined) return {}
  return { usedBytes: repoBytes, totalBytes, ...(scarcity && { scarceResource: scarcity.resource }) }
}

function merged<Fields>(all: readonly (Partial<Fields> | undefined)[]): Partial<Fields> {
  return Object.assign({}, ...all)
}

function currentLeaderReport({ self, isConnected, known }: Observed, { leader }: ConsensusStatus): Report | undefined {
  return leader !== null && (leader === self || isConnected(leader)) ? known(leader)?.report : undefined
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
