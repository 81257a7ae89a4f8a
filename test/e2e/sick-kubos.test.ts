/** What clients and operators are told about a real Kubo that is frozen, refuses its login, or cannot write. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { create } from 'kubo-rpc-client'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { EtcdServers, withoutEtcd } from '../support/etcd.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { sicknesses, untilHealthy } from '../support/sicknesses.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/kubo, cluster/health

/** Far less than `repin_delay` and the timeout of a pin. */
const hangMs = 60_000

test("on etcd, a customer's minimum is not lowered for a sick member, and a pin that no call waits for moves", {
  skip: withoutEtcd
}, async () => {
  await using etcd = await EtcdServers.start()
  await using world = await KuboWorld.open({ peers: 3, variables: { CLUSTER_ETCD_ENDPOINTS: etcd.endpoints.join() } })
  const { client, rest } = world.peer(0)
  await using customer = new FlotillaClient({
    address: rest,
    token: (await client.addToken('a', { prefix: 'a/', copiesMax: 3 })).token.reveal()
  })
  const [three, two, later] = (await world.content(3)) as [Cid, Cid, Cid]
  const threeCopies = { replicationMin: 3, replicationMax: 3 }

  // This puts a copy on peer-2 without naming it. A chosen peer would stay a holder beside its stand-in.
  const spare = await world.idOf(1)
  await client.setDuty(spare, 'cordoned')
  world.kubo(2).freeze()
  await client.pin(two, { replicationMin: 2, replicationMax: 2 })
  await client.setDuty(spare, 'full')
  await customer.pin(three, threeCopies)

  const waiting = Array.fromAsync(customer.follow(three, { signal: AbortSignal.timeout(hangMs) }))
  await assert.rejects(waiting, /needs 3 copies, but peer-2 gets no answer from its Kubo/)
  await assert.rejects(customer.pin(later, threeCopies), /peer-2 gets no answer from its Kubo/)
  for (const name of ['peer-0', 'peer-1'])
    await until(`${name} has a copy`, async () => (await world.copy(0, two, name))?.status === 'pinned')
})

test('a pin at a single peer whose Kubo refuses its login fails with that cause', async () => {
  await using world = await KuboWorld.open({ peers: 1 })
  const [kubo, { client, proxy }] = [world.kubo(0), world.peer(0)]
  const [cid] = await world.content(1)
  await kubo.kill()
  const config = JSON.parse(await readFile(join(kubo.folder, 'config'), 'utf8'))
  config.API.Authorizations = { client: { AuthSecret: 'bearer:client', AllowedPaths: ['/api/v0'] } }
  await writeFile(join(kubo.folder, 'config'), JSON.stringify(config))
  const headers = { authorization: 'Bearer client' }
  await kubo.run(headers)

  const answer = await fetch(`${proxy}/api/v0/pin/add?arg=${cid}`, { method: 'POST', headers, signal: AbortSignal.timeout(hangMs) })

  assert.equal(answer.status, 500)
  assert.match(await answer.text(), /peer-0 cannot (log in to its Kubo|store it .*API\.Authorizations)/)
  await until('health names the setting', async () => /flotilla\.kubo_authorization/.test((await client.overview()).problems.join()))
})

test('health advises to restart a Kubo whose database refuses writes after its disk was full', async t => {
  const disk = await smallDisk(t)
  if (disk === undefined) return
  await using world = await KuboWorld.open({
    peers: 2,
    within: member => [undefined, disk][member],
    configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '1GB' }),
    variables: { CLUSTER_DISK_METRICTTL: '2s' }
  })
  const [kubo, { client, proxy }] = [world.kubo(1), world.peer(0)]
  const restart = await sicknesses['Kubo is out of disk'].begin(world, 1)
  await until('a write to the database fails', async () =>
    /no space left/.test((await kubo.call(`pin/add?arg=${inline(randomUUID())}`)).text)
  )
  await writeFile(join(disk, 'filler'), '')

  const { cid } = await create({ url: proxy }).add('after the disk was full', { headers: { 'X-Flotilla-Wait': 'committed' } })

  await until('health says so', async () =>
    /peer-1 has a Kubo that fails to store pins.*restart/.test((await client.overview()).problems.join())
  )
  await restart()
  await untilHealthy(world)
  assert.deepEqual(await world.holders(parseCid(String(cid))), [0, 1])
})
