/** Listing etcd by ranges that are guessed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type KeyRange, nextRange } from '../../../../cluster/consensus/etcd/page-ranges.ts'
import { cidBytes } from '../../../../src/text/codec.ts'
import { inline, testCid } from '../../../support/cids.ts'
import fc from '../../../support/fast-check.ts'

const whole = { key: Buffer.from('p/'), end: Buffer.from('p0') }

/** Lists as etcd answers. `walked` are the keys that it has to scan. */
function listed(names: readonly Uint8Array[], limit: number) {
  const keys = names.map(name => Buffer.concat([whole.key, name])).sort(Buffer.compare)
  const found: Buffer[] = []
  let [walked, calls] = [0, 0]
  for (let asked: KeyRange | undefined = whole; asked !== undefined; calls++) {
    const { key, end }: KeyRange = asked
    assert.ok(Buffer.compare(key, end) < 0 && Buffer.compare(end, whole.end) <= 0)
    const within = keys.filter(one => one.compare(key) >= 0 && one.compare(end) < 0)
    const rows = within.slice(0, limit)
    found.push(...rows)
    walked += within.length
    asked = nextRange(whole, { asked, page: { rows: rows.map(key => ({ key })), hasMore: within.length > limit }, limit })
  }
  assert.deepEqual(found, keys)
  return { walked, calls }
}

test('every key is listed once and in order, whatever the keys are', async () => {
  const name = fc.array(fc.constantFrom(0, 1, 2, 127, 254, 255), { maxLength: 5 })
  const names = fc.uniqueArray(name, { selector: bytes => bytes.join(), maxLength: 120, size: 'max' })
  await fc.assert(
    fc.property(names, fc.integer({ min: 1, max: 12 }), (all, limit) => {
      listed(
        all.map(bytes => Uint8Array.from(bytes)),
        limit
      )
    }),
    { seed: 1, numRuns: 500 }
  )
})

test('etcd scans the keys of pins a few times, and not once for each page', () => {
  const cids = Array.from({ length: 10_000 }, (_, number) => (number % 10 === 0 ? inline(`pin ${number}`) : testCid(number)))
  const { walked, calls } = listed(cids.map(cidBytes), 100)
  assert.ok(walked < 12 * cids.length && calls < 150, `${walked} keys in ${calls} calls`)
})
