/** Where pins are, while their peers come and go: real peers in front of Kubos that fetch nothing. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { isFault } from '../../src/errors.ts'
import { inline } from '../support/cids.ts'
import { DaemonWorld, pins } from '../support/daemon-world.ts'
import { kuboIds } from '../support/peer-ids.ts'
import { settled } from '../support/settled.ts'
import { testCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

// Covers: cluster/placement, cluster/repair

const twoCopies = { replicationMin: 2, replicationMax: 2 }

describe('three daemons', () => {
  let world: DaemonWorld
  before(async () => {
    world = await DaemonWorld.open()
  })
  after(() => world[Symbol.asyncDispose]())

  // Evidence for: RS52
  test('no pin moves by itself while a peer is killed, frozen and back, again and again', async () => {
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

  // Evidence for: RS53
  test('a peer that reaches nobody moves no pin, even on request; the same call moves them once it has a majority', async () => {
    await settled(world.peers)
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
    await until('peer 1 has all pins', async () => (await world.placements(1)).length === before.length)
    for (const number of [0, 1]) assert.deepEqual(await world.placements(number), before)
    await client.removePeer(third)
    assert.ok((await world.placements(0)).every(line => !line.includes(third)))
    await until('all copies are there', () => world.kubos.slice(0, 2).every(kubo => kubo.pins.size === before.length), 30_000)
  })
})

test('a peer that is being removed gets no new pins, through whichever peer they come', async () => {
  const cluster = await testCluster({ peers: 3 })
  const { id: third } = await cluster.member(2).peer.id()
  await cluster.pin(inline('to be handed on'), { ...twoCopies, userAllocations: [third] })
  await cluster.settled()
  // The removal waits for an answer of this Kubo.
  cluster.member(1).kubo.faults.set('pin/ls', { type: 'hang' })
  const stop = new AbortController()
  const removal = cluster.removePeer(third, { signal: stop.signal }).catch(() => {})
  let number = 0
  const given = async () =>
    (await cluster.member(1).peer.pin(inline(`meanwhile ${number++}`), { replicationMin: 1, replicationMax: 2 })).allocations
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
  const cluster = await testCluster({ peers: 3, prepare: (kubo, number) => number > 0 && Object.assign(kubo, { id: kuboIds[1] }) })
  const { id } = await cluster.id()
  for (let number = 0; number < pins; number++) {
    const { allocations } = await cluster.pin(inline(`shared ${number}`), twoCopies)
    assert.ok(allocations.length === 2 && allocations.includes(id))
  }
  await assert.rejects(
    cluster.pin(inline('three copies'), { replicationMin: 3, replicationMax: 3 }),
    error => isFault(error, 'not_enough_peers') && /has the same Kubo as/.test(error.message)
  )
  const { problems } = await cluster.overview()
  assert.ok(
    problems.some(problem => /^peer-[12] and peer-[12] have the same Kubo/.test(problem)),
    problems.join()
  )
})
