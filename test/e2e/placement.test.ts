/** Where pins are, while their peers come and go: real daemons in front of Kubos that fetch nothing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isFault } from '../../src/errors.ts'
import { inline } from '../support/cids.ts'
import { DaemonWorld, pins } from '../support/daemon-world.ts'
import { until } from '../support/until.ts'

test('no pin moves by itself while a peer is killed, frozen and back, again and again', async () => {
  await using world = await DaemonWorld.open()
  const before = await world.placements(0)
  assert.equal(before.length, pins)
  for (let time = 0; time < 2; time++) {
    await world.kill(2)
    await world.reaches(0, 2)
    await world.start(2)
    await world.reaches(0, 3)
    world.peer(2).process.signal('SIGSTOP')
    await world.reaches(0, 2)
    world.peer(2).process.signal('SIGCONT')
    await world.reaches(0, 3)
  }
  // Behind whatever was decided meanwhile.
  await world.peer(0).client.pin(inline('afterwards'))
  for (const number of [0, 1, 2]) {
    await until('it has that', async () => (await world.placements(number)).length === pins + 1)
    assert.deepEqual(
      (await world.placements(number)).filter(line => before.includes(line)),
      before
    )
  }
})

test('a peer that reaches nobody moves no pin, even on request; the same call moves them once it has a majority', async () => {
  await using world = await DaemonWorld.open()
  const before = await world.placements(0)
  const third = await world.idOf(2)
  await world.kill(1)
  await world.kill(2)
  const { client } = world.peer(0)
  await until('it leads no longer', async () => (await client.overview()).leader === null)
  await assert.rejects(client.removePeer(third), error => isFault(error, 'refused'))
  await assert.rejects(client.removePeer(third, { force: true }), error => isFault(error, 'no_leader'))
  assert.deepEqual(await world.placements(0), before)
  await world.start(1)
  await world.reaches(0, 2)
  // It may have been killed before the last pin reached its log.
  await until('peer 1 has all pins', async () => (await world.placements(1)).length === pins)
  for (const number of [0, 1]) assert.deepEqual(await world.placements(number), before)
  await client.removePeer(third)
  assert.ok((await world.placements(0)).every(line => !line.includes(third)))
  await until('all copies are there', () => world.kubos[0]?.pins.size === pins && world.kubos[1]?.pins.size === pins, 30_000)
})

test('a peer that is being removed gets no new pins, through whichever peer they come', async () => {
  await using world = await DaemonWorld.open()
  const third = await world.idOf(2)
  const { client } = world.peer(0)
  // The removal waits for an answer of this Kubo.
  world.kubos[1]?.faults.set('pin/ls', { type: 'hang' })
  const stop = new AbortController()
  const removal = client.removePeer(third, { signal: stop.signal }).catch(() => {})
  let number = 0
  const given = async () =>
    (await world.peer(1).client.pin(inline(`meanwhile ${number++}`), { replicationMin: 1, replicationMax: 2 })).allocations
  // By chance a pin goes to the two others one time in three.
  let without = 0
  await until('the others know', async () => {
    without = (await given()).includes(third) ? 0 : without + 1
    return without === 12
  })
  for (let time = 0; time < 20; time++) assert.ok(!(await given()).includes(third))
  stop.abort()
  await removal
  await until('it is a member as before', async () => (await given()).includes(third))
})

test('two members with one Kubo are one copy, and health names them', async () => {
  await using world = await DaemonWorld.open({ kubos: ['one', 'shared', 'shared'] })
  const ids = await Promise.all([0, 1, 2].map(number => world.idOf(number)))
  const { client } = world.peer(0)
  for await (const { allocations } of client.allocations()) assert.ok(allocations.length === 2 && allocations.includes(ids[0]!))
  await assert.rejects(
    client.pin(inline('three copies'), { replicationMin: 3, replicationMax: 3 }),
    error => isFault(error, 'not_enough_peers') && /has the same Kubo as/.test(error.message)
  )
  const { problems } = await client.overview()
  assert.ok(
    problems.some(problem => /^peer-[12] and peer-[12] have the same Kubo/.test(problem)),
    problems.join()
  )
})
