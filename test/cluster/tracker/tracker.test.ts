import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CopyRecord } from '../../../cluster/tracker/records.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Cid, Multiaddr } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

const cid = inline('tracker')
const many = (count: number, name = 'pin'): Cid[] => Array.from({ length: count }, (_, index) => inline(`${name} ${index}`))

test('a wanted pin is made with its name and removed on release, and the status shows both', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid, { name: 'mine' })
  await world.untilStatus(cid, 'pinned')
  assert.deepEqual(world.fake.pins.get(cid), { mode: 'recursive', name: 'mine' })
  assert.equal(world.tracker.counts().pinned, 1)
  world.release(cid)
  await world.untilStatus(cid, 'unpinned')
  assert.equal(world.fake.pins.size, 0)
  assert.equal(world.tracker.counts().pinned, 0)
})

test('a waiter is notified of progress until it unsubscribes', async () => {
  await using world = await TrackerWorld.open()
  const enough = Promise.withResolvers<void>()
  world.fake.faults.set('pin/add', { type: 'slow', until: enough.promise })
  let notified = 0
  const listening = world.tracker.prioritize(cid, () => notified++)
  world.want(cid)
  const status = await until('progress', async () => {
    const now = await world.status(cid)
    return now.progress && now.progress.nodes > 1 ? now : undefined
  })
  assert.equal(status.status, 'pinning')
  listening[Symbol.dispose]()
  const before = notified
  enough.resolve()
  await world.untilStatus(cid, 'pinned')
  assert.ok(before > 2)
  assert.equal(notified, before)
})

// Evidence for: RS50
test('a fetch that makes progress goes on when the pin changes, and the newest version is met by it', async () => {
  await using world = await TrackerWorld.open()
  const enough = Promise.withResolvers<void>()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'slow', until: enough.promise })
  const old = world.want(cid, { name: 'old' })
  await until('progress', async () => (await world.status(cid)).progress)
  const { version } = world.want(cid, { name: 'new', origins: ['/ip4/10.0.0.1/tcp/1/p2p/a' as Multiaddr] })
  world.tracker.want(old)
  await until('the new origin to be dialled', () => world.fake.count('swarm/connect') === 1)
  enough.resolve()
  await world.untilStatus(cid, 'pinned')
  assert.deepEqual([world.fake.count('pin/add'), world.fake.cutOff], [1, []])
  assert.equal((await world.records().get(cid))?.version, version)
})

test('a stalled fetch restarts when the pin is requested again', async () => {
  await using world = await TrackerWorld.open()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'stuck' })
  world.want(cid)
  await until('Kubo to pin', () => world.fake.running === 1)
  await world.clock.sleep(10_000)
  world.fake.faults.clear()
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  await until('the older one to end', () => world.fake.cutOff.length === 1)
  assert.equal(world.fake.count('pin/add'), 2)
})

test('a pin that Kubo has is not pinned again, whatever of it changes', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid, { name: 'one' })
  await world.untilStatus(cid, 'pinned')
  for (const name of ['two', 'three']) {
    const { version } = world.want(cid, { name })
    await until('the record', async () => (await world.records().get(cid))?.version === version)
  }
  await world.tracker.recover({ cid })
  await world.idle()
  assert.equal(world.fake.count('pin/add'), 1)
})

test('a copy that others are to hold stays until they have it, and goes by itself then', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  world.missingElsewhere.add(cid)
  world.release(cid)
  await world.untilStatus(cid, 'unpin_queued')
  await world.clock.sleep(20_000)
  assert.ok(world.fake.pins.has(cid))
  world.missingElsewhere.clear()
  await until('the copy to go', () => !world.fake.pins.has(cid))
  await world.untilStatus(cid, 'unpinned')
})

test('a deferred unpin is still ours if a sweep ends meanwhile', async () => {
  await using world = await TrackerWorld.open({ tracker: { recoverIntervalMs: 1e12 } })
  const other = inline('other')
  world.tracker.start()
  world.want(cid)
  world.want(other)
  await world.idle()
  world.missingElsewhere.add(cid)
  const asked = Promise.withResolvers<void>()
  const answer = Promise.withResolvers<void>()
  world.onSpared = () => {
    asked.resolve()
    return answer.promise
  }
  world.release(cid)
  await asked.promise
  // The list of Kubo's pins has been read, and the records are being merged.
  const walked = Promise.withResolvers<void>()
  world.onWantedListed = async () => {
    world.onSpared = undefined
    answer.resolve()
    await until('the copy to be kept', () => world.tracker.counts().unpinning === 0)
    walked.resolve()
  }
  await world.tracker.recover()
  await walked.promise
  world.onWantedListed = undefined
  await world.clock.sleep(10_000)
  assert.ok(world.fake.pins.has(cid))
  world.missingElsewhere.clear()
  await until('the copy to go', () => !world.fake.pins.has(cid))
})

// Evidence for: RS50
test('unpinning while it pins ends the fetch and leaves nothing, also when Kubo finishes the pin all the same', async () => {
  await using world = await TrackerWorld.open({ tracker: { recoverIntervalMs: 20_000 } })
  world.tracker.start()
  world.fake.faults.set('pin/add', { type: 'stuck' })
  world.want(cid)
  await until('Kubo to pin', () => world.fake.running === 1)
  world.release(cid)
  await world.untilStatus(cid, 'unpinned')
  assert.equal(world.fake.count('pin/rm'), 1)
  // Kubo had all but finished when it was aborted.
  world.fake.pins.set(cid, { mode: 'recursive', name: '' })
  const lists = world.fake.lists
  await until('the late pin to go', () => world.fake.pins.size === 0)
  assert.equal(world.fake.lists, lists, 'before the next sweep')
  // And from then on it is not ours: a user pins it by hand.
  await until('its record', async () => !(await world.records().get(cid))?.isOurs)
  world.fake.pins.set(cid, { mode: 'recursive', name: 'by hand' })
  const seen = world.fake.lists
  await until('two more sweeps', () => world.fake.lists > seen + 4, 100_000)
  assert.ok(world.fake.pins.has(cid))
})

// Evidence for: RS59
test('a failed pin says why, goes to the back and is tried again, and does not starve the others', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 1 } })
  world.tracker.start()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'error', message: 'merkledag: not found' })
  world.want(cid)
  const others = many(10)
  for (const other of others) world.want(other)
  const status = await world.untilStatus(cid, 'pin_error')
  assert.equal(status.error, 'merkledag: not found')
  for (const other of others) await world.untilStatus(other, 'pinned')
  await until('three attempts', async () => (await world.status(cid)).attemptCount >= 3)
  assert.equal(world.tracker.counts().failed + world.tracker.counts().queued + world.tracker.counts().pinning, 1)
  world.fake.faults.clear()
  await world.untilStatus(cid, 'pinned')
  assert.equal(world.tracker.counts().failed, 0)
})

test('recover retries a failed pin without waiting for its backoff', async () => {
  await using world = await TrackerWorld.open({ tracker: { recoverIntervalMs: 10_000_000_000 } })
  world.fake.faults.set('pin/add', { type: 'late', message: 'disk quota' })
  world.want(cid)
  await world.untilStatus(cid, 'pin_error')
  world.fake.faults.clear()
  assert.equal(await world.tracker.recover(), 1)
  await world.untilStatus(cid, 'pinned')
  assert.equal(await world.tracker.recover({ cid }), 0)
  assert.equal(await world.tracker.recover({ cid: inline('unknown') }), 0)
  await until('Kubo to be asked again', () => world.fake.count('pin/ls') > 2)
})

test('while Kubo is gone pins wait without an attempt counted, and go on when it is back', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  await world.fake.stop()
  const cids = many(20)
  for (const one of cids) world.want(one)
  await until('the loss to be noticed', () => /does not answer/.test(world.tracker.kuboError))
  // Those that were under way take a moment longer to fail.
  await until('all to wait', () => world.tracker.counts().queued === 20)
  for (const one of cids) {
    const { status, error } = await world.status(one)
    assert.equal(status, 'pin_queued')
    assert.match(error, /^Kubo does not answer/)
  }
  await world.fake.start()
  for (const one of cids) assert.equal((await world.untilStatus(one, 'pinned')).attemptCount, 0)
  assert.equal(world.tracker.kuboError, '')
  assert.equal(world.fake.pinned.length, 20)
})

test('while a proxy answers for a Kubo that is gone, pins wait and none fails', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  const commands = ['pin/add', 'pin/ls', 'pin/rm', 'id']
  for (const command of commands) world.fake.faults.set(command, { type: 'error', status: 502, message: 'Bad Gateway', isText: true })
  const cids = many(20)
  for (const one of cids) world.want(one)
  await until('all to wait', () => world.tracker.kuboError !== '' && world.tracker.counts().queued === 20)
  world.fake.faults.clear()
  for (const one of cids) assert.equal((await world.untilStatus(one, 'pinned')).attemptCount, 0)
})

test('a pin during which Kubo disconnects again and again fails, and the others continue', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 2 } })
  world.tracker.start()
  await world.idle()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'close' })
  world.want(cid)
  const others = many(20)
  for (const other of others) world.want(other)
  const status = await world.untilStatus(cid, 'pin_error')
  assert.match(status.error, /went away 3 times/)
  assert.equal(status.attemptCount, 1)
  for (const other of others) await world.untilStatus(other, 'pinned')
  // No storm of sweeps either: the connection broke, Kubo did not.
  assert.equal(world.fake.lists, 2)
})

test('what Kubo lost is pinned again when it comes back', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  const cids = many(30)
  for (const one of cids) world.want(one)
  await world.idle()
  await world.fake.stop()
  world.want(cid)
  await until('the loss to be noticed', () => world.tracker.kuboError !== '')
  for (const lost of cids.slice(0, 10)) world.fake.pins.delete(lost)
  await world.fake.start()
  await until('everything to be there', () => world.fake.pins.size === 31)
  await world.idle()
  assert.equal(world.tracker.counts().pinned, 31)
  assert.equal(world.fake.pinned.length, 41)
})

test('a restarted peer counts its copies before it has compared them with Kubo', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  for (const one of many(30)) world.want(one)
  await world.idle()
  await world.restart(() => void world.fake.faults.set('pin/ls', { type: 'hang' }))
  await until('the copies to be counted', () => world.tracker.counts().pinned === 30)
  assert.equal(world.tracker.recordsAgeMs, null)
})

test('a manual pin stays that is direct in place of a recursive one, or is made right after an upload', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await until('the first sweep', () => world.tracker.recordsAgeMs !== null)
  const [replaced, uploaded] = [inline('replaced'), inline('uploaded')]
  world.want(replaced, { name: 'campaign' })
  await world.untilStatus(replaced, 'pinned')
  world.fake.pins.set(replaced, { mode: 'direct', name: 'mine' })
  world.release(replaced)
  const retained = new DisposableStack()
  retained.use(world.tracker.retain(uploaded))
  await world.tracker.keep({ cid: uploaded, mode: 'recursive', name: 'campaign' }, { upload: { isSmall: true } })
  world.fake.pins.set(uploaded, { mode: 'recursive', name: 'mine' })
  world.want(uploaded, { name: 'campaign' })
  await world.untilStatus(uploaded, 'pinned')
  retained.dispose()
  world.release(uploaded)
  await world.idle()
  assert.deepEqual([...world.fake.pins.keys()], [replaced, uploaded])
})

test('recover finds a lost block also while the pin is being renewed', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await until('the first scrub', () => world.tracker.inspectionAgeMs !== null)
  const cid = inline('renewed')
  world.want(cid)
  await world.idle()
  world.fake.lost.set(cid, inline('a block'))
  world.want(cid)
  await world.tracker.recover({ cid })
  await world.idle()
  assert.equal(world.fake.lost.size, 0)
})

// Evidence for: An unpin removes only your own request
test('pins made by hand stay, with their names, before, while and after the cluster wants them', async () => {
  await using world = await TrackerWorld.open()
  const [never, first, late] = ['never wanted', 'wanted already', 'wanted later'].map(inline) as [Cid, Cid, Cid]
  for (const one of [never, first, late]) world.fake.pins.set(one, { mode: 'recursive', name: 'hand' })
  world.agree(first)
  world.tracker.start()
  await world.idle()
  world.want(late, { name: 'ours' })
  for (const one of [first, late]) await world.untilStatus(one, 'pinned')
  assert.equal(world.tracker.counts().pinned, 2)
  world.tracker.release(never, 99)
  for (const one of [first, late]) world.release(one)
  const lists = world.fake.lists
  await world.tracker.recover()
  await until('a sweep', () => world.fake.lists >= lists + 2)
  await world.idle()
  assert.deepEqual(
    [...world.fake.pins.values()].map(({ name }) => name),
    ['hand', 'hand', 'hand']
  )
  assert.deepEqual([world.fake.count('pin/add'), world.fake.count('pin/rm'), world.tracker.counts().pinned], [0, 0, 0])
})

test('a manual pin no longer counts as a copy if the cluster has dropped it while the peer was down', async () => {
  await using world = await TrackerWorld.open()
  world.fake.pins.set(cid, { mode: 'recursive', name: 'hand' })
  world.tracker.start()
  await world.idle()
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  await world.idle()
  await world.restart(() => world.disagree(cid))
  await world.idle()
  assert.deepEqual([world.tracker.counts().pinned, world.fake.pins.has(cid)], [0, true])
})

const [remade, untouched] = ['made anew', 'untouched'].map(inline) as [Cid, Cid]

/** What happens to two pins of the cluster before a manual pin replaces one of them. */
const pasts: Record<string, (world: TrackerWorld) => Promise<unknown>> = {
  'lost blocks': async world => {
    for (const one of [remade, untouched]) {
      world.fake.lost.set(one, cid)
      await world.tracker.recover({ cid: one })
      await until('its blocks', () => !world.fake.lost.has(one))
      await world.untilStatus(one, 'pinned')
    }
  },
  'an unpin that failed': async world => {
    world.fake.faults.set('pin/rm', { type: 'error', message: 'datastore is locked' })
    for (const one of [remade, untouched]) world.release(one)
    for (const one of [remade, untouched]) await until('the failure in its row', async () => (await world.records().get(one))?.error)
    // An attempt that has already looked at the name would remove the pin, so Kubo fails until a later one has seen the new name.
    world.fake.pins.set(remade, { mode: 'recursive', name: 'mine' })
    await until('another attempt', async () => !(await world.records().get(remade))?.isOurs)
  },
  'an earlier version, whose records have no names': async world => {
    await world.restart(async () => {
      const rows = world.records()
      for (const one of [remade, untouched]) {
        const { name: _, ...before } = (await rows.get(one)) as CopyRecord
        await rows.write([{ cid: one, before, after: before }])
      }
    })
    const lists = world.fake.lists
    await until('a sweep', () => world.fake.lists >= lists + 2)
    await world.idle()
  },
  'an upload that other peers are to hold': async world => {
    for (const one of [remade, untouched]) world.release(one)
    for (const one of [remade, untouched]) await world.untilStatus(one, 'unpinned')
    for (const one of [remade, untouched]) {
      world.missingElsewhere.add(one)
      await world.tracker.keep({ cid: one, mode: 'recursive', name: 'ours' }, { upload: { isSmall: true } })
    }
    await world.idle()
  }
}

for (const [past, happen] of Object.entries(pasts))
  test(`a manual pin that replaced ours stays after ${past}, and ours is removed`, async () => {
    await using world = await TrackerWorld.open()
    world.tracker.start()
    for (const one of [remade, untouched]) world.want(one, { name: 'ours' })
    for (const one of [remade, untouched]) await world.untilStatus(one, 'pinned')
    await happen(world)
    world.fake.pins.set(remade, { mode: 'recursive', name: 'mine' })
    world.fake.faults.clear()
    world.missingElsewhere.clear()
    for (const one of [remade, untouched]) world.release(one)
    await until('that of the cluster to go', () => !world.fake.pins.has(untouched))
    await until('the other record', async () => !(await world.records().get(remade))?.isOurs)
    assert.deepEqual([...world.fake.pins], [[remade, { mode: 'recursive', name: 'mine' }]])
  })

test('the end of the last operation is reported', async () => {
  const seen: number[] = []
  await using world = await TrackerWorld.open({ onIdle: () => seen.push(world.tracker.counts().pinned) })
  world.tracker.start()
  for (const one of [remade, untouched]) world.want(one)
  await until('both', () => seen.at(-1) === 2)
})

test('a direct pin that becomes recursive stays ours, also if the peer is stopped before Kubo answers', async () => {
  for (const isStopped of [false, true]) {
    await using world = await TrackerWorld.open()
    world.tracker.start()
    world.want(cid, { name: 'ours', mode: 'direct' })
    await world.untilStatus(cid, 'pinned')
    world.fake.faults.set(`pin/add ${cid}`, { type: 'hang' })
    world.want(cid, { name: 'ours', mode: 'recursive' })
    await until('Kubo is asked', () => world.fake.running === 1)
    // It has done it, and the answer is late.
    world.fake.pins.set(cid, { name: 'ours', mode: 'recursive' })
    world.fake.faults.clear()
    if (isStopped) await world.restart()
    world.release(cid)
    await until('the pin to go', () => !world.fake.pins.has(cid))
  }
})

test('a manual direct pin that replaced ours keeps its name when it becomes recursive, and stays', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid, { name: 'ours', mode: 'direct' })
  await world.untilStatus(cid, 'pinned')
  world.fake.pins.set(cid, { name: 'mine', mode: 'direct' })

  world.want(cid, { name: 'ours', mode: 'recursive' })
  await world.untilStatus(cid, 'pinned')
  world.release(cid)
  await world.idle()

  assert.deepEqual(world.fake.pins.get(cid), { name: 'mine', mode: 'recursive' })
})

test('with takesOver, an existing pin is removed when it is released', async () => {
  await using world = await TrackerWorld.open({ tracker: { takesOver: true } })
  world.fake.pins.set(cid, { mode: 'recursive', name: '' })
  world.agree(cid)
  world.tracker.start()
  await world.idle()
  world.release(cid)
  await until('the pin to go', () => !world.fake.pins.has(cid))
})

test('the pin of an upload is ours: it is removed on release, or at once if it is not wanted here', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  const [held, elsewhere, byHand] = ['held', 'elsewhere', 'by hand before'].map(inline) as [Cid, Cid, Cid]
  world.fake.pins.set(byHand, { mode: 'recursive', name: 'hand' })
  {
    using retained = new DisposableStack()
    for (const one of [held, elsewhere, byHand]) retained.use(world.tracker.retain(one))
    for (const one of [held, elsewhere, byHand])
      await world.tracker.keep({ cid: one, mode: 'recursive', name: '' }, { upload: { isSmall: true } })
    for (const one of [held, byHand]) world.want(one)
  }
  for (const one of [held, elsewhere, byHand]) await world.tracker.reconcile(one)
  await until('the one that others hold to go', () => !world.fake.pins.has(elsewhere))
  for (const one of [held, byHand]) await world.untilStatus(one, 'pinned')
  for (const one of [held, byHand]) world.release(one)
  await until('the one of the upload to go', () => !world.fake.pins.has(held))
  await world.idle()
  assert.deepEqual([...world.fake.pins.keys()], [byHand])
})

test('after a restart what is wanted and what is there are compared: missing ones are pinned, surplus ones go', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  const cids = many(20)
  for (const one of cids) world.want(one)
  await world.idle()
  const [kept, gone, added] = [cids.slice(0, 10), cids.slice(10), many(5, 'added')]
  const before = world.fake.pinned.length
  await world.restart(() => {
    for (const one of gone) world.disagree(one)
    for (const one of added) world.agree(one)
  })
  await until('Kubo to follow', () => world.fake.pins.size === 15)
  await world.idle()
  for (const one of kept) assert.equal((await world.status(one)).status, 'pinned')
  for (const one of gone) assert.equal((await world.status(one)).status, 'unpinned')
  assert.equal(world.fake.pinned.length - before, 5)
  assert.equal(world.tracker.counts().pinned, 15)
})

test('a stop in the middle of a pin does not forget that the pin is ours', async () => {
  await using world = await TrackerWorld.open()
  world.fake.faults.set('pin/add', { type: 'stuck' })
  world.want(cid)
  await until('Kubo to pin', () => world.fake.running === 1)
  await world.restart(() => {
    // Kubo finished it, and meanwhile nobody wants it any more.
    world.fake.pins.set(cid, { mode: 'recursive', name: '' })
    world.disagree(cid)
  })
  await until('the pin to go', () => world.fake.pins.size === 0)
})

test('the call for a pin that is not to be announced says so', async () => {
  await using world = await TrackerWorld.open()
  const [loud, quiet] = ['loud', 'quiet'].map(inline) as [Cid, Cid]
  world.tracker.skipProvide(quiet, true)
  for (const one of [loud, quiet]) world.want(one)
  for (const one of [loud, quiet]) await world.untilStatus(one, 'pinned')
  assert.deepEqual(world.fake.quiet, [quiet])
})

test('a direct pin becomes a recursive one', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid, { mode: 'direct' })
  await world.untilStatus(cid, 'pinned')
  assert.equal(world.fake.pins.get(cid)?.mode, 'direct')
  world.want(cid, { mode: 'recursive' })
  await world.untilStatus(cid, 'pinned')
  assert.equal(world.fake.pins.get(cid)?.mode, 'recursive')
  assert.equal(world.tracker.counts().pinned, 1)
})

test('an existing recursive pin satisfies a wanted direct pin', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  world.fake.pins.set(cid, { mode: 'recursive', name: 'hand' })
  world.want(cid, { mode: 'direct' })
  await world.untilStatus(cid, 'pinned')
  await world.tracker.recover()
  await until('a sweep', () => world.fake.lists >= 4)
  await world.idle()
  assert.equal(world.fake.count('pin/add'), 0)
  world.release(cid)
  await world.idle()
  assert.equal(world.fake.pins.get(cid)?.name, 'hand')
})

test('origins are dialled first, all at once; those that do not answer are no obstacle', async () => {
  await using world = await TrackerWorld.open()
  const origins = ['/ip4/10.0.0.1/tcp/1/p2p/a', '/ip4/10.0.0.2/tcp/1/p2p/b'] as Multiaddr[]
  world.fake.faults.set('swarm/connect', { type: 'error', message: 'failed to dial' })
  world.want(cid, { origins })
  await world.untilStatus(cid, 'pinned')
  assert.equal(world.fake.count('swarm/connect'), 2)
})

test('no more pins run at once than configured, and unpins do not wait for them', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 3 } })
  const old = inline('old')
  world.want(old)
  await world.untilStatus(old, 'pinned')
  const enough = Promise.withResolvers<void>()
  world.fake.faults.set('pin/add', { type: 'slow', until: enough.promise })
  const cids = many(12)
  for (const one of cids) world.want(one)
  await until('pins to run', () => world.fake.running === 3)
  world.release(old)
  await world.untilStatus(old, 'unpinned')
  enough.resolve()
  for (const one of cids) await world.untilStatus(one, 'pinned')
  assert.equal(world.fake.runningMost, 3)
})

test('a pin that was just removed is pinned again at once, however many pins wait for content', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 3 } })
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  world.fake.faults.set('pin/add', { type: 'slow', until: new Promise(() => {}) })
  world.fake.faults.set(`pin/add ${cid}`, { type: 'slow', until: Promise.resolve() })
  for (const one of many(12)) world.want(one)
  await until('all slots to be taken', () => world.fake.running === 3)
  world.release(cid)
  await until('the pin to go', () => !world.fake.pins.has(cid))
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  assert.equal(world.fake.running, 3)
})

test('an unpin that fails says why and is tried again', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  world.fake.faults.set('pin/rm', { type: 'error', message: 'datastore is locked' })
  world.release(cid)
  assert.equal((await world.untilStatus(cid, 'unpin_error')).error, 'datastore is locked')
  world.fake.faults.clear()
  await world.untilStatus(cid, 'unpinned')
  assert.equal(world.fake.pins.size, 0)
})

test('pins without a provider give up their slots', async () => {
  await using world = await TrackerWorld.open({ kubo: { pinTimeoutMs: 100 }, tracker: { concurrentPins: 2 } })
  world.tracker.start()
  const dead = many(4, 'dead')
  for (const one of dead) world.fake.faults.set(`pin/add ${one}`, { type: 'stuck' })
  for (const one of dead) world.want(one)
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  for (const one of dead) assert.match((await world.untilStatus(one, 'pin_error')).error, /no reachable node/)
})

test('stalled pins delay no other pin, however many there are', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 2, stalledMax: 10 } })
  world.tracker.start()
  const dead = many(40, 'dead')
  for (const one of dead) world.fake.faults.set(`pin/add ${one}`, { type: 'stuck' })
  for (const one of dead) world.want(one)
  world.want(cid)
  // There are more than slots, so those that have stalled longest give theirs up.
  await world.untilStatus(cid, 'pinned', 60_000)
  const left = await until('one that used its time slice', async () => {
    for (const one of dead) {
      const status = await world.status(one)
      if (status.status === 'pin_error') return status
    }
    return undefined
  })
  assert.match(left.error, /^no block arrived for \d+ s, and other pins wait: no reachable node/)
  assert.ok((left.nextAttempt ?? 0) > world.clock.wallMs() - 60_000)
  await until('no more to run than have slots', () => world.fake.running <= 12)
})

test('large pins hold up no small ones, and each of them ends', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 1 } })
  world.tracker.start()
  const enough = Promise.withResolvers<void>()
  const large = many(3, 'large')
  for (const one of large) world.fake.faults.set(`pin/add ${one}`, { type: 'slow', until: enough.promise })
  for (const one of large) world.want(one)
  for (const one of many(5)) world.want(one)
  for (const one of many(5)) await world.untilStatus(one, 'pinned')
  const statuses = await Promise.all(large.map(one => world.status(one)))
  assert.ok(
    statuses.every(({ status, error, attemptCount }) => /^(pinning|pin_queued)$/.test(status) && error === '' && attemptCount === 0),
    JSON.stringify(statuses)
  )
  enough.resolve()
  for (const one of large) await world.untilStatus(one, 'pinned')
})

test('a large pin that a client or a repair waits for runs beside those that fill the other lanes', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 1 } })
  world.tracker.start()
  const enough = Promise.withResolvers<void>()
  using _ended = { [Symbol.dispose]: () => enough.resolve() }
  const [first, awaited] = many(2, 'large') as [Cid, Cid]
  for (const one of [first, awaited]) world.fake.faults.set(`pin/add ${one}`, { type: 'slow', until: enough.promise })
  using _waiting = world.tracker.prioritize(awaited, () => {})
  world.want(first)
  await world.untilStatus(first, 'pinning')
  for (const one of [awaited, cid]) world.want(one)
  await world.untilStatus(cid, 'pinned')
  await world.clock.sleep(30_000)
  for (const one of [first, awaited])
    assert.deepEqual([(await world.status(one)).status, world.fake.count(`pin/add ${one}`)], ['pinning', 1])
})

test('stopping waits for running attempts, and may be repeated', async () => {
  const world = await TrackerWorld.open()
  world.tracker.start()
  world.fake.faults.set('pin/add', { type: 'stuck' })
  for (const one of many(50)) world.want(one)
  await until('pins to run', () => world.fake.running === 4)
  await world.tracker[Symbol.asyncDispose]()
  await until('Kubo to be left alone', () => world.fake.running === 0)
  await world[Symbol.asyncDispose]()
  assert.equal(world.fake.count('pin/add'), 4)
})

// Evidence for: RS41
test('a store that takes nothing any more fails no pin, and no promise is left to end the process', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  const write = world.store.write.bind(world.store)
  let refused = 0
  world.store.write = async () => {
    refused++
    throw new ClusterError({ code: 'storage_failed' }, 'the store cannot write: No space left on device')
  }
  const cids = many(20, 'full disk')
  // The test runner reports rejections that nobody handles.
  for (const cid of cids) world.want(cid)
  await until('all were tried', () => refused >= cids.length)
  await world.clock.sleep(1_000)
  assert.equal(world.tracker.counts().failed, 0)
  world.store.write = write
})

test('time in the queue does not count as time without a block, so pins that have waited behind a large one do not fail', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 1, stalledMax: 1 } })
  const enough = Promise.withResolvers<void>()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'slow', until: enough.promise })
  const waiting = many(20)
  for (const one of [cid, ...waiting]) world.want(one)
  const counts = () => world.tracker.counts()
  await until('each has been tried', () => counts().pinned + counts().failed === waiting.length, 30_000).finally(enough.resolve)
  assert.equal(counts().failed, 0)
})

test('of a backlog only few pins are announced at once, alone or in batches, and a more urgent pin still is', async () => {
  for (const name of ['', 'named']) {
    await using world = await TrackerWorld.open({ tracker: { concurrentPins: 20 } })
    const loud = (cids: readonly Cid[]) => cids.filter(one => !world.fake.quiet.includes(one)).length
    const [old, imported, awaited] = [many(200, 'old'), many(200, 'imported'), inline('awaited')]
    const startedMs = world.clock.monotonicMs()
    const refilled = () => (2 * (world.clock.monotonicMs() - startedMs)) / 1_000
    for (const one of old) world.want(one, { name, timestamp: world.clock.wallMs() - 3_600_000 })
    await until('the old pins', () => world.fake.pins.size === 200)
    assert.ok(loud(old) >= 10 && loud(old) <= 10 + refilled(), `${loud(old)} old pins`)
    for (const one of [cid, ...imported]) world.want(one, { name })
    await until('the import', () => world.fake.pins.size === 401)
    assert.equal(loud([cid]), 1)
    assert.ok(loud([...old, cid, ...imported]) <= 30 + refilled(), `${loud(imported)} imported pins`)
    using _waiting = world.tracker.prioritize(awaited, () => {}, { wantsProgress: false })
    world.want(awaited, { name })
    await world.untilStatus(awaited, 'pinned')
    assert.equal(loud([awaited]), 1)
    if (name === '') assert.ok(world.fake.calls.filter(call => call.startsWith('pin/add')).length < 100, 'quiet pins share calls')
  }
})

test('a long fetch has a rate and a time left, and neither once it has stalled', async () => {
  await using world = await TrackerWorld.open({ kubo: { pinTimeoutMs: 600_000 } })
  const enough = Promise.withResolvers<void>()
  // 100 bytes a line.
  world.fake.lineIntervalMs = 500
  world.tracker.start()
  world.fake.sizes.set(cid, 10_000)
  world.fake.faults.set('pin/add', { type: 'slow', until: enough.promise })
  const progress = async () => (await world.status(cid)).progress
  const isNear = (value: number | undefined, wanted: number) => Math.abs((value ?? 0) / wanted - 1) < 0.1
  world.want(cid)
  await world.clock.sleep(2_000)
  assert.deepEqual([(await progress())?.bytesPerSecond, world.tracker.fetching], [undefined, undefined])
  await world.clock.sleep(18_000)
  for (const shown of [await progress(), world.tracker.fetching])
    assert.ok(
      isNear(shown?.bytes ?? 0, 4_000) && isNear(shown?.bytesPerSecond, 200) && isNear(shown?.leftMs, 30_000),
      JSON.stringify(shown)
    )
  world.fake.lineIntervalMs = 20_000
  await world.clock.sleep(11_000)
  for (const shown of [await progress(), world.tracker.fetching]) {
    assert.ok(shown?.bytes)
    assert.deepEqual([shown.bytesPerSecond, shown.leftMs], [undefined, undefined])
  }
  enough.resolve()
  await world.untilStatus(cid, 'pinned')
  assert.equal(world.tracker.fetching, undefined)
})

test('large pins count with their size while they wait for their next turn, and missed changes leave the rest unknown', async () => {
  await using world = await TrackerWorld.open()
  const enough = Promise.withResolvers<void>()
  world.tracker.start()
  for (const small of many(100)) world.want(small)
  for (const large of many(12, 'large')) {
    world.fake.sizes.set(large, 100_000)
    world.fake.faults.set(`pin/add ${large}`, { type: 'slow', until: enough.promise })
    world.want(large, { name: 'in no batch' })
  }
  await world.clock.sleep(40_000)
  // Eight run at 200 bytes a second each, and four have given way.
  const { pinsLeft, leftMs = 0 } = world.tracker.fetching ?? {}
  assert.ok(pinsLeft === 12 && leftMs > 700_000 && leftMs < 900_000, `${pinsLeft} pins in ${leftMs} ms`)
  await world.tracker.recover({ hasMissedChanges: true })
  assert.deepEqual(Object.keys(world.tracker.fetching ?? {}), ['pins', 'bytes', 'bytesPerSecond'])
  enough.resolve()
})
