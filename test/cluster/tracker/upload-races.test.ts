/** Uploads meet unpins, holds, sweeps, refusals, clients that leave, and a kill of the peer, in seeded random orders. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PinSets } from '../../../cluster/pins/sets.ts'
import { pinUpload, type UploadParts } from '../../../cluster/pins/upload.ts'
import type { WriteOp } from '../../../cluster/state/store/store.ts'
import type { AgreedPin } from '../../../src/api/core.ts'
import type { Cid } from '../../../src/types.ts'
import { Random } from '../../sim/random.ts'
import { inline } from '../../support/cids.ts'
import { inputCount } from '../../support/long-run.ts'
import { withoutFeatures } from '../../support/pin-hooks.ts'
import { uploads } from '../../support/pin-parts.ts'
import { TrackerWorld } from '../../support/tracker-world.ts'

const seeds = inputCount({ gate: 300, long: 1_000 })
const cids = ['one', 'two', 'three'].map(inline) as [Cid, ...Cid[]]
const ended = new Error('the call has ended')

/**
 * Gives the store the timing of a disk.
 * @returns what kills the process. That returns what opens the store again, without the writes that had not ended
 */
function slowDown({ store }: TrackerWorld, pause: (msMax: number) => Promise<void>): () => () => Promise<void> {
  const { get, write } = store
  const undos: WriteOp[][] = []
  let written: Promise<unknown> = Promise.resolve()
  let life = { isOver: false }
  // A read gives what was there at its start.
  store.get = async key => (await Promise.all([get(key), pause(2)]))[0]
  store.write = async (ops, options) => {
    const own = life
    // As in the real store, reads see a write before its end only if it can wait, and writes end in their order.
    if (own.isOver) return
    if (!options.canWait) {
      written = Promise.all([written, pause(10)]).then(() => (own.isOver ? undefined : write(ops, options)))
      return void (await written)
    }
    const earlier = ops.map(({ key }) => get(key))
    const undo: WriteOp[] = []
    undos.push(undo)
    void write(ops, options)
    written = Promise.all([written, pause(10)]).then(() => own.isOver || undos.shift())
    const ending = written
    for (const [at, { key }] of ops.entries()) {
      const value = await earlier[at]
      undo.push(value ? { type: 'put', key, value } : { type: 'delete', key })
    }
    await ending
  }
  return () => {
    life.isOver = true
    return async () => {
      for (const undo of undos.splice(0).reverse()) await write(undo, { sync: false })
      life = { isOver: false }
    }
  }
}

/** @returns what has happened, if the end is wrong */
async function race(seed: number): Promise<string | undefined> {
  await using world = await TrackerWorld.open()
  const { fake, clock } = world
  const random = new Random(seed)
  const story: string[] = []
  const say = (text: string) => story.push(`${Math.round(clock.monotonicMs())} ${text}`)
  const pause = (msMax: number) => clock.sleep(random.below(random.pick([2, msMax + 1])))
  const kill = slowDown(world, pause)
  world.onSpared = () => pause(10)
  world.tracker.onRecords(changes => changes.map(({ cid, after }) => say(`record ${cid} ${JSON.stringify(after)}`)))
  world.tracker.start()
  await world.idle()
  // No sweep has seen these, and they may have the name that an upload gives its pin.
  const manual = new Map(cids.filter(() => random.chance(0.25)).map(cid => [cid, random.pick(['by hand', 'first', ''])]))
  for (const [cid, name] of manual) fake.pins.set(cid, { mode: 'recursive', name })
  const isHolding = random.chance(0.5)
  let life = new AbortController()

  const release = (cid: Cid) => {
    say(`unpin ${cid}`)
    if (isHolding && world.wanted.has(cid)) world.held.add(cid)
    if (world.wanted.has(cid)) world.release(cid)
  }
  const want = (cid: Cid, name: string) => {
    const isHolder = random.chance(0.7)
    say(`${cid} is agreed as "${name}"${isHolder ? '' : ' for other peers'}`)
    if (isHolder) world.want(cid, { name })
    else if (world.wanted.has(cid)) world.release(cid)
  }
  const endHold = (cid: Cid) => {
    say(`the hold of ${cid} ends`)
    if (world.held.delete(cid)) world.tracker.review(cid)
  }
  const upload = async (cid: Cid) => {
    const name = random.pick(['first', 'second', ''])
    const isSmall = random.chance(0.5)
    const client = new AbortController()
    const signal = AbortSignal.any([client.signal, life.signal])
    const parts: UploadParts = {
      sets: new PinSets({ clock, areMembersNear: () => true }),
      tracker: world.tracker,
      clock,
      uploads: { ...uploads, isSmall: () => isSmall },
      hooks: withoutFeatures.hooks,
      async pin() {
        await pause(10)
        if (signal.aborted || random.chance(0.3)) throw ended
        want(cid, name)
        return {} as AgreedPin // nothing here reads it
      }
    }
    say(`upload of ${cid} as "${name}"`)
    if (random.chance(0.2)) void pause(20).then(() => client.abort(ended))
    await pinUpload(parts, cid, { name, signal }).catch(error => say(`the upload of ${cid} fails: ${error.message}`))
  }
  const restart = async () => {
    say('kill')
    life.abort(ended)
    const recover = kill()
    await world.restart(() => clock.sleep(1_000).then(recover))
    life = new AbortController()
  }
  const soon = async (probability: number, step: (cid: Cid) => unknown) => {
    if (!random.chance(probability)) return
    await clock.sleep(random.below(40))
    if (!life.signal.aborted) await step(random.pick(cids))
  }
  /** An unpin that has interrupted a pin is repeated after some seconds. */
  const differenceAtRest = async () => {
    await clock.sleep(30_000)
    await world.idle()
    const isWrong = (cid: Cid) =>
      manual.has(cid) ? fake.pins.get(cid)?.name !== manual.get(cid) : !world.held.has(cid) && fake.pins.has(cid) !== world.wanted.has(cid)
    const wrong = cids.find(isWrong)
    return wrong && `seed ${seed}: Kubo has ${JSON.stringify(fake.pins.get(wrong))} of ${wrong} after\n  ${story.join('\n  ')}`
  }

  for (const cid of cids) if (random.chance(0.3)) await upload(cid)
  if (random.chance(0.8)) await world.idle()
  await Promise.all([
    ...[1, 1, 0.7, 0.7].map(probability => soon(probability, upload)),
    ...[0.9, 0.5].map(probability => soon(probability, release)),
    soon(0.5, cid => want(cid, 'third')),
    soon(0.2, endHold),
    soon(0.3, () => say('sweep') && world.tracker.recover()),
    soon(0.7, restart)
  ])
  const difference = await differenceAtRest()
  for (const cid of cids) release(cid)
  await world.idle()
  for (const cid of cids) endHold(cid)
  return difference ?? (await differenceAtRest())
}

test("whatever an upload meets, also a kill at any step, Kubo's pins end as exactly the cluster's and the manual ones", async () => {
  for (let seed = 1; seed <= seeds; seed++) assert.equal(await race(seed), undefined)
})
