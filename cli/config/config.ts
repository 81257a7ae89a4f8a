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
    secret: row(
      'secret',
      secret,
      null,
      'Secret that all peers of a cluster share. A new peer needs it to join. "flotilla init" creates one.'
    ),
    leaveOnShutdown: row(
      'leave_on_shutdown',
      flag,
      false,
      'Leave the cluster when the peer stops, as "flotilla leave" does. If that is refused, the peer stays a member.'
    ),
    listenMultiaddress: row(
      'listen_multiaddress',
      peerAddresses,
      ['/ip4/0.0.0.0/tcp/9096' as Multiaddr],
      'Addresses at which this peer listens for other peers; TCP only.'
    ),
    announceMultiaddress: row('announce_multiaddress', peerAddresses, [], 'Addresses to announce instead of the listen addresses.'),
    peerAddresses: row(
      'peer_addresses',
      addressesOfPeers,
      [],
      'Addresses of other peers, used if the addresses that the cluster knows are out of date. A new peer joins the cluster of these peers. If none of them is in a cluster, it waits until all are running, and one of them founds the cluster. A DNS name for all peers, such as /dns4/peers/tcp/9096, can be the same on each of them.'
    ),
    mdnsIntervalMs: row(
      'mdns_interval',
      duration(),
      10_000,
      'How often this peer announces its address on its private networks by multicast DNS. New peers with the same secret then form one cluster without further settings. 0s turns it off. A peer that listens on or announces only loopback addresses never does it.'
    ),
    dialPeerTimeoutMs: inert('dial_peer_timeout', duration({ leastMs: 1 }), 3_000, 'Time limit for connecting to a peer.'),
    stateSyncIntervalMs: row('state_sync_interval', duration({ leastMs: 1_000 }), 300_000, 'How often expired pins are removed.'),
    pinRecoverIntervalMs: row(
      'pin_recover_interval',
      orWord(duration({ leastMs: 1_000 }), 'auto'),
      'auto',
      'How often the pins of this peer are compared with those in its Kubo. auto is 12 minutes, and grows in proportion above 100,000 pins in Kubo.',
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
      'Maximum number of copies of a pin, if there are enough peers; -1 means every peer.'
    ),
    disableRepinning: row(
      'disable_repinning',
      flag,
      false,
      'Do not replace copies that are lost with a peer or keep failing, and do not add copies up to the maximum. The true that ipfs-cluster writes into its files has no effect: use "flotilla config set".'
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
        'A voter starts an election after the leader has been silent for one to two times this duration. The same on every peer; "init --profile wan" sets 5s.'
      ),
      trailingLogs: row(
        'trailing_logs',
        integer({ least: 1 }),
        10_240,
        'Number of log entries that are kept for peers that lag behind. A peer that lags further gets the whole state.'
      )
    }),
    etcd: keySection('consensus.etcd', {
      endpoints: row(
        'endpoints',
        endpoints,
        [],
        'Addresses of the members of etcd, such as https://10.0.0.1:2379. With them, the peers agree by etcd, and consensus.raft has no effect. The same cluster on every peer.',
        rare
      ),
      prefix: row('prefix', text, 'flotilla/', 'Key prefix of this cluster in etcd. The same on every peer.', rare),
      caFile: row('ca_file', text, '', 'PEM file of the authority that has signed the certificates of etcd.', rare),
      certFile: row(
        'cert_file',
        text,
        '',
        'PEM file of the certificate that this peer shows to etcd. It may be replaced while the peer runs.',
        rare
      ),
      keyFile: row('key_file', text, '', 'PEM file of the key of that certificate.', rare),
      user: row('user', text, '', 'User of etcd. Empty if it has no users.', rare),
      password: row('password', password, null, 'Password of that user.', rare),
      leaseMs: row(
        'lease',
        duration({ leastMs: 2_000 }),
        10_000,
        'If the leader is silent for this long, another peer becomes leader. A silent peer keeps its pins.',
        rare
      )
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
        'Addresses of the IPFS proxy, for IPFS tools.'
      ),
      nodeMultiaddress: row(
        'node_multiaddress',
        httpAddress,
        '/ip4/127.0.0.1/tcp/5001' as Multiaddr,
        'RPC address of the Kubo behind the IPFS proxy. If only the variable of ipfshttp is set, it also replaces the default that ipfs-cluster has written into the file.',
        { shownDefault: 'that of `ipfs_connector.ipfshttp`', inherits: 'ipfs_connector.ipfshttp.node_multiaddress' }
      ),
      nodeHttps: row('node_https', flag, false, 'Connect to this Kubo over HTTPS. An address that ends with /https does the same.'),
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
        'Addresses of the read-only gateway, which shows content under /ipfs and /ipns to browsers. It is open only if the file has this section, or if a container has one of its variables.'
      ),
      nodeMultiaddress: row(
        'node_multiaddress',
        httpAddresses,
        ['/ip4/127.0.0.1/tcp/8080' as Multiaddr],
        'Address of the gateway of Kubo: Addresses.Gateway in its configuration. Further addresses, such as those of other members, are used while the first does not answer.'
      ),
      pinnedOnly: row(
        'pinned_only',
        orWord(flag, 'auto'),
        'auto',
        'Serve every block that the cluster has pinned, and nothing else. Holders then keep an index of their blocks. auto is true if the gateway has no passwords, and listens beyond loopback or has a public_url.',
        rare
      ),
      cacheBytes: row(
        'cache_bytes',
        integer({ least: 0 }),
        64 << 20,
        'Memory for small pinned files that are requested repeatedly; 0 turns the cache off.',
        rare
      ),
      publicUrl: row(
        'public_url',
        publicOrigin,
        '',
        'Address of this gateway that the router gives to clients. If empty, it is the one that the client has used, and shared caches may not keep the answer.'
      ),
      routerListsKubos: row(
        'router_lists_kubos',
        flag,
        false,
        'The router also names the Kubos that hold a CID. By Bitswap they give out every block that they have, pinned or not.'
      ),
      trustedProxies: row(
        'trusted_proxies',
        networks,
        ['loopback'],
        'Reverse proxies whose `X-Forwarded-For` names the client. A Unix socket counts as loopback.'
      ),
      unlimitedClients: row('unlimited_clients', networks, ['loopback', 'private'], 'Clients to which the next two limits do not apply.'),
      clientRequestsMax: row(
        'client_requests_max',
        integer({ least: 0 }),
        128,
        'Concurrent requests of one IPv4 address or IPv6 /64; 0 means no limit. Further ones wait for up to 10 s, then get status 429.'
      ),
      clientRequestsPerSecond: row(
        'client_requests_per_second',
        integer({ least: 0 }),
        500,
        'Rate of such a client, after a burst of ten times as many; 0 means no limit. Faster requests wait in the same way.'
      ),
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
        'A pin that has fetched nothing for this time fails, and is tried again later. After a twelfth of this time, the call to Kubo is repeated.'
      ),
      unpinTimeoutMs: row('unpin_timeout', duration({ leastMs: 1_000 }), 10_800_000, 'Time limit for unpinning in Kubo.')
    })
  },
  pinTracker: {
    stateless: keySection('pin_tracker.stateless', {
      concurrentPins: row(
        'concurrent_pins',
        integer({ least: 1, most: 1_000 }),
        10,
        'Number of new pins that Kubo fetches at the same time, and of large ones; fewer while it answers slowly. Pins that clients wait for, and two of each further owner, run beside them.'
      ),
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
        'Tags by which the copies of a pin are spread. With tag:region, tag:zone they go to different regions first, then to different zones. Among equal peers, free space decides; other metrics have no effect.'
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
      tags: row(
        'tags',
        textMap,
        { group: 'default' },
        'Tags of this peer, such as {"region": "eu", "zone": "a"}, for allocator.balanced.allocate_by.'
      )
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
      'Storage engine of a new data folder; auto is RocksDB if it is installed and can be loaded, else LevelDB. An existing folder keeps its engine.'
    ),
    admission: row(
      'admission',
      choice('secret', 'invitation'),
      'secret',
      'What a new peer needs to join: only the secret of the cluster, or also an invitation (flotilla peers add). Invitations are required as soon as one running member requires them, or the cluster has made one. Only "flotilla config set" overrides that.'
    ),
    demoteSilentVoters: row(
      'demote_silent_voters',
      flag,
      true,
      'Whether a voter that has been unreachable for a minute, or for flotilla.repin_delay if that is shorter, loses its vote until it is back, if that lowers the majority and the voter is not in maintenance. Three voters always remain.',
      rare
    ),
    spreadOlderPins: row(
      'spread_older_pins',
      flag,
      false,
      'Whether pins that are older than this cluster, as after an import, also move to spread their copies. They may have been placed by hand without a record of that.',
      rare
    ),
    repinDelayMs: row(
      'repin_delay',
      duration({ leastMs: 1_000 }),
      600_000,
      'When a peer has been unreachable for this time, pins with too few other copies are copied to other peers.'
    ),
    unpinDelayMs: row(
      'unpin_delay',
      duration({ leastMs: 0 }),
      0,
      'The Kubos keep the content of removed and expired pins for this time, safe from garbage collection, so that "flotilla trash restore" brings it back. "flotilla trash empty" ends it earlier.',
      rare
    ),
    autoGc: row(
      'auto_gc',
      orWord(flag, 'marked'),
      false,
      'Collect garbage in the Kubo of this peer when three quarters of its space are in use. That deletes the blocks that are neither pinned nor in MFS: those stored through this peer after an hour, and those of other programs at once. With marked, only if Datastore.Spec.flotillaAutoGC is true in the configuration of that Kubo.',
      rare
    ),
    autoBalance: row(
      'auto_balance',
      orWord(flag, 'if-new'),
      false,
      'Move copies from a member that pins fill far more than another, as "flotilla peers balance" does. With if-new, only in a cluster that was created with this value. The leader and the member that gives copies both need it.',
      rare
    ),
    scrubIntervalMs: row(
      'scrub_interval',
      duration({ leastMs: 1_000, mostMs: 400 * 86_400_000 }),
      86_400_000,
      'Time between the starts of two scrubs, in which a peer hashes all blocks of its copies. A scrub works a tenth of the time, so it may take longer than this.',
      rare
    ),
    massRemovalThreshold: row(
      'mass_removal_threshold',
      integer({ least: -1 }),
      0,
      'Number of pin requests that one author must remove within an hour to raise the problem mass-removal. 0 is a tenth of the pins, but at least 10 and at most 10,000; -1 switches it off.',
      rare
    ),
    followerIntervalMs: row(
      'follower_interval',
      duration({ leastMs: 1_000 }),
      600_000,
      'How often followers of a published pinset choose their pins. List renewals and block checks scale with it.'
    ),
    repinPinsAtOnce: row(
      'repin_pins_at_once',
      orWord(integer({ least: 1, most: 1_000 }), 'auto'),
      'auto',
      'Number of pins that are copied at the same time to replace lost copies, drain peers or fill new ones. auto is 20, or 4 for each member if that is more, and counts 50 pins of up to 256 KiB as one.'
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
      'A change fails if a majority of the peers has not stored it within this time.'
    ),
    pinWait: row(
      'pin_wait',
      choice('committed', 'min', 'available', 'all'),
      'min',
      'When a pin through the IPFS proxy returns: when the change is agreed, when the minimum number of copies is complete, when every available holder has its copy, or when all have. Uploads wait at least for the minimum. "available" also applies to deploys, and to "--wait" and the REST API without a level.'
    ),
    keepTrying: row(
      'keep_trying',
      flag,
      false,
      'Keep a new pin if its client disconnects or times out before it is complete. Kubo would drop it.'
    ),
    takeOverPins: row(
      'take_over_pins',
      flag,
      false,
      'Whether an unpin also removes a pin that Kubo had before the cluster pinned it. Set true if ipfs-cluster made these pins. By default they stay, because another program may need them.'
    ),
    checkKuboDisk: row(
      'check_kubo_disk',
      flag,
      true,
      'Whether the free space on its disk limits what the Kubo of this peer takes. Set false if its blocks are in S3, or on another disk than `$IPFS_PATH` that the peer cannot see, or if it runs with `--repo-dir`: then only `Datastore.StorageMax` counts.',
      rare
    ),
    pipelineCopies: row(
      'pipeline_copies',
      flag,
      true,
      'Whether holders pass large content on to each other, an upload already while it arrives, and a small upload is sent while its pin is being agreed. With false, this peer takes part in neither, and its Kubo fetches each pin after it is agreed.',
      rare
    ),
    readFromHolders: row(
      'read_from_holders',
      flag,
      true,
      'Whether a holder answers a read at the IPFS proxy of a pin that this peer does not have, so that the read leaves no copy here. With false, that begins only when this peer is short of space.'
    ),
    repositorySums: row(
      'repository_sums',
      choice('all', 'local'),
      'all',
      'Whether repo stat and repo gc through the IPFS proxy cover the Kubos of all peers, or only the one behind the proxy.'
    ),
    doorAccess: row(
      'door_access',
      accessRules,
      null,
      'Which clients may use which paths of the IPFS proxy, in the form of API.Authorizations of Kubo. Allowed calls have the rights of this peer. With null, Kubo checks the clients itself. A variable has the same JSON.'
    ),
    kuboAuthorization: row(
      'kubo_authorization',
      authorization,
      null,
      'Secret that this peer sends to a Kubo with API.Authorizations: bearer:… or basic:user:password. Clients of the IPFS proxy need a secret of their own, from that Kubo or from flotilla.door_access.'
    ),
    requireToken: row(
      'require_token',
      flag,
      false,
      'Whether ports 9094, 9095 and 9097 refuse callers without a token (flotilla token add). Passwords and the secrets of flotilla.door_access still work. If false, a port without passwords refuses only callers from other machines.'
    ),
    trustedNetworks: row(
      'trusted_networks',
      networks,
      [],
      'Networks whose programs may do everything without a login, as those on this machine may, at a port that has no passwords. flotilla.require_token ends that for both.',
      rare
    ),
    hostNames: row(
      'host_names',
      hostNames,
      [],
      'Names under which browsers may use the HTTP ports by plain HTTP, such as peer.example.com. Addresses, local names, names without a dot and the name of this machine are always allowed. Other programs can use any name.'
    ),
    nextSecret: row(
      'next_secret',
      secret,
      null,
      'Second valid secret, which will replace cluster.secret. "flotilla secret replace" sets and removes it.',
      { isTemporary: true }
    ),
    previousSecret: row(
      'previous_secret',
      secret,
      null,
      'Second valid secret, which cluster.secret has replaced. "flotilla secret replace" sets and removes it.',
      { isTemporary: true }
    ),
    notifyUrl: row(
      'notify_url',
      webhook,
      null,
      'Address that gets a JSON message by POST when a problem begins and when it ends. Set it on every peer: one of them sends each message.'
    ),
    configFormat: row(
      'config_format',
      integer({ least: 1, most: 3 }),
      1,
      'Format of this file. "flotilla init" writes 3. In format 1, which ipfs-cluster and flotilla 0.6.0 write, a repin_pins_at_once of 20 and a pin_recover_interval of 12m mean auto. So does a pinned_only of false in a file that flotilla has written in format 1 or 2.',
      { inNewFile: 3 }
    ),
    logLevel: row('log_level', choice('debug', 'info', 'warn', 'error', 'silent'), 'info', 'Lowest level of the lines that are logged.'),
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
    sslCertFile: row(
      'ssl_cert_file',
      text,
      '',
      'Certificate for HTTPS as PEM, followed by those of its issuers. A relative path begins at the folder of service.json. The file is read again when it changes.'
    ),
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
      'Origins of web pages that may call this API. * names no page: it only lets those read that send a token.'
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
    corsMaxAgeMs: row('cors_max_age', duration(), 0, 'How long a browser may remember the permission; 0s leaves it to the browser.')
  }
}
