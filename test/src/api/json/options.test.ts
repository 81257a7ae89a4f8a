/** Query strings as ipfs-cluster 1.1.6 writes and reads them. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { pinFilter, pinFilterOf, statusOptions } from '../../../../proxy/options/filters.ts'
import { pinQuery } from '../../../../proxy/options/pin-query.ts'
import { readOptions } from '../../../../proxy/options/read-options.ts'
import { pinTypeFilter, type Query, statusFilter, writePinFilter, writePinOptions } from '../../../../src/api/json/options.ts'
import { isFault } from '../../../../src/errors.ts'
import type { PinOptions } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import fc from '../../../support/fast-check.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { readPinOptions } from '../../../support/read-pin-options.ts'
import { addresses, instants, metadata, someCids } from '../../../support/wire-samples.ts'

const [peerA, peerB] = peerIds
const cid = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWKPMbd'

suite('pin options in a query', () => {
  const read = (query: string) => readPinOptions(queryOf(query))
  const refusal = (query: string) => {
    try {
      read(query)
    } catch (error) {
      if (isFault(error, 'invalid')) return error.message
      throw error
    }
    return 'nothing refused'
  }

  test('that a Go client sends without being asked ask for nothing', () => {
    assert.deepEqual(read('replication-min=0&replication-max=0&name=&mode=recursive&shard-size=0&user-allocations='), {})
  })

  test('are all understood', () => {
    const origin = `/ip4/1.2.3.4/tcp/4001/p2p/${peerA}`
    const query = `replication-min=1&replication-max=2&name=a%20b&mode=direct&user-allocations=${peerB},junk&expire-at=2026-05-12T00:00:00Z&meta-k=v&meta-=x&pin-update=${cid}&origins=${origin}`
    assert.deepEqual(read(query), {
      name: 'a b',
      mode: 'direct',
      replicationMin: 1,
      replicationMax: 2,
      userAllocations: [peerB],
      expireAt: Date.parse('2026-05-12T00:00:00Z'),
      metadata: { k: 'v' },
      pinUpdate: cid,
      origins: [origin]
    })
  })

  test('have the names of fields in answers, too, and the usual name counts first', () => {
    assert.deepEqual(
      read(`replication_factor_min=1&replication_factor_max=2&expire_at=2026-05-12T00:00:00Z&allocations=${peerA}&mode=Direct`),
      {
        mode: 'direct',
        replicationMin: 1,
        replicationMax: 2,
        userAllocations: [peerA],
        expireAt: Date.parse('2026-05-12T00:00:00Z')
      }
    )
    assert.deepEqual(read(`allocations=${peerA}&user-allocations=${peerB}`), { userAllocations: [peerB] })
    assert.match(refusal('metadata={"a":"b"}'), /meta-KEY=VALUE/)
    assert.match(refusal('user-allocations=peer-1'), /^parameter user-allocations invalid/)
  })

  test('replication sets both factors and beats the two; the first of repeated keys counts', () => {
    assert.deepEqual(read('replication=3&replication-min=1&replication-max=2'), { replicationMin: 3, replicationMax: 3 })
    assert.deepEqual(read('name=a&name=b'), { name: 'a' })
  })

  test('expire-in is a duration, and only counts without expire-at', () => {
    assert.deepEqual(read('expire-in=1h30m'), { expireInMs: 5_400_000 })
    assert.deepEqual(read('expire-at=2026-05-12T00:00:00Z&expire-in=junk'), { expireAt: Date.parse('2026-05-12T00:00:00Z') })
    assert.deepEqual(read('expire-at=0001-01-01T00:00:00Z'), {})
  })

  test('that are wrong are refused in one sentence that names the key', () => {
    assert.match(refusal('replication-min=two'), /^parameter replication-min invalid/)
    assert.match(refusal('replication=1.5'), /^parameter replication invalid/)
    assert.match(refusal('shard-size=-1'), /^parameter shard-size invalid/)
    assert.match(refusal('expire-at=tomorrow'), /^expire-at cannot be parsed/)
    assert.match(refusal('expire-in=900ms'), /^expire-in duration too short/)
    assert.match(refusal('expire-in=soon'), /^parameter expire-in invalid/)
    assert.match(refusal('pin-update=x'), /^parameter pin-update invalid/)
    assert.match(refusal('origins=/ip4/1.2.3.4/tcp/4001'), /^parameter origins invalid: .*\/p2p\//)
  })

  test('survive the wire', async () => {
    await fc.assert(
      fc.property(pinOptions(), options => {
        const { expireInMs: _duration, ...withoutDuration } = options
        const expected = options.expireAt === undefined ? options : withoutDuration
        assert.deepEqual(readPinOptions(queryOf(writePinOptions(options).toString())), expected)
      })
    )
  })
})

suite('filters', () => {
  const readFilter = (query: Query) => pinFilterOf(readOptions(pinFilter(), query))
  const readCids = (query: Query) => readOptions(statusOptions(), query).cids

  test('name statuses, some several at once; unknown names beside known ones are passed over', () => {
    assert.equal(statusFilter(''), undefined)
    assert.deepEqual(statusFilter('pinned, queued,nonsense'), ['pinned', 'pin_queued', 'unpin_queued'])
    assert.throws(() => statusFilter('nonsense'), /^ClusterError: invalid filter value/)
    assert.throws(() => statusFilter('undefined'), /^ClusterError: invalid filter value/)
  })

  test('name types of pins', () => {
    assert.equal(pinTypeFilter('all'), undefined)
    assert.deepEqual(pinTypeFilter('pin,nonsense'), ['pin'])
    assert.throws(() => pinTypeFilter('nonsense'), /^ClusterError: invalid filter value/)
  })

  test('of pins come back as they went in, and what makes no sense is named', () => {
    const filter = {
      types: ['pin'],
      name: 'a&b',
      namePrefix: undefined,
      owner: undefined,
      after: 1_000,
      before: 2_500,
      order: 'newest',
      limit: 7
    } as const
    const query = Object.fromEntries(writePinFilter(filter))
    assert.deepEqual({ namePrefix: undefined, owner: undefined, ...readFilter(query) }, filter)
    for (const [key, value] of [
      ['order', 'up'],
      ['limit', '-1'],
      ['after', 'yesterday']
    ] as const)
      assert.throws(() => readFilter({ [key]: value }), new RegExp(`parameter ${key} invalid`))
  })

  test('name CIDs, all of which must be some', () => {
    assert.deepEqual(readCids({ cids: `${cid},${testCid(1)}` }), [cid, testCid(1)])
    assert.throws(
      () => readCids({ cids: `${cid},x` }),
      error => isFault(error, 'invalid')
    )
  })
})

/** As Fastify parses it: repeated keys are lists. */
function queryOf(text: string): Record<string, string | string[]> {
  const all = new URLSearchParams(text)
  return Object.fromEntries([...new Set(all.keys())].map(key => [key, all.getAll(key).length > 1 ? all.getAll(key) : (all.get(key) ?? '')]))
}

function pinOptions(): fc.Arbitrary<PinOptions> {
  const factor = fc.oneof(fc.constant(-1), fc.integer({ min: 1, max: 99 }))
  return fc.record(
    {
      name: fc.string({ minLength: 1, unit: 'grapheme' }),
      mode: fc.constant('direct' as const),
      replicationMin: factor,
      replicationMax: factor,
      userAllocations: fc.subarray([...peerIds], { minLength: 1 }),
      expireAt: instants(),
      expireInMs: fc.integer({ min: 1_000, max: 1e12 }),
      metadata: metadata().filter(map => Object.keys(map).length > 0),
      pinUpdate: someCids(),
      origins: addresses().filter(list => list.length > 0)
    },
    { requiredKeys: [], noNullPrototype: true }
  )
}

test('the lists of pins also take "since" and "until", as the CLI and the trash do', () => {
  for (const schema of [pinFilter(), pinQuery()]) {
    const { after, before } = readOptions(schema, { since: '1970-01-01T00:00:01Z', until: '1970-01-01T00:00:02Z' })
    assert.deepEqual([after, before], [1_000, 2_000])
  }
})
