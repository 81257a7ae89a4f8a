/** One bad member of etcd is no outage. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { EtcdConnection } from '../../../../cluster/consensus/etcd/connection.ts'
import { Endpoints } from '../../../../cluster/consensus/etcd/endpoints.ts'
import { decodeResult, encodeOperation } from '../../../../cluster/state/operations.ts'
import { inline } from '../../../support/cids.ts'
import { type MemberFault, withoutEtcd } from '../../../support/etcd.ts'
import { type EtcdPeer, EtcdPeers } from '../../../support/etcd-peers.ts'
import { examplePin } from '../../../support/pins.ts'
import { until } from '../../../support/until.ts'

// Covers: cluster/consensus/etcd

const skip = withoutEtcd
const timeoutMs = 30_000
/** The default. The one of other tests is shorter than an election in etcd. */
const leaseMs = 10_000

/** A pin that is made twice conflicts with itself, because it is based on there being none. */
async function pin({ consensus }: EtcdPeer, name: string): Promise<void> {
  const { result } = await consensus.propose(encodeOperation({ type: 'pin', pin: { ...examplePin, cid: inline(name), name }, basedOn: 0 }))
  assert.equal(decodeResult(result).status, 'done', name)
}

function faultsOf({ consensus }: EtcdPeer): string {
  return consensus
    .etcdMembers()
    .flatMap(({ endpoint, fault }) => (fault === undefined ? [] : `${endpoint} ${fault}`))
    .join()
}

/** @param pick the members that fail, one after the other, given the one that leads at first */
async function survives(fault: MemberFault, pick: (leader: number) => readonly number[]): Promise<void> {
  await using peers = await EtcdPeers.open({ members: 3, hasRelays: true })
  const { servers } = peers
  const etcd = { ...servers.settings, leaseMs }
  let pins = 0
  for (const bad of pick(await servers.leader())) {
    // One peer on each member.
    const all = await Promise.all([0, 1, 2].map(at => peers.start(at + 1, { etcd, firstEndpoint: at, timeoutMs })))
    const leading = () => all.find(({ consensus }) => consensus.status().role === 'leader')?.consensus.status().leaderTerm
    await until('all are ready', () => all.every(({ consensus }) => consensus.isReady) && leading(), timeoutMs)
    const leaderTerm = leading()
    let isSettled = false
    // No pin may fail, so the clients do not try again.
    const clients = Promise.all(
      [...all, ...all].map(async peer => {
        while (!isSettled) {
          await pin(peer, `pin ${++pins}`)
          await new Promise(resolve => setTimeout(resolve, 150))
        }
      })
    )
    const heal = await servers.fail(bad, fault)
    const expected = `${servers.endpoints[bad]} ${fault === 'cut off' ? 'no-leader' : 'unusable'}`
    const named = until('each peer names the member', () => all.every(peer => faultsOf(peer) === expected), timeoutMs)
    await Promise.all([clients, named.finally(() => (isSettled = true))])
    // One that begins with the bad member. If that is cut off, it now refuses at once, so no timeout moves the peer on.
    const late = await peers.start(4, { etcd, firstEndpoint: bad, timeoutMs, signal: AbortSignal.timeout(timeoutMs) })
    await until('the late one is ready', () => late.consensus.isReady, timeoutMs)
    for (const peer of [...all, late]) await pin(peer, `pin ${++pins}`)
    await late.kill()
    for (const { consensus } of all) await consensus.readBarrier()
    assert.deepEqual(
      all.map(({ pinset }) => [pinset.count, pinset.hash]),
      all.map(() => [pins, all[0]?.pinset.hash])
    )
    assert.equal(leading(), leaderTerm, 'the leader of the peers has kept its lease')
    await heal()
    await servers.whole()
    await until('no member is named', () => all.every(peer => faultsOf(peer) === ''), timeoutMs)
    for (const peer of all) await peer.kill()
  }
  const { kvs } = JSON.parse(await servers.ctl('get', '--prefix', 'flotilla/state/row/', '--keys-only', '-w', 'json'))
  assert.ok(kvs.length >= pins)
  assert.deepEqual(new Set(kvs.map(({ version }: { version: number }) => version)), new Set([1]), 'each row was written once')
}

test('pins, reads and leases go on while each member in turn is cut off from the others, the leader first', { skip }, () =>
  survives('cut off', leader => [leader, (leader + 1) % 3, (leader + 2) % 3])
)

test('they go on while the leader of etcd is frozen', { skip }, () => survives('frozen', leader => [leader]))

test('they go on while the peers do not reach a member', { skip }, () => survives('unreachable', leader => [leader]))

test('a new peer whose first endpoint is a learner founds the cluster, pins, and names the learner', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const voters = peers.servers.endpoints
  const learner = await peers.servers.addLearner()
  const etcd = { ...peers.servers.settings, endpoints: [learner, ...voters], leaseMs }
  for (const start of ['first start', 'restart']) {
    const peer = await peers.start(1, { etcd, firstEndpoint: 0, signal: AbortSignal.timeout(timeoutMs) })
    await until('it is ready', () => peer.consensus.isReady)
    await pin(peer, start)
    await until('it names the learner', () => faultsOf(peer) === `${learner} learner`)
    await peer.kill()
  }
})

test('a peer whose lease etcd has revoked gets another one with its next change, and does not wait for the renewal', { skip }, async () => {
  await using peers = await EtcdPeers.open()
  const peer = await peers.start(1, { etcd: { ...peers.servers.settings, leaseMs: 3_600_000 } })
  await until('it is ready', () => peer.consensus.isReady)
  await pin(peer, 'before')
  await peers.servers.ctl('lease', 'revoke', (await peers.servers.ctl('lease', 'list')).trim().split('\n').at(-1) ?? '')
  await until('it pins again', () =>
    pin(peer, 'after').then(
      () => true,
      () => false
    )
  )
})

test('calls that are under way at an election are ended, and the peer stays with its member', async () => {
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const endpoints = new Endpoints([endpoint])
  const files = { caFile: null, certFile: null, keyFile: null }
  using etcd = new EtcdConnection({ endpoints: [], ...files, prefix: '', user: '', password: null, leaseMs }, endpoints)
  server.on('stream', stream => {
    stream.on('error', () => {})
    etcd.retire()
  })
  await assert.rejects(etcd.call('/test', new Uint8Array(), { timeoutMs }), /given the connection up/)
  assert.equal(endpoints.attempt, 0)
})

test('without a majority no member is blamed, and the outage is not said to end by itself', { skip }, async () => {
  await using peers = await EtcdPeers.open({ members: 3 })
  const peer = await peers.start(1)
  await Promise.all([0, 1].map(at => peers.servers.kill(at)))
  const isLasting = () => /etcd has no leader/.test(peer.consensus.outage().why) && !peer.consensus.outage().isTransient
  await until('it is an outage that lasts', isLasting, timeoutMs)
  assert.equal(faultsOf(peer), '')
})

test('an idle peer knows the version of etcd, without asking for alarms, which would be an entry in its Raft log', { skip }, async t => {
  await using peers = await EtcdPeers.open()
  const call = t.mock.method(EtcdConnection.prototype, 'call')
  const { consensus } = await peers.start(1)
  const [{ Status }] = JSON.parse(await peers.servers.ctl('endpoint', 'status', '-w', 'json'))
  await until('it knows the version', () => consensus.etcdMembers()[0]?.version === Status.version)
  assert.deepEqual(
    call.mock.calls.filter(({ arguments: [path] }) => path.endsWith('/Alarm')),
    []
  )
})
