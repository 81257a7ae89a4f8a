/** The state of the whole cluster as JSON. ipfs-cluster does not have it. */
import { invalid } from '../errors.ts'
import { parsePeerId } from '../text/codec.ts'
import type { Overview, PeerHealth, Role, Status } from '../types.ts'
import { machineDuties, statuses } from '../types.ts'
import {
  asItIs,
  choiceField,
  flagField,
  type Json,
  listField,
  nullableNumberField,
  numberField,
  objectOf,
  parsedField,
  requiredField,
  textField,
  textsField
} from './fields.ts'
import { problemFromJson, problemToJson } from './problems.ts'

const roles = ['leader', 'follower', 'candidate', 'learner', 'unreachable'] as const satisfies readonly Role[]

/** `GET /health/overview`. */
export function overviewToJson(overview: Overview): Json {
  return {
    cluster_id: overview.clusterId,
    answered_by: overview.answeredBy,
    leader: overview.leader,
    term: overview.term,
    voters: overview.voters,
    voters_reached: overview.votersReached,
    peers: overview.peers.map(peerHealthToJson),
    pins: overview.pins,
    copies: overview.copies,
    problems: overview.problems,
    ...(overview.problemDetails && { problem_details: overview.problemDetails.map(problemToJson) }),
    ...(overview.notes && { notes: overview.notes })
  }
}

/** @throws ClusterError `invalid` */
export function overviewFromJson(value: unknown): Overview {
  const from = objectOf(value, 'overview')
  const peers = from.peers ?? []
  if (!Array.isArray(peers)) throw invalid('the field "peers" is not a list')
  return {
    clusterId: textField(from, 'cluster_id'),
    answeredBy: requiredField(from, 'answered_by', parsePeerId),
    leader: parsedField(from, 'leader', parsePeerId),
    term: numberField(from, 'term'),
    voters: numberField(from, 'voters'),
    votersReached: numberField(from, 'voters_reached'),
    peers: peers.map(peerHealthFromJson),
    pins: numberField(from, 'pins'),
    copies: copiesFromJson(from.copies ?? {}),
    problems: listField(from, 'problems', asItIs),
    ...(Array.isArray(from.problem_details) && { problemDetails: from.problem_details.map(problemFromJson) }),
    ...(Array.isArray(from.notes) && { notes: listField(from, 'notes', asItIs) })
  }
}

export function peerHealthToJson(peer: PeerHealth): Json {
  return {
    id: peer.id,
    name: peer.name,
    role: peer.role,
    is_voter: peer.isVoter,
    lag_entries: peer.lagEntries,
    applied_index: peer.appliedIndex,
    state_hash: peer.stateHash,
    free_bytes: peer.freeBytes,
    queued: peer.queued,
    pinning: peer.pinning,
    failed: peer.failed,
    pinned: peer.pinned,
    kubo_error: peer.kuboError,
    inspection_age_ms: peer.inspectionAgeMs,
    records_age_ms: peer.recordsAgeMs,
    silent_ms: peer.silentMs,
    ...(peer.duty && { duty: peer.duty }),
    ...(peer.tags && { tags: peer.tags })
  }
}

/** @throws ClusterError `invalid` */
export function peerHealthFromJson(value: unknown): PeerHealth {
  const from = objectOf(value, 'peers')
  return {
    id: requiredField(from, 'id', parsePeerId),
    name: textField(from, 'name'),
    role: choiceField(from, 'role', roles, 'unreachable'),
    isVoter: flagField(from, 'is_voter'),
    lagEntries: nullableNumberField(from, 'lag_entries'),
    appliedIndex: nullableNumberField(from, 'applied_index'),
    stateHash: textField(from, 'state_hash'),
    freeBytes: nullableNumberField(from, 'free_bytes'),
    queued: numberField(from, 'queued'),
    pinning: numberField(from, 'pinning'),
    failed: numberField(from, 'failed'),
    pinned: numberField(from, 'pinned'),
    kuboError: textField(from, 'kubo_error'),
    inspectionAgeMs: nullableNumberField(from, 'inspection_age_ms'),
    recordsAgeMs: nullableNumberField(from, 'records_age_ms'),
    silentMs: numberField(from, 'silent_ms'),
    ...(from.duty != null && { duty: choiceField(from, 'duty', machineDuties, 'full') }),
    ...(from.tags != null && { tags: textsField(from, 'tags') })
  }
}

function copiesFromJson(value: unknown): Readonly<Partial<Record<Status, number>>> {
  const from = objectOf(value, 'copies')
  const known = statuses.filter(status => from[status] !== undefined)
  return Object.fromEntries(known.map(status => [status, numberField(from, status)]))
}
