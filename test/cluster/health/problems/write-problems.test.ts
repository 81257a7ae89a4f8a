/** Real peers in memory, whose stores stop finishing writes. Each test waits for the detection, so they run at the same time. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { keyText } from '../../../../cluster/state/store/keys.ts'
import { inline } from '../../../support/cids.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { untilEnded } from '../../../support/remedies.ts'
import { startCluster, type TestCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

/** Until it is disposed of, these peers finish no write of a key with the prefix. */
function hang(cluster: TestCluster, numbers: readonly number[], prefix = ''): Disposable {
  const { promise, resolve } = Promise.withResolvers<void>()
  for (const number of numbers) {
    const { store } = cluster.member(number)
    const { write } = store
    store.write = async (ops, options) => {
      if (ops.some(({ key }) => keyText(key).startsWith(prefix))) await promise
      await write(ops, options)
    }
  }
  return { [Symbol.dispose]: resolve }
}

const rows = [
  { name: "the leader's disk hangs", hung: [0], running: [0, 1, 2], atFault: [], ready: [1, 2] },
  { name: "both followers' disks hang", hung: [1, 2], running: [0, 1, 2], atFault: [1, 2], ready: [] },
  { name: 'all disks hang', hung: [0, 1, 2], running: [0, 1, 2], atFault: [0, 1, 2], ready: [] },
  { name: 'one disk hangs while another member is down', hung: [1], running: [0, 1], atFault: [1, 2], ready: [] }
]

async function named(cluster: TestCluster, asked: number, code: string): Promise<readonly number[]> {
  const { problemDetails = [] } = await cluster.member(asked).peer.overview()
  const ids = problemDetails.flatMap(problem => (problem.code === code && problem.urgency === 'act' ? problem.peers : []))
  return ids.map(id => peerIds.indexOf(id)).sort()
}

describe('every peer names the members at fault', { concurrency: true }, () => {
  for (const { name, hung, running, atFault, ready } of rows)
    test(`in an idle cluster, when ${name}`, async () => {
      await using cluster = await startCluster({ peers: 3 })
      if (!running.includes(2)) await cluster.member(2).stop()
      using hanging = hang(cluster, hung)
      for (const asked of running) {
        const { peer } = cluster.member(asked)
        await until('the disks are named', async () => (await named(cluster, asked, 'disk-hung')).join() === hung.join())
        assert.deepEqual(await named(cluster, asked, 'changes-stalled'), atFault)
        assert.equal(
          await peer.canTakePins(),
          ready.some(number => number === asked)
        )
        assert.equal((await peer.overview()).spareVoters, 0)
        assert.equal((await peer.planStop([peerIds[0]])).takesChanges, atFault.length === 0)
        assert.equal((await peer.planStop([peerIds[2]])).takesChanges, false)
      }
      hanging[Symbol.dispose]()
      for (const asked of running) await until('it is ready again', () => cluster.member(asked).peer.canTakePins())
      for (const code of ['disk-hung', 'changes-stalled'] as const) await untilEnded(cluster, code)
    })

  test('when the followers store no entries, and report nothing themselves', async () => {
    await using cluster = await startCluster({ peers: 3 })
    using _ = hang(cluster, [1, 2], 'l/')
    await assert.rejects(cluster.pin(inline('stuck')), /not confirmed in time/)
    for (const asked of [0, 1, 2]) {
      await until('the voters are named', async () => (await named(cluster, asked, 'changes-stalled')).join() === '1,2')
      assert.deepEqual(await named(cluster, asked, 'disk-hung'), [])
      assert.equal(await cluster.member(asked).peer.canTakePins(), false)
    }
    assert.equal((await cluster.planStop([peerIds[0]])).takesChanges, false)
  })
})
