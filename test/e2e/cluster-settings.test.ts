/** Real daemons with default files obey the settings of their cluster from their first answer, with either engine. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { inline } from '../support/cids.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { EtcdServers, withoutEtcd } from '../support/etcd.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/config, cli/daemon, cli/config, cli/commands/config.ts, cluster/wiring, src/policy.ts

const refusals = [401, 403, 401]

for (const engine of ['Raft', 'etcd']) {
  const skip = engine === 'etcd' && withoutEtcd
  test(`${engine}: two copies and require_token hold on a peer that joins, returns, or restarts alone`, { skip }, async () => {
    await using opened = new AsyncDisposableStack()
    const etcd = engine === 'etcd' ? opened.use(await EtcdServers.start()) : undefined
    const kubos = await Array.fromAsync([0, 1, 2], async number => opened.use(await FakeKubo.start({ id: `kubo-${number}` })))
    const daemons = opened.use(await Daemons.open({ peers: 3 }))
    const start = (number: number, variables = {}) =>
      daemons.start(number, {
        CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubos[number]?.api ?? '',
        ...(etcd && { CLUSTER_ETCD_ENDPOINTS: etcd.endpoints.join() }),
        ...variables
      })
    const founder = await start(0)
    await founder.process.logs('ready')
    const token = (await founder.client.addToken('admin', { may: 'administer' })).token.reveal()
    const adminAt = ({ rest }: Daemon) => opened.use(new FlotillaClient({ address: rest, token }))
    const admin = adminAt(founder)
    await admin.changeConfig({ set: { replication_factor_min: '2', replication_factor_max: '2', require_token: 'true' } })
    assert.deepEqual(await firstAnswers(founder), refusals)

    const [rescued, third] = [await start(1, { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'rescue:password' }), await start(2)]
    assert.deepEqual(await Promise.all([rescued, third].map(firstAnswers)), [refusals, refusals])
    const joined = adminAt(third)
    await settled([founder, rescued, third].map(peer => ({ client: adminAt(peer) })))
    const pin = await joined.pin(inline('first'))
    assert.deepEqual([pin.replicationMin, pin.replicationMax, pin.allocations.length], [2, 2, 2])

    await admin.changeConfig({ unset: ['require_token'] })
    await third.client.id()
    await third.process.kill()
    await admin.changeConfig({ set: { require_token: 'true' } })
    const returned = await start(2)
    assert.deepEqual(await firstAnswers(returned), refusals, 'the change came while this peer was down')

    // A login in the configuration of one peer is the way back for an operator who has lost all tokens.
    await opened.use(new FlotillaClient({ address: rescued.rest, basicAuth: 'rescue:password' })).addToken('new', { may: 'administer' })

    for (const { process } of [founder, rescued, returned]) await process.kill()
    await etcd?.kill(0)
    const alone = await start(2)
    assert.deepEqual(await firstAnswers(alone), refusals, 'there is no majority')
    await alone.process.logs('ready')
    assert.match(alone.process.output, /serving with the stored settings.*"REST API open"/s, 'the ports open only after the wait')
  })
}

/** The first status of each port for a caller without a login. Only the REST port may say before that the peer is starting. */
function firstAnswers({ rest, proxy, pinning }: Daemon): Promise<readonly number[]> {
  const first = (url: string, method: string, starting?: number) =>
    until(
      `${url} answers`,
      async () => {
        const response = await fetch(url, { method }).catch(() => undefined)
        await response?.body?.cancel()
        return response?.status === starting ? undefined : response?.status
      },
      60_000
    )
  return Promise.all([
    first(`${urlOf(socketAddressOf(rest))}/id`, 'GET', 503),
    first(`${proxy}/api/v0/id`, 'POST'),
    first(`${pinning}/pins`, 'GET')
  ])
}
