import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { encode } from 'cborg'
import { encodeConfiguration } from '../../../../cluster/consensus/codec.ts'
import { toMember } from '../../../../cluster/consensus/members/member-codec.ts'
import { TestPeers } from '../../../support/consensus.ts'
import { hasAll, pin, three } from '../../../support/consensus-pins.ts'
import { newcomer, peerId } from '../../../support/newcomer.ts'
import { until } from '../../../support/until.ts'

/** `from` says that the members are these, as of an entry far behind all that were agreed. */
async function say(peers: TestPeers, from: number, to: number, members: readonly number[]): Promise<void> {
  const list = encodeConfiguration({ members: members.map(number => toMember(newcomer(number), true)) })
  await peers.get(from).rpc.call(peerId(to), 'consensus/introduce', encode([1_000_000, list]))
}

const voters = (peers: TestPeers, number: number) =>
  peers
    .get(number)
    .consensus.status()
    .members.filter(({ isVoter }) => isVoter).length

/** Replaces another peer, which ends for good. */
async function replace(peers: TestPeers, old: number, next: number, through: number): Promise<void> {
  const count = voters(peers, through)
  await peers.start(next, peers.join(through))
  await until(`${next} has its vote`, () => voters(peers, through) === count + 1 && voters(peers, next) === count + 1)
  await peers.get(through).consensus.removeMember(peerId(old))
  await until(`${old} is out`, () => voters(peers, next) === count)
  // Machines are not replaced within a second. Until then the others get what it has signed.
  await sleep(1_000)
  await peers.get(old).kill()
}

test('a removed peer that says that others are removed is not believed', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  await peers.get(1).consensus.removeMember(peerId(3))
  await until('both know', () => voters(peers, 1) === 2 && voters(peers, 2) === 2)
  for (const to of [1, 2]) await say(peers, 3, to, [3])
  await sleep(100)
  for (const number of [1, 2]) assert.equal(peers.get(number).consensus.status().removedAt, null)
  await pin(peers.get(1), 'the others go on')
})

test('a removed peer brings nobody in: who is in no agreed list is served nothing that is for members', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  await peers.get(1).consensus.removeMember(peerId(3))
  await until('both know', () => voters(peers, 1) === 2 && voters(peers, 2) === 2)
  for (const to of [1, 2]) await say(peers, 3, to, [1, 2, 3, 9])
  await sleep(100)
  for (const number of [1, 2])
    assert.deepEqual(
      [3, 9].filter(stranger => peers.get(number).rpc.isMember(peerId(stranger))),
      []
    )
})

test('a removed peer does not convince one that was away meanwhile, and still takes it for a member', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  await peers.start(4, peers.join(1))
  await until('four voters', () => [1, 2, 3, 4].every(number => voters(peers, number) === 4))
  const away = [1, 2].find(number => number !== peers.leader())!
  const stays = 3 - away
  await peers.get(away).kill()
  await peers.get(stays).consensus.removeMember(peerId(3))
  await until('it is out', () => voters(peers, 4) === 3)
  for (const number of [stays, 4]) peers.network.cut(peerId(away), peerId(number))
  await peers.start(away, peers.found(1, 2, 3))
  await say(peers, 3, away, [3, 9])
  await sleep(100)
  assert.equal(peers.get(away).consensus.status().removedAt, null)
  assert.equal(peers.get(away).rpc.isMember(peerId(9)), false)
  peers.network.heal()
  await pin(peers.get(stays), 'all go on')
  await until('it has found back', () => hasAll(peers.get(away), ['all go on']))
})

test('a peer finds back though all others were replaced while it was away, one by one', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const away = [1, 2, 3].find(number => number !== peers.leader())!
  const [second, third] = [1, 2, 3].filter(number => number !== away) as [number, number]
  await peers.get(away).kill()
  await replace(peers, second, 4, third)
  await replace(peers, third, 5, 4)
  await pin(peers.get(4), 'while it was away')
  const back = await peers.start(away, peers.found(1, 2, 3))
  await until('it has what it missed', () => hasAll(back, ['while it was away']))
  assert.equal(back.consensus.status().removedAt, null)
  assert.deepEqual(peers.fatal, [])
})

test('a peer that was removed while all others were replaced learns so', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const away = [1, 2, 3].find(number => number !== peers.leader())!
  const [second, third] = [1, 2, 3].filter(number => number !== away) as [number, number]
  await peers.get(away).kill()
  await replace(peers, second, 4, third)
  await peers.get(third).consensus.removeMember(peerId(away))
  await replace(peers, third, 5, 4)
  const back = await peers.start(away, peers.found(1, 2, 3))
  // Nobody dials a peer that is no member: it asks those of its configured addresses.
  await say(peers, 4, away, [4, 5])
  await until('it knows', () => back.consensus.status().removedAt !== null)
})

test('peers of the version before, which sign nothing, are believed if most of the members say the same', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const away = [1, 2, 3].find(number => number !== peers.leader())!
  const left = [1, 2, 3].filter(number => number !== away)
  await peers.get(away).kill()
  for (const number of left) peers.get(number).rpc.methods.delete('consensus/vouchers')
  await peers.get(left[0]!).consensus.removeMember(peerId(away))
  const back = await peers.start(away, peers.found(1, 2, 3))
  await until('it knows', () => back.consensus.status().removedAt !== null)
})
