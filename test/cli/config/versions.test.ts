/** `service.json` as `init` of ipfs-cluster has written it since version 0.4: it loads, and the warning says what its owner has to know. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseConfig } from '../../../cli/config/parse.ts'

type Section = Readonly<Record<string, unknown>>

const raft = {
  init_peerset: [],
  wait_for_leader_timeout: '15s',
  network_timeout: '10s',
  commit_retries: 1,
  commit_retry_delay: '200ms',
  backups_rotate: 6,
  heartbeat_timeout: '1s',
  election_timeout: '1s',
  commit_timeout: '50ms',
  max_append_entries: 64,
  trailing_logs: 10_240,
  snapshot_interval: '2m0s',
  snapshot_threshold: 8_192,
  leader_lease_timeout: '500ms'
}
const cors = {
  headers: {},
  cors_allowed_origins: ['*'],
  cors_allowed_methods: ['GET'],
  cors_allowed_headers: [],
  cors_exposed_headers: ['Content-Type', 'X-Stream-Output', 'X-Chunked-Output', 'X-Content-Length'],
  cors_allow_credentials: true,
  cors_max_age: '0s'
}
const rest = {
  http_listen_multiaddress: '/ip4/127.0.0.1/tcp/9094',
  read_timeout: '0s',
  read_header_timeout: '5s',
  write_timeout: '0s',
  idle_timeout: '2m0s',
  basic_auth_credentials: null
}
const proxy = {
  listen_multiaddress: '/ip4/127.0.0.1/tcp/9095',
  node_multiaddress: '/ip4/127.0.0.1/tcp/5001',
  read_timeout: '0s',
  read_header_timeout: '5s',
  write_timeout: '0s',
  idle_timeout: '1m0s'
}
const connector = { node_multiaddress: '/ip4/127.0.0.1/tcp/5001', connect_swarms_delay: '30s', ipfs_request_timeout: '5m0s' }
const disk = { metric_ttl: '30s', metric_type: 'freespace' }
const tracing = {
  enable_tracing: false,
  jaeger_agent_endpoint: '/ip4/0.0.0.0/udp/6831',
  sampling_prob: 0.3,
  service_name: 'cluster-daemon'
}
const common = {
  peername: 'go-peer',
  secret: '0123456789abcdef'.repeat(4),
  leave_on_shutdown: false,
  listen_multiaddress: '/ip4/0.0.0.0/tcp/9096',
  replication_factor_min: -1,
  replication_factor_max: -1,
  monitor_ping_interval: '15s',
  peer_watch_interval: '5s'
}
const manager = { high_water: 400, low_water: 100, grace_period: '2m0s' }
const repins = { disable_repinning: false }

/** What changed from one series to the next. */
const versions: readonly (readonly [version: string, file: Section, named: readonly string[]])[] = [
  [
    '0.4',
    {
      cluster: { ...common, ...repins, id: 'QmA', private_key: 'CAAS', state_sync_interval: '1m0s', ipfs_sync_interval: '2m10s' },
      consensus: { raft },
      api: { restapi: { ...rest, read_timeout: '30s', write_timeout: '1m0s' } },
      ipfs_connector: {
        ipfshttp: {
          ...connector,
          proxy_listen_multiaddress: '/ip4/127.0.0.1/tcp/9095',
          proxy_read_timeout: '10m0s',
          proxy_read_header_timeout: '5s',
          proxy_write_timeout: '10m0s',
          proxy_idle_timeout: '1m0s',
          pin_method: 'refs',
          pin_timeout: '24h0m0s',
          unpin_timeout: '3h0m0s'
        }
      },
      pin_tracker: { maptracker: { max_pin_queue_size: 4_096, concurrent_pins: 10 } },
      monitor: { monbasic: { check_interval: '15s' }, pubsubmon: { check_interval: '15s' } },
      informer: { disk, numpin: { metric_ttl: '10s' } }
    },
    ['ipfs_connector.ipfshttp.proxy_listen_multiaddress']
  ],
  [
    '0.8',
    {
      cluster: { ...common, ...repins, id: 'QmA', private_key: 'CAAS', state_sync_interval: '10m0s', ipfs_sync_interval: '2m10s' },
      consensus: { raft },
      api: { ipfsproxy: proxy, restapi: { ...rest, ...cors } },
      ipfs_connector: { ipfshttp: { ...connector, pin_method: 'refs', pin_timeout: '24h0m0s', unpin_timeout: '3h0m0s' } },
      pin_tracker: {
        maptracker: { max_pin_queue_size: 50_000, concurrent_pins: 10 },
        stateless: { max_pin_queue_size: 50_000, concurrent_pins: 10 }
      },
      monitor: { monbasic: { check_interval: '15s' }, pubsubmon: { check_interval: '15s' } },
      informer: { disk, numpin: { metric_ttl: '10s' } }
    },
    []
  ],
  [
    '0.11',
    {
      cluster: {
        ...common,
        ...repins,
        connection_manager: manager,
        state_sync_interval: '10m0s',
        ipfs_sync_interval: '2m10s',
        pin_recover_interval: '1h0m0s',
        mdns_interval: '10s'
      },
      consensus: { crdt: { cluster_name: 'ipfs-cluster', trusted_peers: ['*'] } },
      api: { ipfsproxy: { ...proxy, max_header_bytes: 4_096 }, restapi: { ...rest, ...cors, max_header_bytes: 4_096, http_log_file: '' } },
      ipfs_connector: { ipfshttp: { ...connector, pin_timeout: '24h0m0s', unpin_timeout: '3h0m0s' } },
      pin_tracker: { maptracker: { concurrent_pins: 10 }, stateless: { max_pin_queue_size: 50_000, concurrent_pins: 10 } },
      monitor: { pubsubmon: { check_interval: '15s', failure_threshold: 3 } },
      informer: { disk, numpin: { metric_ttl: '10s' } },
      observations: {
        metrics: { enable_stats: false, prometheus_endpoint: '/ip4/0.0.0.0/tcp/8888', reporting_interval: '2s' },
        tracing
      },
      datastore: { badger: { badger_options: { dir: '', value_dir: '', sync_writes: true, table_loading_mode: 0, truncate: false } } }
    },
    []
  ],
  [
    '1.0',
    {
      cluster: {
        ...common,
        listen_multiaddress: ['/ip4/0.0.0.0/tcp/9096', '/ip4/0.0.0.0/udp/9096/quic'],
        enable_relay_hop: true,
        connection_manager: manager,
        dial_peer_timeout: '3s',
        state_sync_interval: '5m0s',
        pin_recover_interval: '12m0s',
        mdns_interval: '10s',
        pin_only_on_trusted_peers: false,
        disable_repinning: true,
        peer_addresses: []
      },
      consensus: {
        crdt: {
          cluster_name: 'ipfs-cluster',
          trusted_peers: ['*'],
          batching: { max_batch_size: 0, max_batch_age: '0s' },
          repair_interval: '1h0m0s'
        }
      },
      api: {
        ipfsproxy: { ...proxy, log_file: '', max_header_bytes: 4_096 },
        pinsvcapi: {
          ...rest,
          ...cors,
          http_listen_multiaddress: '/ip4/127.0.0.1/tcp/9097',
          max_header_bytes: 4_096,
          http_log_file: ''
        },
        restapi: { ...rest, ...cors, max_header_bytes: 4_096, http_log_file: '' }
      },
      ipfs_connector: {
        ipfshttp: {
          ...connector,
          pin_timeout: '2m0s',
          unpin_timeout: '3h0m0s',
          repogc_timeout: '24h0m0s',
          informer_trigger_interval: 0
        }
      },
      pin_tracker: { stateless: { concurrent_pins: 10, priority_pin_max_age: '24h0m0s', priority_pin_max_retries: 5 } },
      monitor: { pubsubmon: { check_interval: '15s' } },
      allocator: { balanced: { allocate_by: ['tag:group', 'freespace'] } },
      informer: {
        disk,
        pinqueue: { metric_ttl: '30s', weight_bucket_size: 100_000 },
        tags: { metric_ttl: '30s', tags: { group: 'default' } }
      },
      observations: {
        metrics: { enable_stats: false, prometheus_endpoint: '/ip4/127.0.0.1/tcp/8888', reporting_interval: '2s' },
        tracing
      },
      datastore: { pebble: { pebble_options: { cache_size_bytes: 1_073_741_824, bytes_per_sync: 1_048_576, disable_wal: false } } }
    },
    []
  ]
]

for (const [version, file, named] of versions) {
  test(`the file of ipfs-cluster ${version} loads, and the warning names no key that nobody has chosen`, () => {
    const { config, ignored } = parseConfig(JSON.stringify(file), { file: 'service.json', variables: {} })
    assert.equal(config.cluster.peername, 'go-peer')
    assert.deepEqual(config.api.restapi?.httpListenMultiaddress, ['/ip4/127.0.0.1/tcp/9094'])
    assert.equal(config.api.ipfsproxy === null, version === '0.4')
    assert.deepEqual(ignored, named)
  })
}
