/** Others write to the same etcd, and it compacts, while no pin changes. Listing millions of pins again would hold up all changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Leadership } from '../../../../cluster/consensus/etcd/leadership.ts'
import { encodeOperation } from '../../../../cluster/state/operations.ts'
import { inline } from '../../../support/cids.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { type EtcdPeer, EtcdPeers } from '../../../support/etcd-peers.ts'
import { examplePin } from '../../../support/pins.ts'
import { until } from '../../../support/until.ts'

// Covers: cluster/consensus/etcd

async function pin({ consensus }: EtcdPeer, name: string): Promise<number> {
  return (await consensus.propose(encodeOperation({ type: 'pin', pin: { ...examplePin, cid: inline(name), name }, basedOn: 0 }))).index
}

test('a mirror whose revision is compacted continues without a listing if nothing has changed since', { skip: withoutEtcd }, async t => {
  await using peers = await EtcdPeers.open()
  const writer = await peers.start(1)
  await until('all spare keys are made', () => peers.servers.ctl('get', 'flotilla/state/spare/000000999'))
  const away = await peers.start(2)
  const index = await pin(writer, 'before')
  await away.consensus.readBarrier()
  await away.kill()
  for (const value of ['one', 'two']) await peers.servers.ctl('put', 'other/key', value)
  await peers.servers.ctl('compact', '--physical', String(index + 2))
  const exchanges = t.mock.method(Object.getPrototypeOf(away.state), 'exchange')
  const back = await peers.start(2)
  await until('the copy is past the compaction', () => back.consensus.status().applied >= index + 2)
  await pin(back, 'after')
  assert.deepEqual([back.pinset.count, exchanges.mock.callCount()], [2, 0])
})

test('a removal in a full etcd counts as a change, although it writes no head', { skip: withoutEtcd }, async t => {
  // A leader would write a head: when it ends, and when it replaces the spare key.
  t.mock.getter(Leadership.prototype, 'worker', () => ({ name: 'no leadership', intervalMs: 0, work: async () => 'done' }))
  await using peers = await EtcdPeers.open()
  const away = await peers.start(1)
  await pin(away, 'removed')
  await away.kill()
  await peers.servers.ctl('del', 'flotilla/state/spare/000000000')
  await peers.servers.ctl('del', '--prefix', 'flotilla/state/row/')
  const { revision } = JSON.parse(await peers.servers.ctl('put', 'other/key', 'one', '-w', 'json')).header
  await peers.servers.ctl('compact', '--physical', String(revision))
  const back = await peers.start(1)
  await until('the copy is past the compaction', () => back.consensus.status().applied >= revision)
  assert.equal(back.pinset.count, 0)
})
