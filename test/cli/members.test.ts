/** Members are named as people know them, wherever a command takes one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../support/cids.ts'
import { CommandHost } from '../support/command-host.ts'
import { MemoryCluster, memoryPeers } from '../support/memory-cluster.ts'
import { openTestServer } from '../support/rest.ts'

const cid = testCid(1)
const [first, second, third] = memoryPeers

test('a pin is held by the peers that it is given to, and one that cannot is named', async () => {
  const cluster = new MemoryCluster()
  await using server = await openTestServer(cluster)
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  const add = (...words: string[]) => host.run(['pin', 'add', '--rmin', '1', '--rmax', '2', cid, ...words])
  const held = () => [...(cluster.pins.get(cid)?.allocations ?? [])].sort()
  assert.equal((await add('--allocations', `peer-2, ${second}`)).err, '')
  assert.deepEqual(held(), [second, third].sort())
  cluster.silent.add(third)
  const { code, err } = await add('--allocations', 'peer-2')
  assert.deepEqual([code, err], [0, `${cid} is not assigned to ${third}: "flotilla pin explain ${cid}" shows why\n`])
  assert.deepEqual(held(), [first, second].sort())
  const unknown = await add('--allocations', 'peer-2,peer-9')
  assert.deepEqual(
    [unknown.code, unknown.err],
    [2, 'flotilla: no peer has the name or id "peer-9": "flotilla peers ls" lists them with their ids\n']
  )
  assert.match((await add('--allocations', 'peer-2,')).err, /takes names or ids of peers, separated by commas/)
})

test('a peer is removed by its name as well', async () => {
  const cluster = new MemoryCluster()
  await using server = await openTestServer(cluster)
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  assert.equal((await host.run(['peers', 'rm', 'peer-1'])).code, 0)
  assert.equal((await host.run(['peers', 'rm', third])).code, 0)
  assert.equal((await host.run(['peers', 'rm', 'peer'])).code, 2)
  assert.deepEqual([...cluster.removed.keys()], [second, third])
})
