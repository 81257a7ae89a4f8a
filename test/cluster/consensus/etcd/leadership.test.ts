/** Who does for all what one peer has to do. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withoutEtcd } from '../../../support/etcd.ts'
import { EtcdPeers } from '../../../support/etcd-peers.ts'
import { Relay } from '../../../support/relay.ts'
import { until } from '../../../support/until.ts'

// Covers: cluster/consensus/etcd

test('a peer that has won the election leads, also if the answer of etcd was lost', { skip: withoutEtcd }, async () => {
  await using peers = await EtcdPeers.open()
  await using relay = new Relay()
  let isMute = false
  let hasPassed = false
  const port = await relay.open(Number(new URL(peers.servers.endpoints[0] as string).port), {
    toServer(bytes) {
      if (!hasPassed && bytes.includes('state/leader')) isMute = hasPassed = true
      return bytes
    },
    toClient: bytes => (isMute ? Buffer.alloc(0) : bytes)
  })
  // The lease outlasts the cut, and the key of the leader with it.
  const { id, consensus } = await peers.start(1, {
    etcd: { ...peers.servers.settings, leaseMs: 60_000, endpoints: [`http://127.0.0.1:${port}`] }
  })
  await until('etcd names it', async () => (await peers.servers.ctl('get', 'flotilla/state/leader')).includes(id))
  isMute = false
  relay.cut().heal()
  await until('it leads', () => consensus.status().role === 'leader')
  assert.equal(consensus.status().leader, id)
})
