/** The scrubber by itself, on a manual clock. `scrubber.test.ts` and `verifications.test.ts` run it inside a tracker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KuboPin } from '../../../../cluster/kubo/kubo-pin.ts'
import { CheckQueue } from '../../../../cluster/tracker/scrub/check-queue.ts'
import { UpdateCheck } from '../../../../cluster/tracker/scrub/scrub-after-update.ts'
import { Scrubber, type ScrubberParts } from '../../../../cluster/tracker/scrub/scrubber.ts'
import { KuboError } from '../../../../src/kubo/kubo-error.ts'
import type { Cid } from '../../../../src/types.ts'
import { startCheckQueue } from '../../../support/check-queue.ts'
import { inline } from '../../../support/cids.ts'
import { detectorParts, heldRecord } from '../../../support/detector-parts.ts'

const [one, two] = [inline('one'), inline('two')]
const damage = { code: 'bad_block', text: 'a block is missing' } as const

type DamageOf = (pin: KuboPin) => Promise<typeof damage | null>

function kuboWith(damageOf: DamageOf, size = 0): ScrubberParts['kubo'] {
  return {
    sizeOf: async () => size,
    checker: {
      async *verdicts(pins) {
        for (const pin of pins) yield { pin, damage: await damageOf(pin) }
      }
    }
  }
}

async function scrubberOf(cids: readonly Cid[], damageOf: DamageOf, own: Partial<Pick<ScrubberParts, 'isBusy'>> = {}) {
  const parts = { ...(await detectorParts(cids)), ...own }
  const checks = new CheckQueue(parts)
  const scrubber = new Scrubber({ ...parts, checks, kubo: kuboWith(damageOf), onDamaged: async () => {} }, { recoverIntervalMs: 60_000 })
  const start = () => {
    parts.tasks.spawn(parts.clock, checks.worker)
    scrubber.passes.start()
  }
  return { ...parts, checks, scrubber, start, isDamaged: async (cid: Cid) => (await parts.records.get(cid))?.isDamaged }
}

test('a requested check does not take the result of the scrub, which is older', async () => {
  const first = Promise.withResolvers<null>()
  let reads = 0
  await using world = await scrubberOf([one], async () => (reads++ === 0 ? first.promise : damage))
  world.start()
  await world.clock.advanceUntil('the scrub reads', () => reads === 1)
  const check = world.scrubber.check(one, {})
  first.resolve(null)
  await check
  assert.equal(await world.isDamaged(one), true)
})

test('damage is recorded also if a sweep writes the record at that moment', async t => {
  await using world = await scrubberOf([one], async () => {
    const change = { cid: one, before: heldRecord, after: { ...heldRecord, generation: 2 } }
    t.mock.method(world.records, 'get', () => world.records.write([change]).then(() => heldRecord), { times: 1 })
    return damage
  })
  await world.scrubber.check(one, {})
  assert.equal(await world.isDamaged(one), true)
})

test('a check without an answer puts only that copy in doubt, is not called a refusal, and is repeated by itself', async () => {
  let isTimingOut = true
  await using world = await scrubberOf([one, two], async ({ cid }) => {
    if (cid === one && isTimingOut) throw new KuboError(504, 'Gateway Time-out')
    return null
  })
  const { scrubber, clock } = world
  world.start()
  await clock.advance(1_000)
  assert.deepEqual([scrubber.isUnchecked(one), scrubber.isUnchecked(two), scrubber.ageMs], [true, false, null])
  assert.match(scrubber.error, new RegExp(`${one} got no answer.*Gateway Time-out`))

  isTimingOut = false
  await clock.advance(60_000)

  assert.deepEqual([scrubber.isUnchecked(one), scrubber.error, scrubber.ageMs], [false, '', 61_000])
})

test('if more checks get no answer than can be remembered, all copies are in doubt', async () => {
  const cids = Array.from({ length: 1_001 }, (_, index) => inline(`pin ${index}`))
  await using world = await scrubberOf(cids, () => Promise.reject(new KuboError(504, 'Gateway Time-out')))
  for (const cid of cids) await world.scrubber.check(cid, {})
  assert.deepEqual(
    cids.filter(cid => !world.scrubber.isUnchecked(cid)),
    []
  )
})

test('a Kubo that refuses checks puts all copies in doubt, and is asked again less and less often', async () => {
  let reads = 0
  await using world = await scrubberOf([one, two], async () => {
    reads++
    throw new KuboError(403, 'Access Denied')
  })
  world.start()
  await world.clock.advance(3_600_000)
  assert.deepEqual([world.scrubber.isUnchecked(inline('another')), world.scrubber.error], [true, 'Access Denied'])
  assert.equal(reads, 1 + 5, 'the pass, and retries after 1, 3, 7, 15 and 31 minutes')
})

test('damage to a pin that has an operation when the scrub reaches it is recorded after that, and not a day later', async () => {
  await using world = await scrubberOf([one], async () => damage)
  world.owned.add(one)
  world.start()
  await world.clock.advance(1_000)
  assert.deepEqual([await world.isDamaged(one), world.scrubber.ageMs], [false, null])

  world.owned.clear()
  await world.clock.advance(60_000)

  assert.equal(await world.isDamaged(one), true)
})

test('unrecorded damage waits for its operation, but not for the backoff of other postponed checks', async () => {
  await using world = await scrubberOf([one, two], async ({ cid }) => {
    if (cid === two) throw new KuboError(504, 'Gateway Time-out')
    return damage
  })
  world.owned.add(one)
  world.start()
  await world.clock.advance(2_000_000)
  assert.deepEqual(world.scrubber.unrecorded, [one])

  world.owned.clear()
  await world.clock.advance(1_000)

  assert.deepEqual([await world.isDamaged(one), world.scrubber.unrecorded], [true, []])
})

test('after a loss of blocks, a requested pass reads again what it had found intact', async () => {
  const intact: Cid[] = []
  const loss = Promise.withResolvers<typeof damage>()
  await using world = await scrubberOf([one, two], async ({ cid }) => {
    if (intact.length > 0) return loss.promise
    intact.push(cid)
    return null
  })
  world.scrubber.passes.request()
  world.start()
  await world.clock.advance(100)

  world.scrubber.passes.restart()
  loss.resolve(damage)
  await world.clock.advance(100)

  assert.deepEqual([intact.length, await world.isDamaged(one), await world.isDamaged(two)], [1, true, true])
})

test('new versions that do not fit into the queue wait on disk, and each is scrubbed once', async () => {
  const cids = Array.from({ length: 1_100 }, (_, index) => inline(`pin ${index}`))
  const read: Cid[] = []
  await using world = await scrubberOf(cids, async ({ cid }) => {
    read.push(cid)
    return null
  })
  for (const cid of cids) await world.scrubber.updateCheck.request(cid)
  assert.equal(world.checks.count('check after an update'), 1_000)

  world.tasks.spawn(world.clock, world.checks.worker)
  await world.clock.advance(1_000)

  assert.deepEqual(read.toSorted(), cids.toSorted())
})

test('a thousand unfinished updates do not keep a finished one from its check', async () => {
  const cids = Array.from({ length: 1_001 }, (_, index) => inline(`pin ${index}`))
  const [unfinished, read] = [new Set(cids), [] as Cid[]]
  const readIntact: DamageOf = async ({ cid }) => {
    read.push(cid)
    return null
  }
  await using world = await scrubberOf(cids, readIntact, { isBusy: cid => unfinished.has(cid) })
  world.tasks.spawn(world.clock, world.checks.worker)
  for (const cid of cids) await world.scrubber.updateCheck.request(cid)
  await world.clock.advance(2_000)

  unfinished.delete(inline('pin 1000'))
  await world.clock.advance(2_000)

  assert.deepEqual(read, [inline('pin 1000')])
})

test('the scan for updates from before a start is repeated after an error', async t => {
  let reads = 0
  await using world = await scrubberOf([one], async () => null)
  const scrub = async () => void reads++
  await new UpdateCheck({ ...world, scrub, checks: new CheckQueue(world) }).request(one)
  const restarted = new UpdateCheck({ ...world, scrub })
  t.mock.method(world.store, 'rows', () => assert.fail('the disk fails'), { times: 1 })

  restarted.start()
  world.tasks.spawn(world.clock, world.checks.worker)
  await world.clock.advance(5_000)

  assert.equal(reads, 1)
})

/** Reads end when the test says so, and callers never wait for them. */
async function slowReads(cids = [one], size = 0) {
  const state = { nowMs: 0, version: 1, reads: [] as ((found: typeof damage | null) => void)[] }
  const parts = await detectorParts(cids)
  const clock = { ...parts.clock, monotonicMs: () => state.nowMs, sleep: () => parts.clock.advance(0) }
  const kubo = kuboWith(() => new Promise(resolve => state.reads.push(resolve)), size)
  const wantedPin = async (cid: Cid) => ({ ...((await parts.wantedPin(cid)) ?? assert.fail()), version: state.version })
  const checks = new CheckQueue(parts)
  const scrubber = new Scrubber({ ...parts, checks, wantedPin, clock, kubo, onDamaged: async () => {} }, { recoverIntervalMs: 60_000 })
  const end = async (read: number, isWhole: boolean) => {
    state.reads[read]?.(isWhole ? null : damage)
    await parts.clock.advance(0)
  }
  return { state, end, scrubber, verify: (cid = one) => scrubber.verify({ cid, mode: 'recursive' }) }
}

test('a long verification goes on, is shared, and its success counts until the peer has had time to ask again', async () => {
  const { state, end, verify } = await slowReads()
  assert.deepEqual([await verify(), await verify(), state.reads.length], [false, false, 1])
  await end(0, true)
  state.nowMs = 119_000
  assert.deepEqual([await verify(), state.reads.length], [true, 1])
  state.nowMs = 120_000
  assert.deepEqual([await verify(), state.reads.length], [false, 2])
  await end(1, false)
  assert.deepEqual([await verify(), state.reads.length], [false, 3])
})

test('holders whose reads take hours, each another time, soon all confirm the copy at once', async () => {
  const holders = await Promise.all([300, 410, 530].map(async minutes => ({ minutes, ...(await slowReads()) })))
  for (let minute = 0; minute <= 530; minute++) {
    const answers: boolean[] = []
    for (const holder of holders) {
      holder.state.nowMs = minute * 60_000
      if (minute === holder.minutes) await holder.end(0, true)
      answers.push(await holder.verify())
    }
    assert.equal(answers.every(Boolean), minute === 530, `minute ${minute}`)
  }
})

test('a verification does not count once its pin has changed, whether it has ended by then or not', async () => {
  const { state, end, verify } = await slowReads()
  await verify()
  await end(0, true)
  state.version++
  assert.deepEqual([await verify(), state.reads.length], [false, 2])
  state.version++
  await verify()
  await end(1, true)
  assert.deepEqual([await verify(), state.reads.length], [false, 3])
  await end(2, true)
  assert.equal(await verify(), true)
})

test('a new version is scrubbed once its operation has ended, also by the next run of the peer, and only once', async t => {
  await using world = await scrubberOf([one], async () => null)
  await world.scrubber.updateCheck.request(one)
  world.owned.add(one)
  const read = t.mock.fn(async () => damage)
  const checks = startCheckQueue(world)
  const restarted = new Scrubber({ ...world, checks, kubo: kuboWith(read), onDamaged: async () => {} }, { recoverIntervalMs: 60_000 })
  restarted.updateCheck.start()
  await world.clock.advance(10_000)
  world.owned.clear()
  await world.clock.advance(10_000)
  assert.deepEqual([await world.isDamaged(one), read.mock.callCount()], [true, 1])
})

test('large copies are verified one after another', async () => {
  const cids = ['a', 'b', 'c'].map(inline)
  const { state, end, verify } = await slowReads(cids, 18e9)
  for (const cid of cids) await verify(cid)
  assert.equal(state.reads.length, 1)
  state.nowMs = 840_000
  await end(0, true)
  assert.equal(state.reads.length, 2)
  // Another holder may have a longer queue.
  state.nowMs = 12 * 3_600_000
  assert.equal(await verify(cids[0]), true)
})

test('the success of a large copy does not count for days if Kubo has restarted since its read began', async () => {
  for (const isDuringRead of [true, false]) {
    const { state, end, scrubber, verify } = await slowReads([one], 18e9)
    await verify()
    if (isDuringRead) scrubber.startCheck.request()
    state.nowMs = 840_000
    await end(0, true)
    if (!isDuringRead) scrubber.startCheck.request()
    // A reverse proxy that closes connections looks like a restart, and must not keep a pin from moving.
    assert.equal(await verify(), true)
    state.nowMs = 12 * 3_600_000
    assert.deepEqual([await verify(), state.reads.length], [false, 2])
  }
})

test('at most 16 verifications run at a time', async () => {
  const cids = Array.from({ length: 20 }, (_, index) => inline(`pin ${index}`))
  const { state, verify } = await slowReads(cids)
  for (const cid of cids) assert.equal(await verify(cid), false)
  assert.equal(state.reads.length, 16)
})
