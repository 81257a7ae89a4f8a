import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LostPins } from '../../../cluster/copies/lost-pins.ts'
import { runWorker } from '../../../src/runtime/worker.ts'
import type { PeerId } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, copy, intact } from '../../support/copies-world.ts'
import { until } from '../../support/until.ts'

const ids = ['peer-a', 'peer-b', 'peer-c'] as [PeerId, PeerId, PeerId]
const [a, b, c] = ids

test('a pin that is lost everywhere is in the share of one peer, and never of two', async t => {
  const world = new CopiesWorld(ids)
  const lose = (name: string, allocations: PeerId[], losers = allocations) => {
    const { cid } = world.add(inline(name), { allocations })
    for (const id of losers) world.peer(id).lack(cid, { ...intact, isPinned: false })
  }
  lose('on a and b', [a, b])
  lose('on b and c', [b, c])
  lose('on a and c', [a, c])
  lose('a still has it', [a, c], [c])
  lose('a never had it', [a, c], [c])
  world.peer(a).lack(inline('a never had it'))
  // Peer a has an operation for it, but has not noticed the loss yet. Once it does, the pin is in its share.
  lose('a may have lost it', [a, c], [c])
  world.peer(a).operations.set(inline('a may have lost it'), copy('pin_queued'))
  const stop = new AbortController()
  t.after(() => stop.abort())
  const all = ids.map(self => {
    const { operations, records, view } = world.peer(self)
    const counts = () => ({ queued: 0, pinning: 0, failed: 0, unpinning: 0, pinned: 0, lost: records.size })
    const lost = new LostPins({
      ...world.peer(self).parts,
      view,
      tracker: { operations: () => operations, counts },
      isLostCopy: async cid => records.get(cid) !== undefined,
      members: () => ids,
      onChange: () => {}
    })
    runWorker(lost.worker, { clock: world.peer(self).parts.clock, signal: stop.signal }).catch(() => {})
    return lost
  })
  await until('every peer has checked its pins', () => all.every(lost => lost.reportSection?.nowhere))
  assert.deepEqual(
    all.map(lost => [lost.reportSection?.nowhere?.count, lost.reportSection?.nowhere?.share]),
    [
      [2, 2],
      [2, 1],
      [4, 1]
    ]
  )
})
