/** JSON as ipfs-cluster 1.1.6 writes and reads it. The samples have its shapes: nulls, zero times, absent fields. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { errorFromJson, faultFromHeader, faultToHeader, fromHeaderText, toHeaderText } from '../../../../src/api/json/fault.ts'
import { object } from '../../../../src/api/json/fields.ts'
import { overviewJson } from '../../../../src/api/json/overview.ts'
import { peerInfoJson } from '../../../../src/api/json/peers.ts'
import {
  peerStatusJson,
  peerStatusToJson,
  pinFields,
  pinFromJson,
  pinStatusJson,
  pinStatusToJson,
  pinToJson,
  pinTypes
} from '../../../../src/api/json/pins.ts'
import { pinStatusLine } from '../../../../src/api/json/status-line.ts'
import { isFault } from '../../../../src/errors.ts'
import type { PeerStatus, Pin, PinStatus } from '../../../../src/types.ts'
import { statuses } from '../../../../src/types.ts'
import fc from '../../../support/fast-check.ts'
import { changeOverview } from '../../../support/overrides.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { addresses, instants, metadata, someCids } from '../../../support/wire-samples.ts'

const [peerA, peerB] = peerIds
const cid = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWKPMbd'
const now = Date.parse('2026-05-11T10:17:41Z')

const goPin = {
  replication_factor_min: -1,
  replication_factor_max: -1,
  name: '',
  mode: 'recursive',
  shard_size: 0,
  user_allocations: null,
  expire_at: '0001-01-01T00:00:00Z',
  metadata: null,
  pin_update: null,
  origins: [],
  cid,
  type: 'pin',
  allocations: [],
  max_depth: -1,
  reference: null,
  timestamp: '2026-05-11T10:17:41Z'
}

suite('a pin', () => {
  test('written by Go is read, and written again byte for byte', () => {
    const pin = pinFromJson(goPin)
    assert.equal(pin.expireAt, null)
    assert.equal(pin.timestamp, now)
    assert.equal(JSON.stringify(pinToJson(pin)), JSON.stringify(goPin))
  })

  test('in the shape of an answer to POST, with empty maps and nanoseconds, is the same pin', () => {
    const posted = { ...goPin, metadata: {}, origins: null, allocations: null, timestamp: '2026-05-11T12:17:41.000000001+02:00' }
    assert.deepEqual(pinFromJson(posted), pinFromJson(goPin))
  })

  test('of an old export without type and depth is a plain pin, as deep as its mode', () => {
    const { type: _type, max_depth: _depth, ...old } = goPin
    assert.deepEqual(pinFromJson(old), pinFromJson(goPin))
    assert.equal(pinFromJson({ ...old, mode: 'direct' }).maxDepth, 0)
  })

  test('its version, which Go does not have, follows the fields that Go knows', () => {
    const keys = Object.keys(pinToJson({ ...pinFromJson(goPin), version: 7 }))
    assert.deepEqual(keys, [...Object.keys(goPin), 'version'])
  })

  test('is written with the fields of its schema, in their order', () => {
    const written = Object.keys(pinToJson({ ...pinFromJson(goPin), version: 7, createdBy: 'ann', matched: ['base'], requestsLeft: 1 }))
    assert.deepEqual(
      written,
      pinFields.map(({ name }) => name)
    )
  })

  test('takes its mode from its depth, as Go does, but is not read as direct against its explicit mode', () => {
    assert.equal(pinFromJson({ ...goPin, mode: 'direct' }).mode, 'recursive')
    const { mode: _mode, ...old } = goPin
    assert.equal(pinFromJson({ ...old, max_depth: 0 }).mode, 'direct')
    assert.throws(() => pinFromJson({ ...goPin, max_depth: 0 }), /"mode" is recursive, but "max_depth" is 0/)
  })

  test('with a number that is none of copies, depths or bytes, or with one factor of two, is refused with its field', () => {
    for (const field of ['replication_factor_min', 'replication_factor_max', 'max_depth', 'shard_size', 'version']) {
      for (const value of [1.5, 1e300, Number.POSITIVE_INFINITY]) {
        assert.throws(() => pinFromJson({ ...goPin, [field]: value }), new RegExp(`"${field}" is not a whole number`))
      }
    }
    assert.throws(() => pinFromJson({ cid, replication_factor_min: 2 }), /"replication_factor_max" is missing/)
    assert.throws(() => pinFromJson({ cid, replication_factor_max: 2 }), /"replication_factor_min" is missing/)
    assert.equal(pinFromJson({ cid }).replicationMin, 0)
  })

  test('has text as UTF-8 keeps it: without a byte-order mark before it, and no half characters', () => {
    const { name, metadata } = pinFromJson({ ...goPin, name: '\ufeffsite', metadata: { '\ufeffa': '\ufeffb' } })
    assert.deepEqual([name, metadata], ['site', { a: 'b' }])
    assert.throws(() => pinFromJson({ ...goPin, name: 'x\ud800' }), /"name" is not text that UTF-8 can write/)
    assert.throws(() => pinFromJson({ ...goPin, metadata: { '\ud800': '' } }), /"metadata" is not text/)
  })

  test('that is damaged is refused with the name of the field', () => {
    const damages = { cid: 'no', name: 7, allocations: ['x'], timestamp: 'today', metadata: { a: 1 }, origins: 'x', max_depth: '1' }
    for (const [field, value] of Object.entries(damages)) {
      const reads = () => pinFromJson({ ...goPin, [field]: value })
      assert.throws(reads, error => isFault(error, 'invalid') && error.message.includes(`"${field}"`), field)
    }
    for (const value of [null, undefined, [], 'x', {}])
      assert.throws(
        () => pinFromJson(value),
        error => isFault(error, 'invalid')
      )
  })

  test('survives the wire, whatever it holds', async () => {
    await fc.assert(fc.property(pins(), pin => assert.deepEqual(pinFromJson(overTheWire(pinToJson(pin))), pin)))
  })
})

suite('a status', () => {
  const goStatus = {
    cid,
    name: 'x',
    allocations: [peerA],
    origins: null,
    created: '2026-05-11T10:17:41Z',
    metadata: null,
    peer_map: {
      [peerB]: { peername: 'b', status: 'remote', timestamp: '0001-01-01T00:00:00Z', error: '', attempt_count: 0, priority_pin: false },
      [peerA]: {
        peername: 'a',
        ipfs_peer_id: peerA,
        ipfs_peer_addresses: ['/ip4/10.0.0.1/tcp/4001'],
        status: 'pin_error',
        timestamp: '2026-05-11T10:17:41.5Z',
        error: 'no providers',
        attempt_count: 2,
        priority_pin: true
      }
    }
  }

  test('written by Go reads with its peers in order', () => {
    const status = pinStatusJson.read(goStatus, 'answer')
    assert.deepEqual([...status.peers.keys()], [peerA, peerB].sort())
    assert.deepEqual(status.peers.get(peerA), {
      peerName: 'a',
      ipfsId: peerA,
      ipfsAddresses: ['/ip4/10.0.0.1/tcp/4001'],
      status: 'pin_error',
      timestamp: now + 500,
      error: 'no providers',
      attemptCount: 2,
      priorityPin: true,
      progress: null
    })
  })

  test('never carries an empty peer id, which Go refuses', () => {
    const text = JSON.stringify(pinStatusToJson(pinStatusJson.read(goStatus, 'answer')))
    assert.equal(text.match(/ipfs_peer_id/g)?.length, 1)
    assert.doesNotMatch(text, /ipfs_peer_id":""|progress/)
  })

  test('that this version does not know is undefined', () => {
    const odd = { ...goStatus, peer_map: { [peerA]: { status: 'levitating' } } }
    assert.equal(pinStatusJson.read(odd, 'answer').peers.get(peerA)?.status, 'undefined')
  })

  test('survives the wire, whatever it holds', async () => {
    await fc.assert(
      fc.property(pinStatuses(), status => assert.deepEqual(pinStatusJson.read(overTheWire(pinStatusToJson(status)), 'answer'), status))
    )
  })

  test('its fast writers give the same text as its tables', async () => {
    const [statusTable, copyTable] = [
      object<PinStatus>(pinStatusJson.fields),
      object<Omit<PeerStatus, 'isUnavailable' | 'fault'>>(peerStatusJson.fields)
    ]
    await fc.assert(
      fc.property(pinStatuses(), status => {
        // Only the fast writer sorts metadata.
        const plain = { ...status, metadata: { a: 'b' } }
        assert.equal(JSON.stringify(pinStatusToJson(plain)), JSON.stringify(statusTable.write(plain)))
        for (const copy of status.peers.values())
          assert.equal(JSON.stringify(peerStatusToJson(copy)), JSON.stringify(copyTable.write(copy)))
      })
    )
  })

  test('a line of a list is the same text, also of peers that changed their name or have details to report', async () => {
    await fc.assert(fc.property(pinStatuses(), status => assert.equal(pinStatusLine(status), JSON.stringify(pinStatusToJson(status)))))
    const [peer, copy] = [...pinStatusJson.read(goStatus, 'answer').peers][0] ?? assert.fail()
    for (const change of [
      {},
      { peerName: 'a "new" name' },
      { ipfsId: null },
      { timestamp: 5 },
      { error: '"' },
      { attemptCount: 2 },
      { status: 'remote' }
    ] as const) {
      const status = { ...pinStatusJson.read(goStatus, 'answer'), peers: new Map([[peer, { ...copy, ...change }]]) }
      assert.equal(pinStatusLine(status), JSON.stringify(pinStatusToJson(status)))
    }
  })
})

suite('a peer', () => {
  test('that Go could not reach reads with its error, and an absent Kubo', () => {
    const unreached = {
      id: peerA,
      addresses: null,
      cluster_peers: null,
      cluster_peers_addresses: null,
      version: '',
      commit: '',
      rpc_protocol_version: '',
      error: 'dial backoff',
      ipfs: { addresses: null, error: '' },
      peername: ''
    }
    const info = peerInfoJson.read(unreached, 'answer')
    assert.deepEqual([info.id, info.error, info.addresses, info.ipfs.id], [peerA, 'dial backoff', [], null])
    assert.deepEqual(Object.keys(peerInfoJson.write(info)), Object.keys(unreached))
    assert.deepEqual(Object.keys(peerInfoJson.write(info).ipfs as object), ['addresses', 'error'])
  })

  test('and the overview survive the wire', async () => {
    const cluster = await testCluster({ peers: 3 })
    await cluster.member(2).stop()
    changeOverview(cluster, { problems: ['peer-2 is silent'] })
    const info = await cluster.id()
    const overview = await cluster.overview()
    assert.deepEqual(peerInfoJson.read(overTheWire(peerInfoJson.write(info)), 'answer'), info)
    assert.deepEqual(overviewJson.read(overTheWire(overviewJson.write(overview)), 'answer'), overview)
  })
})

test('a fault too large for a header keeps its code', () => {
  const peers = Array.from({ length: 100 }, () => peerA)
  const text = faultToHeader({ code: 'pin_failed', peers })
  assert.deepEqual(faultFromHeader(text), { code: 'pin_failed', peers: [] })
  for (const junk of ['', 'x', 'null', '[]', '{"code":"new_in_version_9"}', '{"code":"not_pinned","cid":"x"}']) {
    assert.equal(faultFromHeader(junk), undefined)
  }
})

test('any text fits into a header and loses no more than its line breaks', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'grapheme', maxLength: 100 }), text => {
      const header = toHeaderText(text)
      assert.doesNotMatch(header, /[^\t\x20-\x7e\x80-\xff]/)
      if (!/\p{Cc}/u.test(text)) assert.equal(fromHeaderText(header), text)
    })
  )
})

test('a body is an error only with code and message', () => {
  assert.deepEqual(errorFromJson({ code: 404, message: 'no' }), { status: 404, message: 'no' })
  for (const body of [null, 'x', {}, { code: '404', message: 'no' }, { Message: 'no', Code: 0 }])
    assert.equal(errorFromJson(body), undefined)
})

function overTheWire(json: unknown): unknown {
  return JSON.parse(JSON.stringify(json))
}

function pins(): fc.Arbitrary<Pin> {
  return fc
    .record({
      cid: someCids(),
      type: fc.constantFrom(...pinTypes),
      name: fc.string({ unit: 'grapheme' }),
      mode: fc.constantFrom('recursive', 'direct'),
      replicationMin: fc.integer({ min: -1, max: 9 }),
      replicationMax: fc.integer({ min: -1, max: 9 }),
      allocations: fc.subarray([...peerIds]),
      expireAt: fc.option(instants()),
      metadata: metadata(),
      pinUpdate: fc.option(someCids()),
      origins: addresses(),
      reference: fc.option(someCids()),
      shardSize: fc.nat(),
      timestamp: instants(),
      version: fc.nat()
    })
    .map(pin => ({ ...pin, maxDepth: pin.mode === 'direct' ? 0 : -1 }))
}

function pinStatuses(): fc.Arbitrary<PinStatus> {
  const one = fc.record(
    {
      peerName: fc.string(),
      ipfsId: fc.option(fc.constant(String(peerA))),
      ipfsAddresses: addresses(),
      status: fc.constantFrom(...statuses),
      timestamp: fc.oneof(instants(), fc.constant(0)),
      error: fc.string(),
      attemptCount: fc.nat(),
      priorityPin: fc.boolean(),
      progress: fc.option(fc.record({ nodes: fc.nat(), bytes: fc.option(fc.nat()) }, plain))
    },
    plain
  )
  const failed = fc.tuple(one, instants()).map(([one, nextAttempt]) => ({ ...one, nextAttempt }))
  return fc
    .record({
      cid: someCids(),
      name: fc.string(),
      allocations: fc.subarray([...peerIds]),
      origins: addresses(),
      created: fc.oneof(instants(), fc.constant(0)),
      metadata: metadata(),
      entries: fc.array(fc.oneof(one, failed), { minLength: 0, maxLength: peerIds.length })
    })
    .map(({ entries, ...status }) => {
      const sorted = [...peerIds].sort()
      return { ...status, peers: new Map(entries.map((entry, index) => [sorted[index] ?? peerA, entry])) }
    })
}

/** Objects as JSON.parse makes them. */
const plain = { noNullPrototype: true } as const
