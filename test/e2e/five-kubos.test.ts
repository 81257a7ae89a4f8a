/** What becomes of copies on five real Kubos when Kubos fail and peers come and go, and what a status says meanwhile. */

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { cidOf } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { timed } from '../support/long-run.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker, cluster/copies, cluster/repair

const count = 10
const slowMs = 120_000

/** A CID of a node that nobody has. */
async function nobodyHas(): Promise<Cid> {
  const digest = await sha256.digest(new TextEncoder().encode(`nobody has this of ${process.pid}`))
  return cidOf(CID.create(1, 0x70, digest))
}

describe('five Kubos', { timeout: 900_000 }, () => {
  let world: KuboWorld
  let cids: readonly Cid[]

  /** The numbers of the Kubos that have each pin. A Kubo that was killed has none. */
  const holdersOf = async (wanted = cids) => {
    const lists = await Promise.all(world.kubos.map(kubo => kubo.call('pin/ls?type=recursive').catch(() => undefined)))
    return wanted.map(cid => lists.flatMap((list, number) => (list?.text.includes(cid) ? number : [])))
  }
  const haveTwo = (gone?: number) => async () =>
    (await holdersOf()).every(
      holders => holders.filter(holder => holder !== gone).length === 2 && (gone !== undefined || holders.length === 2)
    )
  const problems = async (asked = 0) => (await world.peer(asked).client.overview()).problems.join('\n')

  before(async () => {
    const variables = {
      CLUSTER_REPLICATIONFACTORMIN: '2',
      CLUSTER_REPLICATIONFACTORMAX: '2',
      CLUSTER_FLOTILLA_REPINDELAY: '20s',
      CLUSTER_FLOTILLA_REPINPINSATONCE: '2'
    }
    world = await KuboWorld.open({ variables })
    cids = await world.content(count)
    // Naming one of the two holders gives each Kubo some pins.
    for (const [at, cid] of cids.entries()) await world.peer(0).client.pin(cid, { userAllocations: [await world.idOf(at % 5)] })
    await until('two copies of each', haveTwo(), slowMs)
    await settled(world.daemons)
  })
  after(() => world[Symbol.asyncDispose]())

  // Evidence for: A peer stays down
  test('a Kubo is killed: its copies are errors, come back on others, and too many go when it is back', { timeout: 300_000 }, async () => {
    const lost = cids[(await holdersOf()).findIndex(holders => holders.includes(4))]
    assert.ok(lost, 'the fifth Kubo has some')
    await world.kubo(4).kill()
    const copy = await until('its status says so', async () => {
      const found = await world.copy(0, lost, 'peer-4')
      return found?.status === 'cluster_error' ? found : undefined
    })
    assert.match(copy.error, /Kubo does not answer/)
    await until('health says what will be', async () => /peer-4: pins wait.*are copied to other peers in/s.test(await problems()), slowMs)
    await until('others have its pins', haveTwo(4), slowMs)
    await world.kubo(4).run()
    await until('none has too many', haveTwo(), slowMs)
  })

  test('a Kubo is frozen: a status still arrives, and its copies stay when it resumes', {
    timeout: 300_000
  }, async () => {
    await settled(world.daemons)
    const before = await holdersOf()
    world.kubo(2).freeze()
    const frozen = cids[before.findIndex(holders => holders.includes(2))]
    assert.ok(frozen)
    // The answer arrives while Kubo is still frozen.
    const copy = await timed('a status', 15_000, () => world.copy(0, frozen, 'peer-2'))
    assert.equal(copy?.status, 'cluster_error')
    // Short enough for its pins to stay.
    world.kubo(2).thaw()
    await until('its copy is pinned', async () => (await world.copy(0, frozen, 'peer-2'))?.status === 'pinned', slowMs)
    assert.deepEqual(await holdersOf(), before)
  })

  test('a pin that nobody has says so, and ends in Kubo when it is cancelled', { timeout: 300_000 }, async () => {
    const { client } = world.peer(0)
    const cid = await nobodyHas()
    const { allocations } = await client.pin(cid)
    const [holder] = (
      await Promise.all([0, 1, 2, 3, 4].map(async number => (allocations.includes(await world.idOf(number)) ? [number] : [])))
    ).flat()
    assert.ok(holder !== undefined)
    const copy = await until(
      'the reason',
      async () => {
        const found = await world.copy(0, cid, `peer-${holder}`)
        return found?.status === 'pinning' && found.error !== '' ? found : undefined
      },
      slowMs
    )
    assert.match(copy.error, /^no block has come for \d+ s/)
    const isFetched = async () => (await world.kubo(holder).running()).includes('pin/add')
    // The reason is reported after ten seconds, and just then the peer ends its call to Kubo and makes a new one.
    await until('Kubo fetches it', isFetched)
    const { peers } = await client.cancel(cid)
    assert.ok([...peers.values()].filter(({ status }) => status === 'pin_error').every(({ error }) => /^it was cancelled/.test(error)))
    await timed('ending the fetch', 1_000, () => until('Kubo has ended it', async () => !(await isFetched())))
    await client.unpin(cid)
  })

  test('a peer is drained and removed, and a new one gets what is below its maximum', { timeout: 300_000 }, async () => {
    const { client } = world.peer(0)
    const drained = await world.idOf(1)
    const wide = await world.content(5)
    for (const cid of wide) await client.pin(cid, { replicationMin: 2, replicationMax: 6 })
    await client.setDuty(drained, 'drained')
    await until('it is empty', async () => (await holdersOf()).every(holders => !holders.includes(1)), slowMs)
    await client.removePeer(drained)
    assert.ok((await holdersOf()).every(({ length }) => length === 2))
    await world.startKubo(5)
    await world.start(5)
    const isFull = async () => (await holdersOf(wide)).every(holders => holders.includes(5))
    await until('it has what may have more copies', isFull, slowMs)
    await until('events give the reasons', async () => {
      const events = await Array.fromAsync(client.events())
      return (
        events.some(({ text }) => /got new holders, because there is room for more copies/.test(text)) &&
        events.some(({ text }) => /peer-1 was taken out/.test(text))
      )
    })
  })
})
