/** Pins whose holders are not members, for any reason, with real consensus. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeOperation } from '../../../cluster/state/operations.ts'
import { StoppedPeer } from '../../../cluster/stopped-peer.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { Members } from '../../support/members.ts'
import { newcomer, peerId } from '../../support/newcomer.ts'
import { examplePin } from '../../support/pins.ts'
import { collect, streamOf } from '../../support/stream.ts'
import { until } from '../../support/until.ts'

const nonMember = peerId(9)
const pinOn = (name: string, allocations: readonly PeerId[], copies = allocations.length): Pin => ({
  ...examplePin,
  cid: inline(name),
  allocations,
  replicationMin: copies,
  replicationMax: copies
})

async function belongsTo(members: Members, cid: Cid, count: number): Promise<void> {
  await until(`${count} members hold it`, async () => {
    const holders = (await members.holdersOf(cid)) ?? []
    const present = members.get(1).peer.consensus.members.map(({ id }) => id)
    return holders.length === count && holders.every(id => present.includes(id))
  })
}

test('pins that another version allocates to non-members soon get members as holders, and other pins are not touched', async () => {
  await using members = await Members.open()
  const { peer, pins } = members.get(1)
  const well = await pins.pin(inline('well'), { replicationMin: 2, replicationMax: 2 })
  for (const pin of [
    pinOn('one', [nonMember]),
    pinOn('two', [nonMember, peerId(1)]),
    { ...pinOn('shard', [nonMember]), type: 'shard-pin' as const }
  ])
    await peer.consensus.propose(encodeOperation({ type: 'pin', pin, basedOn: 0 }))
  for (const [name, count] of [
    ['one', 1],
    ['two', 2],
    ['shard', 1]
  ] as const)
    await belongsTo(members, inline(name), count)
  assert.ok((await members.holdersOf(inline('two')))?.includes(peerId(1)))
  assert.equal((await peer.pinset.get(well.cid))?.version, well.version)
})

test('shards of another cluster go to members as they are imported, and stay there when they are imported again', async () => {
  await using members = await Members.open({ hasRepinner: false })
  const { transfer } = members.get(1)
  const given = [{ ...pinOn('shard', [nonMember]), type: 'shard-pin' as const }, pinOn('pin', [nonMember])]
  const last = async () => (await collect(transfer.import(streamOf(given)))).at(-1)
  assert.equal((await last())?.added, 2)
  for (const { cid } of given) await belongsTo(members, cid, 1)
  assert.equal((await last())?.unchanged, 2)
})

test('after a recovery the pins of lost peers belong to the survivor, and to others as soon as they join', async () => {
  await using members = await Members.open()
  const { pins } = members.get(1)
  const [lost, copied] = [inline('lost'), inline('copied')]
  await pins.pin(lost, { userAllocations: [peerId(3)] })
  await pins.pin(copied, { replicationMin: 2, replicationMax: 2, userAllocations: [peerId(2), peerId(3)] })
  for (const number of [1, 2, 3]) await members.get(number).peer.kill()
  {
    await using stopped = await StoppedPeer.open({
      self: newcomer(1),
      dataFolder: members.peers.folderOf(1),
      store: { engine: 'leveldb' },
      factors: { min: 1, max: 1 }
    })
    await stopped.recover()
  }
  await members.start(1, members.peers.found(1))
  await until('it leads', () => members.peers.leader())
  await belongsTo(members, lost, 1)
  await belongsTo(members, copied, 1)
  await members.start(4, members.peers.join(1))
  await belongsTo(members, copied, 2)
  await belongsTo(members, lost, 1)
})

test('the leader reports pins that lack holders, and none when there are enough', async () => {
  await using members = await Members.open()
  const { peer } = members.get(1)
  const pin = pinOn('four copies', [peerId(1), peerId(2), nonMember], 4)
  await peer.consensus.propose(encodeOperation({ type: 'pin', pin, basedOn: 0 }))
  const short = () => members.all.map(({ repinner }) => repinner.short).find(({ count }) => count > 0)
  await belongsTo(members, pin.cid, 3)
  // As after any change of members.
  await peer.consensus.addMember(newcomer(5))
  await until('it is reported', () => short())
  assert.deepEqual(short(), { count: 1, named: [pin.cid] })
  const leading = members.all.find(({ repinner }) => repinner.short.count > 0)
  assert.deepEqual(await leading?.repinner.list('unplaced', null), { cids: [pin.cid], next: null, total: 1 })
  await members.start(4, members.peers.join(1))
  await belongsTo(members, pin.cid, 4)
  await until('there is nothing to report', () => short() === undefined)
})

test('two members that allocate one pin at the same time agree where it is, whatever they prefer', async () => {
  await using members = await Members.open({ hasRepinner: false })
  for (let number = 0; number < 10; number++) {
    const cid = inline(`both ${number}`)
    const answers = await Promise.all([1, 2].map(number => members.get(number).pins.pin(cid, { isUploaded: true })))
    const holders = await members.holdersOf(cid)
    for (const { allocations } of answers) assert.deepEqual(allocations, holders)
  }
})

test('of two members that name a holder at the same time, the later one is obeyed', async () => {
  await using members = await Members.open({ hasRepinner: false })
  for (let number = 0; number < 10; number++) {
    const cid = inline(`named ${number}`)
    const answers = await Promise.all([1, 2].map(number => members.get(number).pins.pin(cid, { userAllocations: [peerId(number + 1)] })))
    const holders = await members.holdersOf(cid)
    assert.ok(answers.some(({ allocations }) => allocations.join() === holders?.join()))
  }
})
