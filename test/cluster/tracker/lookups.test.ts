/** Lookups that begin while a pin is agreed are used only if they still show what Kubo has. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KuboPin } from '../../../cluster/kubo/kubo-pin.ts'
import { Lookups } from '../../../cluster/tracker/lookups.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'

const cid = inline('a')
const { signal } = new AbortController()

class World {
  readonly recursive = new Map<Cid, string>()
  readonly direct = new Map<Cid, string>()
  asked: Cid[] = []
  nowMs = 0
  isGone = false
  readonly lookups = new Lookups({
    kubo: {
      nameOf: async ({ cid }: KuboPin) => {
        this.asked.push(cid)
        if (this.isGone) throw new Error('Kubo is gone')
        return this.recursive.get(cid) ?? null
      },
      fewPins: async () => new Map(this.direct)
    },
    clock: { monotonicMs: () => this.nowMs }
  })

  async found(cid: Cid): Promise<readonly (string | null)[]> {
    const { recursive, direct } = await this.lookups.find(cid, { signal })
    return [recursive, direct]
  }
}

test('an early lookup that found nothing is used once', async () => {
  const world = new World()
  world.lookups.lookUpEarly(cid)
  assert.deepEqual(await world.found(cid), [null, null])
  assert.equal(world.asked.length, 1)
  world.recursive.set(cid, 'ours')
  assert.deepEqual(await world.found(cid), ['ours', null])
  assert.equal(world.asked.length, 2)
})

test('a pin that was there at first is looked up again: it may have been removed since', async () => {
  const world = new World()
  for (const pins of [world.recursive, world.direct]) {
    pins.set(cid, 'by hand')
    world.lookups.lookUpEarly(cid)
    await new Promise(resolve => setImmediate(resolve))
    pins.clear()
    assert.deepEqual(await world.found(cid), [null, null])
  }
})

test('after half a second, a failure, or a pin of our own, Kubo is asked again', async () => {
  const world = new World()
  const changes = [
    () => void (world.nowMs += 501),
    () => void (world.isGone = false),
    () => world.lookups.invalidate(cid),
    () => Array.from({ length: 256 }, (_, number) => world.lookups.lookUpEarly(inline(`other ${number}`)))
  ]
  for (const [number, change] of changes.entries()) {
    world.isGone = number === 1
    world.lookups.lookUpEarly(cid)
    await new Promise(resolve => setImmediate(resolve))
    change()
    world.recursive.set(cid, 'by hand')
    assert.deepEqual(await world.found(cid), ['by hand', null])
    world.recursive.clear()
  }
})
