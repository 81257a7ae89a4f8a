/** Lists by name, time and owner over pins with several requests, compared with a list that is filtered in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestedUnder } from '../../../../cluster/state/indexes/listing.ts'
import { requestsOf } from '../../../../src/pin-requests.ts'
import { cidBytes } from '../../../../src/text/codec.ts'
import type { Pin, PinFilter } from '../../../../src/types.ts'
import { Random } from '../../../sim/random.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'
import { customerView, labelsOf, matchingRequests, requestOf, sharedPin } from '../../../support/shared-pins.ts'
import { collect } from '../../../support/stream.ts'

const names = ['', 'a/', 'a/x', 'a/y', 'ab/x', 'b/x', 'b/ü', 'B/x'] as const

function randomPin(random: Random, number: number): Pin {
  const keys = Array.from({ length: random.between(1, 4) }, (_, at) => (at === 0 && random.chance(0.5) ? '' : `key${at}`))
  const fields = () => ({ created: 1_000 * random.between(1, 9), ...(random.chance(0.5) && { isPlain: true as const }) })
  const requests = keys.map(key => requestOf(key, random.pick(names), fields()))
  return sharedPin(number, requests)
}

test('a list has each pin with a matching request once, with only the matching requests, in order', async () => {
  const random = new Random(1)
  await using world = await PinsetWorld.open()
  // Twice, so that the rows of replaced requests must be gone.
  await world.merge(...Array.from({ length: 150 }, (_, number) => randomPin(random, number)))
  const all = Array.from({ length: 150 }, (_, number) => randomPin(random, number))
  await world.merge(...all)
  for (let round = 0; round < 150; round++) {
    const owner = random.pick([undefined, 'a/', 'b/', 'a'])
    const view = owner === undefined ? undefined : random.chance(0.5) ? customerView(owner) : { prefix: owner }
    const named = random.pick<PinFilter>([{}, {}, { name: 'a/x' }, { name: 'b/ü' }, { namePrefix: '' }, { namePrefix: 'a/' }])
    const order = named.namePrefix === undefined || view ? random.pick([undefined, 'oldest', 'newest'] as const) : undefined
    const filter: PinFilter = { ...named, order, ...(random.chance(0.3) && { after: 3_000, before: 7_000 }) }
    const sortedMax = random.pick([0, 1_000])
    const said = JSON.stringify({ round, ...filter, view, isCustomer: view?.shareOf !== undefined, sortedMax })
    const expected = (pin: Pin) =>
      matchingRequests(pin, { ...filter, prefix: filter.namePrefix ?? owner }).filter(({ name }) => name.startsWith(owner ?? ''))
    const listed = await collect(world.pinset.find(filter, { view, sortedMax }))
    assert.deepEqual(
      listed.map(pin => [pin.cid, labelsOf(requestsOf(pin))]).sort(),
      all.flatMap(pin => (expected(pin).length > 0 ? [[pin.cid, labelsOf(expected(pin))]] : [])).sort(),
      said
    )
    const hasTime = order !== undefined || filter.after !== undefined
    const isByTime = filter.name !== undefined || (hasTime && (view !== undefined || filter.namePrefix === undefined))
    const isByName = filter.namePrefix !== undefined || (view !== undefined && view.shareOf === undefined)
    const keys = listed.map(({ cid, name, timestamp }) => Buffer.from(isByTime ? `${timestamp}` : isByName ? name : cidBytes(cid)))
    assert.deepEqual(order === 'newest' ? keys.toReversed() : keys, keys.toSorted(Buffer.compare), said)
  }
  for (const sortedMax of [0, 1_000]) {
    const found = await collect(requestedUnder(world.state, { prefix: 'a/', before: { ms: 8_000, part: 0 } }, { sortedMax }))
    const requests = found.map(({ request }) => request)
    assert.deepEqual(labelsOf(requests), labelsOf(all.flatMap(pin => matchingRequests(pin, { prefix: 'a/', before: 7_999 }))))
    assert.ok(requests.every(({ created }, at) => created <= (requests[at - 1]?.created ?? created)))
  }
})

test('a list names the requests that match, and leaves a pin with only a base request as it is', async () => {
  await using world = await PinsetWorld.open()
  const shared = sharedPin(1, [requestOf('', 'own'), requestOf('k1', 'a/x'), requestOf('k2', 'b/y', { created: 2_000 })])
  await world.merge(shared, sharedPin(2, [requestOf('', 'a/z')]))
  const found = async (filter: PinFilter) => (await collect(world.pinset.find(filter))).map(({ name, matched }) => [name, matched])
  assert.deepEqual(await found({ namePrefix: 'a/' }), [
    ['a/x', ['k1']],
    ['a/z', undefined]
  ])
  assert.deepEqual(await found({ name: 'own' }), [['own', ['base']]])
  assert.deepEqual(await found({ order: 'newest', after: 2_000 }), [])
})

test('a pin that gets a newer request during a list is still listed, once', async () => {
  await using world = await PinsetWorld.open()
  const requests = (number: number) => [requestOf('k1', `a/${1_000 + number}`), requestOf('k2', `a/${2_000 + number}`)]
  await world.merge(...Array.from({ length: 300 }, (_, number) => sharedPin(number, requests(number))))
  const late = sharedPin(299, [...requests(299), requestOf('k3', 'a/0', { created: 5_000 })])
  const cids: string[] = []
  for await (const { cid } of world.pinset.find({ namePrefix: 'a/' })) if (cids.push(cid) === 1) await world.merge(late)
  assert.deepEqual([cids.length, new Set(cids).size], [300, 300])
})
