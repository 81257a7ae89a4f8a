import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toMember } from '../../../../cluster/consensus/members/member-codec.ts'
import { SignedMemberLists } from '../../../../cluster/consensus/members/signed-member-lists.ts'
import { type KnownLog, MembersView } from '../../../../cluster/consensus/members/view.ts'
import { newcomer, peerId } from '../../../support/newcomer.ts'
import { signaturesFor } from '../../../support/signatures.ts'

const configuration = (...numbers: number[]) => ({ members: numbers.map(number => toMember(newcomer(number), true)) })

/** What this peer sees of a log, which a test may replace. */
function startWith(log: KnownLog, { wasMember }: { readonly wasMember: boolean }) {
  const world = { log, changes: 0, down: [] as string[] }
  const members = new MembersView({
    rpc: { self: peerId(1), signatures: signaturesFor(peerId(1)), isConnected: peer => !world.down.includes(peer), setMembers: () => {} },
    log: () => world.log,
    writeLater: () => {},
    isStopped: () => false,
    onChange: () => {},
    onRemovalChange: () => void world.changes++
  })
  members.begin({ present: configuration(1, 2, 3), wasMember })
  members.syncWithLog()
  return { world, members }
}

const logOf = (index: number, ...numbers: number[]): KnownLog => ({
  configurations: [{ index, configuration: configuration(...numbers) }],
  commit: index,
  leader: null
})
/** All that is left of the log, or came with the state of another peer. */
const cut = logOf(9, 2, 3)

test('a peer whose log is cut behind its removal knows of it after a restart', () => {
  assert.equal(startWith(cut, { wasMember: true }).members.removedAt, 9)
})

test('a newcomer whose log begins without it was not removed', () => {
  assert.equal(startWith(cut, { wasMember: false }).members.removedAt, null)
})

test('a newcomer that heard of its removal before its log showed it as a member knows that it was removed', () => {
  const { world, members } = startWith(logOf(5, 2, 3), { wasMember: false })
  for (const peer of [2, 3]) members.introduced(peerId(peer), { index: 20, configuration: configuration(2, 3) })
  assert.equal(members.removedAt, null)
  world.log = logOf(9, 1, 2, 3)
  members.syncWithLog()
  assert.deepEqual([members.removedAt, world.changes], [20, 1])
})

for (const index of [20, 30])
  test(`a peer with an uncommitted list at entry ${index} still learns of other members, and of its removal, at entry 20`, () => {
    const agreed = logOf(5, 1, 2, 3)
    const diverged = { ...agreed, configurations: [...agreed.configurations, { index, configuration: configuration(1, 2) }] }
    const { members } = startWith(diverged, { wasMember: true })
    for (const peer of [2, 3]) members.introduced(peerId(peer), { index: 20, configuration: configuration(2, 3, 4) })
    members.syncWithLog()
    assert.deepEqual([members.removedAt, members.trusted.map(({ id }) => id)], [20, [2, 3, 4].map(peerId)])
  })

test('a peer whose log adds it again after its removal is a member, although others know only of the removal', () => {
  const configurations = [logOf(5, 1, 2, 3), logOf(20, 2, 3), logOf(30, 1, 2, 3)].flatMap(log => log.configurations)
  const { members } = startWith({ configurations, commit: 5, leader: null }, { wasMember: true })
  for (const peer of [2, 3]) members.introduced(peerId(peer), { index: 20, configuration: configuration(2, 3) })
  assert.equal(members.removedAt, null)
})

test('a peer that was rolled back learns of its removal through a list that it has forgotten signing', () => {
  const { members } = startWith(logOf(0, 1, 2, 3), { wasMember: true })
  const [forgotten, remaining] = [1, 2].map(peerId).map(self => new SignedMemberLists({ self, signatures: signaturesFor(self) }))
  const all = { beyond: -1, known: new Map() }
  forgotten!.sign(logOf(5, 1, 2).configurations)
  remaining!.add(forgotten!.answer(all))
  remaining!.sign([...logOf(5, 1, 2).configurations, ...logOf(10, 2).configurations])
  members.addSignedLists(peerId(2), remaining!.answer(all))
  assert.equal(members.removedAt, 10)
})

test('a voter that was removed before it knew of a commit is still asked for its signature, and can add no list', () => {
  const promotion = { index: 3, configuration: configuration(1, 2, 3) }
  const { members } = startWith(logOf(4, 1, 3), { wasMember: true })
  members.sign([promotion])
  const removed = new SignedMemberLists({ self: peerId(2), signatures: signaturesFor(peerId(2)) })
  removed.sign([promotion, { index: 50, configuration: configuration(2, 9) }])
  const isAsked = () => members.needsSignaturesOf(peerId(2), { index: 0, configuration: configuration(1, 2) })
  assert.equal(isAsked(), true)
  members.addSignedLists(peerId(2), removed.answer(members.signatureRequestFor(peerId(2))))
  const stored = members.answer({ beyond: -1, known: new Map() }).map(({ index, signatures }) => [index, ...signatures.keys()])
  assert.deepEqual([stored, isAsked()], [[[3, peerId(1), peerId(2)]], false])
})

test('a peer that has missed the loss of its vote explains an outage by the list of a connected peer', () => {
  const { world, members } = startWith(logOf(5, 1, 2, 3, 4, 5), { wasMember: true })
  world.down = [4, 5].map(peerId)
  assert.match(members.reach.outage().why, /^3 of 5 voters.*An election is under way/)
  const demoted = { members: [toMember(newcomer(1), false), ...configuration(2, 3, 4, 5).members] }
  members.introduced(peerId(2), { index: 9, configuration: demoted })
  assert.match(members.reach.outage().why, /^2 of 4 voters are reached, 3 are needed.*cluster\.peer_addresses/)
  assert.equal(members.reach.outage().isTransient, false)
})
