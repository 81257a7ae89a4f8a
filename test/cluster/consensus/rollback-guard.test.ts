/** Peers that start from an earlier copy of their folder. */
import assert from 'node:assert/strict'
import { cp, rename, rm } from 'node:fs/promises'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { TestPeers } from '../../support/consensus.ts'
import { hasAll, logRows, pin, pinAll, three } from '../../support/consensus-pins.ts'
import { peerId } from '../../support/newcomer.ts'
import { until } from '../../support/until.ts'

/** @returns a function that ends the peer, and puts the copy back */
async function takeImage(peers: TestPeers, number: number): Promise<() => Promise<void>> {
  const folder = peers.folderOf(number)
  await cp(folder, `${folder}-image`, { recursive: true })
  return async () => {
    await peers.get(number).kill()
    await rm(folder, { recursive: true })
    await rename(`${folder}-image`, folder)
  }
}

for (const voters of [
  [1, 2],
  [1, 2, 3]
])
  test(`one of ${voters.length} voters catches up from a compacted log, without a further change`, async () => {
    await using peers = await TestPeers.open()
    const snapshots = { log: { entriesMax: 5, bytesMax: 1e9, ageMsMax: 1e9 } }
    await Promise.all(voters.map(number => peers.start(number, peers.found(...voters), { snapshots })))
    const restored = (await until('a leader', () => peers.leader())) === 1 ? 2 : 1
    const restore = await takeImage(peers, restored)
    await pinAll(peers.get(restored), 0, 100)
    await until('the log is compacted', async () => (await logRows(peers.get(3 - restored))) < 50)

    await restore()
    const peer = await peers.start(restored, peers.found(...voters))

    await until('it has all pins', () => peer.pinset.count === 100)
    assert.deepEqual(peers.fatal, [])
  })

test('a restored leader and a follower that was away elect neither of them, so a pin that only the third peer has survives', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const restored = peers.leader()!
  const [away, third] = [1, 2, 3].filter(number => number !== restored) as [number, number]
  await peers.get(away).kill()
  const restore = await takeImage(peers, restored)
  await pin(peers.get(third), 'acknowledged')
  await restore()
  // The third peer answers the restored one, but hears no votes, and so cannot win by being first.
  const { channels } = peers.get(third).rpc
  const receive = channels.get('raft')!
  channels.delete('raft')
  await until('no leader', () => peers.leader() === undefined)
  peers.network.cut(peerId(away), peerId(third))

  for (const number of [restored, away]) await peers.start(number, peers.found(1, 2, 3))
  await sleep(1_000)

  assert.equal(peers.leader(), undefined)
  channels.set('raft', receive)
  peers.network.heal()
  for (const peer of peers.peers.values()) await until('the pin is everywhere', () => hasAll(peer, ['acknowledged']))
  assert.deepEqual(peers.fatal, [])
})

test('a removed peer that is restored from an image elects no leader with another removed peer', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const remaining = peers.leader()!
  const [away, restored] = [1, 2, 3].filter(number => number !== remaining) as [number, number]
  await pin(peers.get(restored), 'before')
  await peers.get(away).kill()
  const restore = await takeImage(peers, restored)
  // Signed lists of members would prove the removals, but a peer can be removed before its signatures are fetched.
  peers.get(remaining).rpc.methods.delete('consensus/vouchers')
  for (const number of [away, restored]) await peers.get(remaining).consensus.removeMember(peerId(number))
  await restore()

  for (const number of [restored, away]) await peers.start(number, peers.found(1, 2, 3))
  await sleep(2_000)

  for (const number of [restored, away]) assert.equal(peers.get(number).consensus.status().leader, null)
})

test('a restarted peer waits for all members, because those that answer may have lost their votes since its image', async () => {
  await using peers = await TestPeers.open()
  const all = [1, 2, 3, 4, 5]
  await Promise.all(all.map(number => peers.start(number, peers.found(...all))))
  const leader = await until('a leader', () => peers.leader())
  const [restarted, silent] = all.filter(number => number !== leader) as [number, number]
  await peers.get(silent).kill()
  await peers.get(restarted).kill()

  const { consensus } = await peers.start(restarted, peers.found(...all), { restartWaitMs: 60_000 })
  await sleep(1_000)

  assert.equal(consensus.status().leader, null)
  await peers.start(silent, peers.found(...all))
  await until('it follows the leader', () => consensus.status().leader !== null)
})

test('a peer that comes back with the session of its former process stops, instead of answering with old results', async () => {
  await using peers = await TestPeers.open()
  const origin = '0123456789abcdef'
  await Promise.all([1, 2, 3].map(number => peers.start(number, peers.found(1, 2, 3), number === 3 ? { origin } : {})))
  const restore = await takeImage(peers, 3)
  await pinAll(peers.get(3), 0, 3)
  await restore()

  const peer = await peers.start(3, peers.found(1, 2, 3), { origin })

  await assert.rejects(pin(peer, 'new'))
  assert.match(String(peers.fatal[0]), /reverted to an earlier state of its memory/)
})
