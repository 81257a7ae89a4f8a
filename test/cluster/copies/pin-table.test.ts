/** A page of pins with the status of each copy: from peers that answer, are silent, or are of an earlier version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { cidsLike } from '../../../cluster/copies/cid-search.ts'
import { Copies } from '../../../cluster/copies/copies.ts'
import type { KnownPeer } from '../../../cluster/copies/enough-copies.ts'
import { encodePage, methods } from '../../../cluster/copies/messages.ts'
import { PinTable } from '../../../cluster/copies/pin-table.ts'
import { ShownCopies } from '../../../cluster/copies/shown-copies.ts'
import { PinFinder } from '../../../cluster/state/pin-finder.ts'
import { SearchIndex } from '../../../cluster/state/search-index.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import { cidBytes, parseCid } from '../../../src/text/codec.ts'
import type { Cid, PeerId, PinQuery, Status } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'
import { PinsetWorld } from '../../support/pinset-world.ts'

const [self, other, old, silent] = ['peer-1', 'peer-2', 'peer-3', 'peer-4'] as [PeerId, PeerId, PeerId, PeerId]
const members = [self, other, old, silent].map((id): KnownPeer => ({ id, name: id, ipfsId: null, ipfsAddresses: [], isAlive: true }))
const copy = (status: LocalStatus['status']): LocalStatus => {
  return { status, error: '', attemptCount: 0, priorityPin: false, timestamp: 1, progress: null }
}

const byBytes = (one: Cid, another: Cid) => Buffer.compare(cidBytes(one), cidBytes(another))

async function open(failing: ReadonlyMap<PeerId, readonly number[]> = new Map(), asking = members) {
  const world = await PinsetWorld.open()
  const numbers = Array.from({ length: 30 }, (_, number) => number)
  await world.merge(...numbers.map(number => ({ ...examplePin, cid: testCid(number), name: `pin ${number}`, timestamp: 1_000 + number })))
  const stateOf = (peer: PeerId, number: number) => copy(failing.get(peer)?.includes(number) ? 'pin_error' : 'pinned')
  const numberOf = (cid: string) => numbers.findIndex(number => testCid(number) === cid)
  const asked: string[] = []
  const rpc = {
    self,
    handle: () => {},
    call: async (peer: PeerId, method: string, _payload: Uint8Array, { signal }: { signal?: AbortSignal | undefined } = {}) => {
      asked.push(`${peer} ${method}`)
      if (peer === silent) return new Promise<never>((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
      const page = encodePage(
        numbers
          .toReversed()
          .slice(0, 10)
          .map(number => stateOf(peer, number))
      )
      if (method === methods.page) return page
      if (peer === old) throw new ClusterError({ code: 'refused' }, 'no such method')
      return encode([page, Array.from({ length: 10 }, () => 77)])
    }
  }
  const tracker = {
    status: async (cid: string) => stateOf(self, numberOf(cid)),
    confirmed: async () => copy('pinned'),
    onChange: () => ({ [Symbol.dispose]() {} })
  }
  const copies = new Copies({ rpc, pinset: world.pinset, tracker, clock: systemClock } as never)
  const sizes = { of: async (cids: readonly unknown[]) => cids.map(() => null) }
  const shown = new ShownCopies({ rpc, pinset: world.pinset, tracker, copies, sizes, clock: systemClock } as never)
  const index = new SearchIndex({ pinset: world.pinset })
  const subscription = index.start()
  const unsettled = {
    of: async (peer: PeerId, wanted: ReadonlySet<Status>) => {
      const operations = wanted.has('pin_error')
        ? (failing.get(peer) ?? []).map(number => [testCid(number), copy('pin_error')] as const)
        : []
      return { isWhole: true, operations, applied: world.index, kuboError: '' }
    }
  }
  const short = [3, 4, 7, 12, 20, 21, 28].map(number => testCid(number)).sort(byBytes)
  const table = new PinTable({
    // Two CIDs at a time, so that pages and parts end at different pins.
    shortPins: {
      async list(_kind, after) {
        const from = after === null ? 0 : short.indexOf(after) + 1
        const cids = short.slice(from, from + 2)
        return { cids, next: from + 2 < short.length ? (cids.at(-1) ?? null) : null, total: short.length }
      }
    },
    cidsLike: (pattern, after) => cidsLike(world.state, pattern, after),
    finder: new PinFinder({ state: world.state, pinset: world.pinset, index }),
    pinset: world.pinset,
    shown,
    unsettled,
    members: () => asking,
    requireState: () => {}
  })
  return {
    table,
    world,
    short,
    asked,
    async [Symbol.asyncDispose]() {
      subscription[Symbol.dispose]()
      await world[Symbol.asyncDispose]()
    }
  }
}

test('a silent peer delays a page by a second, and its copies are not shown as pinned', async () => {
  await using opened = await open()
  const began = performance.now()
  const { pins, total, isTotalExact, next } = await opened.table.findPins({ limit: 10 })
  assert.ok(performance.now() - began < 2_500)
  assert.deepEqual([pins.length, pins[0]?.name, total, isTotalExact, next === null], [10, 'pin 29', 30, true, false])
  const [first] = pins
  assert.deepEqual(
    [...(first?.copies ?? [])].map(([, { status }]) => status),
    ['pinned', 'pinned', 'pinned', 'cluster_error']
  )
  assert.match(first?.copies.get(silent)?.error ?? '', /peer-4 did not answer/)
  // One peer knows the size. A peer of an earlier version is asked for the statuses alone.
  assert.equal(first?.size, 77)
  assert.deepEqual(opened.asked.toSorted(), ['peer-2 pins/shown', 'peer-3 pins/page', 'peer-3 pins/shown', 'peer-4 pins/shown'])
})

test('pins with a failed copy are found on any peer or on one, and counted', async () => {
  await using opened = await open(
    new Map([
      [self, [3, 7, 20]],
      [other, [7, 12]]
    ])
  )
  const names = async (query: Parameters<PinTable['findPins']>[0]) => {
    const { pins, total, isTotalExact } = await opened.table.findPins({ status: ['pin_error'], order: 'oldest', ...query })
    return [pins.map(({ name }) => name), total, isTotalExact]
  }
  assert.deepEqual(await names({}), [['pin 3', 'pin 7', 'pin 12', 'pin 20'], 4, true])
  assert.deepEqual(await names({ peer: other }), [['pin 7', 'pin 12'], 2, true])
  assert.deepEqual(await names({ search: 'PIN 2' }), [['pin 20'], 1, true])
  const first = await opened.table.findPins({ status: ['pin_error'], order: 'oldest', limit: 3 })
  assert.deepEqual((await names({ cursor: first.next ?? '', limit: 3 }))[0], ['pin 20'])
})

test('a cursor of another order, and a page that is too long, are refused', async () => {
  await using opened = await open()
  const { next } = await opened.table.findPins({ order: 'name', limit: 1 })
  for (const query of [{ cursor: next ?? '' }, { cursor: 'x' }, { limit: 201 }, { limit: 0 }]) {
    await assert.rejects(opened.table.findPins(query), error => isFault(error, 'invalid'))
  }
})

async function allPages(table: PinTable, query: PinQuery): Promise<readonly Cid[]> {
  const cids: Cid[] = []
  for (let cursor: string | undefined; ; ) {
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
  const old = digests.map(digest => parseCid(CID.createV0(digest).toString()))
  await opened.world.merge(...old.map(cid => ({ ...examplePin, cid })))
  const all = [...old, ...Array.from({ length: 30 }, (_, number) => testCid(number))].sort(byBytes)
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
