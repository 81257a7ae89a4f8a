/**
 * The configuration, with one row for each key. Keys, defaults and variables are those of ipfs-cluster 1.1.6; keys that only flotilla has
 * are in the section `flotilla`. The reference page is printed from these rows.
 *
 * @see https://ipfscluster.io/documentation/reference/configuration/
 */
import { hostname } from 'node:os'
import { isLocalOnly } from '../../src/text/address.ts'
import type { Multiaddr } from '../../src/types.ts'
import {
  accessRules,
  addressesOfPeers,
  authorization,
  choice,
  credentials,
  decimal,
  duration,
  endpoints,
  flag,
  headerNames,
  headers,
  hostNames,
  httpAddress,
  httpAddresses,
  integer,
  methods,
  networks,
  origins,
  orWord,
  password,
  peerAddresses,
  peerIds,
  placements,
  publicOrigin,
  secret,
  text,
  textMap,
  texts,
  webhook
} from './kinds.ts'
import { type ConfigKey, configKeysIn, inert, keySection, type Row, row } from './rows.ts'

/** The numbers from which `auto` starts. In a file of format 1, these numbers themselves mean `auto`. */
export const autoBases = { repinPinsAtOnce: 20, pinRecoverIntervalMs: 720_000 } as const

/** Most clusters do not need these keys. */
const rare = { isTemporary: true } as const

/** Rules for several keys together are in `parse.ts`. */
export const rows = {
  cluster: keySection('cluster', {
    peername: row('peername', text, hostname(), 'Name of this peer in lists and messages.', { shownDefault: 'the name of the host' }),
    secret: row('secret', secret, null, 'Secret that all peers share. "flotilla init" creates one.'),
    leaveOnShutdown: row('leave_on_shutdown', flag, false, 'Leave the cluster when the peer stops.'),
    listenMultiaddress: row('listen_multiaddress', peerAddresses, ['/ip4/0.0.0.0/tcp/9096' as Multiaddr], 'TCP addresses for other peers.'),
    announceMultiaddress: row('announce_multiaddress', peerAddresses, [], 'Addresses to announce instead of the listen addresses.'),
    peerAddresses: row(
      'peer_addresses',
      addressesOfPeers,
      [],
      'Addresses of other peers, for joining or founding a cluster, and for finding members that have moved.'
    ),
    mdnsIntervalMs: row('mdns_interval', duration(), 10_000, 'How often the peer announces itself by multicast DNS; 0s turns that off.'),
    dialPeerTimeoutMs: inert('dial_peer_timeout', duration({ leastMs: 1 }), 3_000, 'Time limit for connecting to a peer.'),
    stateSyncIntervalMs: row('state_sync_interval', duration({ leastMs: 1_000 }), 300_000, 'How often expired pins are removed.'),
    pinRecoverIntervalMs: row(
      'pin_recover_interval',
      orWord(duration({ leastMs: 1_000 }), 'auto'),
      'auto',
      'How often the pins are compared with those in Kubo. auto is 12 minutes, and longer above 100,000 pins.',
      // ipfs-cluster would refuse the word, and the file should still work after a move back to it.
      rare
    ),
    replicationFactorMin: row(
      'replication_factor_min',
      integer({ least: -1 }),
      -1,
      'Minimum number of copies of a pin; -1 means every peer.'
    ),
    replicationFactorMax: row(
      'replication_factor_max',
      integer({ least: -1 }),
      -1,
      'Maximum number of copies of a pin; -1 means every peer.'
    ),
    disableRepinning: row(
      'disable_repinning',
      flag,
      false,
      'Do not replace lost copies, or add copies up to the maximum. In a file of ipfs-cluster it has no effect: use "flotilla config set".'
    ),
    monitorPingIntervalMs: row('monitor_ping_interval', duration({ leastMs: 100 }), 15_000, 'Longest time between two health reports.')
  }),
  consensus: {
    raft: keySection('consensus.raft', {
      initPeerset: row('init_peerset', peerIds, [], 'Ids of the peers that found the cluster together; the same list on each of them.'),
      heartbeatTimeoutMs: row(
        'heartbeat_timeout',
        duration({ leastMs: 100 }),
        1_000,
        'Silence of the leader after which an election begins. Use the same value on every peer.'
      ),
      trailingLogs: row('trailing_logs', integer({ least: 1 }), 10_240, 'Log entries that are kept for peers that lag behind.')
    }),
    etcd: keySection('consensus.etcd', {
      endpoints: row('endpoints', endpoints, [], 'URLs of the members of etcd. With them, etcd replaces Raft.', rare),
      prefix: row('prefix', text, 'flotilla/', 'Key prefix of this cluster in etcd.', rare),
      caFile: row('ca_file', text, '', 'PEM file of the certificate authority.', rare),
      certFile: row('cert_file', text, '', 'PEM file of the client certificate.', rare),
      keyFile: row('key_file', text, '', 'PEM file of the key of that certificate.', rare),
      user: row('user', text, '', 'User of etcd.', rare),
      password: row('password', password, null, 'Password of that user.', rare),
      leaseMs: row('lease', duration({ leastMs: 2_000 }), 10_000, 'Silence of the leader after which another peer leads.', rare)
    })
  },
  api: {
    restapi: keySection('api.restapi', {
      ...httpServer('/ip4/127.0.0.1/tcp/9094' as Multiaddr),
      writeTimeoutMs: inert('write_timeout', duration(), 0, 'Time limit for writing an answer; 0s means none.')
    }),
    ipfsproxy: keySection('api.ipfsproxy', {
      listenMultiaddress: row(
        'listen_multiaddress',
        httpAddresses,
        ['/ip4/127.0.0.1/tcp/9095' as Multiaddr],
        'Addresses of the IPFS proxy.'
      ),
      nodeMultiaddress: row(
        'node_multiaddress',
        httpAddress,
        '/ip4/127.0.0.1/tcp/5001' as Multiaddr,
        'RPC address of the Kubo behind the IPFS proxy.',
        { shownDefault: 'that of `ipfs_connector.ipfshttp`', inherits: 'ipfs_connector.ipfshttp.node_multiaddress' }
      ),
      nodeHttps: row('node_https', flag, false, 'Connect to that Kubo over HTTPS.'),
      readTimeoutMs: inert('read_timeout', duration(), 0, 'Time limit for reading a request; 0s means none.'),
      readHeaderTimeoutMs: inert('read_header_timeout', duration(), 5_000, 'Time limit for reading the headers of a request.'),
      writeTimeoutMs: inert('write_timeout', duration(), 0, 'Time limit for writing an answer; 0s means none.'),
      idleTimeoutMs: inert('idle_timeout', duration(), 60_000, 'An idle connection is closed after this time.'),
      maxHeaderBytes: inert(
        'max_header_bytes',
        integer({ least: 4_096 }),
        4_096,
        'Largest total size of path, query and headers of a request.'
      )
    }),
    gateway: keySection('api.gateway', {
      httpListenMultiaddress: row(
        'http_listen_multiaddress',
        httpAddresses,
        ['/ip4/127.0.0.1/tcp/9098' as Multiaddr],
        'Addresses of the gateway. It is open only if the file has this section, or a container has one of its variables.'
      ),
      nodeMultiaddress: row(
        'node_multiaddress',
        httpAddresses,
        ['/ip4/127.0.0.1/tcp/8080' as Multiaddr],
        'Addresses.Gateway of Kubo. Further addresses are fallbacks.'
      ),
      pinnedOnly: row(
        'pinned_only',
        orWord(flag, 'auto'),
        'auto',
        'Serve only pinned content. auto is true for a gateway without passwords that listens beyond loopback or has a public_url.',
        rare
      ),
      cacheBytes: row('cache_bytes', integer({ least: 0 }), 64 << 20, 'Memory for caching small files; 0 turns the cache off.', rare),
      publicUrl: row('public_url', publicOrigin, '', 'URL of this gateway for its clients, such as https://ipfs.example.net.'),
      routerListsKubos: row(
        'router_lists_kubos',
        flag,
        false,
        'The router also names the Kubos that hold a CID. They give out every block, pinned or not.'
      ),
      trustedProxies: row('trusted_proxies', networks, ['loopback'], 'Reverse proxies whose `X-Forwarded-For` names the client.'),
      unlimitedClients: row('unlimited_clients', networks, ['loopback', 'private'], 'Clients to which the next two limits do not apply.'),
      clientRequestsMax: row(
        'client_requests_max',
        integer({ least: 0 }),
        128,
        'Concurrent requests of one IPv4 address or IPv6 /64; 0 means no limit.'
      ),
      clientRequestsPerSecond: row('client_requests_per_second', integer({ least: 0 }), 500, 'Rate of such a client; 0 means no limit.'),
      sslCertFile: row('ssl_cert_file', text, '', 'Certificate for HTTPS, as in `api.restapi`.'),
      sslKeyFile: row('ssl_key_file', text, '', 'Private key of the certificate.'),
      basicAuthCredentials: row(
        'basic_auth_credentials',
        credentials,
        null,
        'Users with their passwords; null allows calls without a login.'
      )
    }),
    pinsvcapi: keySection('api.pinsvcapi', {
      ...httpServer('/ip4/127.0.0.1/tcp/9097' as Multiaddr),
      writeTimeoutMs: inert('write_timeout', duration(), 0, 'Time limit for writing an answer; 0s means none.')
    })
  },
  ipfsConnector: {
    ipfshttp: keySection('ipfs_connector.ipfshttp', {
      nodeMultiaddress: row(
        'node_multiaddress',
        httpAddress,
        '/ip4/127.0.0.1/tcp/5001' as Multiaddr,
        'RPC address of the Kubo in which this peer pins.'
      ),
      ipfsRequestTimeoutMs: row('ipfs_request_timeout', duration({ leastMs: 1_000 }), 300_000, 'Time limit for short calls to Kubo.'),
      pinTimeoutMs: row(
        'pin_timeout',
        duration({ leastMs: 1_000 }),
        120_000,
        'A pin that fetches nothing for this time fails, and is tried again later.'
      ),
      unpinTimeoutMs: row('unpin_timeout', duration({ leastMs: 1_000 }), 10_800_000, 'Time limit for unpinning in Kubo.')
    })
  },
  pinTracker: {
    stateless: keySection('pin_tracker.stateless', {
      concurrentPins: row('concurrent_pins', integer({ least: 1, most: 1_000 }), 10, 'Pins that Kubo fetches at the same time.'),
      priorityPinMaxAgeMs: row('priority_pin_max_age', duration(), 86_400_000, 'Pins younger than this are fetched first.'),
      priorityPinMaxRetries: row(
        'priority_pin_max_retries',
        integer({ least: 0 }),
        5,
        'After this number of failures, a pin is no longer fetched first.'
      )
    })
  },
  monitor: {
    pubsubmon: keySection('monitor.pubsubmon', {
      checkIntervalMs: inert('check_interval', duration({ leastMs: 1 }), 15_000, 'How often peers are checked.')
    })
  },
  allocator: {
    balanced: keySection('allocator.balanced', {
      allocateBy: row(
        'allocate_by',
        placements,
        ['tag:group', 'freespace'],
        'Tags by which copies are spread, such as tag:region, tag:zone. Among equal peers, free space decides.'
      )
    })
  },
  informer: {
    disk: keySection('informer.disk', {
      metricTtlMs: row('metric_ttl', duration({ leastMs: 1_000 }), 30_000, 'How often Kubo is asked for its free space.'),
      metricType: inert('metric_type', choice('freespace', 'reposize'), 'freespace', 'What is measured.')
    }),
    pinqueue: keySection('informer.pinqueue', {
      metricTtlMs: inert('metric_ttl', duration({ leastMs: 1_000 }), 30_000, 'How often the queue is measured.'),
      weightBucketSize: inert('weight_bucket_size', integer({ least: 0 }), 100_000, 'Queue lengths within one bucket count the same.')
    }),
    tags: keySection('informer.tags', {
      metricTtlMs: inert('metric_ttl', duration({ leastMs: 1_000 }), 30_000, 'How often the tags are reported.'),
      tags: row('tags', textMap, { group: 'default' }, 'Tags of this peer, such as {"region": "eu"}.')
    })
  },
  observations: {
    metrics: keySection('observations.metrics', {
      enableStats: row('enable_stats', flag, false, 'Serve metrics for Prometheus.'),
      prometheusEndpoint: row(
        'prometheus_endpoint',
        httpAddress,
        '/ip4/127.0.0.1/tcp/8888' as Multiaddr,
        'Address of the metrics; their path is /metrics.'
      ),
      reportingIntervalMs: inert(
        'reporting_interval',
        duration({ leastMs: 1 }),
        30_000,
        'How often the metrics are calculated; flotilla calculates them for each request.'
      )
    }),
    tracing: keySection('observations.tracing', {
      enableTracing: inert('enable_tracing', flag, false, 'Send traces.'),
      jaegerAgentEndpoint: inert('jaeger_agent_endpoint', text, '/ip4/0.0.0.0/udp/6831', 'Where traces are sent.'),
      samplingProb: inert('sampling_prob', decimal({ least: 0, most: 1 }), 0.3, 'Share of the requests that is traced.'),
      serviceName: inert('service_name', text, 'cluster-daemon', 'Name in the traces.')
    })
  },
  flotilla: keySection('flotilla', {
    store: row(
      'store',
      choice('auto', 'rocksdb', 'leveldb'),
      'auto',
      'Storage engine of a new data folder; auto is RocksDB if it is installed.'
    ),
    admission: row(
      'admission',
      choice('secret', 'invitation'),
      'secret',
      'What a new peer needs to join. After the first invitation, only "flotilla config set" allows the secret alone.'
    ),
    demoteSilentVoters: row(
      'demote_silent_voters',
      flag,
      true,
      'A voter that is unreachable for a minute loses its vote until it is back. Three voters always remain.',
      rare
    ),
    spreadOlderPins: row('spread_older_pins', flag, false, 'Imported pins also move to spread their copies.', rare),
    repinDelayMs: row(
      'repin_delay',
      duration({ leastMs: 1_000 }),
      600_000,
      'Time after which the copies of an unreachable peer are replaced.'
    ),
    unpinDelayMs: row(
      'unpin_delay',
      duration({ leastMs: 0 }),
      0,
      'Time for which the Kubos keep the content of removed and expired pins.',
      rare
    ),
    autoGc: row(
      'auto_gc',
      orWord(flag, 'marked'),
      false,
      'When Kubo is three quarters full, delete the blocks that are neither pinned nor in MFS, also those of other programs. With marked, only if Kubo has Datastore.Spec.flotillaAutoGC set to true.',
      rare
    ),
    autoBalance: row(
      'auto_balance',
      orWord(flag, 'if-new'),
      false,
      'Move copies from full members to emptier ones. With if-new, only in a cluster that was created with this value.',
      rare
    ),
    scrubIntervalMs: row(
      'scrub_interval',
      duration({ leastMs: 1_000, mostMs: 400 * 86_400_000 }),
      86_400_000,
      'How often a peer checks all blocks of its copies.',
      rare
    ),
    massRemovalThreshold: row(
      'mass_removal_threshold',
      integer({ least: -1 }),
      0,
      'Removals by one author within an hour that raise the problem mass-removal. 0 is a tenth of the pins, from 10 to 10,000; -1 turns it off.',
      rare
    ),
    followerIntervalMs: row('follower_interval', duration({ leastMs: 1_000 }), 600_000, 'How often followers choose their pins.'),
    repinPinsAtOnce: row(
      'repin_pins_at_once',
      orWord(integer({ least: 1, most: 1_000 }), 'auto'),
      'auto',
      'Pins that a repair or a drain copies at the same time. auto is at least 20.'
    ),
    repinBytesPerSecond: row(
      'repin_bytes_per_second',
      integer({ least: 0 }),
      0,
      'Average rate limit for that copying, across all peers; 0 means no limit.'
    ),
    proposeTimeoutMs: row(
      'propose_timeout',
      duration({ leastMs: 100 }),
      10_000,
      'A change fails if no majority has stored it within this time.'
    ),
    pinWait: row(
      'pin_wait',
      choice('committed', 'min', 'available', 'all'),
      'min',
      'What a pin at the IPFS proxy waits for: agreement, its minimum of copies, every available holder, or all holders. Uploads wait at least for the minimum.'
    ),
    keepTrying: row('keep_trying', flag, false, 'Keep a new pin if its client at the IPFS proxy leaves before it is complete.'),
    takeOverPins: row('take_over_pins', flag, false, 'An unpin also removes a pin that Kubo had before the cluster pinned the CID.'),
    checkKuboDisk: row(
      'check_kubo_disk',
      flag,
      true,
      'Free disk space limits Kubo, beside `Datastore.StorageMax`. Set false if its blocks are in S3 or on a disk that the peer cannot see, or if it runs with `--repo-dir`.',
      rare
    ),
    pipelineCopies: row('pipeline_copies', flag, true, 'Copy an upload while it arrives, and pass large pins from holder to holder.', rare),
    readFromHolders: row(
      'read_from_holders',
      flag,
      true,
      'A holder answers reads at the IPFS proxy, so that they leave no copy on this peer.'
    ),
    repositorySums: row(
      'repository_sums',
      choice('all', 'local'),
      'all',
      'Whether repo stat and repo gc at the IPFS proxy cover all Kubos, or only one.'
    ),
    doorAccess: row(
      'door_access',
      accessRules,
      null,
      'Secrets and allowed paths for clients of the IPFS proxy, as in API.Authorizations of Kubo: {"app": {"AuthSecret": "bearer:SECRET", "AllowedPaths": ["/api/v0/add"]}}.'
    ),
    kuboAuthorization: row(
      'kubo_authorization',
      authorization,
      null,
      'Secret for a Kubo with API.Authorizations: bearer:… or basic:user:password.'
    ),
    requireToken: row('require_token', flag, false, 'Ports 9094, 9095 and 9097 require a token or a password, also from this machine.'),
    trustedNetworks: row(
      'trusted_networks',
      networks,
      [],
      'Networks whose programs may do everything without a login, unless the port has passwords or tokens are required.',
      rare
    ),
    hostNames: row(
      'host_names',
      hostNames,
      [],
      'Public names under which browsers may use the ports by plain HTTP, such as peer.example.com.'
    ),
    nextSecret: row('next_secret', secret, null, 'Used by "flotilla secret replace".', { isTemporary: true }),
    previousSecret: row('previous_secret', secret, null, 'Used by "flotilla secret replace".', { isTemporary: true }),
    notifyUrl: row('notify_url', webhook, null, 'Webhook that is told when a problem begins and ends. Set it on every peer.'),
    configFormat: row(
      'config_format',
      integer({ least: 1, most: 3 }),
      1,
      'Format of this file; "flotilla init" writes 3. In older formats, the former defaults of repin_pins_at_once, pin_recover_interval and pinned_only mean auto.',
      { inNewFile: 3 }
    ),
    logLevel: row('log_level', choice('debug', 'info', 'warn', 'error', 'silent'), 'info', 'Lowest level that is logged.'),
    closeTimeoutMs: row('close_timeout', duration(), 3_000, 'Time limit for running calls when the peer stops.')
  })
} as const

type Rows = typeof rows
type ValuesOf<R> = R extends Row<infer T> ? T : { readonly [K in keyof R]: ValuesOf<R[K]> }

/**
 * The value of every key: durations in milliseconds, addresses validated. A server is `null`, and stays closed, if the file has a section
 * `api` without it: an operator who removed the unprotected IPFS proxy from `service.json` must not find it open. The gateway is open only
 * if the file has its section, or if a container has one of its variables.
 */
export type Config = Omit<ValuesOf<Rows>, 'api'> & {
  readonly api: { readonly [Server in keyof Rows['api']]: ValuesOf<Rows['api'][Server]> | null }
}

/** The server that stays closed unless the file has its section. New files leave it out. */
export const optInServer = 'gateway' satisfies keyof Config['api']

/** Whether other machines can use the gateway without a password. */
export function isPublicGateway(gateway: Config['api']['gateway']): boolean {
  return gateway?.basicAuthCredentials === null && (gateway.publicUrl !== '' || !gateway.httpListenMultiaddress.every(isLocalOnly))
}

/** The value of `pinned_only`, with `auto` decided. */
export function isPinnedOnly(gateway: Config['api']['gateway']): boolean {
  return gateway?.pinnedOnly === 'auto' ? isPublicGateway(gateway) : gateway?.pinnedOnly === true
}

/** Values to set, in the shape of {@link Config}. Missing keys stay as they are. */
export type ConfigChanges = ChangesOf<Rows>
type ChangesOf<R> = R extends Row<infer T> ? T : { readonly [K in keyof R]?: ChangesOf<R[K]> | undefined }

/** Every row with its path in {@link Config}, in the order above. */
export const configKeys: readonly ConfigKey[] = configKeysIn(rows, [])

/** The REST API and the pinning service have the same keys. */
function httpServer(address: Multiaddr) {
  return {
    httpListenMultiaddress: row('http_listen_multiaddress', httpAddresses, [address], 'Addresses of this API.'),
    readTimeoutMs: row('read_timeout', duration(), 0, 'Time limit for reading a request; 0s means none.'),
    readHeaderTimeoutMs: row('read_header_timeout', duration(), 5_000, 'Time limit for reading the headers of a request.'),
    idleTimeoutMs: row('idle_timeout', duration(), 120_000, 'An idle connection is closed after this time.'),
    maxHeaderBytes: row(
      'max_header_bytes',
      integer({ least: 4_096 }),
      4_096,
      'Largest total size of path, query and headers of a request.'
    ),
    sslCertFile: row('ssl_cert_file', text, '', 'PEM file of the certificate for HTTPS, followed by those of its issuers.'),
    sslKeyFile: row('ssl_key_file', text, '', 'Private key of the certificate.'),
    basicAuthCredentials: row(
      'basic_auth_credentials',
      credentials,
      null,
      'Users with their passwords; null allows calls without a login from this machine.'
    ),
    headers: row('headers', headers, {}, 'Headers that are added to every answer.'),
    corsAllowedOrigins: row(
      'cors_allowed_origins',
      origins,
      [],
      'Origins of web pages that may call this API. With *, any page that sends a token may read.'
    ),
    corsAllowedMethods: row('cors_allowed_methods', methods, ['GET'], 'Methods that these pages may use.'),
    corsAllowedHeaders: row('cors_allowed_headers', texts, [], 'Additional request headers that these pages may send.'),
    corsExposedHeaders: row(
      'cors_exposed_headers',
      headerNames,
      ['Content-Type', 'X-Stream-Output', 'X-Chunked-Output', 'X-Content-Length'],
      'Answer headers that these pages may read.'
    ),
    corsAllowCredentials: row('cors_allow_credentials', flag, true, 'Whether these pages may send passwords.'),
    corsMaxAgeMs: row('cors_max_age', duration(), 0, 'How long a browser may remember the permission.')
  }
}
