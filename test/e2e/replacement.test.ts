/** Peers that return with an empty folder, with real daemons and Kubos. */
import assert from 'node:assert/strict'
import { rename, rm } from 'node:fs/promises'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { chosenPeersOf } from '../../src/pin-requests.ts'
import type { Cid } from '../../src/types.ts'
import { damageBlock } from '../support/block-files.ts'
import { EtcdServers, withoutEtcd } from '../support/etcd.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/peers, cluster/copies

const factors = { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '2' }

/** Returns once the new peer says that it is ready, as Kubernetes asks. */
async function replaceFolder(world: KuboWorld, number: number, { withKubo = false } = {}) {
  await world.kill(number)
  await rm(world.folderOf(number), { recursive: true })
  if (withKubo) {
    await world.kubo(number).stop()
    await world.startKubo(number)
  }
  await world.start(number)
  await untilReady(world, number)
}

async function isReady(world: KuboWorld, number: number) {
  const url = `http://127.0.0.1:${world.peer(number).rest.split('/').at(-1)}/health/ready`
  return fetch(url).then(
    ({ ok }) => ok,
    () => false
  )
}

function untilReady(world: KuboWorld, number: number) {
  return until(`peer-${number} is ready`, () => isReady(world, number), 60_000)
}

async function pinOnlyAt(world: KuboWorld, number: number): Promise<Cid> {
  const [cid = assert.fail()] = await world.content(1)
  await world.peer(0).client.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [await world.idOf(number)] })
  await settled(world.daemons)
  return cid
}

for (const engine of ['raft', 'etcd'])
  test(`machines get new disks in turn, and each takes the place and the pins of its former self (${engine})`, {
    timeout: 300_000,
    skip: engine === 'etcd' && withoutEtcd
  }, async () => {
    await using etcd = engine === 'etcd' ? await EtcdServers.start() : undefined
    await using world = await KuboWorld.open({
      peers: 3,
      variables: { ...factors, ...(etcd && { CLUSTER_ETCD_ENDPOINTS: etcd.endpoints.join() }) }
    })
    const { client } = world.peer(0)
    const cids = await world.content(12)
    const [chosen = assert.fail(), ...others] = cids
    await client.pin(chosen, { userAllocations: [await world.idOf(1), await world.idOf(2)] })
    for (const cid of others) await client.pin(cid)
    await client.setDuty(await world.idOf(2), 'cordoned')
    await settled(world.daemons)
    const holders = () => Promise.all(cids.map(cid => world.holders(cid)))
    const before = await holders()
    await world.source.stop()

    for (const number of [2, 1]) {
      await replaceFolder(world, number, { withKubo: true })
      const { peers } = await world.peer(number).client.overview()
      assert.deepEqual(peers.map(({ name }) => name).toSorted(), ['peer-0', 'peer-1', 'peer-2'])
      assert.deepEqual(await holders(), before, 'a ready peer has its copies')
      await settled(world.daemons)
    }

    const exported = await Array.fromAsync((await client.exportState()).pins)
    const placed = exported.find(({ cid }) => cid === chosen) ?? assert.fail()
    assert.deepEqual(chosenPeersOf(placed).toSorted(), [await world.idOf(1), await world.idOf(2)].toSorted())
    const { peers, voters } = await client.overview()
    assert.equal(voters, engine === 'raft' ? 3 : 0)
    assert.equal(peers.find(({ name }) => name === 'peer-2')?.duty, 'cordoned')
  })

test('a former self stays, without a vote, for as long as it may have a last copy', { timeout: 300_000 }, async () => {
  await using world = await KuboWorld.open({ peers: 3, variables: factors })
  const { client } = world.peer(0)
  const cid = await pinOnlyAt(world, 2)
  await world.source.stop()
  const memberCount = async () => (await client.overview()).peers.length

  // Its Kubo still has the content.
  await replaceFolder(world, 2)
  await until('the former self is removed', async () => (await memberCount()) === 3, 60_000)
  assert.deepEqual((await client.allocation(cid)).allocations, [await world.idOf(2)])
  await settled(world.daemons)

  const former = await world.idOf(2)
  await world.source.run()
  await replaceFolder(world, 2, { withKubo: true })
  const isKept = (text: string) => text.includes(`only copy of 1 pin (${cid})`) && text.includes(`flotilla peers rm --force ${former}`)
  await until('health says why it stays', async () => (await client.overview()).problems.some(isKept))
  await until('three machines have three votes', async () => (await client.overview()).spareVoters === 1)
  assert.deepEqual([await memberCount(), (await client.allocation(cid)).allocations], [4, [former]])

  await world.kubo(2).call(`pin/add?arg=${cid}`)
  await until('the former self is removed', async () => (await memberCount()) === 3, 120_000)
  assert.deepEqual((await client.allocation(cid)).allocations, [await world.idOf(2)])
})

test('a member that answers is not replaced by a peer with its name and address, then or later', { timeout: 300_000 }, async () => {
  const twin = { CLUSTER_PEERNAME: 'twin', CLUSTER_ANNOUNCEMULTIADDRESS: '/ip4/127.0.0.1/tcp/1' }
  await using world = await KuboWorld.open({ peers: 4, ownVariables: number => (number < 2 ? {} : twin) })
  const { client } = world.peer(0)
  await world.kill(2)
  await world.kill(3)
  await world.start(3)
  await until('it is back', async () => (await client.overview()).spareVoters === 0)

  await world.peer(3).client.pin((await world.content(1))[0] ?? assert.fail(), { replicationMin: 1, replicationMax: 1 })
  await sleep(5_000)

  assert.equal((await client.overview()).peers.length, 4)
})

for (const engine of ['raft', 'etcd'])
  test(`all peers start in turn without their folders, and then with them again (${engine})`, {
    timeout: 400_000,
    skip: engine === 'etcd' && withoutEtcd
  }, async () => {
    await using etcd = engine === 'etcd' ? await EtcdServers.start() : undefined
    await using world = await KuboWorld.open({
      peers: 3,
      variables: { ...factors, ...(etcd && { CLUSTER_ETCD_ENDPOINTS: etcd.endpoints.join() }) }
    })
    const [later = assert.fail(), ...cids] = await world.content(6)
    for (const cid of cids) await world.peer(0).client.pin(cid)
    await settled(world.daemons)
    const placements = () => Promise.all(cids.map(async cid => (await world.peer(0).client.allocation(cid)).allocations))
    const before = await placements()

    for (const number of [2, 1, 0]) {
      const { addresses } = await world.peer(2).client.id()
      await world.kill(number)
      await rename(world.folderOf(number), `${world.folderOf(number)}.disk`)
      await world.start(number, number === 0 ? { CLUSTER_PEERADDRESSES: addresses.join() } : {})
      await settled(world.daemons)
    }
    await world.peer(0).client.changeConfig({ set: { admission: 'invitation' } })
    for (const number of [2, 1, 0]) {
      await world.kill(number)
      await rm(world.folderOf(number), { recursive: true })
      await rename(`${world.folderOf(number)}.disk`, world.folderOf(number))
      await world.start(number)
      await untilReady(world, number)
      await settled(world.daemons)
    }

    assert.deepEqual(await placements(), before)
    await world.peer(0).client.pin(later, { replicationMin: -1, replicationMax: -1 })
    await until('every peer makes copies again', async () => (await world.holders(later)).length === 3, 60_000)
  })

// Evidence for: A disk is lost
test('a peer whose Kubo returns with its pins but without blocks is ready once it has them', { timeout: 300_000 }, async () => {
  await using world = await KuboWorld.open({ peers: 3 })
  const cids = await world.content(30)
  for (const cid of cids) await world.peer(0).client.pin(cid)
  await settled(world.daemons)
  await world.source.stop()

  await world.kubo(2).stop()
  for (const cid of cids) await damageBlock(world.kubo(2), cid, 'delete')
  await world.kubo(2).run()
  await untilReady(world, 2)

  const answers = await Promise.all(cids.map(cid => world.kubo(2).call(`block/stat?arg=${cid}&offline=true`)))
  assert.deepEqual(new Set(answers.map(({ status }) => status)), new Set([200]))
})
