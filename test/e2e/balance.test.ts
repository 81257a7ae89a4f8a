/** `flotilla peers balance` on real Kubos: three full ones and a new empty one, with the leader killed in the middle. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isPlacedByHand } from '../../src/pin-requests.ts'
import type { Cid } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/balance, cli/commands/peers

/** Kubo needs 4 KiB more for most blocks, for a folder. With smaller disks or blocks that would be a good part of the 5 points. */
const diskBytes = 20_000_000
const copies = 3
const slowMs = 120_000

test('three peers at 90 % and an empty one even out, with few moves and no pin below its minimum', { timeout: 600_000 }, async t => {
  await using world = await KuboWorld.open({
    peers: 3,
    variables: {
      CLUSTER_REPLICATIONFACTORMIN: `${copies}`,
      CLUSTER_REPLICATIONFACTORMAX: `${copies}`,
      CLUSTER_FLOTILLA_REPINPINSATONCE: '3'
    },
    configure: config => Object.assign(config.Datastore as object, { StorageMax: `${diskBytes}B` })
  })
  const pinsIn = async (number: number) => {
    const { text } = await world.kubo(number).call('pin/ls?type=recursive')
    return new Set(Object.keys((JSON.parse(text) as { Keys?: object }).Keys ?? {}))
  }
  const sharesIn = async (numbers: readonly number[]) => {
    const sizes = await Promise.all(numbers.map(number => world.kubo(number).call('repo/stat?size-only=true')))
    return sizes.map(({ text }) => (JSON.parse(text) as { RepoSize: number }).RepoSize / diskBytes)
  }
  const { client } = world.peer(0)
  const sizes = new Map<Cid, number>()
  for (const bytes of [190_000, 230_000, 260_000]) for (const cid of await world.content(26, { bytes })) sizes.set(cid, bytes)
  await until('the cluster marks what is placed by hand', async () => {
    const [one, next] = [await client.planBalance(), await client.planBalance()]
    return one.movesSince === next.movesSince && (next.movesSince ?? 0) < Date.now() - 500
  })
  const byHand = [...sizes.keys()].slice(0, 4)
  const userAllocations = [await world.idOf(1)]
  for (const cid of sizes.keys()) await client.pin(cid, byHand.includes(cid) ? { userAllocations } : {})
  const hasAll = (pins: ReadonlySet<string>) => [...sizes.keys()].every(cid => pins.has(cid))
  await until('all have all', async () => (await Promise.all([0, 1, 2].map(pinsIn))).every(hasAll), slowMs)
  const renamed = await client.pin(byHand[0] as Cid, { name: 'renamed' })
  assert.deepEqual(renamed.metadata, {}, 'the mark stays, but clients do not see it')
  await world.startKubo(3)
  await world.start(3)
  await settled(world.daemons)
  const plan = await until('the new peer takes part', async () => {
    const found = await client.planBalance().catch(() => undefined)
    return found?.peers.length === 4 && !found.isEstimate ? found : undefined
  })
  const before = await sharesIn([0, 1, 2, 3])
  assert.ok(
    before.slice(0, 3).every(share => share > 0.87 && share < 0.93),
    `${before}`
  )
  assert.deepEqual(plan.unmoved, { everywhere: 0, byHand: byHand.length, older: 0, other: 0 })

  let [isOver, fewest, samples] = [false, copies, 0]
  const sampling = (async () => {
    for (; !isOver; samples++) {
      // The new peer comes last, so that a copy which moves between two calls is not missed.
      const held = [...(await Promise.all([0, 1, 2].map(pinsIn))), await pinsIn(3)]
      for (const cid of sizes.keys()) fewest = Math.min(fewest, held.filter(pins => pins.has(cid)).length)
      await sleep(100)
    }
  })()
  try {
    const watcher = world.peer(3).client
    await watcher.startBalance()
    const { leader, peers } = await until('some copies have moved', async () => {
      const overview = await watcher.overview()
      return overview.leader !== null && (await watcher.balance())?.copies ? overview : undefined
    })
    const killed = Number(peers.find(({ id }) => id === leader)?.name.at(-1))
    await world.kill(killed)
    const other = world.peer((killed + 1) % 3).client
    // If this process was slow, the last moves may have been made before the kill.
    await until(
      'the next leader waits for it',
      async () => /waits, because peer-\d or|has ended/.test((await other.balance())?.text ?? ''),
      slowMs
    )
    await world.start(killed)
    await until('it ends', async () => (await other.balance())?.endedAt != null, slowMs)
    // After a late change of leader, the balance can end before the former holders have unpinned.
    const hasNoSurplus = (held: readonly ReadonlySet<string>[]) =>
      sizes.keys().every(cid => held.filter(pins => pins.has(cid)).length <= copies)
    await until('the old copies are gone', async () => hasNoSurplus(await Promise.all([0, 1, 2, 3].map(pinsIn))), slowMs)
  } finally {
    isOver = true
    await sampling
  }

  const asked = world.peer(3).client
  await until('this peer knows', async () => (await asked.balance())?.endedAt != null)
  const status = await asked.balance()
  assert.equal(status?.state, 'even', JSON.stringify(status))
  assert.equal(fewest, copies)
  assert.ok((await asked.planBalance()).isEven, 'a second run does not take garbage for use')
  const taken = await pinsIn(3)
  assert.ok(byHand.every(cid => !taken.has(cid)))
  const exported = await Array.fromAsync((await asked.exportState()).pins)
  assert.deepEqual(exported.flatMap(pin => (isPlacedByHand(pin) ? [pin.cid] : [])).toSorted(), byHand.toSorted())
  assert.ok(exported.every(({ allocations }) => allocations.length === copies))
  await until('an event tells', async () => (await Array.fromAsync(asked.events())).some(({ text }) => /the disks are even/.test(text)))

  // Before a collection, the repositories have all that was ever moved to them.
  const grown = (await sharesIn([0, 1, 2, 3])).reduce((sum, share, at) => sum + share - (before[at] ?? 0), 0)
  // The least with which the new peer comes within 10 points of the others.
  const least = (before.reduce((sum, share) => sum + share) - 0.3) / 4 - (before[3] ?? 0)
  await Array.fromAsync(asked.collectGarbage())
  const after = await sharesIn([0, 1, 2, 3])
  t.diagnostic(`from ${before} to ${after}; moved ${grown / least} times the minimum; ${samples} samples`)
  assert.ok(Math.max(...after) - Math.min(...after) <= 0.1, `${after}`)
  assert.ok(grown <= 1.2 * least, `${grown} of a disk for ${least}`)
})
