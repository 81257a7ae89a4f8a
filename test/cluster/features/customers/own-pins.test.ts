import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnPins } from '../../../../cluster/features/customers/own-pins.ts'
import { ClusterError, messageOf } from '../../../../src/errors.ts'
import { testCid } from '../../../support/cids.ts'
import { FakeKubo } from '../../../support/fake-kubo.ts'
import { timeOf } from '../../../support/pin-parts.ts'
import { collect } from '../../../support/stream.ts'
import { testCluster } from '../../../support/test-cluster.ts'

test('a customer learns neither the address of a Kubo that is down, nor what the peers are fetching', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  await fake.stop()
  const error = await kubo.id().then(() => '', messageOf)
  assert.match(error, /127\.0\.0\.1/)
  const api = await testCluster()
  const { cid } = await api.pin(testCid(1), { name: 'a/file' })
  const [overview, status] = [await api.overview(), await api.status(cid)]
  const moves = { pins: 4_711, bytes: 0 }
  api.overview = async () => ({ ...overview, moves, peers: overview.peers.map(peer => ({ ...peer, kuboError: error, fetching: moves })) })
  api.status = async () => ({ ...status, peers: new Map([...status.peers].map(([id, copy]) => [id, { ...copy, error }])) })
  api.pin = () => Promise.reject(new ClusterError({ code: 'kubo_unreachable' }, error))
  api.follow = async function* () {
    yield await api.pin(cid).then(() => assert.fail())
  }
  const shortages = { of: async () => null, candidates: async () => undefined, select: assert.fail as never }
  const parts = {
    api,
    owners: { isUnder: () => false },
    pinsUnder: async () => 1,
    isOldVersionOf: async () => false,
    nameProblemsUnder: () => [],
    isKuboUp: () => false,
    shortages,
    nowMs: () => 0,
    time: timeOf(() => 0)
  }
  const own = new OwnPins(parts, { name: 'a', prefix: 'a/', pinsMax: null, bytesMax: null })
  const seen = await own.overview()
  const reasons = [
    seen.peers[0]?.kuboError,
    (await own.status(cid)).peers.values().next().value?.error,
    await own.pin(cid).catch(messageOf),
    await collect(own.follow(cid)).catch(messageOf)
  ]
  assert.deepEqual(reasons, Array(4).fill('Kubo does not answer'))
  assert.deepEqual([seen.moves, seen.peers[0]?.fetching], [undefined, undefined])
})
