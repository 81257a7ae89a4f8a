/** A table that only this test declares, on real Raft and a real etcd. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Capabilities } from '../../../cluster/peers/capabilities.ts'
import { RowWriter } from '../../../cluster/peers/row-writer.ts'
import { type TestPeer, TestPeers } from '../../support/consensus.ts'
import { logRows, pinAll, three } from '../../support/consensus-pins.ts'
import { withoutEtcd } from '../../support/etcd.ts'
import { type EtcdPeer, EtcdPeers } from '../../support/etcd-peers.ts'
import { counterTable } from '../../support/example-table.ts'
import { until } from '../../support/until.ts'

type Peers = TestPeers | EtcdPeers

const increment = (row: { count: number } | undefined) => ({ count: (row?.count ?? 0) + 1 })

/** @param reported the capabilities of the other members; `null` if they have not reported. Default: those of this peer */
function writerOf({ id, consensus, pinset }: TestPeer | EtcdPeer, reported?: readonly string[] | null): RowWriter {
  const capabilities: Capabilities = new Capabilities({
    self: id,
    members: () => consensus.members,
    reportOf: () => (reported === null ? undefined : { version: 'old', features: [...(reported ?? capabilities.names)] }),
    pinset
  })
  return new RowWriter({ consensus, pinset, capabilities, requireState: () => {} })
}

async function startThree(peers: Peers): Promise<void> {
  peers.tables = [counterTable]
  if (peers instanceof TestPeers) return three(peers)
  await peers.startReady(1, 2, 3)
}

for (const [engine, open, skip] of [
  ['Raft', () => TestPeers.open(), false],
  ['etcd', () => EtcdPeers.open(), withoutEtcd]
] as const) {
  test(`on ${engine}, no change of a row is lost, and none is proposed unless every member knows the table`, { skip }, async () => {
    await using peers = await open()
    await startThree(peers)
    const first = peers.get(1)
    const count = () => first.pinset.table(counterTable).get('a')?.count
    await assert.rejects(writerOf(first, ['trash']).change(counterTable, 'a', increment), /table counters can be changed once.*: upgrade/)
    await assert.rejects(writerOf(first, null).change(counterTable, 'a', increment), /start or remove/)

    // A change can lose only against the six of the other peers, which is fewer than its attempts.
    const writers = [1, 2, 3].map(number => writerOf(peers.get(number)))
    await Promise.all([...writers, ...writers, ...writers].map(writer => writer.change(counterTable, 'a', increment)))
    const writer = writerOf(first)
    await Promise.all(Array.from({ length: 15 }, () => writer.change(counterTable, 'a', increment)))
    assert.equal(count(), 24)

    assert.equal(await writer.change(counterTable, 'a', row => row), false)
    assert.equal(await writerOf(first, null).change(counterTable, 'a', () => undefined), true, 'a table with rows is known to all')
    assert.equal(count(), undefined)
    assert.deepEqual(peers.fatal, [])
  })

  test(`on ${engine}, a peer stops at a change of a table that it does not know`, { skip }, async () => {
    await using peers = await open()
    peers.tables = [counterTable]
    const first = await (peers instanceof TestPeers ? peers.start(1, peers.found(1)) : peers.start(1))
    peers.tables = []
    await (peers instanceof TestPeers ? peers.start(2, peers.join(1)) : peers.start(2))
    peers.tables = [counterTable]
    await (peers instanceof TestPeers ? peers.start(3, peers.join(1)) : peers.start(3))
    await writerOf(first).change(counterTable, 'a', increment)
    // With etcd the process goes on, but mirrors nothing more, and gives the reason as that of an outage.
    const reason = () => (peers instanceof TestPeers ? String(peers.fatal[0]) : peers.get(2).consensus.outage().why)
    await until('the peer asks for an upgrade', () => /counters.*does not know: upgrade this peer/.test(reason()))
  })
}

test('a peer stops at a snapshot with a table that it does not know', async () => {
  await using peers = await TestPeers.open()
  peers.tables = [counterTable]
  const snapshots = { log: { entriesMax: 20, bytesMax: 1e9, ageMsMax: 1e9 } }
  const founders = peers.found(1, 2, 3)
  const [first, second] = await Promise.all([
    peers.start(1, founders, { snapshots }),
    peers.start(2, founders, { snapshots }),
    peers.start(3, founders)
  ])
  await peers.get(3).kill()
  await writerOf(first).change(counterTable, 'a', increment)
  await pinAll(first, 0, 100)
  await second.consensus.readBarrier()
  for (const peer of [first, second]) await until('a compacted log', async () => (await logRows(peer)) < 90)
  peers.tables = []
  await peers.start(3, founders)
  assert.match(String(await until('a fatal error', () => peers.fatal[0])), /the row "T\/counters\/a" .* upgrade this peer/)
})
