import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Daemons } from '../support/daemons.ts'
import { EtcdServers, withoutEtcd } from '../support/etcd.ts'

// Covers: cli/daemon, cluster/features/config

test('after "config set admission=invitation", the secret of a stolen machine admits no new identity', async () => {
  await using daemons = await Daemons.open({ peers: 2 })
  const first = await daemons.start(0)
  await first.process.logs('ready')
  await first.client.changeConfig({ set: { admission: 'invitation' } })
  await (await daemons.start(1)).process.says('only peers with an invitation')
  assert.equal((await first.client.overview()).peers.length, 1)
})

for (const engine of ['Raft', 'etcd']) {
  const skip = engine === 'etcd' && withoutEtcd
  test(`${engine}: the secret of a revoked invitation admits no peer, also after a restart, unless that is set for the cluster`, {
    skip
  }, async () => {
    await using etcd = engine === 'etcd' ? await EtcdServers.start() : undefined
    await using daemons = await Daemons.open({ peers: 2 })
    // The admission is as `init` writes it.
    const variables = { CLUSTER_FLOTILLA_ADMISSION: 'secret', ...(etcd && { CLUSTER_ETCD_ENDPOINTS: etcd.endpoints.join() }) }
    const before = await daemons.start(0, variables)
    await before.process.logs('ready')
    await before.client.revokeInvitation((await before.client.invite()).id)
    await before.process.kill()
    const { client, process } = await daemons.start(0, variables)
    await process.logs('ready')
    const refused = (await daemons.start(1, variables)).process
    await refused.says('"flotilla config set admission=secret"')
    await refused.kill()
    assert.equal((await client.overview()).peers.length, 1)

    await client.changeConfig({ set: { admission: 'secret' } })
    await (await daemons.start(1, variables)).process.logs('ready')
    const { id } = await client.invite()
    await assert.rejects(client.revokeInvitation(id), /contains the secret.*"flotilla config unset admission"/)
    const { settings } = await client.changeConfig({ unset: ['admission'] })
    assert.equal(settings[0]?.value, 'invitation')
    await client.revokeInvitation(id)
  })
}
