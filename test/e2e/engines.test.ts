/** Real daemons keep the promises of ClusterApi with either engine, and pins move from one to the other. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { Secret } from '../../src/secret.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { Pin } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { clusterApiSuite, sharedSubject } from '../support/cluster-api-suite.ts'
import { TestDaemon } from '../support/daemon.ts'
import { Daemons } from '../support/daemons.ts'
import { EtcdServers, withoutEtcd } from '../support/etcd.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { examplePin } from '../support/pins.ts'
import { settled } from '../support/settled.ts'
import { collect, streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/consensus, cluster/state, cluster/wiring, src/api

let servers: EtcdServers | undefined
let clusters = 0
before(async () => {
  if (!withoutEtcd) servers = await EtcdServers.start()
})
after(() => servers?.[Symbol.asyncDispose]())

/** Variables for another cluster in the same etcd. */
function byEtcd(): Readonly<Record<string, string>> {
  return {
    CLUSTER_ETCD_ENDPOINTS: servers?.endpoints.join() ?? '',
    CLUSTER_ETCD_PREFIX: `cluster-${++clusters}/`,
    CLUSTER_ETCD_LEASE: '2s'
  }
}

/** It looks for no others, so it founds its cluster at once. */
const cluster = {
  peername: 'alone',
  listenMultiaddress: [parseMultiaddr('/ip4/127.0.0.1/tcp/0')],
  secret: new Secret<Uint8Array>(randomBytes(32)),
  mdnsIntervalMs: 0
}

async function open(variables: Readonly<Record<string, string>>) {
  await using opened = new AsyncDisposableStack()
  const kubo = opened.use(await FakeKubo.start())
  const daemon = opened.use(await TestDaemon.start(kubo.api, { cluster }, { variables }))
  const api = opened.use(new FlotillaClient({ address: daemon.rest }))
  await until('it leads', async () => (await api.overview()).leader !== null)
  const owned = opened.move()
  let made = 0
  return { api, nextCid: async () => inline(`engines ${made++}`), [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

clusterApiSuite(
  'a daemon with Raft',
  sharedSubject(() => open({}))
)
clusterApiSuite(
  'a daemon with etcd',
  sharedSubject(() => open(byEtcd())),
  { skip: withoutEtcd }
)

test('pins move from Raft to etcd and back by export and import', { skip: withoutEtcd }, async () => {
  await using raft = await open({})
  // A transaction of etcd takes at most 128 operations.
  const pins = Array.from({ length: 150 }, (_, at) => ({
    ...examplePin,
    cid: inline(`moved ${at}`),
    name: `n ${at}`,
    metadata: { k: `${at}` }
  }))
  await collect(raft.api.importPins(streamOf(pins)))
  const exported = async ({ api }: typeof raft) => collect((await api.exportState({ consistency: 'linearizable' })).pins)
  const content = (pins: readonly Pin[]) => pins.map(({ version: _, allocations: __, ...pin }) => pin)
  const first = await exported(raft)
  let before = first
  for (const variables of [byEtcd(), {}]) {
    await using next = await open(variables)
    const last = (await collect(next.api.importPins(streamOf(before)))).at(-1)
    assert.equal(last?.added, pins.length)
    before = await exported(next)
    assert.deepEqual(content(before), content(first))
  }
})

test('a peer that is frozen for several lease times loses no pin and does nothing when it wakes; another one leads', {
  skip: withoutEtcd
}, async () => {
  await using daemons = await Daemons.open({ peers: 3 })
  await using kubos = new AsyncDisposableStack()
  const variables = byEtcd()
  const start = async (number: number) => {
    const kubo = kubos.use(await FakeKubo.start({ id: `kubo-${number}` }))
    return daemons.start(number, { ...variables, CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.api })
  }
  const all = [await start(0), await start(1), await start(2)]
  const one = all[0] as (typeof all)[number]
  await settled(all)
  const overview = await one.client.overview()
  // Also with an etcd that is as old as that of Debian.
  assert.deepEqual(
    overview.problemDetails?.filter(({ code }) => code.startsWith('etcd')),
    []
  )
  for (let at = 0; at < 30; at++) await one.client.pin(inline(`frozen ${at}`), { replicationMin: 1, replicationMax: 1 })
  await settled(all)
  const holders = async (client: FlotillaClient) =>
    (await collect(client.allocations())).map(({ cid, allocations }) => [cid, ...allocations])
  const before = await holders(one.client)
  const ids = await Promise.all(all.map(async ({ client }) => (await client.id()).id))
  const leading = all[ids.indexOf(overview.leader as never)] as typeof one
  const rest = all.filter(daemon => daemon !== leading)
  leading.process.signal('SIGSTOP')
  const next = await until('another one leads', async () => {
    const { leader } = await (rest[0] as typeof one).client.overview()
    return leader !== null && leader !== overview.leader ? leader : undefined
  })
  await sleep(6_000)
  for (const { client } of rest) assert.deepEqual(await holders(client), before)
  leading.process.signal('SIGCONT')
  await until('it knows the new leader', async () => (await leading.client.overview().catch(() => undefined))?.leader === next)
  assert.deepEqual(await holders(leading.client), before)
  const peers = await until('it reaches the others again', async () => {
    const { peers } = await leading.client.overview()
    return peers.every(({ role }) => role !== 'unreachable') ? peers : undefined
  })
  assert.equal(peers.filter(({ role }) => role === 'leader').length, 1)
})
