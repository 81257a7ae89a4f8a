/** A page of pins with the status of each copy: from peers that answer, are silent, or are of an earlier version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import type { KnownPeer } from '../../../../cluster/copies/enough-copies.ts'
import { cidsLike } from '../../../../cluster/features/search/cid-search.ts'
import { PinFinder } from '../../../../cluster/features/search/pin-finder.ts'
import { SearchPinTable } from '../../../../cluster/features/search/pin-table.ts'
import { SearchIndex } from '../../../../cluster/features/search/search-index.ts'
import { Owners } from '../../../../cluster/pins/owners.ts'
import { isFault } from '../../../../src/errors.ts'
import { cidBytes, parseCid } from '../../../../src/text/codec.ts'
import { type Cid, type PeerId, type PinQuery, pinOrders, type ShownPin } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { CopiesWorld, copy } from '../../../support/copies-world.ts'
import { examplePin } from '../../../support/pins.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'
import { customerView, requestOf, sharedPin } from '../../../support/shared-pins.ts'

const [self, other, third, silent] = ['peer-1', 'peer-2', 'peer-3', 'peer-4'] as [PeerId, PeerId, PeerId, PeerId]
const members = [self, other, third, silent].map((id): KnownPeer => ({ id, name: id, ipfsId: null, ipfsAddresses: [], isAlive: true }))

const byBytes = (one: Cid, another: Cid) => Buffer.compare(cidBytes(one), cidBytes(another))

async function open(failing: ReadonlyMap<PeerId, readonly number[]> = new Map(), asking = members) {
  const world = await PinsetWorld.open()
  const numbers = Array.from({ length: 30 }, (_, number) => number)
  await world.merge(...numbers.map(number => ({ ...examplePin, cid: testCid(number), name: `pin ${number}`, timestamp: 1_000 + number })))
  const peers = new CopiesWorld([self, other, third, silent])
  for await (const pin of world.pinset.list()) peers.pins.set(pin.cid, pin)
  for (const { id } of members) peers.peer(id).applied = Number.MAX_SAFE_INTEGER
  for (const [id, numbers] of failing) for (const number of numbers) peers.peer(id).operations.set(testCid(number), copy('pin_error'))
  peers.peer(third).size = 77
  const index = new SearchIndex({ pinset: world.pinset })
  const subscription = index.start()
  const short = [3, 4, 7, 12, 20, 21, 28].map(number => testCid(number)).sort(byBytes)
  const table = new SearchPinTable({
    // Two CIDs at a time, so that pages and parts end at different pins.
    shortPins: {
      async list(_kind, after) {
        const from = after === null ? 0 : short.indexOf(after) + 1
        const cids = short.slice(from, from + 2)
        return { cids, next: from + 2 < short.length ? (cids.at(-1) ?? null) : null, total: short.length }
      }
    },
    cidsLike: (pattern, after) => cidsLike(world.state, pattern, after),
    ownersOf: pin => new Owners(() => world.pinset.tokens).ownersOf(pin),
    finder: new PinFinder({ state: world.state, pinset: world.pinset, index }),
    pinset: world.pinset,
    view: peers.peer(self).view,
    members: () => asking,
    requireState: () => {}
  })
  return {
    table,
    world,
    short,
    peers,
    async [Symbol.asyncDispose]() {
      subscription[Symbol.dispose]()
      await world[Symbol.asyncDispose]()
    }
  }
}

test('a silent peer delays a page by a second, and its copies are not shown as pinned', async () => {
  await using opened = await open()
  opened.peers.peer(silent).isFrozen = true
  const { pins, total, isTotalExact, next } = await opened.table.findPins({ limit: 10 })
  assert.deepEqual([pins.length, pins[0]?.name, total, isTotalExact, next === null], [10, 'pin 29', 30, true, false])
  const [first] = pins
  assert.deepEqual(
    [...(first?.copies ?? [])].map(([, { status }]) => status),
    ['pinned', 'pinned', 'pinned', 'cluster_error']
  )
  assert.match(first?.copies.get(silent)?.error ?? '', /peer-4 did not answer within 1 s/)
  // Only one peer knows the size.
  assert.equal(first?.size, 77)
  const calls = ['peer-2 copies/exceptions 10', 'peer-3 copies/exceptions 10', 'peer-4 copies/exceptions 10']
  assert.deepEqual(opened.peers.calls.toSorted(), calls)
})

test('pins with a failed copy are found on any peer or on one, and counted', async () => {
  await using opened = await open(
    new Map([
      [self, [3, 7, 20]],
      [other, [7, 12]]
    ])
  )
  const names = async (query: Parameters<SearchPinTable['findPins']>[0]) => {
    const { pins, total, isTotalExact } = await opened.table.findPins({ status: ['pin_error'], order: 'oldest', ...query })
    return [pins.map(({ name }) => name), total, isTotalExact]
  }
  assert.deepEqual(await names({}), [['pin 3', 'pin 7', 'pin 12', 'pin 20'], 4, true])
  assert.deepEqual(await names({ peer: other }), [['pin 7', 'pin 12'], 2, true])
  assert.deepEqual(await names({ search: 'PIN 2' }), [['pin 20'], 1, true])
  const first = await opened.table.findPins({ status: ['pin_error'], order: 'oldest', limit: 3 })
  assert.deepEqual((await names({ cursor: first.next ?? '', limit: 3 }))[0], ['pin 20'])
  opened.peers.network.close(silent)
  assert.deepEqual((await names({})).slice(1), [4, false], 'a peer that does not answer may have more')
})

test('a cursor of another order, and a page that is too long, are refused', async () => {
  await using opened = await open()
  const { next } = await opened.table.findPins({ order: 'name', limit: 1 })
  for (const query of [{ cursor: next ?? '' }, { cursor: 'x' }, { limit: 201 }, { limit: 0 }]) {
    await assert.rejects(opened.table.findPins(query), error => isFault(error, 'invalid'))
  }
})

async function allPages(table: SearchPinTable, query: PinQuery): Promise<readonly Cid[]> {
  const cids: Cid[] = []
  for (let cursor: string | undefined; ;) {
    const { pins, next, total } = await table.findPins({ ...query, cursor })
    cids.push(...pins.map(({ cid }) => cid))
    if (next === null) return total === cids.length ? cids : assert.fail(`${cids.length} pins, but a total of ${total}`)
    cursor = next
  }
}

test('the pins of a count are listed page by page, each once, also with other filters', async () => {
  await using opened = await open(new Map([[self, [3, 5, 20]]]), members.slice(0, 1))
  const { table, short } = opened
  const { total, isTotalExact } = await table.findPins({ shortage: 'short', limit: 1 })
  assert.deepEqual([total, isTotalExact], [short.length, true])
  for (const limit of [1, 2, 3, 50]) assert.deepEqual(await allPages(table, { shortage: 'short', limit }), short)
  const of = (...numbers: number[]) => numbers.map(number => testCid(number)).sort(byBytes)
  assert.deepEqual(await allPages(table, { shortage: 'short', search: 'pin 2', limit: 2 }), of(20, 21, 28))
  assert.deepEqual(await allPages(table, { shortage: 'short', status: ['pin_error'], limit: 1 }), of(3, 20))
  for (const query of [{ shortage: 'short', order: 'name' }, { shortage: 'short', cursor: 'x.1' }, { cid: 'photo' }] as const)
    await assert.rejects(table.findPins(query), error => isFault(error, 'invalid'))
})

test('pins are found by every beginning of their CID, and as lists abbreviate it', async () => {
  await using opened = await open(new Map(), members.slice(0, 1))
  const digests = await Promise.all(Array.from({ length: 2_100 }, (_, number) => sha256.digest(Buffer.from(`${number}`))))
  const third = digests.map(digest => parseCid(CID.createV0(digest).toString()))
  await opened.world.merge(...third.map(cid => ({ ...examplePin, cid })))
  const all = [...third, ...Array.from({ length: 30 }, (_, number) => testCid(number))].sort(byBytes)
  for (const cid of [all[0], all[29], all[30], all.at(-1)]) {
    assert.ok(cid)
    for (let length = 3; length <= cid.length; length++) {
      const start = cid.slice(0, length)
      assert.deepEqual(
        await allPages(opened.table, { cid: start }),
        all.filter(one => one.startsWith(start)),
        start
      )
    }
    assert.deepEqual(await allPages(opened.table, { cid: `${cid.slice(0, 2)}…${cid.slice(-6)}` }), [cid])
  }
})

/** A pin that the owner of `site/` shares with a later owner. */
function sitePin(number: number) {
  const own = requestOf('own', `site/${String((number * 7) % 25).padStart(2, '0')}`, {
    created: 1_000 + number,
    isPlain: true,
    user: 'site'
  })
  return sharedPin(number, [own, requestOf('other', `secret ${number}`, { created: 9_000 - number, user: 'other' })])
}

async function sitePages(table: SearchPinTable, query: PinQuery, meanwhile = async () => {}): Promise<(readonly ShownPin[])[]> {
  const pages: (readonly ShownPin[])[] = []
  for (let cursor: string | null | undefined; cursor !== null; await meanwhile()) {
    const page = await table.findPins({ ...query, cursor }, customerView('site/'))
    assert.doesNotMatch(JSON.stringify(page), /secret|other|owner/)
    pages.push(page.pins)
    cursor = page.next
  }
  return pages
}

test('an owner gets each of its pins once, in every order, and nothing of other owners', async () => {
  await using opened = await open(new Map([[self, [0, 5, 10, 15, 20, 27]]]))
  const { table, world } = opened
  await world.merge(...Array.from({ length: 25 }, (_, number) => sitePin(number)))
  for (const order of pinOrders) {
    const pages = await sitePages(table, { order, limit: 7 })
    assert.equal(pages.map(({ length }) => length).join(), '7,7,7,4')
    const keys = pages.flat().map(({ name, timestamp }) => (order.startsWith('name') ? name : String(timestamp)))
    assert.deepEqual(order === 'newest' || order === 'name-descending' ? keys.toReversed() : keys, keys.toSorted())
    assert.equal((await table.findPins({ order, limit: 7 }, customerView('site/'))).total, 25)
  }
  const failed = await sitePages(table, { status: ['pin_error'], limit: 3 })
  assert.equal(failed.flatMap(pins => pins.map(({ timestamp }) => timestamp)).join(), '1020,1015,1010,1005,1000')
  const byCid = await sitePages(table, { cid: testCid(0).slice(0, 4), limit: 4 })
  assert.deepEqual(
    byCid.flat().map(({ cid }) => cid),
    Array.from({ length: 25 }, (_, number) => testCid(number)).sort(byBytes)
  )
  assert.deepEqual((await sitePages(table, { search: 'secret' })).flat(), [])
  let next = 25
  const seen = await sitePages(table, { order: 'oldest', limit: 4 }, async () => {
    await world.apply({ type: 'unpin', cid: testCid(next - 25), basedOn: 2 })
    if (next < 30) await world.merge(sitePin(next))
    next++
  })
  const cids = seen.flat().map(({ cid }) => cid)
  assert.equal(new Set(cids).size, cids.length)
  for (let number = 12; number < 22; number++) assert.ok(cids.includes(testCid(number)))
})

test('an operator sees the request that matched, and the owners of the whole pin', async () => {
  await using opened = await open()
  const requests = ['a', 'b', 'c', 'a', 'd'].map((user, at) => requestOf(`key${at}`, `${user} file`, { user, created: 1_000 + at }))
  await opened.world.merge(sharedPin(1, requests))
  const { pins, total } = await opened.table.findPins({ search: 'A FILE' })
  assert.deepEqual(
    [total, ...pins.map(({ name, matched, owners, ownerCount }) => ({ name, matched, owners, ownerCount }))],
    [1, { name: 'a file', matched: ['key0', 'key3'], owners: ['a', 'b', 'c'], ownerCount: 4 }]
  )
})

test("a customer's page names the Kubo of each copy, and that of an operator does not", async () => {
  const withKubos = members.map(member => ({ ...member, ipfsId: `kubo of ${member.id}`, ipfsAddresses: [`/dns/${member.id}/tcp/4001`] }))
  await using opened = await open(new Map(), withKubos)
  await opened.world.merge({ ...examplePin, cid: testCid(100), name: 'site/index' })
  const kubosIn = (pins: readonly ShownPin[]) => pins.map(({ copies }) => [copies.get(other)?.ipfsId, copies.get(other)?.ipfsAddresses])
  const ofCustomer = await opened.table.findPins({}, customerView('site/'))
  assert.deepEqual(kubosIn(ofCustomer.pins), [['kubo of peer-2', ['/dns/peer-2/tcp/4001']]])
  assert.deepEqual(kubosIn((await opened.table.findPins({ search: 'site/' })).pins), [[null, []]])
})
