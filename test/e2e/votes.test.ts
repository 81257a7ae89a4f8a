/** Votes that follow their members, with real daemons. A member is lost after 2 s here, so that no test waits for a minute. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cid, Overview } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { DaemonWorld } from '../support/daemon-world.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/peers, cluster/raft

const variables = { CLUSTER_FLOTILLA_REPINDELAY: '2s' }
const kubosOf = (count: number) => Array.from({ length: count }, (_, number) => `kubo-${number}`)

function overviewWith(world: DaemonWorld, what: string, check: (overview: Overview) => boolean) {
  const matching = async () => {
    const overview = await world.peer(0).client.overview()
    return check(overview) && overview
  }
  return until(what, matching, 60_000) as Promise<Overview>
}

/** Pins through the first two peers until it is stopped. @returns what was acknowledged */
function startLoad(world: DaemonWorld) {
  const acknowledged: Cid[] = []
  let isOver = false
  const run = async (through: number) => {
    for (let number = 0; !isOver; number++) {
      const cid = inline(`load ${through} ${number}`)
      const isDone = await world
        .peer(through)
        .client.pin(cid)
        .then(Boolean, () => false)
      if (isDone) acknowledged.push(cid)
      await sleep(100)
    }
  }
  const running = Promise.all([run(0), run(1)])
  const stop = async () => {
    isOver = true
    await running
  }
  return { acknowledged, stop, [Symbol.asyncDispose]: stop }
}

// Evidence for: Peers fail one after another
test('seven members lose five, one at a time, and all return: no pin is lost, and all vote again', { timeout: 400_000 }, async () => {
  await using world = await DaemonWorld.open({ kubos: kubosOf(7), variables })
  await using load = startLoad(world)

  for (const [failures, voters] of [7, 5, 5, 3, 3].entries()) {
    const number = 6 - failures
    await world.kill(number)
    await overviewWith(world, `${voters} voters are left`, found => found.voters === voters && found.votersReached === number)
    const before = load.acknowledged.length
    await until('pins are acknowledged', () => load.acknowledged.length > before + 2, 60_000)
  }
  const { peers, spareVoters, problems } = await world.peer(0).client.overview()
  assert.deepEqual([peers.length, spareVoters], [7, 0])
  const problemOf = (name: string) => problems.find(text => text.startsWith(`${name} does not answer`)) ?? ''
  assert.match(problemOf('peer-6'), /Until then it has no vote, and does not count against the majority/)
  assert.match(problemOf('peer-2'), /If one more peer fails, pins cannot be changed/)

  for (const number of [6, 2]) await world.start(number)
  await overviewWith(world, 'a silent member has the fifth vote', found => found.voters === 5 && found.votersReached === 4)
  for (const number of [4, 5, 3]) await world.start(number)
  await overviewWith(world, 'all vote', found => found.voters === 7 && found.spareVoters === 3)
  await load.stop()
  await settled(world.peers, { ignoresKubos: true })
  for (const { client } of world.peers) {
    const pinned = new Set(await Array.fromAsync(client.allocations(), ({ cid }) => cid))
    assert.deepEqual(
      load.acknowledged.filter(cid => !pinned.has(cid)),
      []
    )
  }
})

test('a member whose Kubo is lost keeps its vote, and so does a silent one while the setting is off', { timeout: 200_000 }, async () => {
  await using world = await DaemonWorld.open({ kubos: kubosOf(4), variables })
  const { client } = world.peer(0)
  await world.kubos[2]?.[Symbol.asyncDispose]()
  await client.changeConfig({ set: { demote_silent_voters: 'false' } })
  await world.kill(3)
  const saysWhy = (text: string) => text.includes('It counts against the majority because flotilla.demote_silent_voters is false')
  await overviewWith(world, 'health says why', ({ problems }) => problems.some(saysWhy))
  await sleep(5_000)
  assert.equal((await client.overview()).voters, 4)

  await client.changeConfig({ set: { demote_silent_voters: 'true' } })

  const { peers } = await overviewWith(world, 'three voters are left', ({ voters }) => voters === 3)
  assert.deepEqual(
    peers.filter(({ isVoter }) => !isVoter).map(({ name }) => name),
    ['peer-3']
  )
})
