/** An entry that no peer can read, in a cluster that runs: nobody stops, and all go on with the same state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { decodeResult } from '../../../../cluster/state/operations.ts'
import { recordOf } from '../../../../cluster/state/record.ts'
import { isFault } from '../../../../src/errors.ts'
import { testCid } from '../../../support/cids.ts'
import { TestPeers } from '../../../support/consensus.ts'
import { pin, pinAll } from '../../../support/consensus-pins.ts'
import { examplePin } from '../../../support/pins.ts'
import { until } from '../../../support/until.ts'

// Evidence for: RS36
test('a damaged entry stops no peer; it is also reported after a snapshot and after a restart', async () => {
  await using peers = await TestPeers.open()
  const snapshots = { log: { entriesMax: 20, bytesMax: 1e9, ageMsMax: 1e9 } }
  await Promise.all([1, 2, 3].map(number => peers.start(number, peers.found(1, 2, 3), { snapshots })))
  await until('a leader', () => peers.leader())
  const { cid, bytes } = recordOf({ ...examplePin, cid: testCid('broken'), replicationMin: 1.5 })
  const { index, result } = await peers.get(2).consensus.propose(encode([3, [cid, bytes], 0]))
  assert.throws(
    () => decodeResult(result),
    error => isFault(error, 'refused') && /no peer could read it/.test(error.message)
  )
  await pinAll(peers.get(1), 0, 60)
  await peers.get(3).kill()
  await peers.start(3, peers.found(1, 2, 3), { snapshots })
  const newcomer = await peers.start(4, peers.join(1), { snapshots })
  await until('it has a vote', () => newcomer.consensus.isReady && newcomer.consensus.members.every(({ isVoter }) => isVoter))
  const all = [1, 2, 3, 4].map(number => peers.get(number))
  await until('all have all', () => all.every(({ pinset }) => pinset.count === 60))
  const told = new RegExp(`^Entry ${index} of the log cannot be read`)
  for (const { consensus, pinset } of all) {
    assert.equal(pinset.hash, newcomer.pinset.hash)
    assert.match(consensus.status().problems?.join() ?? '', told)
  }
  assert.deepEqual(peers.fatal, [])
  await pin(peers.get(4), 'broken')
  await until('nobody tells of it any more', () => all.every(({ consensus }) => consensus.status().problems?.length === 0))
})
