/** Whether Kubo has a direct pin of a CID: one list for all who ask at the same moment. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DirectPins } from '../../../cluster/kubo/direct-pins.ts'
import type { KuboPin } from '../../../cluster/kubo/kubo-pin.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'

/** Lists end when the test ends them. */
class World {
  readonly pins = new Map<Cid, string>()
  readonly lists: PromiseWithResolvers<void>[] = []
  readonly single: Cid[] = []
  nowMs = 0
  readonly directPins = new DirectPins({
    kubo: {
      fewPins: (_mode, { max }) => this.#list(max),
      nameOf: async ({ cid }: KuboPin) => {
        this.single.push(cid)
        return this.pins.get(cid) ?? null
      }
    },
    clock: { monotonicMs: () => this.nowMs }
  })

  async #list(max: number): Promise<ReadonlyMap<Cid, string> | null> {
    const listed = new Map(this.pins)
    const gate = Promise.withResolvers<void>()
    this.lists.push(gate)
    await gate.promise
    return listed.size > max ? null : listed
  }

  ask(cid: Cid, signal = new AbortController().signal): Promise<string | null> {
    return this.directPins.nameOf(cid, { signal })
  }
}

const nextTask = () => new Promise(resolve => setImmediate(resolve))

test('concurrent lookups share a list, and a later lookup gets one that began later', async () => {
  const world = new World()
  world.pins.set(inline('a'), 'by hand')
  const first = [world.ask(inline('a')), world.ask(inline('b'))]
  await nextTask()
  assert.equal(world.lists.length, 1)
  // It is pinned by hand now, after the first list was read.
  world.pins.set(inline('c'), 'new')
  const later = [world.ask(inline('c')), world.ask(inline('b'))]
  await nextTask()
  assert.equal(world.lists.length, 1)
  world.lists[0]?.resolve()
  assert.deepEqual(await Promise.all(first), ['by hand', null])
  await nextTask()
  world.lists[1]?.resolve()
  assert.deepEqual(await Promise.all(later), ['new', null])
  assert.deepEqual([world.lists.length, world.single], [2, []])
})

test('a Kubo with many direct pins is asked for each CID, and so is one whose list fails', async () => {
  const world = new World()
  const failing = world.ask(inline('a'))
  await nextTask()
  world.lists[0]?.reject(new Error('too busy'))
  assert.equal(await failing, null)
  for (let number = 0; number < 200; number++) world.pins.set(inline(`pin ${number}`), `name ${number}`)
  const many = world.ask(inline('pin 7'))
  await nextTask()
  world.lists[1]?.resolve()
  assert.equal(await many, 'name 7')
  assert.equal(await world.ask(inline('pin 8')), 'name 8')
  assert.deepEqual([world.lists.length, world.single], [2, [inline('a'), inline('pin 7'), inline('pin 8')]])
})

test('an aborted lookup does not wait for the list, and the others get theirs', async () => {
  const world = new World()
  const leaving = new AbortController()
  const left = world.ask(inline('a'), leaving.signal)
  const staying = world.ask(inline('b'))
  await nextTask()
  leaving.abort(new Error('gone'))
  await assert.rejects(left, /gone/)
  world.lists[0]?.resolve()
  assert.equal(await staying, null)
})
