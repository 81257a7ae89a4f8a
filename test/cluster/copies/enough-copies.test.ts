import assert from 'node:assert/strict'
import { test } from 'node:test'
import { plainCopy } from '../../../cluster/copies/copy.ts'
import { waitStateOf } from '../../../cluster/copies/enough-copies.ts'
import { reasons } from '../../../cluster/reports/availability.ts'
import type { WaitLevel } from '../../../src/api/core.ts'
import { requestedFactors } from '../../../src/pin-requests.ts'
import { inline } from '../../support/cids.ts'
import { peerId } from '../../support/newcomer.ts'
import { examplePin } from '../../support/pins.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

type State = 'pinned' | 'pinning' | 'joining' | keyof typeof reasons

function outcomeOf(level: WaitLevel, [replicationMin, replicationMax]: readonly [number, number], states: readonly State[]): string {
  const holders = states.map((state, at) => {
    const unavailable = state === 'pinned' || state === 'pinning' ? undefined : reasons[state === 'joining' ? 'stalled' : state]
    const copy = plainCopy(state === 'pinned' ? state : 'pinning', 0)
    return {
      id: peerId(at + 1),
      name: '',
      ipfsId: null,
      ipfsAddresses: [],
      isAlive: true,
      isLearner: state === 'joining',
      unavailable,
      copy
    }
  })
  const pin = { ...examplePin, replicationMin, replicationMax, allocations: replicationMax === -1 ? [] : holders.map(({ id }) => id) }
  const { progress, isStuck, awaitsCollection } = waitStateOf(pin, holders, new Map(holders.map(({ id, copy }) => [id, copy])), level)
  return progress.done ? 'done' : isStuck && !awaitsCollection ? 'fails' : 'waits'
}

test('a wait for all never succeeds while a holder lacks its copy, and fails only once the others have theirs', () => {
  for (const factors of [
    [1, -1],
    [1, 2]
  ] as const) {
    for (const reason of Object.keys(reasons) as (keyof typeof reasons)[]) {
      const isHopeless = reasons[reason].isSick && reason !== 'kuboBlocked'
      assert.equal(outcomeOf('all', factors, ['pinned', reason]), isHopeless ? 'fails' : 'waits', reason)
      assert.equal(outcomeOf('all', factors, ['pinning', reason]), 'waits', reason)
    }
    assert.equal(outcomeOf('all', factors, ['pinned', 'pinned']), 'done')
    assert.equal(outcomeOf('min', factors, ['pinned', 'kuboDown']), 'done')
  }
})

// Evidence for: An upload survives the loss of any one machine
test('one copy is a success only in a cluster of one, or with a minimum of 1 while no other holder can make its copy', () => {
  for (const level of ['min', 'all'] as const) {
    assert.equal(outcomeOf(level, [-1, -1], ['pinned']), 'done')
    assert.equal(outcomeOf(level, [-1, -1], ['pinned', 'kuboDown', 'unreachable']), 'fails')
    assert.equal(outcomeOf(level, [-1, -1], ['pinned', 'kuboDown', 'cordoned']), 'waits')
  }
  assert.equal(outcomeOf('min', [-1, -1], ['pinned', 'pinned', 'kuboDown']), 'done')
  assert.equal(outcomeOf('min', [-1, -1], ['pinned', 'joining']), 'done')
  assert.equal(outcomeOf('min', [1, 3], ['pinned', 'pinning', 'pinning']), 'waits')
  assert.equal(outcomeOf('min', [1, 3], ['pinned', 'pinned', 'pinning']), 'done')
  assert.equal(outcomeOf('min', [1, 3], ['pinned', 'kuboDown', 'full']), 'done')
})

test('every peer and at least two waits for the available peers, and is never content with one copy', () => {
  assert.equal(outcomeOf('min', [2, -1], ['pinned', 'pinned', 'pinning']), 'waits')
  assert.equal(outcomeOf('min', [2, -1], ['pinned', 'pinned', 'kuboDown']), 'done')
  assert.equal(outcomeOf('min', [2, -1], ['pinned', 'kuboDown', 'kuboDown']), 'fails')
  assert.equal(outcomeOf('min', [2, -1], ['pinned']), 'waits')
})

test('a minimum for every peer comes from the file, the cluster, a call or an import, and the pin keeps both factors at -1', async () => {
  const cluster = await testCluster({ peers: 2, files: [{ cluster: { replication_factor_min: 2 } }] })
  const { peer: other, stop } = cluster.member(1)
  const factors = { replicationMin: 2, replicationMax: -1 }
  const cid = inline('file')
  await cluster.pin(cid)
  await other.pin(inline('call'), factors)
  await other.pin(cid, { existing: 'renew', name: 'renewed' })
  await Array.fromAsync(other.importPins(ReadableStream.from([{ ...examplePin, cid: inline('import'), expireAt: null }]), factors))
  await other.changeConfig({ set: { replication_factor_min: '2', replication_factor_max: '-1' } })
  await other.pin(inline('cluster'))
  const pins = await Array.fromAsync(other.allocations())
  assert.deepEqual(
    pins.map(pin => [pin.replicationMin, pin.replicationMax, pin.allocations, requestedFactors(pin)]),
    Array(4).fill([-1, -1, [], factors])
  )

  await stop()
  await until('it is missed', async () => (await cluster.overview()).peers.some(({ role }) => role === 'unreachable'))
  await assert.rejects(cluster.pin(inline('refused')), /not enough peers.*peer-1/)
  await assert.rejects(Array.fromAsync(cluster.follow(cid)), /needs 2 copies, but peer-1 does not answer/)
})
