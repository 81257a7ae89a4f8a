import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { suite, test } from 'node:test'
import { inspect } from 'node:util'
import { configKeys, isPinnedOnly } from '../../../cli/config/config.ts'
import type { Variables } from '../../../cli/config/environment.ts'
import { refused, unusedKeys } from '../../../cli/config/foreign.ts'
import { parseConfig, whyIgnored } from '../../../cli/config/parse.ts'
import { variableOf } from '../../../cli/config/rows.ts'
import { isFault } from '../../../src/errors.ts'

const secret = '0123456789abcdef'.repeat(4)
const load = (json: unknown, variables: Variables = {}) =>
  parseConfig(typeof json === 'string' ? json : JSON.stringify(json), { file: 'service.json', variables })
const refusal = (json: unknown, variables?: Variables): string => {
  try {
    load(json, variables)
  } catch (error) {
    assert.ok(isFault(error, 'cannot_start'))
    return error.message
  }
  throw new Error('it was taken')
}

test('an empty object is a whole configuration: the defaults of ipfs-cluster, over TCP only', () => {
  const { config, ignored } = load({})
  assert.deepEqual(ignored, [])
  assert.deepEqual(config.cluster.listenMultiaddress, ['/ip4/0.0.0.0/tcp/9096'])
  assert.equal(config.cluster.secret, null)
  assert.deepEqual([config.cluster.replicationFactorMin, config.cluster.replicationFactorMax], [-1, -1])
  assert.equal(config.cluster.pinRecoverIntervalMs, 'auto')
  assert.deepEqual(config.api.restapi?.httpListenMultiaddress, ['/ip4/127.0.0.1/tcp/9094'])
  assert.deepEqual(config.api.restapi?.corsExposedHeaders, ['Content-Type', 'X-Stream-Output', 'X-Chunked-Output', 'X-Content-Length'])
  assert.deepEqual(config.api.ipfsproxy?.listenMultiaddress, ['/ip4/127.0.0.1/tcp/9095'])
  assert.equal(config.ipfsConnector.ipfshttp.unpinTimeoutMs, 3 * 3_600_000)
  assert.equal(config.flotilla.pinWait, 'min')
})

test('values of the file become numbers of milliseconds, checked addresses, and a secret that does not show', () => {
  const { config } = load({
    cluster: {
      secret,
      state_sync_interval: '1m30s',
      listen_multiaddress: '/ip4/10.0.0.1/tcp/9096',
      peer_addresses: ['/dns4/a/tcp/1', '/dns4/b/tcp/2']
    },
    api: { restapi: { basic_auth_credentials: { ann: 'hunter2' } }, ipfsproxy: {} }
  })
  assert.equal(config.cluster.stateSyncIntervalMs, 90_000)
  assert.deepEqual(config.cluster.listenMultiaddress, ['/ip4/10.0.0.1/tcp/9096'])
  assert.deepEqual(config.cluster.peerAddresses, ['/dns4/a/tcp/1', '/dns4/b/tcp/2'])
  assert.equal(Buffer.from(config.cluster.secret?.reveal() ?? []).toString('hex'), secret)
  assert.deepEqual(config.api.restapi?.basicAuthCredentials?.reveal(), { ann: 'hunter2' })
  for (const text of [JSON.stringify(config), inspect(config, { depth: 9 }), String(config.cluster.secret)]) {
    assert.doesNotMatch(text, /0123456789abcdef|hunter2|1, ?35, ?69/)
  }
})

test('secrets of the IPFS proxy are written as Kubo writes them, and do not show', () => {
  const door_access = { ann: { AuthSecret: 'bearer:hunter2', AllowedPaths: ['/api/v0/pin', ''] } }
  const { config } = load({ flotilla: { door_access, kubo_authorization: 'basic:kubo:hunter2' } })
  assert.deepEqual(config.flotilla.doorAccess?.reveal(), { ann: { secret: 'bearer:hunter2', paths: ['/api/v0/pin'] } })
  assert.equal(config.flotilla.kuboAuthorization?.reveal(), 'basic:kubo:hunter2')
  assert.doesNotMatch(JSON.stringify(config) + inspect(config, { depth: 9 }), /hunter2/)
  const variables = { CLUSTER_FLOTILLA_DOORACCESS: JSON.stringify(door_access) }
  assert.deepEqual(load({}, variables).config.flotilla.doorAccess?.reveal(), config.flotilla.doorAccess?.reveal())
  for (const wrong of [
    {},
    { ann: {} },
    { ann: { AuthSecret: 'hunter2', AllowedPaths: ['/'] } },
    { ann: { AuthSecret: 'bearer:hunter2', AllowedPaths: [] } },
    { ann: { AuthSecret: 'bearer:hunter2', AllowedPaths: ['/'], AllowedPath: [] } },
    'bearer:hunter2'
  ]) {
    const message = refusal({ flotilla: { door_access: wrong } })
    assert.match(message, /^service\.json: flotilla\.door_access is something else, expected null, or an object of names/)
    assert.doesNotMatch(message, /hunter2/)
  }
})

test('a Kubo behind https', () => {
  const { config } = load({ api: { ipfsproxy: { node_https: true, node_multiaddress: '/dns4/kubo/tcp/443/https' } } })
  assert.equal(config.api.ipfsproxy?.nodeHttps, true)
})

test('the IPFS proxy takes the Kubo of the peer, unless it has one of its own', () => {
  const [usual, own, other] = ['/ip4/127.0.0.1/tcp/5001', '/dns4/own/tcp/5001', '/dns4/other/tcp/5001']
  const proxyKuboOf = (server: string | undefined, connector: string, variables: Readonly<Record<string, string>> = {}) => {
    const file = { api: { ipfsproxy: { node_multiaddress: server } }, ipfs_connector: { ipfshttp: { node_multiaddress: connector } } }
    return load(JSON.parse(JSON.stringify(file)), variables).config.api.ipfsproxy?.nodeMultiaddress
  }
  assert.equal(proxyKuboOf(undefined, own), own)
  assert.equal(proxyKuboOf(other, own), other)
  assert.equal(proxyKuboOf(usual, own), usual)
  const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: own }
  assert.equal(load({}, variables).config.api.ipfsproxy?.nodeMultiaddress, own)
  // As a file of ipfs-cluster in a container has it.
  assert.equal(proxyKuboOf(usual, usual, variables), own)
  assert.equal(proxyKuboOf(other, usual, variables), other)
  assert.equal(proxyKuboOf(undefined, usual, { ...variables, CLUSTER_IPFSPROXY_NODEMULTIADDRESS: usual }), usual)
})

test('a duration longer than any timer counts as the longest there is', () => {
  assert.equal(load({ flotilla: { scrub_interval: '90d' } }).config.flotilla.scrubIntervalMs, 90 * 86_400_000)
  assert.equal(load({ ipfs_connector: { ipfshttp: { pin_timeout: '9000h' } } }).config.ipfsConnector.ipfshttp.pinTimeoutMs, 2 ** 31 - 1)
})

test('a duration may have days, and one that is cut causes a warning', () => {
  const week = load({ flotilla: { unpin_delay: '7d' } })
  assert.deepEqual([week.config.flotilla.unpinDelayMs, week.doubts], [7 * 86_400_000, []])
  assert.match(
    load({ flotilla: { unpin_delay: '30d' } }).doubts.join(),
    /flotilla\.unpin_delay has a longer duration .* counts as 24 days$/
  )
})

test('a server that the section "api" lacks is not opened; without the section all are', () => {
  const { api } = load({ api: { restapi: {} } }).config
  assert.deepEqual([api.restapi === null, api.ipfsproxy, api.pinsvcapi], [false, null, null])
  assert.ok(load({}).config.api.ipfsproxy)
  // A variable does not open what the file leaves out, as in ipfs-cluster.
  const variables = { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9095' }
  assert.equal(load({ api: { restapi: {} } }, variables).config.api.ipfsproxy, null)
})

test('the gateway is open only if the file says so; a variable alone has no effect, and is named', () => {
  const variables = { CLUSTER_GATEWAY_PINNEDONLY: 'true' }
  for (const file of [{}, { api: {} }, { api: { gateway: null } }]) {
    const { config, ignored } = load(file, variables)
    assert.deepEqual([config.api.gateway, ignored], [null, ['CLUSTER_GATEWAY_PINNEDONLY']])
  }
  const { config, ignored } = load({ api: { gateway: {} } }, variables)
  assert.deepEqual([config.api.gateway?.pinnedOnly, config.api.gateway?.nodeMultiaddress, ignored], [true, ['/ip4/127.0.0.1/tcp/8080'], []])
  assert.match(refusal({ api: { gateway: { node_multiaddress: [] } } }), /api\.gateway\.node_multiaddress is empty/)
})

test('in a container a variable of the gateway opens it, unless the file closes it', () => {
  const container = { FLOTILLA_IN_CONTAINER: 'true' }
  const variables = { ...container, CLUSTER_GATEWAY_PINNEDONLY: 'true' }
  for (const file of [{}, { api: { restapi: {} } }]) {
    const { config, ignored } = load(file, variables)
    assert.deepEqual([config.api.gateway?.pinnedOnly, ignored], [true, []])
    assert.equal(load(file, container).config.api.gateway, null)
  }
  assert.equal(load({ api: { gateway: null } }, variables).config.api.gateway, null)
  assert.match(whyIgnored('CLUSTER_GATEWAY_PINNEDONLY'), /add the section api\.gateway/)
})

suite('variables go over the file', () => {
  const file = { cluster: { secret, peername: 'file', state_sync_interval: '1m0s' }, api: { restapi: {}, ipfsproxy: {} } }

  test('under the names that ipfs-cluster gives them', () => {
    const documented = [
      'CLUSTER_PEERNAME CLUSTER_SECRET CLUSTER_LISTENMULTIADDRESS CLUSTER_LEAVEONSHUTDOWN CLUSTER_REPLICATIONFACTORMIN CLUSTER_REPLICATIONFACTORMAX',
      'CLUSTER_MONITORPINGINTERVAL CLUSTER_PEERADDRESSES CLUSTER_RAFT_INITPEERSET CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS',
      'CLUSTER_RESTAPI_BASICAUTHCREDENTIALS CLUSTER_RESTAPI_CORSALLOWEDORIGINS CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS',
      'CLUSTER_IPFSPROXY_LISTENMULTIADDRESS CLUSTER_IPFSPROXY_NODEMULTIADDRESS CLUSTER_IPFSHTTP_NODEMULTIADDRESS CLUSTER_STATELESS_CONCURRENTPINS',
      'CLUSTER_PUBSUBMON_CHECKINTERVAL CLUSTER_BALANCED_ALLOCATEBY CLUSTER_DISK_METRICTTL CLUSTER_TAGS_TAGS CLUSTER_METRICS_ENABLESTATS',
      'CLUSTER_TRACING_ENABLETRACING'
    ]
    const names = new Set(configKeys.map(({ row }) => row.variable))
    assert.deepEqual(
      documented
        .join(' ')
        .split(' ')
        .filter(name => !names.has(name)),
      []
    )
    assert.equal(names.size, configKeys.length)
  })

  test('lists by commas, pairs by colons, booleans and numbers as Go reads them', () => {
    const { config } = load(file, {
      CLUSTER_PEERNAME: 'variable',
      CLUSTER_PEERADDRESSES: '/dns4/a/tcp/1, /dns4/b/tcp/2',
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ann:a:b,ben:c',
      CLUSTER_RESTAPI_CORSALLOWCREDENTIALS: 'F',
      CLUSTER_REPLICATIONFACTORMIN: '1',
      CLUSTER_REPLICATIONFACTORMAX: '+2',
      CLUSTER_TAGS_TAGS: 'group:b'
    })
    assert.equal(config.cluster.peername, 'variable')
    assert.deepEqual(config.cluster.peerAddresses, ['/dns4/a/tcp/1', '/dns4/b/tcp/2'])
    assert.deepEqual(config.api.restapi?.basicAuthCredentials?.reveal(), { ann: 'a:b', ben: 'c' })
    assert.equal(config.api.restapi?.corsAllowCredentials, false)
    assert.deepEqual([config.cluster.replicationFactorMin, config.cluster.replicationFactorMax], [1, 2])
    assert.deepEqual(config.informer.tags.tags, { group: 'b' })
  })

  test('lists and pairs also as JSON, as in the file', () => {
    const { config } = load(file, {
      CLUSTER_RESTAPI_CORSALLOWEDORIGINS: '["http://app.local:3000"]',
      CLUSTER_RESTAPI_CORSALLOWEDMETHODS: ' ["PUT", "GET"]\n',
      CLUSTER_PEERADDRESSES: '["/dns4/a/tcp/1"]',
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: '{"ann": "a,b"}',
      CLUSTER_RESTAPI_HEADERS: '{"X-A": ["1", "2"]}',
      CLUSTER_TAGS_TAGS: '{"group": "b"}'
    })
    assert.deepEqual(config.api.restapi?.corsAllowedOrigins, ['http://app.local:3000'])
    assert.deepEqual(config.api.restapi?.corsAllowedMethods, ['PUT', 'GET'])
    assert.deepEqual(config.cluster.peerAddresses, ['/dns4/a/tcp/1'])
    assert.deepEqual(config.api.restapi?.basicAuthCredentials?.reveal(), { ann: 'a,b' })
    assert.deepEqual(config.api.restapi?.headers, { 'X-A': ['1', '2'] })
    assert.deepEqual(config.informer.tags.tags, { group: 'b' })
    assert.match(refusal(file, { CLUSTER_RESTAPI_CORSALLOWEDORIGINS: '["a"' }), /^the variable CLUSTER_RESTAPI_CORSALLOWEDORIGINS is/)
  })

  test('without what `echo` or a file has put around them', () => {
    const { config } = load(file, {
      CLUSTER_SECRET: ` ${secret} \r\n`,
      CLUSTER_PEERNAME: 'variable\n',
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ann:with a blank \n',
      CLUSTER_STATESYNCINTERVAL: '2m0s\n',
      CLUSTER_LEAVEONSHUTDOWN: 'true ',
      CLUSTER_LISTENMULTIADDRESS: '"/ip4/127.0.0.1/tcp/1"',
      CLUSTER_STATELESS_CONCURRENTPINS: ' 3'
    })
    assert.equal(Buffer.from(config.cluster.secret?.reveal() ?? []).toString('hex'), secret)
    assert.equal(config.cluster.peername, 'variable')
    assert.deepEqual(config.api.restapi?.basicAuthCredentials?.reveal(), { ann: 'with a blank ' })
    assert.deepEqual([config.cluster.stateSyncIntervalMs, config.cluster.leaveOnShutdown], [120_000, true])
    assert.deepEqual(config.cluster.listenMultiaddress, ['/ip4/127.0.0.1/tcp/1'])
    assert.equal(config.pinTracker.stateless.concurrentPins, 3)
    // A secret that got lost on its way must not open the network.
    for (const lost of ['', ' \n', '""', "''"]) {
      const { config, doubts } = load(file, { CLUSTER_SECRET: lost })
      assert.equal(Buffer.from(config.cluster.secret?.reveal() ?? []).toString('hex'), secret)
      assert.deepEqual(doubts, ['the variable CLUSTER_SECRET is empty, so it has no effect on cluster.secret'])
    }
  })

  test('a mistake that only shows beside other values names the variable', () => {
    const name = 'CLUSTER_LISTENMULTIADDRESS'
    assert.match(refusal(file, { [name]: '[]' }), /^the variable CLUSTER_LISTENMULTIADDRESS is empty/)
    assert.match(refusal(file, { [name]: '/ip4/127.0.0.1/udp/9096/quic' }), /^the variable CLUSTER_LISTENMULTIADDRESS has no TCP address/)
    assert.match(
      refusal(file, { CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/9094/https' }),
      /^the variable CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS is .*, expected an address without TLS/
    )
    assert.match(
      refusal({ cluster: { replication_factor_min: 1, replication_factor_max: 1 } }, { CLUSTER_REPLICATIONFACTORMIN: '2' }),
      /^the variable CLUSTER_REPLICATIONFACTORMIN is 2 and service\.json: cluster\.replication_factor_max is 1, expected/
    )
  })

  test('to say that there is nothing, one has the word of JSON for it', () => {
    const users = { api: { restapi: { basic_auth_credentials: { ann: 'hunter2' }, headers: { 'X-A': ['1'] } } } }
    const variables = {
      CLUSTER_SECRET: 'null',
      CLUSTER_RESTAPI_CORSALLOWEDORIGINS: '[]',
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'null',
      CLUSTER_RESTAPI_HEADERS: '{}'
    }
    const { config } = load({ ...file, ...users }, variables)
    const { corsAllowedOrigins, basicAuthCredentials, headers } = config.api.restapi ?? {}
    assert.deepEqual([config.cluster.secret, corsAllowedOrigins, basicAuthCredentials, headers], [null, [], null, {}])
  })

  test('one that does not fit is named', () => {
    assert.equal(
      refusal(file, { CLUSTER_STATELESS_CONCURRENTPINS: 'many' }),
      'the variable CLUSTER_STATELESS_CONCURRENTPINS is "many", expected a whole number from 1 to 1000'
    )
    assert.match(refusal(file, { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ann' }), /^the variable CLUSTER_RESTAPI_BASICAUTHCREDENTIALS is/)
  })
})

suite('a mistake is one sentence with the key, what was found and what is expected', () => {
  const mistakes: readonly (readonly [unknown, string | RegExp])[] = [
    [[], 'service.json is a list, expected a JSON object with sections such as "cluster"'],
    [{ cluster: 'x' }, 'service.json: cluster is text, expected a section, that is a JSON object'],
    [
      { cluster: { state_sync_interval: 'soon' } },
      'service.json: cluster.state_sync_interval is "soon", expected a duration such as 30s or 1h30m, 1s or more'
    ],
    [{ cluster: { state_sync_interval: 5 } }, /state_sync_interval is 5, expected a duration/],
    [{ cluster: { peername: 5 } }, 'service.json: cluster.peername is 5, expected text'],
    [
      { cluster: { listen_multiaddress: '/ip4/10.0.0.256/tcp/1' } },
      /listen_multiaddress is "\/ip4\/10\.0\.0\.256\/tcp\/1", expected an address/
    ],
    [{ cluster: { listen_multiaddress: [] } }, 'service.json: cluster.listen_multiaddress is empty, expected at least one address'],
    [
      { api: { restapi: { http_listen_multiaddress: '/ip4/1.2.3.4/udp/1' } } },
      /http_listen_multiaddress is .* expected an address such as/
    ],
    [
      { api: { restapi: { max_header_bytes: 4095 } } },
      'service.json: api.restapi.max_header_bytes is 4095, expected a whole number, 4096 or more'
    ],
    [{ consensus: { raft: { init_peerset: ['nobody'] } } }, /init_peerset is \["nobody"\], expected a list of peer ids/],
    [{ flotilla: { store: 'sqlite' } }, 'service.json: flotilla.store is "sqlite", expected one of auto, rocksdb, leveldb'],
    [
      { cluster: { replication_factor_min: 3, replication_factor_max: 2 } },
      /replication_factor_min is 3 and cluster\.replication_factor_max is 2, expected both -1/
    ],
    [{ cluster: { replication_factor_max: 2 } }, /replication_factor_min is -1 and cluster\.replication_factor_max is 2/],
    [{ cluster: { peernmae: 'a' } }, 'service.json: unknown key cluster.peernmae (did you mean cluster.peername?)'],
    [{ replication_factor_min: 1 }, 'service.json: unknown key replication_factor_min (did you mean cluster.replication_factor_min?)'],
    [{ clutser: { peername: 'a' }, zzzzzzzz: 1 }, /^service\.json: unknown keys clutser.*; zzzzzzzz$/],
    [
      {
        mine: Object.fromEntries(Array.from({ length: 9 }, (_, number) => [`k${number}`, 1])),
        ...Object.fromEntries(Array.from({ length: 7 }, (_, number) => [`zzzzz${number}`, 1]))
      },
      'service.json: unknown keys mine; zzzzz0; zzzzz1; zzzzz2; zzzzz3; and 3 more'
    ],
    [{ consensus: { raft: 5 } }, 'service.json: consensus.raft is a number, expected a section, that is a JSON object']
  ]
  for (const [json, sentence] of mistakes) {
    test(typeof json === 'string' ? `"${json}"` : JSON.stringify(json), () => {
      const message = refusal(json)
      if (typeof sentence === 'string') assert.equal(message, sentence)
      else assert.match(message, sentence)
    })
  }

  test('of a secret only its length is shown', () => {
    assert.match(
      refusal({ cluster: { secret: 'c0ffee' } }),
      /^service\.json: cluster\.secret is 3 bytes long, expected 32 bytes as 64 hexadecimal digits/
    )
    assert.match(
      refusal({ cluster: { secret: 'hunter2' } }),
      /cluster\.secret is 7 characters that are not all pairs of hexadecimal digits/
    )
    const messages = [
      refusal({ cluster: { secret: 'hunter2' } }),
      refusal({}, { CLUSTER_SECRET: 'hunter2' }),
      refusal({ cluster: 'hunter2' }),
      refusal('"hunter2"'),
      refusal({ api: { restapi: { basic_auth_credentials: { ann: ['hunter2'] } } } }),
      refusal({ api: { restapi: { headers: { authorization: 'hunter2' } } } })
    ]
    for (const message of messages) assert.doesNotMatch(message, /hunter2/)
  })
})

suite('a service.json that flotilla 0.8.0 has written', () => {
  const flotilla = { config_format: 2, close_timeout: '3s', strict_pinning: false }
  const everywhere = { http_listen_multiaddress: '/ip4/0.0.0.0/tcp/9098' }

  test('loads with its deleted key, and a missing key has the safe default', () => {
    const { config, ignored } = load({ flotilla })
    assert.deepEqual([ignored, config.flotilla.readFromHolders, config.api.restapi?.corsAllowedOrigins], [[], true, []])
  })

  test('has a public gateway serve only pinned content, unless the operator has chosen otherwise', () => {
    const outcome = (gateway: object, own: object = flotilla, variables?: Variables) => {
      const { config, doubts } = load({ api: { gateway: { pinned_only: false, ...gateway } }, flotilla: own }, variables)
      return [isPinnedOnly(config.api.gateway), doubts.length]
    }
    for (const gateway of [everywhere, { public_url: 'https://example.net' }]) assert.deepEqual(outcome(gateway), [true, 1])
    for (const gateway of [{}, { ...everywhere, basic_auth_credentials: { ann: 'hunter2' } }])
      assert.deepEqual(outcome(gateway), [false, 0])
    for (const own of [{ ...flotilla, config_format: 3 }, {}]) assert.deepEqual(outcome(everywhere, own), [false, 0])
    assert.deepEqual(outcome(everywhere, flotilla, { CLUSTER_GATEWAY_PINNEDONLY: 'false' }), [false, 0])
  })
})

suite('a service.json of ipfs-cluster', () => {
  const generated = () => JSON.parse(readFileSync(resolve(import.meta.dirname, '../../support/go-service.json'), 'utf8'))

  test('as its init writes it, loads with the values that are our defaults', () => {
    const { config } = load(generated())
    const { config: own } = load({})
    assert.equal(config.cluster.peername, 'go-peer')
    assert.equal(Buffer.from(config.cluster.secret?.reveal() ?? []).toString('hex'), secret)
    const { peername, listenMultiaddress } = own.cluster
    const [restapi, pinsvcapi] = [config.api.restapi, config.api.pinsvcapi].map(api => ({ ...api, corsAllowedOrigins: [] }))
    const cluster = { ...config.cluster, peername, secret: null, listenMultiaddress }
    assert.deepEqual({ ...config, cluster, api: { ...config.api, restapi, pinsvcapi } }, own)
    // An address over QUIC stands beside that over TCP, and is nothing to stop for.
    assert.deepEqual(config.cluster.listenMultiaddress, ['/ip4/0.0.0.0/tcp/9096', '/ip4/0.0.0.0/udp/9096/quic'])
  })

  test('does not turn repairs off, whatever format it is given, and says so; a choice for flotilla does', () => {
    for (const file of [generated(), { ...generated(), flotilla: { config_format: 3 } }, { cluster: { disable_repinning: true } }]) {
      const { config, doubts } = load(file)
      assert.equal(config.cluster.disableRepinning, false)
      assert.match(doubts.join(), /disable_repinning is ignored, .* run "flotilla config set disable_repinning=true"$/)
    }
    const chosen = [
      load(generated(), { CLUSTER_DISABLEREPINNING: 'true' }),
      load({ cluster: { disable_repinning: true }, flotilla: { config_format: 2 } })
    ]
    for (const { config, doubts } of chosen) assert.deepEqual([config.cluster.disableRepinning, doubts], [true, []])
  })

  test('as its init writes it, has no key without effect that is worth a warning', () => {
    assert.deepEqual(load(generated()).ignored, [])
  })

  test('every key without effect is named once it has another value than its default', () => {
    const file = generated()
    const changed = (value: unknown): unknown => {
      if (typeof value === 'boolean') return !value
      if (typeof value === 'number') return value < 1 && value > 0 ? value / 2 : value + 1
      if (Array.isArray(value)) return ['/dns4/a/tcp/1']
      if (typeof value === 'object' && value !== null && Object.keys(value).length === 0) return { a: ['b'] }
      if (typeof value === 'object' && value !== null)
        return Object.fromEntries(Object.entries(value).map(([key, inner], place) => [key, place === 0 ? changed(inner) : inner]))
      return /^\d/.test(String(value)) ? '99h' : '/dns4/a/tcp/1'
    }
    const inert = configKeys.filter(({ row }) => row.isInert).map(({ row }) => row.path)
    const paths = [...Object.keys(unusedKeys).filter(path => unusedKeys[path]?.generated !== null), ...inert]
    for (const path of paths) {
      const names = path.split('.')
      const value = names.reduce((inner, name) => inner?.[name], file)
      // Not part of this file, or a choice of few values.
      if (value === undefined || value === null || path === 'informer.disk.metric_type') continue
      const wish = names.reduceRight<unknown>((inner, name) => ({ [name]: inner }), changed(value))
      assert.deepEqual(load(wish).ignored, [path])
    }
  })

  test('what is ignored is named in the order of the file, a section that is not looked into once, each with the reason', () => {
    const { ignored } = load({
      cluster: { dial_peer_timeout: '4s', connection_manager: { high_water: 500 }, peer_watch_interval: '1s' },
      consensus: { raft: { commit_retries: 2 }, crdt: { cluster_name: 'a', batching: { max_batch_size: 100 } } },
      datastore: { pebble: { pebble_options: { anything: 1 } } }
    })
    assert.deepEqual(ignored, [
      'cluster.dial_peer_timeout',
      'cluster.connection_manager',
      'cluster.peer_watch_interval',
      'consensus.raft.commit_retries',
      'consensus.crdt.cluster_name',
      'consensus.crdt.batching'
    ])
    assert.match(whyIgnored('cluster.peer_watch_interval'), /noticed at once/)
    assert.match(whyIgnored('CLUSTER_PEERWATCHINTERVAL'), /noticed at once/)
    assert.match(whyIgnored('cluster.dial_peer_timeout'), /nothing asks for it yet/)
    assert.match(whyIgnored('CLUSTER_SECERT'), /it is not known/)
  })

  test('0, null and an empty text are the default where they are in ipfs-cluster', () => {
    const { config: own } = load({})
    const server = { http_listen_multiaddress: '', max_header_bytes: 0, read_timeout: '', headers: null, cors_max_age: '' }
    const unset = {
      cluster: { peername: '', replication_factor_min: 0, replication_factor_max: 0, state_sync_interval: '', peer_addresses: null },
      consensus: { raft: { trailing_logs: 0, heartbeat_timeout: '', init_peerset: null } },
      api: {
        restapi: server,
        pinsvcapi: server,
        ipfsproxy: { listen_multiaddress: '', node_multiaddress: '', max_header_bytes: 0 }
      },
      pin_tracker: { stateless: { concurrent_pins: 0, priority_pin_max_age: '', priority_pin_max_retries: 0 } },
      informer: { disk: { metric_ttl: '', metric_type: '' }, pinqueue: { weight_bucket_size: 0 }, tags: { tags: null } }
    }
    const { informer, ...config } = load(unset).config
    const { informer: ownInformer, ...others } = own
    assert.deepEqual(config, others)
    assert.deepEqual([informer.disk, informer.tags], [ownInformer.disk, ownInformer.tags])
    // A variable that is passed on without a value leaves what the file says.
    const file = { cluster: { peername: 'a', replication_factor_min: 2, replication_factor_max: 2 } }
    const variables = { CLUSTER_PEERNAME: '', CLUSTER_REPLICATIONFACTORMIN: '0', CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: '' }
    const { cluster, api } = load(file, variables).config
    assert.deepEqual([cluster.peername, cluster.replicationFactorMin], ['a', 2])
    assert.deepEqual(api.restapi?.httpListenMultiaddress, ['/ip4/127.0.0.1/tcp/9094'])
    // What protects is not opened by an empty text.
    assert.match(refusal({ api: { restapi: { basic_auth_credentials: '' } } }), /basic_auth_credentials is/)
  })

  test('one of version 0.4 loads, and names what has no effect; its IPFS proxy, a part of the connector, stays closed', () => {
    const { config, ignored } = load({
      cluster: { id: 'QmA', private_key: 'x', secret, peers: [], bootstrap: [], ipfs_sync_interval: '2m10s' },
      api: { restapi: { listen_multiaddress: '/ip4/0.0.0.0/tcp/1', write_timeout: '1m0s', basic_auth_credentials: null } },
      ipfs_connector: {
        ipfshttp: { proxy_listen_multiaddress: '/ip4/0.0.0.0/tcp/2', node_multiaddress: '/ip4/127.0.0.1/tcp/3', proxy_idle_timeout: '1m0s' }
      },
      pin_tracker: { maptracker: { pinning_timeout: '1h0m0s' } },
      monitor: { monbasic: { check_interval: '15s' } }
    })
    assert.deepEqual(config.api.restapi?.httpListenMultiaddress, ['/ip4/127.0.0.1/tcp/9094'])
    assert.equal(config.api.ipfsproxy, null)
    assert.deepEqual(ignored, ['api.restapi.listen_multiaddress', 'ipfs_connector.ipfshttp.proxy_listen_multiaddress'])
  })

  test('variables without effect are named too: inert ones, ones without use, and mistyped ones', () => {
    const variables = {
      CLUSTER_SECERT: 'x',
      CLUSTER_PEERWATCHINTERVAL: '1s',
      CLUSTER_METRICS_REPORTINGINTERVAL: '30s',
      CLUSTER_ID: 'x',
      PATH: ''
    }
    assert.deepEqual(load({}, variables).ignored, ['CLUSTER_METRICS_REPORTINGINTERVAL', 'CLUSTER_PEERWATCHINTERVAL', 'CLUSTER_SECERT'])
  })
})

suite('what protects is honoured or refused, never ignored', () => {
  const cases: readonly (readonly [path: string, harmful: unknown, harmless: readonly unknown[]])[] = [
    ['source', 'http://example.com/service.json', ['', null]],
    ['cluster.follower_mode', true, [false]],
    ['cluster.bootstrap', ['/ip4/10.0.0.1/tcp/9096/ipfs/QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N'], [[], '', null]],
    ['consensus.crdt.trusted_peers', ['12D3KooWA'], [['*'], '*']],
    ['ipfs_connector.ipfshttp.unpin_disable', true, [false]]
  ]

  test('every key that is refused is tried here', () => {
    assert.deepEqual(cases.map(([path]) => path).toSorted(), Object.keys(refused).toSorted())
  })

  for (const [path, harmful, harmless] of cases) {
    const file = (value: unknown) => path.split('.').reduceRight((inner, name) => ({ [name]: inner }), value)

    test(`${path} in the file or as a variable`, () => {
      assert.match(refusal(file(harmful)), new RegExp(`^service\\.json: ${path.replaceAll('.', '\\.')} cannot be used: `))
      assert.match(refusal({}, { [variableOf(path)]: String(harmful) }), new RegExp(`^the variable ${variableOf(path)} cannot be used: `))
      for (const value of harmless) {
        load(file(value))
        load({}, { [variableOf(path)]: String(value ?? '') })
      }
    })
  }

  test('an address that promises TLS, if another setting switches it on, or there is none', () => {
    const tls = '/ip4/127.0.0.1/tcp/9094/https'
    assert.match(
      refusal({ api: { restapi: { http_listen_multiaddress: tls } } }),
      /expected an address without TLS: api\.restapi\.ssl_cert_file/
    )
    assert.match(refusal({ api: { ipfsproxy: { listen_multiaddress: tls } } }), /expected an address without TLS, put a TLS proxy/)
  })

  test('half of what HTTPS needs', () => {
    assert.match(refusal({ api: { restapi: { ssl_cert_file: 'a.crt' } } }), /ssl_cert_file is set, but api\.restapi\.ssl_key_file is not/)
    assert.match(refusal({}, { CLUSTER_PINSVCAPI_SSLKEYFILE: 'a.key' }), /^the variable CLUSTER_PINSVCAPI_SSLKEYFILE is set, but/)
    assert.equal(load({ api: { restapi: { ssl_cert_file: null, ssl_key_file: '' } } }).config.api.restapi?.sslCertFile, '')
  })

  test('listening for peers over QUIC alone, which nobody could reach', () => {
    assert.match(refusal({ cluster: { listen_multiaddress: '/ip4/0.0.0.0/udp/9096/quic' } }), /has no TCP address, expected one such as/)
  })
})

test('no key is in two lists', () => {
  const paths = [...configKeys.map(({ row }) => row.path), ...Object.keys(unusedKeys), ...Object.keys(refused)]
  assert.deepEqual(
    paths.filter((path, position) => paths.indexOf(path) !== position),
    []
  )
})

suite('what is used later is checked at the start', () => {
  const restapi = (section: object) => ({ api: { restapi: section } })

  test('headers that no answer can have', () => {
    for (const headers of [{ 'X A': ['1'] }, { 'X-A': ['Łódź'] }, { 'X-A': ['1\n2'] }, { '': ['1'] }, { 'Content-Length': ['5'] }])
      assert.match(refusal(restapi({ headers })), /^service\.json: api\.restapi\.headers is unusable, as /)
    assert.match(
      refusal({}, { CLUSTER_PINSVCAPI_HEADERS: 'X A:hunter2' }),
      /^the variable CLUSTER_PINSVCAPI_HEADERS is unusable, as "X A" has a sign/
    )
    assert.match(
      refusal(restapi({ cors_exposed_headers: ['X-Łódź'] })),
      /cors_exposed_headers is .*, expected a list of names of HTTP headers/
    )
    assert.match(
      refusal({ flotilla: { kubo_authorization: 'bearer:ł' } }),
      /kubo_authorization is something else, expected text that an HTTP header can have/
    )
  })

  test('an address for messages that is none, without showing it', () => {
    for (const url of ['hooks.example.com/hunter2', 'ftp://example.com/hunter2', 'https://%:hunter2@example.com', 'https://', 5])
      assert.match(
        refusal({ flotilla: { notify_url: url } }),
        /^service\.json: flotilla\.notify_url is something else, expected an address that begins with https:\/\/ or http:\/\/, or null/
      )
    const { config } = load({}, { CLUSTER_FLOTILLA_NOTIFYURL: ' https://hooks.example.com/hunter2 ' })
    assert.equal(config.flotilla.notifyUrl?.reveal(), 'https://hooks.example.com/hunter2')
    assert.doesNotMatch(JSON.stringify(config), /hunter2/)
  })

  test('addresses of peers that libp2p cannot read', () => {
    for (const address of [
      '/dns4/a b/tcp/9096',
      '/ip4/10.0.0.1/tcp/9096/p2p/nobody',
      '/dnsaddr/',
      '/dns4/a:1/tcp/1',
      '/ip4/10.0.0.1/tcp/9096/foo'
    ])
      assert.match(
        refusal({ cluster: { peer_addresses: [address] } }),
        /^service\.json: cluster\.peer_addresses is .*, expected an address/
      )
  })

  test('an address whose host nobody can look up', () => {
    const file = (address: string) => ({ ipfs_connector: { ipfshttp: { node_multiaddress: address } } })
    assert.match(refusal(file('/dns4/my kubo/tcp/5001')), /node_multiaddress is .*, expected one address/)
    for (const address of ['/dns4/my_kubo-1.local/tcp/5001', '/ip6/::1/tcp/5001', '/unix/run/my kubo.sock']) load(file(address))
  })

  test('two settings with one port, which are both named', () => {
    const metrics = (port: number) => ({
      observations: { metrics: { enable_stats: true, prometheus_endpoint: `/ip4/127.0.0.1/tcp/${port}` } }
    })
    assert.equal(
      refusal(metrics(9094)),
      'service.json: observations.metrics.prometheus_endpoint and api.restapi.http_listen_multiaddress both have port 9094: give one of them another'
    )
    // Nobody has asked for the port of the pinning service, and the peer runs without it.
    assert.deepEqual(load(metrics(9097)).doubts, [
      'service.json: observations.metrics.prometheus_endpoint and api.pinsvcapi.http_listen_multiaddress both have port 9097, so this peer has no pinning service: give one of them another port'
    ])
    assert.deepEqual(load(metrics(8888)).doubts, [])
  })

  test('what works as its author wrote it, and what does not but harms nothing, which the log names', () => {
    const { config, doubts } = load({
      ...restapi({ cors_allowed_origins: ['https://a.example/', 'b.example'], basic_auth_credentials: { ann: '', bob: 'hunter2' } }),
      flotilla: { host_names: ['https://peer.example.com:9094/', 'peer:9094', '[::1]'] }
    })
    assert.deepEqual(config.api.restapi?.corsAllowedOrigins, ['https://a.example', 'b.example'])
    assert.deepEqual(config.flotilla.hostNames, ['peer.example.com', 'peer', '[::1]'])
    assert.deepEqual(doubts, [
      'service.json: api.restapi.basic_auth_credentials has a user without a password, who cannot log in',
      'service.json: api.restapi.cors_allowed_origins has "b.example", which no page has as its origin: expected text like https://app.example.com'
    ])
  })

  test('a value that is nested ten thousand times is refused by its name', () => {
    const deep = `${'['.repeat(20_000)}${']'.repeat(20_000)}`
    assert.match(refusal(`{"cluster": {"peer_addresses": ${deep}}}`), /^service\.json: cluster\.peer_addresses is nested too deeply/)
    assert.match(refusal(`{"informer": {"tags": {"tags": {"a": ${deep}}}}}`), /^service\.json: informer\.tags\.tags is nested too deeply/)
  })

  test('a file with thousands of unknown keys, or a long one, is refused in a short message', () => {
    const many = Object.fromEntries(Array.from({ length: 20_000 }, (_, number) => [`my_own_key_${number}`, 1]))
    assert.match(refusal({ cluster: many }), /^service\.json: unknown keys cluster\.my_own_key_0; .{0,400}; and 19995 more$/)
    assert.match(refusal({ cluster: { ['0'.repeat(100_000)]: 1 } }), /^service\.json: unknown key cluster\.0{92}…$/)
  })
})
