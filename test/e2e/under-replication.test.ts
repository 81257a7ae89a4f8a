/** How many pins have too few copies, as the cluster says, beside what the Kubos have: real daemons and Kubos. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid, Shortage } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { untilCopiesAreReported } from '../support/reported.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

const pins = 24
const variables = { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '2' }

/** Counts the copies in the Kubos that answer. */
async function counted(world: KuboWorld, cids: readonly Cid[]): Promise<Pick<Shortage, 'short' | 'unreachable'>> {
  const copies = await Promise.all(cids.map(async cid => (await world.holders(cid)).length))
  return { short: copies.filter(count => count < 2).length, unreachable: copies.filter(count => count === 0).length }
}

async function agrees(world: KuboWorld, { cids, asked, what }: { cids: readonly Cid[]; asked: readonly number[]; what: string }) {
  const beganMs = performance.now()
  const seen = await until(
    what,
    async () => {
      const truth = await counted(world, cids)
      const said = await Promise.all(asked.map(number => world.peer(number).client.shortage()))
      const isTrue = said.every(one => one?.short === truth.short && one.unreachable === truth.unreachable && one.pins === pins)
      return isTrue ? { ...truth, said } : undefined
    },
    60_000
  )
  console.log(`${what}: ${JSON.stringify(seen)} after ${Math.round(performance.now() - beganMs)} ms`)
  return seen
}

test('the pins without enough copies are counted as the Kubos have them, with a peer that is away and a Kubo that was emptied', {
  timeout: 300_000
}, async () => {
  await using world = await KuboWorld.open({ peers: 3, variables })
  const cids = await world.content(pins)
  for (const cid of cids) await world.peer(0).client.pin(cid)
  await until('two copies each', async () => (await counted(world, cids)).short === 0, 60_000)
  await agrees(world, { cids, asked: [0, 1, 2], what: 'all is well' })

  await untilCopiesAreReported(world.daemons)
  await world.kill(2)
  await world.kubo(2).stop()
  const away = await agrees(world, { cids, asked: [0, 1], what: 'a peer is away' })
  assert.ok(away.short > 0 && away.unreachable === 0)
  const lostAt = async (number: number) =>
    (await world.peer(number).client.overview()).problemDetails?.find(({ code }) => code === 'peer-unreachable')
  const lost = await until('both say the same time', async () => {
    const [one, other] = await Promise.all([lostAt(0), lostAt(1)])
    return one !== undefined && one.since === other?.since && one.id === other.id ? one : undefined
  })

  // Nobody else has the pins that the two lost Kubos had.
  world.source.freeze()
  await world.kubo(1).stop()
  await world.kubo(1).empty()
  await world.kubo(1).run()
  const emptied = await until('what peer 0 has is back', async () => {
    const now = await counted(world, cids)
    return now.unreachable > 0 && now.short === away.short ? now : undefined
  })
  assert.deepEqual(
    (({ short, unreachable }) => ({ short, unreachable }))(await agrees(world, { cids, asked: [0, 1], what: 'a Kubo was emptied' })),
    emptied
  )
  const holders = await Promise.all(cids.map(cid => world.holders(cid)))
  for (const number of [0, 1]) {
    const { pins: listed, total } = await world.peer(number).client.findPins({ shortage: 'unreachable' })
    assert.deepEqual(listed.map(({ cid }) => cid).sort(), cids.filter((_, at) => holders[at]?.length === 0).sort())
    assert.equal(total, emptied.unreachable)
  }

  const begun = await until('the start of the problem is an event', async () =>
    (await collect(world.peer(1).client.events())).find(({ kind, problem }) => kind === 'alert_begins' && problem?.id === lost.id)
  )
  await world.kill(0)
  await world.start(0)
  assert.deepEqual(
    (await collect(world.peer(0).client.events())).find(({ id }) => id === begun.id),
    begun,
    'the events of a peer survive its end'
  )
  const slots = await world.peer(0).client.activity()
  assert.equal(
    slots.reduce((sum, slot) => sum + slot.pins, 0),
    pins
  )
})
