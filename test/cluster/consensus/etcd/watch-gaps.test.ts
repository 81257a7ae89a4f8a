/** Watches that lose events. The mirror of the peer has to end up right, and must not put back what was removed. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { EtcdConnection } from '../../../../cluster/consensus/etcd/connection.ts'
import { Keys } from '../../../../cluster/consensus/etcd/keys.ts'
import { readWatch } from '../../../../cluster/consensus/etcd/messages.ts'
import { requireNoGap, StallDetector, WatchGapError } from '../../../../cluster/consensus/etcd/watch-gaps.ts'
import { encodeOperation } from '../../../../cluster/state/operations.ts'
import { MessageWriter, readFields } from '../../../../src/runtime/protobuf.ts'
import { inline } from '../../../support/cids.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { type EtcdPeer, EtcdPeers } from '../../../support/etcd-peers.ts'
import { examplePin } from '../../../support/pins.ts'
import { until } from '../../../support/until.ts'

// Covers: cluster/consensus/etcd

const skip = withoutEtcd
const { watch } = EtcdConnection.prototype

async function pin({ consensus }: EtcdPeer, name: string): Promise<number> {
  return (await consensus.propose(encodeOperation({ type: 'pin', pin: { ...examplePin, cid: inline(name), name }, basedOn: 0 }))).index
}

async function unpin({ consensus }: EtcdPeer, name: string, basedOn: number): Promise<number> {
  return (await consensus.propose(encodeOperation({ type: 'unpin', cid: inline(name), basedOn }))).index
}

/** Watches that are opened from now on get each message through `change`. */
function changeWatches(t: TestContext, change: (message: Uint8Array) => Promise<Uint8Array[]> | Uint8Array[]): void {
  t.mock.method(EtcdConnection.prototype, 'watch', async function* (this: EtcdConnection, ...words: Parameters<typeof watch>) {
    for await (const messages of watch.apply(this, words))
      for (const message of messages) for (const changed of await change(message)) yield [changed]
  })
}

/** A peer that writes, with all spare keys made, so that nothing else changes in etcd. */
async function quietWriter(peers: EtcdPeers): Promise<EtcdPeer> {
  const writer = await peers.start(1)
  await until('all spare keys are made', () => peers.servers.ctl('get', 'flotilla/state/spare/000000999'))
  return writer
}

async function agree(one: EtcdPeer, other: EtcdPeer, pins: number): Promise<void> {
  await until('one state', () => one.consensus.status().applied === other.consensus.status().applied, 20_000)
  assert.deepEqual([one.pinset.count, other.pinset.count, other.pinset.hash], [pins, pins, one.pinset.hash])
}

const hasDeletion = (message: Uint8Array) => readWatch(message).events.some(({ isDeletion }) => isDeletion)

for (const [title, lossesMax, later] of [
  ['a change that the watch has left out is read again', 1, ['later']],
  ['the last change is read again, although no later one shows the gap', 1, []],
  ['if every watch leaves it out, the peer reads everything anew', Number.POSITIVE_INFINITY, ['later']]
] as const)
  test(title, { skip }, async t => {
    await using peers = await EtcdPeers.open()
    const writer = await quietWriter(peers)
    const index = await pin(writer, 'removed')
    let losses = 0
    changeWatches(t, message => {
      if (losses >= lossesMax || !hasDeletion(message)) return [message]
      losses++
      const { events } = readWatch(message)
      const lostAt = events.find(({ isDeletion }) => isDeletion)?.changedAt
      return [without(message, at => events[at]?.changedAt === lostAt)]
    })
    const reader = await peers.start(2)
    await unpin(writer, 'removed', index)
    for (const name of later) await pin(writer, name)
    await agree(writer, reader, later.length)
    assert.ok(losses > 0)
  })

test('a removal is not missed if etcd compacts its revision while the watch is being opened', { skip }, async t => {
  await using peers = await EtcdPeers.open()
  const writer = await quietWriter(peers)
  // This peer changes nothing, so it has no slot, whose end would be a revision between the pin and its removal.
  const away = await peers.start(2)
  const index = await pin(writer, 'removed')
  await away.consensus.readBarrier()
  await away.kill()
  const removedAt = await unpin(writer, 'removed', index)
  assert.equal(removedAt, index + 1)
  await pin(writer, 'later')
  let isCompacted = false
  t.mock.method(EtcdConnection.prototype, 'watch', async function* (this: EtcdConnection, ...words: Parameters<typeof watch>) {
    if (!isCompacted) await peers.servers.ctl('compact', '--physical', String(removedAt))
    isCompacted = true
    yield* watch.apply(this, words)
  })
  await agree(writer, await peers.start(2), 1)
})

test('a lagging watch that has lost only the deletions of a compacted revision is not believed', { skip }, async t => {
  await using peers = await EtcdPeers.open()
  const writer = await quietWriter(peers)
  const away = await peers.start(2)
  const index = await pin(away, 'removed')
  await away.kill()
  const removedAt = await unpin(writer, 'removed', index)
  await pin(writer, 'later')
  // As etcd before 3.4.36 answers if it compacts between two batches: the head of that revision is there, the deletion is not.
  changeWatches(t, async message => {
    if (!hasDeletion(message)) return [message]
    await peers.servers.ctl('compact', '--physical', String(removedAt))
    const { events } = readWatch(message)
    return [without(message, at => events[at]?.isDeletion === true)]
  })
  await agree(writer, await peers.start(2), 1)
})

test('removals in a full etcd write no head: a gap in the spare keys shows that one is lost', () => {
  const keys = new Keys('test/')
  const deleted = (number: number) => {
    return { key: keys.spare(number), value: new Uint8Array(), isDeletion: true, changedAt: 9, createdAt: 0, writes: 0, lease: 0 }
  }
  requireNoGap({ headVersion: 3, spare: 5 }, [deleted(5), deleted(6)], keys)
  assert.throws(() => requireNoGap({ headVersion: 3, spare: 5 }, [deleted(5), deleted(7)], keys), WatchGapError)
})

test('a watch that needs long for its backlog gets more time with each attempt', () => {
  const stalls = new StallDetector()
  const seconds = Array.from({ length: 18 }, (_, second) => second)
  assert.deepEqual(
    seconds.filter(second => stalls.isStalled({ isBehind: true, nowMs: 1_000 * second })),
    [2, 7, 16]
  )
})

/** A message of a watch without some of its events. */
function without(message: Uint8Array, isLost: (at: number) => boolean): Uint8Array {
  const eventField = 11
  const rest = new MessageWriter()
  let at = 0
  readFields(message, (field, number, bytes) => {
    if (field === eventField && isLost(at++)) return
    if (bytes.length > 0) rest.data(field, bytes)
    else rest.number(field, number)
  })
  return rest.finish()
}
