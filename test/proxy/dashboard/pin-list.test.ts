/** A list of a million pins reaches any index with a few calls, although the API has only cursors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Find, IndexedPinList } from '../../../proxy/dashboard/page/pin-list.ts'
import { testCid } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'

const total = 1_204_318

/** Pages of computed pins, and the number of calls. @param timeOf the timestamp at an index, which never grows */
function world(timeOf: (index: number) => number) {
  const pinAt = (index: number) => ({
    ...examplePin,
    cid: testCid(index),
    name: `${index}`,
    timestamp: timeOf(index),
    size: null,
    copies: new Map()
  })
  const counted = { calls: 0 }
  /** The first index that is not newer than `time`. */
  const placeAt = (time: number) => {
    let [low, high] = [0, total]
    while (low < high) {
      const middle = (low + high) >> 1
      if (timeOf(middle) <= time) high = middle
      else low = middle + 1
    }
    return low
  }
  const find: Find = async ({ before, order, limit = 50, cursor }) => {
    counted.calls++
    const from = before === undefined ? 0 : placeAt(before)
    const start = order === 'oldest' ? total - limit : cursor === undefined ? from : Number(cursor)
    const end = Math.min(total, start + limit)
    const pins = Array.from({ length: end - start }, (_, at) => pinAt(start + at))
    return {
      pins: order === 'oldest' ? pins.reverse() : pins,
      total: total - from,
      isTotalExact: true,
      next: end < total ? String(end) : null
    }
  }
  const check = async (list: IndexedPinList, index: number) => {
    await list.load(index, index + 30)
    for (let at = index; at < Math.min(total, index + 30); at++) assert.equal(list.at(at)?.name, `${at}`, `index ${at}`)
  }
  return { counted, find, check }
}

test('it jumps to any index, also if pins came in bursts', async () => {
  const quiet = 400_000
  for (const timeOf of [
    (index: number) => 1e12 - index * 1_000,
    // Half of them within minutes, and the others over years.
    (index: number) =>
      index < quiet ? 1e12 - index * 90_000 : index < 1_000_000 ? 1e12 - quiet * 90_000 - (index - quiet) : 9e11 - index * 7_000
  ]) {
    const { counted, find, check } = world(timeOf)
    const list = new IndexedPinList({}, find)
    for (const index of [0, 600_000, 599_900, 1_204_300, 3_000, 999_990, 400_010]) {
      counted.calls = 0
      await check(list, index)
      assert.ok(counted.calls <= 30, `${counted.calls} calls for index ${index}`)
    }
  }
})

test('a list in the order of CIDs shows its count, and is read up to an index also through empty pages', async () => {
  const pin = { ...examplePin, size: null, copies: new Map() }
  const list = new IndexedPinList({ shortage: 'short' }, async ({ cursor = '0', order, before }) => {
    assert.deepEqual([order, before], [undefined, undefined], 'such a list has no order by time')
    const page = Number(cursor)
    const pins = page % 2 === 1 ? [] : Array.from({ length: 100 }, (_, at) => ({ ...pin, name: `${50 * page + at}` }))
    return { pins, total: 5_000_000, isTotalExact: true, next: String(page + 1) }
  })
  await list.load(650, 680)
  assert.deepEqual([list.at(650)?.name, list.total, list.matches], ['650', 701, 5_000_000])
})
