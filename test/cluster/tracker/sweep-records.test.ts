/** One sweep, step by step, without a tracker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Records } from '../../../cluster/tracker/records.ts'
import { record, walk } from '../../../cluster/tracker/sweep.ts'
import { inline } from '../../support/cids.ts'
import { TrackerWorld } from '../../support/tracker-world.ts'

test('a surplus copy stays ours if its operation ends between the list of a sweep and its walk', async () => {
  await using world = await TrackerWorld.open()
  const cid = inline('surplus')
  const holdings = new Records(world.store)
  const after = {
    isOurs: true,
    isPinned: true,
    isDamaged: false,
    mode: 'recursive',
    version: 1,
    generation: 1,
    timestamp: 0,
    error: ''
  } as const
  await holdings.write([{ cid, before: undefined, after }])
  const parts = { holdings, async *wanted() {}, nowMs: () => 0, takesOver: false }
  const kubo = {
    async *pins(mode: string) {
      if (mode === 'recursive') yield cid
    }
  }
  const sweep = await holdings.nextSweep()
  const differences: string[] = []

  await record({ ...parts, kubo, isOwned: () => true }, sweep, {})
  await walk({ ...parts, isOwned: () => false }, { sweep, onDifference: (_, difference) => differences.push(difference) > 0 })

  assert.deepEqual(differences, ['surplus'])
})
