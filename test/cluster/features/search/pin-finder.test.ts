/** Pages of pins by criteria, compared with a list that is filtered and sorted in memory, while pins change between the pages. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PinFinder } from '../../../../cluster/features/search/pin-finder.ts'
import { SearchIndex, type SearchSettings } from '../../../../cluster/features/search/search-index.ts'
import { type Criteria, selected } from '../../../../cluster/state/indexes/pin-match.ts'
import { requestsOf, withRequests } from '../../../../src/pin-requests.ts'
import { cidBytes } from '../../../../src/text/codec.ts'
import type { Cid, PeerId, Pin } from '../../../../src/types.ts'
import { Random } from '../../../sim/random.ts'
import { testCid } from '../../../support/cids.ts'
import { inputCount } from '../../../support/long-run.ts'
import { examplePin } from '../../../support/pins.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'
import { customerView, labelsOf, matchingRequests, requestOf, sharedPin } from '../../../support/shared-pins.ts'

const peers = [
  '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN',
  '12D3KooWHdNTvK5F1XCBBGm3Xt6vZ6aPHZ4XFzXqgYsKZ5pd6aJq'
] as unknown as readonly [PeerId, PeerId]
const names = [
  '',
  '',
  'a',
  'A',
  'harbour.jpg',
  'Harbour 2',
  'HARBOUR',
  'Straße',
  'ΟΔΟΣ',
  'İstanbul',
  'خريطة',
  'x\0y',
  'n'.repeat(300),
  'zebra'
] as const

/** A third of the pins have requests, with or without a base request. */
function randomPin(random: Random, number: number): Pin {
  const pin = plainPin(random, number)
  if (random.chance(0.67)) return pin
  const requests = Array.from({ length: random.between(1, 6) }, (_, at) => {
    const { name, timestamp, metadata } = plainPin(random, number)
    const key = at === 0 && random.chance(0.4) ? '' : `key${at}`
    return requestOf(key, name, { created: timestamp + 1, meta: metadata, ...(random.chance(0.5) && { isPlain: true }) })
  })
  const shared = withRequests(pin, requests)
  // As after an export through ipfs-cluster, which has whole seconds.
  return random.chance(0.1) ? { ...shared, timestamp: shared.timestamp - 1 } : shared
}

function plainPin(random: Random, number: number): Pin {
  return {
    ...examplePin,
    cid: testCid(number),
    name: random.pick(names) + (random.chance(0.3) ? `/${random.between(0, 9)}` : ''),
    // Few times, so that many pins have the same.
    timestamp: 1_000 * random.between(1, 12),
    metadata: random.chance(0.5) ? { owner: random.pick(['ann', 'bob']), note: 'n'.repeat(random.between(0, 90)) } : {},
    allocations: random.chance(0.3) ? [] : [random.pick(peers)]
  }
}

const meets = (pin: Pin, criteria: Criteria) => matchingRequests(pin, criteria).length > 0

function randomCriteria(random: Random): Criteria {
  return {
    ...(random.chance(0.5) && {
      part: random.pick(['harb', 'HARBOUR', 'a', 'strasse', 'οδός', 'οδος', 'istan', 'طة', 'nnn', '/3', 'nobody'])
    }),
    ...(random.chance(0.4) && { prefix: random.pick(['a', 'A', 'harbour', 'Harbour', 'Straß', 'x\0', 'n'.repeat(250)]) }),
    ...(random.chance(0.3) && { metadata: { owner: 'ann' } }),
    ...(random.chance(0.3) && { peer: random.pick(peers) }),
    ...(random.chance(0.2) && { after: 5_000 }),
    ...(random.chance(0.2) && { before: 9_000 })
  }
}

interface Opened extends AsyncDisposable {
  readonly world: PinsetWorld
  readonly index: SearchIndex
  readonly finder: PinFinder
}

async function open({ ownKeysMax = 0, ...settings }: Partial<SearchSettings> & { ownKeysMax?: number } = {}): Promise<Opened> {
  const world = await PinsetWorld.open()
  const index = new SearchIndex({ pinset: world.pinset }, settings)
  const subscription = index.start()
  const finder = new PinFinder({ state: world.state, pinset: world.pinset, index }, { shortScanMs: 0, scanStep: 20, ownKeysMax })
  const caching = finder.start()
  return {
    world,
    index,
    finder,
    async [Symbol.asyncDispose]() {
      subscription[Symbol.dispose]()
      caching[Symbol.dispose]()
      await world[Symbol.asyncDispose]()
    }
  }
}

/** With few hits each search reads them one by one, with none it scans and asks for the nearest. */
for (const hitsMax of [0, 30, 5_000]) {
  test(`pins that stay are shown once, in order, whatever changes between the pages (${hitsMax} hits)`, async () => {
    for (let seed = 1; seed <= inputCount({ gate: 2, long: 6 }); seed++) {
      const random = new Random(seed)
      await using opened = await open({ hitsMax, removalsMin: 40, linesMax: 37, requestsMax: 4, ownKeysMax: seed % 2 === 0 ? 5_000 : 0 })
      const { world, finder } = opened
      const present = new Map<Cid, Pin>()
      const change = async (count: number) => {
        for (let left = count; left > 0; left--) {
          const pin = randomPin(random, random.between(0, 400))
          const before = await world.pinset.get(pin.cid)
          if (before !== undefined && random.chance(0.4)) {
            await world.apply({ type: 'unpin', cid: pin.cid, basedOn: before.version })
            present.delete(pin.cid)
          } else {
            await world.merge(pin)
            present.set(pin.cid, pin)
          }
        }
      }
      await change(250)
      for (let round = 0; round < 10; round++) {
        const criteria = randomCriteria(random)
        const [isByName, isReverse, limit] = [random.chance(0.5), random.chance(0.5), random.between(1, 40)]
        const view = criteria.prefix !== undefined && random.chance(0.5) ? customerView(criteria.prefix) : undefined
        const show = (pin: Pin, criteria: Criteria) => selected(pin, criteria, view)
        const said = `seed ${seed}, round ${round}, ${JSON.stringify({ ...criteria, isByName, isReverse, limit })}`
        const atFirst = new Map([...present].filter(([, pin]) => meets(pin, criteria)))
        const shown: Pin[] = []
        const changed = new Set<Cid>()
        for (let indexKey: Uint8Array | null = null, pages = 0; ; pages++) {
          assert.ok(pages < 500, `${said}: no end`)
          const page = await finder.page(criteria, { isByName, isReverse, limit, indexKey, show })
          const matching = [...present.values()].filter(pin => meets(pin, criteria)).length
          assert.equal(page.total, matching, `${said}: total`)
          assert.ok(page.pins.length <= limit && page.pins.every(pin => meets(pin, criteria)), said)
          for (const pin of page.pins) {
            const expected = matchingRequests(present.get(pin.cid) ?? assert.fail(said), criteria)
            assert.deepEqual(labelsOf(requestsOf(pin)), labelsOf(expected), `${said}: requests`)
          }
          shown.push(...page.pins)
          indexKey = page.next
          if (indexKey === null) break
          const before = new Map(present)
          await change(random.between(0, 6))
          for (const cid of new Set([...before.keys(), ...present.keys()])) if (before.get(cid) !== present.get(cid)) changed.add(cid)
        }
        const lasting = [...atFirst.values()].filter(({ cid }) => !changed.has(cid))
        const kept = shown.filter(({ cid }) => !changed.has(cid))
        assert.deepEqual(kept.map(({ cid }) => cid).toSorted(), lasting.map(({ cid }) => cid).toSorted(), said)
        const sign = isReverse ? -1 : 1
        for (const [at, pin] of kept.entries()) {
          const next = kept[at + 1]
          if (next === undefined) break
          const byTime = sign * (pin.timestamp - next.timestamp)
          const byBytes =
            sign *
            Buffer.compare(
              Buffer.from(pin.name.replace('\0', '\x01\x01')).subarray(0, 200),
              Buffer.from(next.name.replace('\0', '\x01\x01')).subarray(0, 200)
            )
          const byName = pin.name === '' || next.name === '' ? Number(pin.name === '') - Number(next.name === '') : byBytes
          assert.ok((isByName ? byName || byTime : byTime) <= 0, `${said}: order of ${pin.name} and ${next.name}`)
        }
      }
    }
  })
}

test('the cursor of a scan for an owner does not contain the CID of another', async () => {
  await using world = await PinsetWorld.open()
  const all = Array.from({ length: 200 }, (_, number) => sharedPin(number, [requestOf('key', number % 40 === 0 ? 'a/x' : 'b/x')]))
  await world.merge(...all)
  const foreign = all.filter(({ name }) => name === 'b/x').map(({ cid }) => Buffer.from(cidBytes(cid)).subarray(0, 12))
  // Without an index, and out of time after each step.
  const index = { isReady: false, isCached: () => false, prepare: async () => {}, find: async () => undefined, nearest: async () => [] }
  const finder = new PinFinder({ state: world.state, pinset: world.pinset, index }, { scanMs: -1, ownKeysMax: 0 })
  for (const isReverse of [false, true]) {
    const found: Cid[] = []
    let indexKey: Uint8Array | null = null
    do {
      const page = await finder.page({ prefix: 'a/' }, { isByName: false, isReverse, limit: 7, indexKey })
      found.push(...page.pins.map(({ cid }) => cid))
      indexKey = page.next
      assert.ok(!foreign.some(bytes => Buffer.from(page.next ?? []).includes(bytes)))
    } while (indexKey !== null)
    assert.deepEqual([found.length, new Set(found).size], [5, 5])
  }
})

test('changing a pin with a thousand requests does not grow the search index', async () => {
  await using opened = await open()
  const { world, index, finder } = opened
  const requests = Array.from({ length: 1_000 }, (_, at) => requestOf(`key${at}`, `owner${at}/logo`, { created: 1_000 + at }))
  await world.merge(sharedPin(1, requests))
  await index.prepare()
  const { bytes } = index
  for (let removed = 1; removed <= 5; removed++) await world.merge(sharedPin(1, requests.slice(removed)))
  assert.ok(index.bytes <= bytes, `${index.bytes} of ${bytes}`)
  const found = async (part: string) => {
    const { pins, total } = await finder.page({ part }, { isByName: true, isReverse: false, limit: 5, indexKey: null })
    return [total, ...pins.map(({ name }) => name)]
  }
  assert.deepEqual([await found('logo'), await found('owner4/'), await found('owner5/')], [[1, 'owner999/logo'], [0], [1, 'owner5/logo']])
})
