/** A list of a million pins gets to any place with a few calls, although the API has only pages that follow each other. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Find, PinList } from '../../../proxy/dashboard/page/pin-list.ts'
import { LargeCluster } from '../../support/large-cluster.ts'
import { examplePin } from '../../support/pins.ts'

const total = 1_204_318

/** Pages of computed pins, and the number of calls. @param timeOf the time of a place, which never grows */
function world(timeOf: (place: number) => number) {
  const largeCluster = new LargeCluster({ total })
  const counted = { calls: 0 }
  /** The first place that is not younger than `time`. */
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
    const pins = Array.from({ length: end - start }, (_, at) => ({ ...largeCluster.pinAt(start + at), timestamp: timeOf(start + at) }))
    return {
      pins: order === 'oldest' ? pins.reverse() : pins,
      total: total - from,
      isTotalExact: true,
      next: end < total ? String(end) : null
    }
  }
  const check = async (list: PinList, place: number) => {
    await list.load(place, place + 30)
    for (let at = place; at < Math.min(total, place + 30); at++) assert.equal(list.at(at)?.name, largeCluster.nameAt(at), `place ${at}`)
  }
  return { counted, find, check }
}

test('it jumps to any place, also if pins came in bursts', async () => {
  const quiet = 400_000
  for (const timeOf of [
    (place: number) => 1e12 - place * 1_000,
    // Half of them within minutes, and the others over years.
    (place: number) =>
      place < quiet ? 1e12 - place * 90_000 : place < 1_000_000 ? 1e12 - quiet * 90_000 - (place - quiet) : 9e11 - place * 7_000
  ]) {
    const { counted, find, check } = world(timeOf)
    const list = new PinList({}, find)
    for (const place of [0, 600_000, 599_900, 1_204_300, 3_000, 999_990, 400_010]) {
      counted.calls = 0
      await check(list, place)
      assert.ok(counted.calls <= 30, `${counted.calls} calls for place ${place}`)
    }
  }
})

test('a list in the order of CIDs shows its count, and is read up to a place also through empty pages', async () => {
  const pin = { ...examplePin, size: null, copies: new Map() }
  const list = new PinList({ shortage: 'short' }, async ({ cursor = '0', order, before }) => {
    assert.deepEqual([order, before], [undefined, undefined], 'such a list has no order by time')
    const page = Number(cursor)
    const pins = page % 2 === 1 ? [] : Array.from({ length: 100 }, (_, at) => ({ ...pin, name: `${50 * page + at}` }))
    return { pins, total: 5_000_000, isTotalExact: true, next: String(page + 1) }
  })
  await list.load(650, 680)
  assert.deepEqual([list.at(650)?.name, list.total, list.matches], ['650', 701, 5_000_000])
})
