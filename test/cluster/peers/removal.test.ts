/** Peers that are taken out of a cluster, and their pins. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Reach } from '../../../cluster/consensus/members/reach.ts'
import { CopyVerifier } from '../../../cluster/copies/verify.ts'
import { PeerRemoval } from '../../../cluster/peers/removal.ts'
import { isFault } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import type { PeerId } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { Members } from '../../support/members.ts'
import { until } from '../../support/until.ts'

const cid = inline('departure')
const refused = (words: RegExp) => (error: unknown) => isFault(error, 'refused') && words.test(error.message)

// Evidence for: Removing a peer loses no pin; RS25
test('the only peer whose Kubo has a pin stays, whatever the records of others claim, and the refusal says how to go on', async () => {
  await using members = await Members.open()
  const [first, second, third] = members.all.map(({ id }) => id) as [PeerId, PeerId, PeerId]
  const { removal, pins } = members.get(1)
  await pins.pin(cid, { replicationMin: -1, replicationMax: -1 })
  members.get(3).kubo.add(cid)
  await assert.rejects(
    removal.remove(third),
    refused(/only copy of 1 pin \(bafk.*flotilla status bafk.*peers rm --force .*DELETE \/peers\/.*force=true/)
  )
  assert.equal(members.get(1).peer.consensus.members.length, 3)
  assert.deepEqual(removal.leaving, [], 'one that stays gets pins again')
  members.get(2).kubo.add(cid)
  await removal.remove(third)
  await assert.rejects(removal.remove(second), refused(/only copy/))
  await removal.remove(second, { force: true })
  assert.deepEqual(
    members.get(1).peer.consensus.members.map(({ id }) => id),
    [first]
  )
})

test('the other Kubos are asked only about the pins that the leaving one has', async t => {
  await using members = await Members.open({ hasRepinner: false })
  const [first, , third] = members.all
  assert.ok(first && third)
  const unfetched = Array.from({ length: 250 }, (_, number) => inline(`unfetched ${number}`))
  await Promise.all([cid, ...unfetched].map(one => first.pins.pin(one, { replicationMin: -1, replicationMax: -1 })))
  third.kubo.add(cid)
  const { mock } = t.mock.method(CopyVerifier.prototype, 'find')
  assert.deepEqual(await first.lastCopies(third.id, {}), { count: 1, named: [cid], isKnown: true })
  const askedOfOthers = mock.calls.flatMap(({ arguments: [peer, pins] }) => (peer === third.id ? [] : pins.map(pin => pin.cid)))
  assert.deepEqual(askedOfOthers, [cid, cid])
})

test('a copy that no other peer has yet counts, also if others are to hold the pin', async () => {
  await using members = await Members.open()
  const third = members.get(3)
  await members.get(1).pins.pin(cid, { userAllocations: [members.get(1).id] })
  third.kubo.add(cid)
  await assert.rejects(members.get(1).removal.remove(third.id), refused(/only copy/))
  members.get(1).kubo.add(cid)
  await members.get(1).removal.remove(third.id)
})

// Evidence for: Removing a peer loses no pin
test('a peer that is no holder any more stays, if the holder has lost its copy without knowing it', async () => {
  await using members = await Members.open()
  const [first, , third] = members.all
  assert.ok(first && third)
  await first.pins.pin(cid, { userAllocations: [first.id] })
  third.kubo.add(cid)
  members.unnoticed.add(cid)
  for (const listsCopies of [true, false]) {
    members.listsCopies = listsCopies
    await assert.rejects(first.removal.remove(third.id), refused(/only copy of 1 pin/))
  }
})

test('a peer hands on what only it has before it goes', async () => {
  await using members = await Members.open()
  const [first, , third] = members.all
  assert.ok(first && third)
  await first.pins.pin(cid, { userAllocations: [third.id] })
  third.kubo.add(cid)
  const removal = first.removal.remove(third.id)
  await until('it belongs to another one', async () => !(await members.holdersOf(cid))?.includes(third.id))
  assert.equal(first.peer.consensus.members.length, 3)
  for (const { id, kubo } of members.all) if ((await members.holdersOf(cid))?.includes(id)) kubo.add(cid)
  await removal
  assert.equal(first.peer.consensus.members.length, 2)
})

test('a peer goes when others have as many copies as the pin asks for, and by force before', async () => {
  await using members = await Members.open()
  const [first, second, third] = members.all
  assert.ok(first && second && third)
  await first.pins.pin(cid, { replicationMin: 2, replicationMax: 2, userAllocations: [first.id, third.id] })
  for (const { kubo } of [first, third]) kubo.add(cid)
  await assert.rejects(first.removal.remove(third.id), refused(/without it 1 pin \(bafk.*\) would have too few copies.*--force/))
  assert.ok((await members.holdersOf(cid))?.includes(second.id))
  second.kubo.add(cid)
  await first.removal.remove(third.id)
  assert.equal(first.peer.consensus.members.length, 2)
})

test('a pin that a peer is given in the moment in which it is removed belongs to a member soon', async () => {
  await using members = await Members.open()
  const third = members.get(3)
  const given = [0, 1, 2, 3].map(number => inline(`late ${number}`))
  const give = (at: number) => members.get(2).pins.pin(given[at]!, { userAllocations: [third.id] })
  await give(0)
  members.beforeRemoval = () => Promise.all([give(1), give(2)])
  const removal = members.get(1).removal.remove(third.id)
  await give(3)
  await removal
  for (const one of given) {
    await until('a member holds it', async () => {
      const holders = await members.holdersOf(one)
      return holders?.length === 1 && holders[0] !== third.id
    })
  }
})

// Evidence for: RS25
test('a pin that no peer has does not keep a dead peer, and belongs to a living member afterwards; one that it may have does', async () => {
  await using members = await Members.open()
  const { id, peer } = members.get(3)
  const { removal, pins } = members.get(1)
  await pins.pin(cid, { userAllocations: [id] })
  await peer.kill()
  await assert.rejects(removal.remove(id), refused(/does not answer, and may have the only copy of 1 pin.*If it is lost for good/))
  members.without.add(cid)
  await removal.remove(id)
  const holders = await members.holdersOf(cid)
  assert.equal(holders?.length, 1)
  assert.ok(!holders.includes(id))
})

test('a pin that is removed, or that arrives, while the Kubos are asked does not keep a dead peer', async () => {
  for (const how of ['removed', 'arrives']) {
    await using members = await Members.open()
    const [first, second, third] = [members.get(1), members.get(2), members.get(3)]
    await first.pins.pin(cid, { replicationMin: -1, replicationMax: -1 })
    await third.peer.kill()
    await until('a leader', () => members.peers.leader())
    // The last of the two Kubos to be asked says no, and only then does the pin change.
    let lookups = 0
    members.afterLookup = async () => {
      if (++lookups !== 2) return
      if (how === 'removed') await second.pins.unpin(cid)
      else second.kubo.add(cid)
    }
    if (how === 'removed') assert.equal((await first.lastCopies(third.id, {})).count, 0)
    await first.removal.remove(third.id)
    assert.ok(lookups >= 2)
  }
})

/** Three voters that hold nothing. */
function voters({ connected, all = ['a', 'b', 'c'] }: { connected: readonly string[]; all?: readonly string[] }) {
  const done: string[] = []
  const members = all.map(id => ({ id: id as PeerId, isVoter: true, name: id, addresses: [] }))
  const reach = new Reach({ self: 'a' as PeerId, isConnected: peer => connected.includes(peer) }, () => members)
  const removal = new PeerRemoval({
    giveUpCopiesOf: async () => ({ count: 0, named: [] }),
    emit: () => {},
    self: 'a' as PeerId,
    consensus: {
      status: () => ({ removedAt: null, members }) as never,
      objectionToRemoval: peer => reach.objectionToRemoval(peer),
      removeMember: async id => void done.push(`removed ${id}`),
      readBarrier: async () => {}
    },
    relocator: { async *relocate() {} },
    pinset: { groups: { async *select() {}, count: () => 0, ready: async () => {}, verify: async () => {} } },
    storeCheck: { passed: async () => {} },
    lastCopies: async () => ({ count: 0, named: [], isKnown: true }),
    isConnected: peer => connected.includes(peer),
    exclude: async id => void done.push(`excluded ${id}`),
    onLeavingChange: () => done.push(removal.leaving.length > 0 ? 'marked' : 'unmarked'),
    requireState: () => {},
    saveLeaveTime: async () => {},
    onLeft: () => done.push('left'),
    clock: systemClock
  })
  return { removal, done }
}

const [a, b, c] = ['a', 'b', 'c'] as unknown as readonly [PeerId, PeerId, PeerId]

test('a peer is marked, and kept out, before it is removed; a non-member is kept out too, without an error', async () => {
  const { removal, done } = voters({ connected: ['b', 'c'] })
  await removal.remove('d' as PeerId)
  assert.deepEqual(done.splice(0), ['excluded d'])
  await removal.remove(c)
  assert.deepEqual(done.splice(0), ['marked', 'excluded c', 'removed c', 'unmarked'])
  await removal.leave()
  assert.deepEqual(done, ['marked', 'removed a', 'unmarked', 'left'], 'a peer that leaves voluntarily may come back')
})

// Evidence for: Removing a peer loses no pin
test('without a majority among those who are left it takes force, unless it is the peer that is missing', async () => {
  const { removal, done } = voters({ connected: ['c'] })
  await assert.rejects(removal.remove(c), refused(/only 1 of the 2 voters that would be left can be reached, 2 are needed.*--force c/))
  await removal.remove(b)
  await removal.remove(c, { force: true })
  assert.deepEqual(
    done.filter(step => step.startsWith('removed')),
    ['removed b', 'removed c']
  )
})

test('the last peer with a vote stays, also by force', async () => {
  const { removal } = voters({ connected: [], all: ['a'] })
  await assert.rejects(removal.remove(a, { force: true }), refused(/last peer with a vote/))
})

test('a peer that leaves is removed and then ends; asked again it only ends, and where it is refused it does neither', async () => {
  const { removal, done } = voters({ connected: ['b', 'c'] })
  await removal.leave()
  await removal.leave()
  assert.deepEqual(done, ['marked', 'removed a', 'unmarked', 'left', 'left'])
  const last = voters({ connected: [], all: ['a'] })
  await assert.rejects(last.removal.leave({ force: true }), refused(/last peer with a vote/))
  assert.deepEqual(last.done, [])
})
