/** The state of the whole cluster as JSON. ipfs-cluster does not have it. */

import {
  type Capacity,
  type FaultTolerance,
  type GcPause,
  type HeldSpace,
  type IndexProgress,
  machineDuties,
  type Overview,
  type PeerHealth,
  statuses,
  type Transfer
} from '../../types.ts'
import { component } from '../descriptions.ts'
import { backupStatusJson } from './backup-status.ts'
import { balanceStatusJson } from './balance-status.ts'
import { field, object, optional } from './fields.ts'
import { problemJson } from './problems.ts'
import { choice, count, flag, list, nullable, number, partialRecord, peerId, text, textMap, texts, time } from './values.ts'

const indexProgressJson = object<IndexProgress>({
  isCurrent: field('is_current', flag),
  indexed: field('indexed', count),
  waiting: field('waiting', count),
  blocks: field('blocks', count)
})

const transferJson = object<Transfer>({
  pins: field('pins', count),
  pinsLeft: optional('pins_left', count),
  bytes: field('bytes', number),
  bytesPerSecond: optional('bytes_per_second', number),
  leftMs: optional('left_ms', number)
})
component(transferJson, 'Transfer', 'The progress of fetching or scrubbing many pins.', {
  pins: 'pins that are done',
  pins_left: 'pins that wait or are being fetched; absent if their number is not known',
  bytes: 'bytes done, including blocks that Kubo had before',
  bytes_per_second: 'the recent rate; absent while nothing arrives',
  left_ms: 'the estimated time left; absent while nothing arrives, and if the rest is unknown'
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
  usedBytes: optional('used_bytes', number),
  totalBytes: optional('total_bytes', number),
  scarceResource: optional('scarce_resource', text),
  heldBytes: optional('held_bytes', number),
  blockIndex: optional('block_index', indexProgressJson),
  fetching: optional('fetching', transferJson),
  isKuboUp: optional('kubo_up', flag),
  isRefilling: optional('refilling', flag),
  scrubbing: optional('scrubbing', transferJson),
  scrubEndAgeMs: optional('scrub_end_age_ms', number),
  hasHiddenCounts: optional('counts_hidden', flag)
})
component(peerHealthJson, 'PeerHealth', undefined, {
  lag_entries: 'agreed changes that the peer has not applied yet',
  state_hash: 'the same on all peers with the same `applied_index`',
  kubo_error: 'why its Kubo does not answer',
  kubo_up: 'set if its Kubo passes the heartbeat in spite of `kubo_error`',
  inspection_age_ms: 'within this time, the blocks of all its pins were checked',
  records_age_ms: 'time since its records were compared with its Kubo',
  counts_hidden: 'set for a token with a prefix: `queued`, `pinning`, `failed` and `pinned` are then 0, and mean nothing',
  silent_ms: 'time since its last message',
  fetching: 'progress since its queue was last empty; absent unless it has been fetching for some seconds',
  refilling: 'set while it gets its copies back, and is therefore not ready',
  scrubbing: 'what its running scrub has read; absent between two scrubs',
  scrub_end_age_ms: 'time since its last scrub ended',
  used_bytes: "the size of its Kubo's repository, with garbage; absent if it is unknown",
  total_bytes: 'what its Kubo may store: `Datastore.StorageMax`, or less if its disk ends sooner',
  scarce_resource:
    '`blocks` or `inodes`, if small files use up those of its disk first. `used_bytes` is then their used share of `total_bytes`',
  held_bytes: 'the sum of the sizes of the removed pins whose content its Kubo keeps; shared blocks count for each, so less may become free'
})

const heldSpaceJson = object<HeldSpace>({
  pins: field('pins', count),
  copies: field('copies', count),
  bytes: field('bytes', number),
  isComplete: field('is_complete', flag)
})
component(heldSpaceJson, 'HeldSpace', 'Content of removed pins that the Kubos keep for `flotilla.unpin_delay`.', {
  pins: 'removals whose content is held',
  copies: 'copies that are kept for that reason alone',
  bytes: 'the sum of their sizes, including blocks that they share with other pins',
  is_complete: '`false`: there are at least that many copies and bytes'
})

const gcPauseJson = object<GcPause>({
  reason: field('reason', text),
  peers: field('peers', list(peerId)),
  until: field('until', nullable(time))
})
component(gcPauseJson, 'GcPause', 'A reason for which members do not collect garbage by themselves.', {
  until: 'when it ends on the last of them; `null` if it lasts as long as its cause'
})

/** `GET /health/overview`. */
const domainJson = object<FaultTolerance['domains'][number]>({ tag: field('tag', text), failures: field('failures', count) })

const toleranceJson = object<FaultTolerance>({
  machines: field('machines', count),
  domains: field('domains', list(domainJson)),
  weakest: field('weakest', count)
})
component(toleranceJson, 'FaultTolerance', 'What can fail without losing a pin, by the copies that exist.', {
  machines: 'any this many machines, besides those that are down already',
  domains: 'the same for each tag of `allocate_by` that tells members apart, the widest first',
  weakest: 'number of pins with copies in the fewest domains, and among those on the fewest machines'
})

const capacityJson = object<Capacity>({
  copies: field('copies', count),
  fitBytes: field('fit_bytes', number),
  spreadBytes: field('spread_bytes', number),
  minCopies: field('min_copies', count),
  minCopiesFitBytes: field('min_copies_fit_bytes', number),
  uncounted: field('uncounted', list(peerId)),
  missingBytes: optional('missing_bytes', number),
  hardestToReplace: optional('hardest_to_replace', peerId)
})
component(capacityJson, 'Capacity', 'Estimates of the room in the cluster, for pins with the default replication factors.', {
  copies: 'the copies that a new pin gets, as long as no member is full',
  fit_bytes: 'the new content that fits with that many copies',
  spread_bytes: 'the part of it that can be spread over regions and zones',
  min_copies: 'the fewest copies with which a new pin is accepted',
  min_copies_fit_bytes: 'the new content that fits with at least that many',
  uncounted: 'the members whose room is left out, because it is unknown or they take no new pins',
  missing_bytes:
    'the room that the others lack to replace one machine; 0 if they can replace any; absent if unknown, or if no pin could move',
  hardest_to_replace: 'that machine, if room is missing'
})

export const overviewJson = object<Overview>({
  clusterId: field('cluster_id', text),
  answeredBy: field('answered_by', peerId),
  leader: field('leader', nullable(peerId)),
  term: field('term', count),
  voters: field('voters', count),
  votersReached: field('voters_reached', count),
  spareVoters: optional('spare_voters', count),
  peers: field('peers', list(peerHealthJson)),
  pins: field('pins', count),
  copies: field('copies', partialRecord(statuses, count)),
  problems: field('problems', texts),
  problemDetails: optional('problem_details', list(problemJson)),
  notes: optional('notes', texts),
  moves: optional('moves', transferJson),
  tolerance: optional('tolerance', toleranceJson),
  capacity: optional('capacity', capacityJson),
  held: optional('held', heldSpaceJson),
  gcPauses: optional('gc_pauses', list(gcPauseJson)),
  backup: optional('backup', backupStatusJson),
  balance: optional('balance', balanceStatusJson)
})
component(overviewJson, 'Overview', 'The state of the whole cluster.', {
  pins: 'number of agreed pins',
  copies: 'number of copies in each status',
  moves: 'pins that get new holders in a repair, a drain or a balance',
  tolerance: 'absent while copies are being counted, and if no pin has arrived',
  capacity: 'estimates of the room that is left; absent if the space of no member is known',
  problems: 'what is wrong, in sentences, the worst first; empty if nothing is',
  problem_details: 'the same problems as data, in the same order',
  notes: 'advice that is not a problem'
})
