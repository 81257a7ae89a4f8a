/** Members are named as people know them, wherever a command takes one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byName } from '../../cli/members.ts'
import { testCid } from '../support/cids.ts'
import { CommandHost } from '../support/command-host.ts'
import { peerIds } from '../support/peer-ids.ts'
import { openTestServer } from '../support/rest.ts'
import { testCluster } from '../support/test-cluster.ts'

const cid = testCid(1)
const [first, second, third] = peerIds

test('a pin is held by the peers that it is given to, and one that cannot is named', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  const add = (...words: string[]) => host.run(['pin', 'add', '--rmin', '1', '--rmax', '2', cid, ...words])
  const held = async () => [...((await cluster.pinset()).get(cid)?.allocations ?? [])].sort()
  assert.equal((await add('--allocations', `peer-2, ${second}`)).err, '')
  assert.deepEqual(await held(), [second, third].sort())
  await cluster.unpin(cid)
  await cluster.member(2).stop()
  const { code, err } = await add('--allocations', 'peer-2')
  assert.deepEqual([code, err], [0, `${cid} is not assigned to ${third}: "flotilla pin explain ${cid}" shows why\n`])
  assert.deepEqual(await held(), [first, second].sort())
  const unknown = await add('--allocations', 'peer-2,peer-9')
  assert.deepEqual(
    [unknown.code, unknown.err],
    [2, 'flotilla: no peer has the name or id "peer-9": "flotilla peers ls" lists them with their ids\n']
  )
  assert.match((await add('--allocations', 'peer-2,')).err, /takes names or ids of peers, separated by commas/)
})

test('a peer is removed by its name as well', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  assert.equal((await host.run(['peers', 'rm', 'peer-1'])).code, 0)
  assert.equal((await host.run(['peers', 'rm', third])).code, 0)
  assert.equal((await host.run(['peers', 'rm', 'peer'])).code, 2)
  assert.deepEqual((await cluster.id()).clusterPeers, [first])
})

test('peers that are chosen for a pin on every peer get a warning, whose remedy works', async () => {
  const cluster = await testCluster({ peers: 2 })
  await using server = await openTestServer(cluster)
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  const warning = `${cid} is assigned to every peer, so --allocations has no effect: to choose its peers, also give --rmin 1 --rmax 1\n`
  for (const verb of ['add', 'edit']) {
    const { code, err } = await host.run(['pin', verb, cid, '--allocations', 'peer-1'])
    assert.deepEqual([code, err, (await cluster.allocation(cid)).allocations], [0, warning, []])
  }
  const { err } = await host.run(['pin', 'add', cid, '--allocations', 'peer-1', '--rmin', '1', '--rmax', '1'])
  assert.deepEqual([err, (await cluster.allocation(cid)).allocations], ['', [second]])
})

test('members are sorted by the numbers in their names, whatever the case and the accents', () => {
  const names = ['a', 'B', 'élan', 'fox', 'peer', 'peer-2', 'Peer-9', 'peer-10', 'peer-10-b']
  const members = names.map(name => ({ name, id: first }))
  assert.deepEqual(members.toReversed().sort(byName), members)
})
