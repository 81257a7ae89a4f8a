/** Who gets into a cluster, and who stays out: real consensus over a network in memory. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import type { Bootstrap } from '../../../cluster/consensus/raft-consensus.ts'
import { isFault } from '../../../src/errors.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import { TestPeers } from '../../support/consensus.ts'
import { three } from '../../support/consensus-pins.ts'
import { newcomer, peerId } from '../../support/newcomer.ts'
import { until } from '../../support/until.ts'

const refused = (said: RegExp) => (error: unknown) => isFault(error, 'cannot_start') && said.test(error.message)

/** Neither the leader nor the next one. */
function followerOf(peers: TestPeers): number {
  return [3, 2, 1].find(number => number !== peers.leader()) ?? 0
}

async function removed(peers: TestPeers, number: number, through: number): Promise<void> {
  await peers.get(through).invitations.exclude(peerId(number), {})
  await peers.get(through).consensus.removeMember(peerId(number))
  await peers.get(number).kill()
  await rm(peers.folderOf(number), { recursive: true })
}

async function staysOut(peers: TestPeers, number: number, bootstrap: Bootstrap, said: RegExp): Promise<void> {
  await assert.rejects(peers.start(number, bootstrap), refused(said))
}

test('a removed peer stays out with the secret alone, through every member and under every leader, until an invitation names it', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const gone = followerOf(peers)
  const left = [1, 2, 3].filter(number => number !== gone)
  await removed(peers, gone, left[0]!)
  const said = new RegExp(
    `peer ${peerId(gone)} was removed from the cluster on 1970-01-01T00:16:40Z, .*"flotilla peers add --peer ${peerId(gone)}"`
  )
  for (const through of left) await staysOut(peers, gone, peers.join(through), said)
  const inviting = peers.get(left[0]!).invitations
  await staysOut(peers, gone, peers.joinBy(await inviting.invite(), left[1]!), said)

  // Another leader, and one that has just read its state from the disk.
  const leader = peers.leader()!
  await peers.get(leader).kill()
  await peers.start(leader, peers.found(1, 2, 3))
  await until('a leader', () => peers.leader())
  for (const through of left) await staysOut(peers, gone, peers.join(through), said)

  const back = await peers.start(gone, peers.joinBy(await peers.get(left[0]!).invitations.invite({ peer: peerId(gone) }), ...left))
  await until('it is ready', () => back.consensus.status().isReady)
  assert.deepEqual(peers.fatal, [])
})

test('a peer that left voluntarily comes back with the secret, unless it is removed after that', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const gone = followerOf(peers)
  const through = [1, 2, 3].find(number => number !== gone)!
  await peers.get(through).consensus.removeMember(peerId(gone))
  await peers.get(gone).kill()
  await rm(peers.folderOf(gone), { recursive: true })
  const back = await peers.start(gone, peers.join(through))
  await until('it is ready', () => back.consensus.status().isReady)
  await removed(peers, gone, through)
  await peers.get(through).invitations.exclude(peerId(gone), {})
  await staysOut(peers, gone, peers.join(through), /was removed/)
})

test('of two peers that come at once with one invitation, through two members, one gets in', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const invitation = await peers.get(1).invitations.invite()
  const outcomes = await Promise.allSettled([4, 5].map(number => peers.start(number, peers.joinBy(invitation, number - 3, 3))))
  assert.deepEqual(outcomes.map(({ status }) => status).toSorted(), ['fulfilled', 'rejected'])
  const [out] = outcomes.filter(outcome => outcome.status === 'rejected')
  assert.ok(refused(/the invitation was used by \S+, and each lets in one peer: "flotilla peers add"/)(out?.reason))
  await until('one newcomer', () => peers.get(1).consensus.members.length === 4)
  const [{ state, usedBy } = { state: '', usedBy: null }] = await peers.get(2).invitations.list()
  assert.equal(state, 'used')
  assert.ok(peers.get(1).consensus.members.some(({ id }) => id === usedBy))
})

test('an invitation that is over, revoked or for another peer admits no peer', async () => {
  await using peers = await TestPeers.open()
  const founder = await peers.start(1, peers.found(1))
  const { invitations } = founder
  const made = await invitations.invite({ forMs: 60_000 })
  const named = await invitations.invite({ peer: peerId(7) })
  const revoked = await invitations.invite()
  await invitations.revoke(revoked.id)
  peers.nowMs += 60_000
  await staysOut(peers, 2, peers.joinBy(made, 1), /expired on 1970-01-01T00:17:40Z/)
  await staysOut(peers, 2, peers.joinBy(revoked, 1), /is no longer valid/)
  await staysOut(peers, 2, peers.joinBy(named, 1), new RegExp(`is for ${peerId(7)} alone`))
  assert.deepEqual(
    (await invitations.list()).map(({ id, state, peer }) => [id, state, peer]),
    [
      [made.id, 'expired', null],
      [named.id, 'open', peerId(7)]
    ]
  )
  await assert.rejects(invitations.revoke(revoked.id), /there is no invitation/)
  await assert.rejects(invitations.invite({ peer: founder.id }), /is a member already/)
  assert.equal(founder.consensus.members.length, 1)
})

test('where invitations are required, the secret alone admits no peer, by any route', async () => {
  await using peers = await TestPeers.open()
  const founder = await peers.start(1, peers.found(1))
  peers.invitesOnly = true
  await staysOut(peers, 2, peers.join(1), /lets in only peers with an invitation \(flotilla\.admission\): "flotilla peers add"/)
  await assert.rejects(founder.consensus.addMember(newcomer(2)), refused(/only peers with an invitation/))
  const joined = await peers.start(2, peers.joinBy(await founder.invitations.invite(), 1))
  await until('it is ready', () => joined.consensus.status().isReady)
  // A member renews its own entry without one.
  await founder.consensus.addMember({ ...newcomer(2), name: 'renamed' })
  assert.deepEqual(
    founder.consensus.members.map(({ name }) => name),
    ['p1', 'renamed']
  )
})

test('a newcomer whose welcome got lost asks again with the same invitation', async () => {
  await using peers = await TestPeers.open()
  const founder = await peers.start(1, peers.found(1))
  const invitation = await founder.invitations.invite()
  await founder.invitations.admit(peerId(2), invitation.token.reveal(), {})
  const joined = await peers.start(2, peers.joinBy(invitation, 1))
  await until('it is ready', () => joined.consensus.status().isReady)
})

test('a replaced member may return only in the place of its silent successor, and not after an operator has removed it', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const { invitations } = peers.get(peers.leader() ?? 1)
  const successor = followerOf(peers)
  const inPlaceOf = (number: number) => {
    const { name, addresses } = newcomer(number)
    return { id: peerId(4), name, addresses: addresses.map(address => parseMultiaddr(address.replace(peerId(number), peerId(4)))) }
  }
  const former = inPlaceOf(successor)
  assert.equal(invitations.readmission(former), 'refused')
  await invitations.noteReplaced(former, {})
  assert.equal(invitations.readmission(former), 'superseded')
  await peers.get(successor).kill()
  assert.equal(invitations.readmission(former), 'admitted')
  assert.equal(invitations.readmission({ ...former, addresses: newcomer(4).addresses }), 'refused')
  assert.equal(invitations.readmission(inPlaceOf(1)), 'refused')
  await invitations.exclude(former.id, {})
  assert.equal(invitations.readmission(former), 'refused')
})
