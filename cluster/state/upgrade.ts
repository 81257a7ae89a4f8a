/** STORED(0.1.0): migrates folders from before format 3, one format at a time. Each migration can be interrupted and restarted. */
import { cidFromBytes } from '../../src/text/codec.ts'
import { nothing, pins, secondaryKeys } from './pin-rows.ts'
import { decodePin } from './record.ts'
import type { Space } from './store/key-spaces.ts'
import { key, prefixRange } from './store/keys.ts'
import type { Range, Store, WriteOp } from './store/store.ts'
import { countKey, emptySummary, hashKey, hashOf, type Summary, writeSummary } from './summary.ts'

const batchMax = 2_000
/** Key ranges of the agreed state in format 2. Of the rows under `p/`, only the count and the hash belong to it. */
const stateBefore: readonly Range[] = [
  ...['a/', 'c/', 'd/', 'n/', 's/', 'x/'].map(prefix => prefixRange(prefix)),
  only(countKey),
  only(hashKey)
]

/** From format 1, without secondary keys and hash, to format 2. @param applied index of the last applied entry */
export async function indexPins(store: Store, applied: number): Promise<void> {
  // The checksum relies on a state being empty until an entry is applied.
  if (applied === 0) return
  let summary: Summary = { ...emptySummary, index: applied }
  let writes: WriteOp[] = []
  for await (const [row, value] of store.rows(prefixRange(pins))) {
    const cid = row.subarray(pins.length)
    const pin = decodePin(cidFromBytes(cid), value)
    summary = { ...summary, count: summary.count + 1, hash: BigInt.asUintN(128, summary.hash + hashOf(cid, value)) }
    for (const key of secondaryKeys(pin, cid)) writes.push({ type: 'put', key, value: nothing })
    if (writes.length < batchMax) continue
    await store.write(writes, { sync: false })
    writes = []
  }
  await store.write([...writes, ...writeSummary(summary)], { sync: true })
}

/** From format 2 towards format 3: moves the state from among the other rows of the store into a space of its own. */
export async function moveState(store: Store, space: Space): Promise<void> {
  for (const range of stateBefore) {
    let puts: WriteOp[] = []
    const move = async () => {
      // Each row moves in one batch, so after an interruption the rest can follow.
      await store.write([...space.writes(puts), ...puts.map(({ key }): WriteOp => ({ type: 'delete', key }))], { sync: false })
      puts = []
    }
    for await (const [row, value] of store.rows(range)) {
      if (puts.push({ type: 'put', key: row, value }) >= batchMax) await move()
    }
    await move()
  }
}

function only(row: Uint8Array): Range {
  return { gte: row, lt: key('', new Uint8Array([...row, 0])) }
}
