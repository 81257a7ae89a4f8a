import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReadinessProbe } from '../../../cluster/health/readiness-probe.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

test('the route needs no login, fails without a majority, and does not say why', async () => {
  const cluster = await testCluster({ peers: 2 })
  await using server = await openTestServer(cluster, { isTokenRequired: true })
  const ask = () => fetch(`${server.url}/health/ready`)
  assert.equal((await ask()).status, 204)
  await cluster.member(1).stop()
  await until('it fails', async () => (await ask()).status === 503)
  assert.deepEqual(await (await ask()).json(), { code: 503, message: 'this peer cannot take pins now' })
})

function probeOf(states: readonly object[], readBarrier = async () => {}, self = 0) {
  const members = peerIds
    .slice(0, 2)
    .toSorted()
    .map((id, at) => ({ id, isAlive: true, freeBytes: 1, isRefilling: false, isChecked: true, awayMs: 0, ...states[at] }))
  const consensus = { status: () => ({ isReady: true, isAvailable: true, ...states[self] }) as never, readBarrier }
  return new ReadinessProbe({
    self: members[self]?.id ?? assert.fail(),
    consensus,
    members: () => members,
    areChangesStalled: () => false,
    isReplacing: () => false,
    lossCheck: { ensureChecked: async () => members[self]?.isChecked === true },
    isRefilling: peer => members.find(({ id }) => id === peer)?.isRefilling,
    awayMs: peer => members.find(({ id }) => id === peer)?.awayMs ?? 0,
    clock: { monotonicMs: () => 0 }
  })
}

test('a sick Kubo always fails the probe, and a full one only while another has room', async () => {
  const [full, down] = [{ freeBytes: 0 }, { kuboOutage: 'refused' }]
  for (const states of [[{ isCordoned: true }], [{}, down], [full, full]]) assert.equal(await probeOf(states).canTakePins(), true)
  for (const states of [[full], [{ ...full, isCordoned: true }], [down, down], [{ isKuboBlocked: true }]])
    assert.equal(await probeOf(states).canTakePins(), false)
})

test('a Kubo outside the private swarm fails the probe, even if all others are full', async () => {
  assert.equal(await probeOf([{ isInOtherSwarm: true }, { freeBytes: 0 }]).canTakePins(), false)
})

test('a known leader is not enough, and probes share their question to the majority', async t => {
  const barrier = t.mock.fn(() => Promise.reject(new Error('no answer')))
  const probe = probeOf([], barrier)
  assert.deepEqual([await probe.canTakePins(), await probe.canTakePins(), barrier.mock.callCount()], [false, false, 1])
})

test('a refill fails the probe, unless no other peer is known to be ready', async () => {
  const refilling = { isRefilling: true }
  for (const other of [{}, { isRefilling: undefined, freeBytes: null }, { isAlive: false, awayMs: 1_000 }])
    assert.equal(await probeOf([refilling, other]).canTakePins(), false)
  for (const other of [refilling, { freeBytes: 0 }, { kuboOutage: 'refused' }, { isAlive: false, awayMs: 5_000 }])
    assert.equal(await probeOf([refilling, other]).canTakePins(), true)
  assert.equal(await probeOf([refilling, refilling], undefined, 1).canTakePins(), false)
  assert.equal(await probeOf([{ isChecked: false }]).canTakePins(), false)
  assert.equal(await probeOf([refilling]).canTakePins({ ignoresRefill: true }), true)
})

test('a learner fails the probe while its vote would let one more voter fail', async () => {
  assert.equal(await probeOf([{ role: 'learner', voters: ['a', 'b'] }]).canTakePins(), false)
  assert.equal(await probeOf([{ role: 'learner', voters: ['a', 'b', 'c'] }]).canTakePins(), true)
})
