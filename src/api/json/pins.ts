/**
 * Pins, their statuses and their progress as JSON of the REST API and of exports, with the field names and order of ipfs-cluster 1.1.6. Its
 * Go client can read what is written here, and responses of its servers can be read. Fields that only flotilla has come last, and are left
 * out if they are empty. So is an empty peer id, which Go clients refuse.
 *
 * Lists and imports handle millions of items, so the writers of pins and statuses and the reader of pins are object literals instead of
 * loops over a table. `test/src/api/json/wire.test.ts` checks them against the tables.
 * @see https://ipfscluster.io/documentation/reference/api/
 */
import { invalid } from '../../errors.ts'
import { authorOf, isPlacedByHand, placedMarkOf, withAuthor, withChosenPeers } from '../../pin-requests.ts'
import { parsePeerId } from '../../text/codec.ts'
import { formatTime } from '../../text/time.ts'
import {
  type CopyProgress,
  type FetchProgress,
  type PeerStatus,
  type Pin,
  type PinProgress,
  type PinStatus,
  type PinType,
  statuses
} from '../../types.ts'
import { component } from '../descriptions.ts'
import {
  type Codec,
  converted,
  describedObject,
  field,
  type Json,
  object,
  objectOf,
  omitEmpty,
  omitNull,
  onlyField,
  optional
} from './fields.ts'
import {
  choice,
  cid,
  count,
  flag,
  integer,
  list,
  multiaddr,
  nullable,
  peerId,
  record,
  storedText,
  text,
  textList,
  textMap,
  texts,
  timeOrNever,
  timeOrZero,
  withJsonForm
} from './values.ts'

export const pinTypes = ['pin', 'meta-pin', 'clusterdag-pin', 'shard-pin'] as const satisfies readonly PinType[]

const pinType = choice(pinTypes, 'pin')
const pinMode = choice(['recursive', 'direct'], 'recursive')
const status = choice(statuses, 'undefined')
const nullableCid = nullable(cid)
const peerIds = textList(peerId)
const multiaddrs = textList(multiaddr)
const metadata: typeof textMap = { ...textMap, schema: nullable(textMap).schema }

export const pinFields = [
  field('replication_factor_min', integer),
  field('replication_factor_max', integer),
  field('name', text),
  field('mode', pinMode),
  field('shard_size', count),
  field('user_allocations', nullable(peerIds)),
  field('expire_at', timeOrNever),
  field('metadata', metadata),
  field('pin_update', nullableCid),
  field('origins', multiaddrs),
  field('cid', cid),
  field('type', pinType),
  field('allocations', peerIds),
  field('max_depth', integer),
  field('reference', nullableCid),
  field('timestamp', timeOrZero),
  optional('version', integer),
  optional('created_by', text),
  optional('matched', texts),
  optional('requests_left', count)
]

export const pinJson: Codec<Pin, Json> = {
  ...describedObject(pinFields),
  read: pinFromJson,
  write: pinToJson
}
component(pinJson, 'Pin', 'A pin, as the peers have agreed on it.', {
  replication_factor_min: 'number of copies below which the cluster chooses new holders; -1 is every peer',
  replication_factor_max: 'number of copies if there are enough peers; -1 is every peer',
  user_allocations: 'the preferred peers, only in the answer to the call that named them',
  expire_at: 'when the pin expires; the year 1 means never',
  pin_update: 'the pin whose options were taken over',
  origins: 'addresses of nodes that have the content',
  type: '`pin`; the others only come from imports',
  allocations: 'the holders; without any, every peer is one',
  max_depth: '-1 is recursive, 0 is direct',
  timestamp: 'the time of the request',
  version: { description: 'grows with every change', isOurs: true },
  created_by: { description: 'the user or the token that made the pin, or last changed it', isOurs: true },
  matched: {
    description: 'in a list by name, metadata or owner: the ids of the requests that match; the pin is shown with only these',
    isOurs: true
  },
  requests_left: { description: 'in the answer to an unpin: the number of other requests, for which the pin stays', isOurs: true }
})

const fetchProgressJson = object<FetchProgress>({
  nodes: field('nodes', count),
  bytes: field('bytes', nullable(count)),
  size: optional('size', count),
  lastBlock: optional('last_block', timeOrZero),
  providers: optional('providers', count),
  bytesPerSecond: optional('bytes_per_second', count),
  leftMs: optional('left_ms', count)
})
component(fetchProgressJson, 'FetchProgress', 'What a Kubo has fetched of a pin.', {
  nodes: 'number of fetched blocks',
  bytes: '`null` if Kubo does not report it',
  size: 'bytes of the whole content, if that is known',
  last_block: 'when the last block arrived',
  providers: 'number of nodes that have the content; looked up if no block arrives',
  bytes_per_second: 'the recent rate; absent in the first seconds, and while no blocks arrive',
  left_ms: 'the estimated time left; absent without a rate or a size'
})

export const peerStatusJson = {
  ...object<Omit<PeerStatus, 'isUnavailable' | 'fault'>>({
    peerName: field('peername', text),
    ipfsId: omitNull('ipfs_peer_id', text),
    ipfsAddresses: omitEmpty('ipfs_peer_addresses', texts),
    status: field('status', status),
    timestamp: field('timestamp', timeOrZero),
    error: field('error', text),
    attemptCount: field('attempt_count', count),
    priorityPin: field('priority_pin', flag),
    nextAttempt: optional('next_attempt', timeOrZero),
    progress: omitNull('progress', fetchProgressJson)
  }),
  write: peerStatusToJson
}
component(peerStatusJson, 'Copy', 'The status of a pin on one peer.', {
  ipfs_peer_id: 'the id of the Kubo; in a page of pins, only for a token with a prefix',
  error: 'the reason of a failure',
  attempt_count: 'the number of attempts',
  next_attempt: { description: 'the time of the next attempt, after a failure', isOurs: true },
  progress: { description: 'what was fetched, while the Kubo fetches', isOurs: true }
})

/** The statuses by peer. The reader sorts them by peer id. */
export const copiesJson = converted(record(peerStatusJson), {
  read(byId): PinStatus['peers'] {
    const copies = Object.entries(byId).map(([id, copy]) => [parsePeerId(id), copy] as const)
    return withJsonForm(new Map(copies.sort(([a], [b]) => (a < b ? -1 : 1))), Object.fromEntries)
  },
  write: copies => Object.fromEntries(copies)
})

/** `GlobalPinInfo` of ipfs-cluster. */
export const pinStatusJson = {
  ...object<PinStatus>({
    cid: field('cid', cid),
    name: field('name', text),
    allocations: field('allocations', peerIds),
    origins: field('origins', multiaddrs),
    created: field('created', timeOrZero),
    metadata: field('metadata', metadata),
    peers: field('peer_map', copiesJson),
    heldUntil: optional('held_until', timeOrZero),
    manualPinPeers: optional('manual_pin_peers', peerIds)
  }),
  write: pinStatusToJson
}
component(pinStatusJson, 'PinStatus', 'The status of a pin on each peer.', {
  peer_map: 'the status on each peer, by its id',
  held_until: { description: 'the CID is not pinned, but the Kubos keep their copies until then', isOurs: true },
  manual_pin_peers: {
    description: 'with `manual`: the CID is not pinned, but the Kubos of these peers have a manual pin of it',
    isOurs: true
  }
})

const copyProgressJson = object<CopyProgress>({
  peer: field('peer', peerId),
  peerName: field('peername', text),
  status: field('status', status),
  error: field('error', text),
  progress: omitNull('progress', fetchProgressJson)
})

/** A line of `GET /pins/{cid}/progress`, which ipfs-cluster does not have. */
export const pinProgressJson = object<PinProgress>({
  nodes: field('nodes', count),
  bytes: field('bytes', nullable(count)),
  pinned: field('pinned', count),
  wanted: field('wanted', count),
  done: field('done', flag),
  hasMajority: optional('majority', flag),
  copies: optional('copies', list(copyProgressJson))
})
component(pinProgressJson, 'PinProgress', 'How far a pin is, over all its holders.', {
  nodes: 'blocks fetched by the holder that is furthest along',
  pinned: 'complete copies',
  wanted: 'copies for which the call waits',
  majority: 'a majority has a pin that is on every peer, so the others are awaited only for a few more seconds',
  copies: 'status and progress of each holder'
})

export const resolvedJson = onlyField('cid', cid)

export function pinToJson(pin: Pin) {
  const author = authorOf(pin)
  return {
    replication_factor_min: pin.replicationMin,
    replication_factor_max: pin.replicationMax,
    name: pin.name,
    mode: pin.mode,
    shard_size: pin.shardSize,
    // Preferred peers are used once, when the holders are chosen, and are not stored.
    user_allocations: null,
    expire_at: formatTime(pin.expireAt),
    metadata: sortedOrNull(withChosenPeers(withAuthor(pin.metadata, ''), [])),
    pin_update: pin.pinUpdate,
    origins: pin.origins,
    cid: pin.cid,
    type: pin.type,
    allocations: pin.allocations,
    max_depth: pin.maxDepth,
    reference: pin.reference,
    timestamp: timeOrZero.write(pin.timestamp),
    ...(pin.version !== 0 && { version: pin.version }),
    ...(author !== '' && { created_by: author }),
    ...(pin.matched !== undefined && { matched: pin.matched }),
    ...(pin.requestsLeft !== undefined && { requests_left: pin.requestsLeft })
  }
}

/** A pin in an export: without its version, which is valid only in one cluster, and with the mark of a pin that was placed by hand. */
export function exportedPinToJson(pin: Pin) {
  const json = pinToJson({ ...pin, version: 0 })
  return isPlacedByHand(pin) ? { ...json, metadata: { ...json.metadata, ...placedMarkOf(pin) } } : json
}

/**
 * Accepts exports with missing fields: the default type is a plain pin, and the default depth follows from the mode. If mode and depth
 * contradict each other, the depth wins, because ipfs-cluster answers a new direct pin with "direct" and -1 and pins it recursively.
 * @throws ClusterError `invalid`
 */
export function pinFromJson(value: unknown): Pin {
  const from = objectOf(value, 'pin')
  const author = text.read(from.created_by, 'created_by')
  const defaultDepth = pinMode.read(from.mode, 'mode') === 'direct' ? 0 : -1
  const maxDepth = integer.read(from.max_depth ?? defaultDepth, 'max_depth')
  if (maxDepth === 0 && from.mode === 'recursive') throw invalid('the field "mode" is recursive, but "max_depth" is 0, which is direct')
  const replicationMin = integer.read(from.replication_factor_min, 'replication_factor_min')
  const replicationMax = integer.read(from.replication_factor_max, 'replication_factor_max')
  if ((replicationMin === 0) !== (replicationMax === 0)) requireFactors(from)
  return {
    cid: cid.read(from.cid, 'cid'),
    type: pinType.read(from.type, 'type'),
    name: storedText.read(from.name, 'name'),
    mode: maxDepth === 0 ? 'direct' : 'recursive',
    replicationMin,
    replicationMax,
    allocations: peerIds.read(from.allocations, 'allocations'),
    expireAt: timeOrNever.read(from.expire_at, 'expire_at'),
    metadata: textMap.read(from.metadata, 'metadata'),
    pinUpdate: nullableCid.read(from.pin_update, 'pin_update'),
    origins: multiaddrs.read(from.origins, 'origins'),
    maxDepth,
    reference: nullableCid.read(from.reference, 'reference'),
    shardSize: integer.read(from.shard_size, 'shard_size'),
    timestamp: timeOrZero.read(from.timestamp, 'timestamp'),
    version: integer.read(from.version, 'version'),
    ...(author !== '' && { createdBy: author }),
    ...(from.matched != null && { matched: texts.read(from.matched, 'matched') }),
    ...(from.requests_left != null && { requestsLeft: count.read(from.requests_left, 'requests_left') })
  }
}

export function pinStatusToJson(status: PinStatus): Json {
  return {
    cid: status.cid,
    name: status.name,
    allocations: status.allocations,
    origins: status.origins,
    created: timeOrZero.write(status.created),
    metadata: sortedOrNull(withChosenPeers(withAuthor(status.metadata, ''), [])),
    peer_map: Object.fromEntries([...status.peers].map(([peer, one]) => [peer, peerStatusToJson(one)])),
    ...(status.heldUntil !== undefined && { held_until: timeOrZero.write(status.heldUntil) }),
    ...(status.manualPinPeers !== undefined && { manual_pin_peers: status.manualPinPeers })
  }
}

export function peerStatusToJson(one: PeerStatus): Json {
  return {
    peername: one.peerName,
    ...(one.ipfsId && { ipfs_peer_id: one.ipfsId }),
    ...(one.ipfsAddresses.length > 0 && { ipfs_peer_addresses: one.ipfsAddresses }),
    status: one.status,
    timestamp: timeOrZero.write(one.timestamp),
    error: one.error,
    attempt_count: one.attemptCount,
    priority_pin: one.priorityPin,
    ...(one.nextAttempt !== undefined && { next_attempt: timeOrZero.write(one.nextAttempt) }),
    ...(one.progress && { progress: fetchProgressJson.write(one.progress) })
  }
}

/** Refuses one replication factor without the other, because the default for the missing one would mostly contradict it. */
function requireFactors(from: Json): void {
  for (const key of ['replication_factor_min', 'replication_factor_max']) {
    if (from[key] === undefined || from[key] === null)
      throw invalid(`the field "${key}" is missing: give both factors, or none for those of the configuration`)
  }
}

/** Metadata sorted by key; `null` if it is empty, as ipfs-cluster answers for stored pins. */
function sortedOrNull(map: Readonly<Record<string, string>>): Readonly<Record<string, string>> | null {
  let last: string | undefined
  for (const key in map) {
    if (last !== undefined && key < last) return Object.fromEntries(Object.entries(map).sort(([a], [b]) => (a < b ? -1 : 1)))
    last = key
  }
  return last === undefined ? null : map
}
