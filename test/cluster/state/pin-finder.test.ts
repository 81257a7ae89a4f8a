/** Pages of pins by criteria, compared with a list that is filtered and sorted in memory, while pins change between the pages. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { meets, PinFinder } from '../../../cluster/state/pin-finder.ts'
import { SearchIndex, type SearchSettings } from '../../../cluster/state/search-index.ts'
import type { Criteria } from '../../../cluster/state/search-run.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import { Random } from '../../sim/random.ts'
import { testCid } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'
import { PinsetWorld } from '../../support/pinset-world.ts'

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

function randomPin(random: Random, number: number): Pin {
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

function randomCriteria(random: Random): Criteria {
  return {
    ...(random.chance(0.5) && {
      part: random.pick(['harb', 'HARBOUR', 'a', 'strasse', 'οδός', 'οδος', 'istan', 'طة', 'nnn', '/3', 'nobody'])
    }),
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

async function open(settings: Partial<SearchSettings> = {}): Promise<Opened> {
  const world = await PinsetWorld.open()
  const index = new SearchIndex({ pinset: world.pinset }, settings)
  const subscription = index.start()
  const finder = new PinFinder({ state: world.state, pinset: world.pinset, index }, { shortScanMs: 0, scanStep: 20 })
  return {
    world,
    index,
    finder,
    async [Symbol.asyncDispose]() {
      subscription[Symbol.dispose]()
      await world[Symbol.asyncDispose]()
    }
  }
}

/** With few hits each search reads them one by one, with none it scans and asks for the nearest. */
for (const hitsMax of [0, 30, 5_000]) {
  test(`pins that stay are shown once, in order, whatever changes between the pages (${hitsMax} hits)`, async () => {
    for (let seed = 1; seed <= 6; seed++) {
      const random = new Random(seed)
      await using opened = await open({ hitsMax, removalsMin: 40, linesMax: 37 })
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
      for (let round = 0; round < 6; round++) {
        const criteria = randomCriteria(random)
        const [isByName, isReverse, limit] = [random.chance(0.5), random.chance(0.5), random.between(1, 40)]
        const said = `seed ${seed}, round ${round}, ${JSON.stringify({ ...criteria, isByName, isReverse, limit })}`
        const atFirst = new Map([...present].filter(([, pin]) => meets(pin, criteria)))
        const shown: Pin[] = []
        const changed = new Set<Cid>()
        for (let indexKey: Uint8Array | null = null, pages = 0; ; pages++) {
          assert.ok(pages < 500, `${said}: no end`)
          const page = await finder.page(criteria, { isByName, isReverse, limit, indexKey })
          const matching = [...present.values()].filter(pin => meets(pin, criteria)).length
          assert.equal(page.total, matching, `${said}: total`)
          assert.ok(page.pins.length <= limit && page.pins.every(pin => meets(pin, criteria)), said)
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
