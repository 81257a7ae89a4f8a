/** The state of the whole cluster as JSON. ipfs-cluster does not have it. */

import { type HeldSpace, type IndexProgress, machineDuties, type Overview, type PeerHealth, statuses, type Transfer } from '../../types.ts'
import { balanceStatusJson } from './balance.ts'
import { field, object, optional } from './fields.ts'
import { problemJson } from './problems.ts'
import { backupStatusJson } from './saved-state.ts'
import { choice, count, flag, list, nullable, number, partialRecord, peerId, text, textMap, texts } from './values.ts'

const indexProgressJson = object<IndexProgress>({
  isCurrent: field('is_current', flag),
  indexed: field('indexed', count),
  waiting: field('waiting', count),
  blocks: field('blocks', count)
})

export const transferJson = object<Transfer>({
  pins: field('pins', count),
  pinsLeft: optional('pins_left', count),
  bytes: field('bytes', number),
  bytesPerSecond: optional('bytes_per_second', number),
  leftMs: optional('left_ms', number)
})

export const peerHealthJson = object<PeerHealth>({
  id: field('id', peerId),
  name: field('name', text),
  role: field('role', choice(['leader', 'follower', 'candidate', 'learner', 'unreachable'], 'unreachable')),
  isVoter: field('is_voter', flag),
  lagEntries: field('lag_entries', nullable(count)),
  appliedIndex: field('applied_index', nullable(count)),
  stateHash: field('state_hash', text),
  freeBytes: field('free_bytes', nullable(number)),
  queued: field('queued', count),
  pinning: field('pinning', count),
  failed: field('failed', count),
  pinned: field('pinned', count),
  kuboError: field('kubo_error', text),
  inspectionAgeMs: field('inspection_age_ms', nullable(number)),
  recordsAgeMs: field('records_age_ms', nullable(number)),
  silentMs: field('silent_ms', number),
  duty: optional('duty', choice(machineDuties, 'full')),
  tags: optional('tags', textMap),
  heldBytes: optional('held_bytes', number),
  blockIndex: optional('block_index', indexProgressJson),
  fetching: optional('fetching', transferJson),
  hasHiddenCounts: optional('counts_hidden', flag)
})

export const heldSpaceJson = object<HeldSpace>({
  pins: field('pins', count),
  copies: field('copies', count),
  bytes: field('bytes', number),
  isComplete: field('is_complete', flag)
})

/** `GET /health/overview`. */
export const overviewJson = object<Overview>({
  clusterId: field('cluster_id', text),
  answeredBy: field('answered_by', peerId),
  leader: field('leader', nullable(peerId)),
  term: field('term', count),
  voters: field('voters', count),
  votersReached: field('voters_reached', count),
  peers: field('peers', list(peerHealthJson)),
  pins: field('pins', count),
  copies: field('copies', partialRecord(statuses, count)),
  problems: field('problems', texts),
  problemDetails: optional('problem_details', list(problemJson)),
  notes: optional('notes', texts),
  moves: optional('moves', transferJson),
  held: optional('held', heldSpaceJson),
  backup: optional('backup', backupStatusJson),
  balance: optional('balance', balanceStatusJson)
})
