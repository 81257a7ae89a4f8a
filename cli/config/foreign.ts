/**
 * Keys of ipfs-cluster that flotilla does not have: those that are ignored, and those that are refused; and values that ipfs-cluster treats
 * as missing.
 */
import { tryParse } from '../../src/errors.ts'
import { parseDuration } from '../../src/text/codec.ts'

interface Unused {
  readonly because: string
  /** Values that `init` of the versions of ipfs-cluster writes. `null`: no value needs a warning. */
  readonly generated: readonly unknown[] | null
}

const unused = (because: string, ...generated: readonly unknown[]): Unused => ({ because, generated })
const unusedSilently = (because: string): Unused => ({ because, generated: null })

const directReports = 'peers report to each other directly'
const heartbeats = 'a silent connection is noticed by its heartbeats'
const kuboDecides = 'a call through the IPFS proxy may take as long as Kubo needs'
const asTheyCome = 'the headers of Kubo are passed on as they come'
const byRaft = 'the peers agree by Raft'

/** Keys and sections of ipfs-cluster that have no meaning here, with the reason. Their content is not checked. */
export const unusedKeys: Readonly<Record<string, Unused>> = {
  'cluster.no_announce_multiaddress': unused('announce_multiaddress names what is announced', []),
  'cluster.enable_relay_hop': unused('peers connect to each other directly', true),
  'cluster.connection_manager': unused('a peer keeps one connection to each member', {
    high_water: 400,
    low_water: 100,
    grace_period: '2m0s'
  }),
  'cluster.resource_manager': unused('streams and frames have fixed bounds', {
    enabled: true,
    memory_limit_bytes: 0,
    file_descriptors_limit: 0
  }),
  'cluster.pubsub': unused(directReports, {
    seen_messages_ttl: '30m0s',
    heartbeat_interval: '10s',
    d_factor: 4,
    history_gossip: 2,
    history_length: 6,
    flood_publish: false
  }),
  'cluster.peer_watch_interval': unused('changes of the members are noticed at once', '5s'),
  'cluster.pin_only_on_trusted_peers': unused('every member is trusted', false),
  'cluster.pin_only_on_untrusted_peers': unused('every member is trusted', false),
  'cluster.peerstore_file': unused('addresses are stored in the state of the cluster', 'peerstore'),
  'cluster.id': unusedSilently('identity.json has the identity; if there is none, it is made of this key and private_key'),
  'cluster.private_key': unusedSilently('identity.json has the identity; if there is none, it is made of this key and id'),
  'cluster.peers': unused('members are stored in the state of the cluster', []),
  'cluster.replication_factor': unused('replication_factor_min and replication_factor_max replace it', -1),
  'cluster.ipfs_sync_interval': unused('pin_recover_interval sets how often pins are compared with Kubo', '2m10s'),
  'consensus.crdt.cluster_name': unused(byRaft, 'ipfs-cluster'),
  'consensus.crdt.batching': unused(byRaft, { max_batch_size: 0, max_batch_age: '0s', max_queue_size: 50_000 }),
  'consensus.crdt.repair_interval': unused(byRaft, '1h0m0s'),
  'consensus.crdt.rebroadcast_interval': unused(byRaft, '1m0s'),
  'consensus.crdt.peerset_metric': unused(byRaft, 'ping'),
  'consensus.crdt.datastore_namespace': unused(byRaft, '/c'),
  'consensus.raft.wait_for_leader_timeout': unused('flotilla.propose_timeout limits the wait', '15s'),
  'consensus.raft.network_timeout': unused(heartbeats, '10s'),
  'consensus.raft.commit_retries': unused('a proposal is sent again until flotilla.propose_timeout, and counts once', 1, 0),
  'consensus.raft.commit_retry_delay': unused('a proposal is sent again as soon as there is a leader', '200ms'),
  'consensus.raft.backups_rotate': unused('no backup folders are made', 6),
  'consensus.raft.election_timeout': unused('heartbeat_timeout replaces it', '1s'),
  'consensus.raft.commit_timeout': unused('commits are sent with the next message', '50ms'),
  'consensus.raft.max_append_entries': unused('batches are limited by their size in bytes', 64),
  'consensus.raft.snapshot_interval': unused('the state is on disk at every moment', '2m0s'),
  'consensus.raft.snapshot_threshold': unused('the state is on disk at every moment', 8_192),
  'consensus.raft.leader_lease_timeout': unused('a leader asks its followers', '500ms'),
  'consensus.raft.data_folder': unused('the data is in the folder of the peer'),
  'consensus.raft.datastore_namespace': unused('the store has one user', '/r'),
  ...Object.fromEntries(
    ['restapi', 'pinsvcapi'].flatMap(api => [
      [
        `api.${api}.libp2p_listen_multiaddress`,
        unused(api === 'restapi' ? 'HTTP over libp2p is served at cluster.listen_multiaddress' : 'the API is served over HTTP only', [])
      ],
      [`api.${api}.id`, unused('the API is served over HTTP only')],
      [`api.${api}.private_key`, unused('the API is served over HTTP only')],
      [`api.${api}.http_log_file`, unused('requests are in the log of the peer')]
    ])
  ),
  'api.restapi.listen_multiaddress': unused('api.restapi.http_listen_multiaddress has taken its place', '/ip4/127.0.0.1/tcp/9094'),
  'ipfs_connector.ipfshttp.proxy_listen_multiaddress': unused(
    'api.ipfsproxy.listen_multiaddress has taken its place, and opens the IPFS proxy'
  ),
  'api.ipfsproxy.log_file': unused('requests are in the log of the peer'),
  'api.ipfsproxy.extract_headers_extra': unused(asTheyCome, []),
  'api.ipfsproxy.extract_headers_path': unused(asTheyCome, '/api/v0/version'),
  'api.ipfsproxy.extract_headers_ttl': unused(asTheyCome, '5m0s'),
  'ipfs_connector.ipfshttp.connect_swarms_delay': unused('the Kubos of all members are connected at once', '30s'),
  'ipfs_connector.ipfshttp.repogc_timeout': unused('garbage collection ends if its caller disconnects', '24h0m0s'),
  'ipfs_connector.ipfshttp.informer_trigger_interval': unused('free space is read at intervals', 0),
  'ipfs_connector.ipfshttp.pin_method': unused('Kubo fetches what it pins', 'refs', 'pin'),
  'ipfs_connector.ipfshttp.proxy_read_timeout': unused(kuboDecides, '0s', '10m0s'),
  'ipfs_connector.ipfshttp.proxy_read_header_timeout': unused(kuboDecides, '5s'),
  'ipfs_connector.ipfshttp.proxy_write_timeout': unused(kuboDecides, '0s', '10m0s'),
  'ipfs_connector.ipfshttp.proxy_idle_timeout': unused(kuboDecides, '1m0s'),
  'pin_tracker.maptracker': unused(
    'pin_tracker.stateless replaces it',
    ...[4_096, 50_000, 1_000_000].map(size => ({
      max_pin_queue_size: size,
      concurrent_pins: 10,
      pinning_timeout: '1h0m0s',
      unpinning_timeout: '5m0s'
    }))
  ),
  'pin_tracker.stateless.max_pin_queue_size': unused('waiting pins are on disk, not in a queue in memory', 50_000, 1_000_000),
  'monitor.monbasic': unused(heartbeats, { check_interval: '15s', failure_threshold: 3 }),
  'monitor.pubsubmon.failure_threshold': unused(heartbeats, 3),
  'informer.numpin': unused('pins are placed by free space', { metric_ttl: '10s' }),
  'flotilla.strict_pinning': unusedSilently('a key of earlier releases of flotilla; what would pin on one Kubo only is always refused'),
  state: unusedSilently('ipfs-cluster does not use it either'),
  datastore: unusedSilently('flotilla.store chooses the engine')
}

/** Former defaults of ipfs-cluster, for keys that are checked but have no effect. */
const formerDefaults: Readonly<Record<string, readonly unknown[]>> = {
  'api.restapi.write_timeout': ['1m0s'],
  'observations.metrics.reporting_interval': ['2s']
}

/** Keys for which ipfs-cluster reads 0 or an empty text as the default. */
const unsetValues: Readonly<Record<string, unknown>> = {
  'cluster.peername': '',
  'cluster.replication_factor_min': 0,
  'cluster.replication_factor_max': 0,
  'consensus.raft.trailing_logs': 0,
  'api.restapi.max_header_bytes': 0,
  'api.pinsvcapi.max_header_bytes': 0,
  'api.ipfsproxy.max_header_bytes': 0,
  'pin_tracker.stateless.concurrent_pins': 0,
  'pin_tracker.stateless.priority_pin_max_retries': 0
}

/** Whether ipfs-cluster treats this value as missing, in the file or in a variable. */
export function isUnsetAt(path: string, value: unknown): boolean {
  return path in unsetValues && String(value).trim() === String(unsetValues[path])
}

/** Whether a key without effect has a value other than a generated default, so that a warning is useful. */
export function isCustomised(path: string, value: unknown, ownDefault?: unknown): boolean {
  const known = unusedKeys[path]
  if (known?.generated === null || isSame(value, undefined)) return false
  const generated = [...(known?.generated ?? [ownDefault]), ...(formerDefaults[path] ?? [])]
  return !generated.some(other => isSame(value, other))
}

/** Compares durations by their length, and ignores missing fields. */
function isSame(value: unknown, generated: unknown): boolean {
  if (value === null || value === '' || value === generated) return true
  if (Array.isArray(value)) {
    const others = Array.isArray(generated) ? generated : generated === undefined ? [] : [generated]
    return value.length === others.length && value.every((item, index) => item === others[index])
  }
  if (typeof value === 'object' && value !== null) {
    const others = (generated ?? {}) as Readonly<Record<string, unknown>>
    return Object.entries(value).every(([name, item]) => isSame(item, others[name]))
  }
  const msOf = (text: string) => tryParse(() => parseDuration(text))
  return typeof value === 'string' && typeof generated === 'string' && msOf(value) !== undefined && msOf(value) === msOf(generated)
}

export interface Refusal {
  readonly because: string
  /** Whether the value works here, because it does not switch anything on. */
  isHarmless(value: unknown): boolean
}

const isUnset = (value: unknown) => value === '' || value === null
/** Accepts values of the file and texts of variables. */
const isOff = (value: unknown) => isUnset(value) || value === false || /^(0|f|false)$/i.test(String(value))
const isEmpty = (value: unknown) => isUnset(value) || (Array.isArray(value) && value.length === 0)
const isForAll = (value: unknown) => (Array.isArray(value) ? value : String(value).split(',')).includes('*')

/**
 * Keys of ipfs-cluster that protect something, or that name another configuration. A peer refuses to start with them, because users would
 * rely on something that does not happen. The variables of these keys are refused too.
 */
export const refused: Readonly<Record<string, Refusal>> = {
  source: { because: 'a configuration is not fetched from elsewhere: store the file itself', isHarmless: isUnset },
  'cluster.follower_mode': { because: 'every member may write', isHarmless: isOff },
  'cluster.bootstrap': {
    because:
      'a peer that reaches no other would found a cluster of its own: remove the key, and name a member by "flotilla daemon --bootstrap"',
    isHarmless: isEmpty
  },
  'consensus.crdt.trusted_peers': {
    because: 'every peer with cluster.secret is trusted here: give the secret to those peers alone, and remove the key',
    isHarmless: isForAll
  },
  'ipfs_connector.ipfshttp.unpin_disable': { because: 'an unpin removes the pin from Kubo', isHarmless: isOff }
}
