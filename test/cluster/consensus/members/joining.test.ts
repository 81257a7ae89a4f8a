import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { openStore } from '../../../../cluster/state/store/open-store.ts'
import { isFault, refused } from '../../../../src/errors.ts'
import { TestPeers } from '../../../support/consensus.ts'
import { hasAll, pin, pinAll, three } from '../../../support/consensus-pins.ts'
import { newcomer } from '../../../support/newcomer.ts'
import { until } from '../../../support/until.ts'

const notAgreed = (error: unknown) => isFault(error, 'no_leader') || isFault(error, 'outcome_unknown')

// Evidence for: RS1; RS22
test('peers that come back one by one wait for each other, and go on once a majority is there', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  await pin(peers.get(1), 'before')
  for (const number of [1, 2, 3]) await peers.get(number).kill()
  const founders = peers.found(1, 2, 3)
  const first = await peers.start(1, founders)
  await assert.rejects(pin(first, 'alone'), notAgreed)
  await peers.start(2, founders)
  await until('a leader', () => peers.leader())
  await pin(first, 'two of three')
  const last = await peers.start(3, founders)
  await until('the last one has everything', () => hasAll(last, ['before', 'two of three']))
  assert.deepEqual(peers.fatal, [])
})

test('a newcomer whose release is refused gets no vote, although it has caught up', async () => {
  await using peers = await TestPeers.open()
  let refusals = 0
  peers.requireSupported = () => {
    refusals++
    throw refused('it is too old')
  }
  const founder = await peers.start(1, peers.found(1))
  await peers.start(2, peers.join(1))
  const voters = () => founder.consensus.status().voters.length

  await until('it has asked twice, or has its vote', () => refusals >= 2 || voters() === 2)
  assert.equal(voters(), 1)

  peers.requireSupported = () => {}
  await until('it gets its vote', () => voters() === 2)
})

// Evidence for: RS16
test('a newcomer that comes while there is no leader waits, and is admitted once there is one', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  await peers.get(2).kill()
  await peers.get(3).kill()
  await assert.rejects(pin(peers.get(1), 'nobody leads'), notAgreed)
  let isIn = false
  const joining = peers.start(4, peers.join(1)).then(peer => {
    isIn = true
    return peer
  })
  await assert.rejects(pin(peers.get(1), 'still nobody'), notAgreed)
  assert.equal(isIn, false)
  await peers.start(2, peers.found(1, 2, 3))
  const joined = await joining
  await until('it is ready', () => joined.consensus.status().isReady)
  await pin(joined, 'through the newcomer')
})

test('a newcomer that first meets a peer without a leader is let in by the next one while the first would still wait', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const [cutOff, other] = [1, 2, 3].filter(number => number !== peers.leader()) as [number, number]
  for (const number of [1, 2, 3]) if (number !== cutOff) peers.network.cut(peers.get(cutOff).id, peers.get(number).id)
  await until('it has noticed', () => peers.get(cutOff).consensus.status().leader === null)
  const refusals: string[] = []
  await peers.start(4, { ...peers.join(cutOff, other), onRefused: reason => refusals.push(reason) })
  // A refusal at the timeout of the request would have another reason.
  assert.match(refusals[0] ?? '', /^no leader: 1 of 3 voters are reached/)
})

// Evidence for: RS31
test('a peer that was a member before gets its vote again, though it first reads of the one it had', async () => {
  await using peers = await TestPeers.open()
  // Thousands of pins are proposed at once, so the last one waits for all others.
  peers.proposalTimeoutMs = 60_000
  await three(peers)
  const leader = peers.leader()!
  const gone = [1, 2, 3].find(number => number !== leader)!
  // More than the first messages carry.
  await pinAll(peers.get(leader), 0, 3_000)
  await peers.get(leader).consensus.removeMember(peers.get(gone).id)
  await peers.get(gone).kill()
  await rm(peers.folderOf(gone), { recursive: true })
  const store = await openStore(peers.folderOf(gone), { engine: 'leveldb' })
  const write = store.write.bind(store)
  // A disk so slow that the peer checks its membership while it still replays the log.
  store.write = async (...words) => {
    await sleep(400)
    await write(...words)
  }
  const back = await peers.start(gone, peers.join(leader), { store })
  const hasVote = () =>
    peers
      .get(leader)
      .consensus.status()
      .members.some(({ id, isVoter }) => id === back.id && isVoter)
  await until('it has its vote', hasVote)
  assert.deepEqual(peers.fatal, [])
})

// Evidence for: RS17
test('a peer that was added and never comes costs no majority, and can be taken out again', async () => {
  await using peers = await TestPeers.open()
  const founder = await peers.start(1, peers.found(1))
  await founder.consensus.addMember(newcomer(2))
  assert.deepEqual(
    founder.consensus.status().members.map(({ isVoter }) => isVoter),
    [true, false]
  )
  await pin(founder, 'without the newcomer')
  await founder.consensus.removeMember(newcomer(2).id)
  assert.equal(founder.consensus.status().members.length, 1)
})

// Evidence for: A disk is lost; RS21
test('a peer that lost its data is not let in under its old name, and the error says how to come back', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  await pin(peers.get(1), 'acknowledged')
  const [lost, through] = peers.leader() === 3 ? [2, 1] : [3, 1]
  await peers.get(lost).kill()
  await rm(peers.folderOf(lost), { recursive: true })
  await assert.rejects(
    peers.start(lost, peers.join(through)),
    error => isFault(error, 'cannot_start') && /comes with an empty data folder.*new identity.*join as a new peer/.test(error.message)
  )
  await pin(peers.get(through), 'goes on')
})
