import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MissingPins } from '../../../cluster/copies/missing-pins.ts'
import { ReportedCopies } from '../../../cluster/copies/reported-copies.ts'
import { Monitor } from '../../../cluster/reports/monitor.ts'
import type { PinChange } from '../../../cluster/state/draft.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import { runWorker } from '../../../src/runtime/worker.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { examplePin } from '../../support/pins.ts'

const [waiting, renewed, goes, old, fresh] = ['waiting', 'renewed', 'goes', 'old', 'fresh'].map(inline) as [Cid, Cid, Cid, Cid, Cid]
const gone = 'gone' as PeerId

test('a peer reports what its Kubo lacks; when it is gone, the others know that it has none of these, nor any newer pin', async () => {
  const clock = new ManualClock()
  let change: (changes: readonly PinChange[]) => void = () => {}
  const operations = [
    [waiting, 'pinning'],
    [renewed, 'pin_queued'],
    [goes, 'unpinning']
  ].map(([cid, status]) => [cid, { status }] as unknown as readonly [Cid, LocalStatus])
  const missing = new MissingPins({
    tracker: { operations: () => operations, hasOperation: cid => operations.some(([other]) => other === cid) },
    isRecorded: async cid => cid === renewed
  })
  const monitor = new Monitor({ clock })
  monitor.receive(gone, { missing: [waiting] } as never)
  const reported = new ReportedCopies({
    monitor,
    pinset: {
      onChange: listener => {
        change = listener
        return { [Symbol.dispose]: () => {} }
      }
    },
    clock
  })
  reported.watchPins()
  const stop = new AbortController()
  const running = runWorker(missing.worker, { clock, signal: stop.signal }).catch(() => {})
  await clock.advance(0)
  assert.deepEqual(missing.own, [], 'most pins arrive before the next check')
  await clock.advance(3_000)
  assert.deepEqual(missing.own, [waiting])
  operations.shift()
  assert.deepEqual(missing.own, [], 'a finished copy leaves the report before the next check')
  const add = (cid: Cid) => change([{ cid, before: undefined, after: {} } as unknown as PinChange])
  clock.jump(1_000)
  add(old)
  clock.jump(60_000)
  add(fresh)
  assert.deepEqual(
    [waiting, renewed, old, fresh].map(cid => reported.wasWithout(gone, cid)),
    [true, false, false, true],
    'it may have got what came just before it fell silent'
  )
  assert.equal(reported.wasWithout('never heard of' as PeerId, fresh), false)
  const moved = { ...examplePin, cid: old, allocations: ['other' as PeerId] }
  assert.equal(reported.mayHave(gone, moved), false)
  change([{ cid: old, before: { ...moved, allocations: [gone] }, after: moved } as unknown as PinChange])
  assert.equal(reported.mayHave(gone, moved), true, 'a holder that was replaced may have the only copy')
  stop.abort()
  await running
})
