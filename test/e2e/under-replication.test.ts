/** How many pins have too few copies, as the cluster says, beside what the Kubos have: real daemons and Kubos. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { Cid, Shortage } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { place } from '../support/placed.ts'
import { settled } from '../support/settled.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/copies

/** The holders of each pin. Each pair has another number of pins, so that no count is right by chance. */
const pairs = [
  [0, 1],
  [0, 2],
  [0, 2],
  [1, 2],
  [1, 2],
  [1, 2],
  [1, 2]
]
const pins = pairs.length

/** Waits until the Kubos that answer have these counts, and the peers that run say so. */
async function untilCounted(world: KuboWorld, cids: readonly Cid[], expected: Pick<Shortage, 'short' | 'unreachable'>): Promise<void> {
  const isCounted = async () => {
    const said = await Promise.all(world.daemons.filter(({ process }) => process.isRunning).map(({ client }) => client.shortage()))
    if (!said.every(one => one?.short === expected.short && one.unreachable === expected.unreachable && one.pins === pins)) return false
    const holders = await Promise.all(cids.map(cid => world.holders(cid)))
    const below = (copies: number) => holders.filter(({ length }) => length < copies).length
    return below(2) === expected.short && below(1) === expected.unreachable
  }
  await until(`the counts are ${JSON.stringify(expected)}`, isCounted, 60_000)
}

test('the pins without enough copies are counted as the Kubos have them, with a peer that is away and a Kubo that was emptied', {
  timeout: 300_000
}, async () => {
  await using world = await KuboWorld.open({ peers: 3, variables: { CLUSTER_FLOTILLA_PROPOSETIMEOUT: '1m' } })
  const cids = await world.content(pins)
  await place(world, new Map(cids.map((cid, at) => [cid, pairs[at] ?? []])))
  await world.source.kill()
  await untilCounted(world, cids, { short: 0, unreachable: 0 })

  await settled(world.daemons)
  const away = await world.idOf(2)
  await world.kill(2)
  await world.kubo(2).stop()
  await untilCounted(world, cids, { short: 6, unreachable: 0 })
  const lostAt = async (number: number) =>
    (await world.peer(number).client.overview()).problemDetails?.find(
      ({ code, peers }) => code === 'peer-unreachable' && peers.includes(away)
    )
  const lost = await until('both say the same time', async () => {
    const [one, other] = await Promise.all([lostAt(0), lostAt(1)])
    return one !== undefined && one.since === other?.since && one.id === other.id ? one : undefined
  })

  // Nobody else has the pins that the two lost Kubos had.
  await world.kubo(1).stop()
  await world.kubo(1).empty()
  await world.kubo(1).run()
  await untilCounted(world, cids, { short: 6, unreachable: 4 })
  // Lists, events and activity leave out a member that stalls, or that a restarted peer has not reached yet.
  for (const number of [0, 1])
    await until(`peer ${number} lists exactly these pins`, async () => {
      const { pins: listed, total } = await world.peer(number).client.findPins({ shortage: 'unreachable' })
      return total === 4 && isDeepStrictEqual(new Set(listed.map(({ cid }) => cid)), new Set(cids.slice(-4)))
    })

  const begun = await until('the start of the problem is an event', async () =>
    (await collect(world.peer(1).client.events())).find(({ kind, problem }) => kind === 'alert_begins' && problem?.id === lost.id)
  )
  await world.kill(0)
  await world.start(0)
  const { client } = world.peer(0)
  assert.deepEqual(await until('the event survives', async () => (await collect(client.events())).find(({ id }) => id === begun.id)), begun)
  const counted = await until('the activity survives', async () => (await client.activity()).reduce((sum, slot) => sum + slot.pins, 0))
  assert.equal(counted, pins)
})
