import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PinSearch } from '../../../cluster/pins/pin-search.ts'
import type { PinChange } from '../../../cluster/state/draft.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'

const order = (one: Cid, other: Cid) => Buffer.compare(cidBytes(one), cidBytes(other))

/** Pins in a list that counts how often each is read. */
class World {
  readonly cids: readonly Cid[]
  readonly reads = new Map<Cid, number>()
  readonly search: PinSearch
  wanted = new Set<Cid>()
  change: (changes: readonly PinChange[]) => void = () => {}
  replace: () => void = () => {}

  constructor(count: number) {
    this.cids = Array.from({ length: count }, (_, number) => testCid(`search ${number}`)).sort(order)
    this.search = new PinSearch({
      matches: pin => this.wanted.has(pin.cid),
      pinset: {
        list: ({ after } = {}) => this.#list(after),
        onChange: listener => {
          this.change = listener
          return { [Symbol.dispose]: () => {} }
        },
        onReplaced: listener => {
          this.replace = listener
          return { [Symbol.dispose]: () => {} }
        }
      }
    })
  }

  async *#list(after: Cid | undefined): AsyncIterable<Pin> {
    for (const one of this.cids) {
      if (after !== undefined && order(one, after) <= 0) continue
      this.reads.set(one, (this.reads.get(one) ?? 0) + 1)
      yield { ...examplePin, cid: one }
    }
  }

  /** Until everything was looked at. */
  async rest(): Promise<readonly Cid[]> {
    const found: Cid[] = []
    for (let page = await this.search.next(); page !== undefined; page = await this.search.next()) found.push(...page)
    return found
  }
}

test('every pin is checked once, and afterwards only changed ones', async () => {
  for (const count of [0, 1, 500, 1_700]) {
    const world = new World(count)
    world.wanted = new Set(world.cids.filter((_, at) => at % 100 === 0))
    assert.deepEqual(await world.rest(), [...world.wanted])
    assert.ok([...world.reads.values()].every(reads => reads === 1))
    const [first] = world.cids
    if (first === undefined) continue
    const change = (after: Pin | undefined) => world.change([{ after } as unknown as PinChange])
    change({ ...examplePin, cid: first })
    change({ ...examplePin, cid: testCid('is well') })
    change(undefined)
    assert.deepEqual(await world.rest(), [first])
    assert.ok([...world.reads.values()].every(reads => reads === 1))
  }
})

test('a pass that is requested again and again never starts over: no pin starves, and the last pass is complete', async () => {
  const world = new World(3_000)
  for (let time = 0; time < 6; time++) {
    world.search.again()
    await world.search.next()
  }
  assert.equal(world.reads.size, 3_000)
  await world.search.next()
  world.search.again()
  world.reads.clear()
  await world.rest()
  assert.equal(world.reads.size, 3_000)
  assert.ok(
    [...world.reads.values()].every(reads => reads <= 2),
    'no more than the page in which it began'
  )
})

test('too many changes, or a replaced state, cause another pass over all pins', async () => {
  const world = new World(600)
  const last = world.cids.at(-1)!
  await world.rest()
  world.wanted = new Set([...Array.from({ length: 10_000 }, (_, number) => testCid(`changed ${number}`)), last])
  world.change([...world.wanted].map(one => ({ after: { ...examplePin, cid: one } }) as unknown as PinChange))
  const found = await world.rest()
  assert.equal(found.length, 10_001)
  assert.equal(found.at(-1), last)
  world.replace()
  assert.deepEqual(await world.rest(), [last])
})
