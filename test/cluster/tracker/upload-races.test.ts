/** An upload pins in Kubo, under its own name, before the tracker hears of it. Here it meets everything else, in seeded random orders. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../../src/types.ts'
import { Random } from '../../sim/random.ts'
import { inline } from '../../support/cids.ts'
import { inputCount } from '../../support/long-run.ts'
import { TrackerWorld } from '../../support/tracker-world.ts'

const seeds = inputCount({ gate: 200, long: 600 })

/** @returns what has happened, if the end is wrong */
async function race(seed: number): Promise<string | undefined> {
  await using world = await TrackerWorld.open()
  const { tracker, fake, clock, store } = world
  const random = new Random(seed)
  const cid: Cid = inline('uploaded')
  const story: string[] = []
  const say = (text: string) => story.push(`${Math.round(clock.monotonicMs())} ${text}`)
  const pause = (msMax: number) => clock.sleep(random.below(random.pick([2, msMax + 1])))
  // As on a disk, a read gives what was there at its start, and a write is visible before it ends.
  const { get, write } = store
  store.get = async key => (await Promise.all([get(key), pause(2)]))[0]
  // As in the real store, reads see a write before its end only if it can wait.
  store.write = async (ops, options) => {
    if (!options.canWait) await pause(10)
    await Promise.all([write(ops, options), options.canWait && pause(10)])
  }
  world.onSpared = () => pause(10)
  tracker.onRecords(changes => changes.map(({ after }) => say(`record ${JSON.stringify(after)}`)))
  const isManual = random.chance(0.2)
  if (isManual) fake.pins.set(cid, { mode: 'recursive', name: 'by hand' })
  tracker.start()
  await world.idle()
  await clock.sleep(1)

  const want = (name: string) => {
    say(`${name} is agreed`)
    if (random.chance(0.7)) return void world.want(cid, { name })
    say('for other peers')
    if (world.wanted.has(cid)) world.release(cid)
  }
  const release = () => {
    say('unpin')
    if (isHolding) world.held.add(cid)
    if (world.wanted.has(cid)) world.release(cid)
  }
  const endHold = () => {
    say('the hold ends')
    if (world.held.delete(cid)) tracker.review(cid)
  }
  /** The calls of `Pins.pin`, after those of Kubo, which replaces a pin by removing it first. */
  const upload = async (name: string) => {
    const began = clock.wallMs()
    await pause(10)
    // Whoever looks in that moment cannot know of a manual pin (docs/reference/guarantees.md).
    if (!isManual) fake.pins.delete(cid)
    say(`Kubo begins to pin ${name}`)
    await pause(3)
    fake.pins.set(cid, { mode: 'recursive', name })
    say(`Kubo has pinned ${name}`)
    await pause(10)
    {
      say('adopt')
      using _retained = tracker.retain(cid)
      if (!(await tracker.adopt(cid, `bob/${name}`, began))) await tracker.keep({ cid, mode: 'recursive', name: `bob/${name}` })
      await pause(10)
      want(`bob/${name}`)
    }
    await tracker.reconcile(cid)
  }
  const soon = async (probability: number, step: () => unknown) => {
    if (!random.chance(probability)) return
    await clock.sleep(random.below(30))
    await step()
  }

  const isHolding = random.chance(0.6)
  if (random.chance(0.4)) await upload('first')
  else if (random.chance(0.8)) want('ann/first')
  if (random.chance(0.8)) await world.idle()
  await Promise.all([
    soon(1, () => upload('second')),
    soon(0.9, release),
    soon(0.3, () => want('cem/third')),
    soon(0.2, endHold),
    soon(0.3, () => say('sweep') && tracker.recover())
  ])
  await world.idle()
  release()
  await world.idle()
  endHold()
  // An unpin that has interrupted a pin is repeated after some seconds.
  await clock.sleep(15_000)
  await world.idle()
  return fake.pins.has(cid) !== isManual ? `seed ${seed}: ${story.join('\n  ')}` : undefined
}

test('whatever an upload meets, its pin leaves Kubo once the cluster no longer wants it, unless it was a manual pin before', async () => {
  for (let seed = 1; seed <= seeds; seed++) assert.equal(await race(seed), undefined)
})
