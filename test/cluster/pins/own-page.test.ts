/** Pages of the pins of one token owner: each pin once, in order, also while others come and go. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ownPage } from '../../../cluster/pins/own-page.ts'
import { type Cid, type PeerStatus, type Pin, type PinQuery, pinOrders, type ShownPin } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { peerId } from '../../support/newcomer.ts'
import { examplePin } from '../../support/pins.ts'
import { collect, streamOf } from '../../support/stream.ts'

const pinAt = (number: number): Pin => ({
  ...examplePin,
  cid: testCid(number),
  name: `site/${String((number * 7) % 25).padStart(2, '0')}`,
  timestamp: 1_000 + number
})
const statusAt = (number: number) => ({ status: number % 5 === 0 ? 'pin_error' : 'pinned' }) as PeerStatus

async function* pagesOf(pins: Map<Cid, Pin>, query: PinQuery, meanwhile: () => void = () => {}): AsyncGenerator<readonly ShownPin[]> {
  const shown = async (cids: readonly Cid[]) =>
    cids.flatMap(cid => {
      const pin = pins.get(cid)
      return pin ? [{ ...pin, size: null, copies: new Map([[peerId(1), statusAt(pin.timestamp - 1_000)]]) }] : []
    })
  let cursor: string | undefined
  do {
    const page = await ownPage(streamOf([...pins.values()]), { ...query, cursor }, shown)
    yield page.pins
    if (query.status === undefined) assert.equal(page.total, pins.size)
    cursor = page.next ?? undefined
    meanwhile()
  } while (cursor !== undefined)
}

test('each pin comes once, in every order', async () => {
  const pins = new Map(Array.from({ length: 25 }, (_, number) => [testCid(number), pinAt(number)]))
  for (const order of pinOrders) {
    const pages = await collect(pagesOf(pins, { order, limit: 7 }))
    assert.deepEqual(
      pages.map(({ length }) => length),
      [7, 7, 7, 4]
    )
    const keys = pages.flat().map(({ name, timestamp }) => (order.startsWith('name') ? name : String(timestamp)))
    const sorted = keys.toSorted()
    assert.deepEqual(keys, order === 'newest' || order === 'name-descending' ? sorted.toReversed() : sorted)
  }
})

test('pins that stay are neither missed nor repeated while others come and go, and a state selects', async () => {
  const pins = new Map(Array.from({ length: 25 }, (_, number) => [testCid(number), pinAt(number)]))
  let next = 25
  const seen = await collect(
    pagesOf(pins, { order: 'oldest', limit: 4 }, () => {
      pins.delete(testCid(next - 25))
      if (next < 30) pins.set(testCid(next), pinAt(next))
      next++
    })
  )
  const stayed = Array.from({ length: 10 }, (_, at) => testCid(12 + at))
  const cids = seen.flat().map(({ cid }) => cid)
  assert.equal(new Set(cids).size, cids.length)
  for (const cid of stayed) assert.ok(cids.includes(cid))
  const failed = await collect(
    pagesOf(new Map(Array.from({ length: 25 }, (_, at) => [testCid(at), pinAt(at)])), { status: ['pin_error'], limit: 3 })
  )
  assert.deepEqual(
    failed.flat().map(({ timestamp }) => timestamp),
    [1_020, 1_015, 1_010, 1_005, 1_000]
  )
})
