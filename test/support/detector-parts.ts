/** What the reconciler and the scrubber need, without a tracker: records in memory, a manual clock, and wanted pins that Kubo once had. */
import assert from 'node:assert/strict'
import { type CopyRecord, Records } from '../../cluster/tracker/records.ts'
import { logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import { openLog } from '../../src/runtime/log.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { ManualClock } from './manual-clock.ts'
import { MemoryDisk } from './memory-store.ts'
import { examplePin } from './pins.ts'
import { streamOf } from './stream.ts'

export const heldRecord: CopyRecord = {
  isOurs: true,
  isPinned: true,
  isDamaged: false,
  mode: 'recursive',
  version: 1,
  generation: 1,
  timestamp: 1,
  error: ''
}

/** Dispose of the result to stop its tasks. Add a CID to `owned` to give it an operation. */
export async function detectorParts(cids: readonly Cid[]) {
  const store = new MemoryDisk().open({ isOver: false })
  const log = openLog({ level: 'silent', name: 'detector' })
  const tasks = new Tasks(logFailures(log))
  const records = new Records(store)
  await records.write(cids.map(cid => ({ cid, before: undefined, after: heldRecord })))
  const order = (a: Cid, b: Cid) => Buffer.compare(cidBytes(a), cidBytes(b))
  const pins = cids.toSorted(order).map(cid => ({ ...examplePin, cid, version: 1 }))
  const owned = new Set<Cid>()
  return {
    ...{ store, log, tasks, records, owned },
    clock: new ManualClock(),
    wanted: ({ after }: { after?: Cid | undefined }) => streamOf(pins.filter(({ cid }) => after === undefined || order(cid, after) > 0)),
    wantedPin: async (cid: Cid) => pins.find(pin => pin.cid === cid),
    held: () => streamOf<Cid>([]),
    isHeld: async () => false,
    isBusy: (cid: Cid) => owned.has(cid),
    isReady: () => true,
    scrubIntervalMs: () => 86_400_000,
    emit() {},
    onUnreachable: assert.fail,
    [Symbol.asyncDispose]: () => tasks[Symbol.asyncDispose]()
  }
}
