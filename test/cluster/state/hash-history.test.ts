import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HashHistory } from '../../../cluster/state/summary.ts'

/** Uses all 128 bits. */
const hashFor = (index: number) => BigInt.asUintN(128, BigInt(index + 1) * 0xf39cc0605cedc8341082276bf3a27251n)

test('the hashes of the last 8,192 changes are known, also between two changes, and no older ones', () => {
  const history = new HashHistory()
  history.reset({ index: 0, hash: hashFor(0) })
  const last = 2 * 20_000
  for (let index = 2; index <= last; index += 2) {
    // A batch changes several pins at one index.
    history.add({ index, hash: 0n })
    history.add({ index, hash: hashFor(index) })
  }
  const oldest = last - 2 * 8_191
  for (let index = oldest; index <= last + 1; index++) assert.equal(history.at(index), hashFor(index - (index % 2)))
  assert.equal(history.at(oldest - 1), undefined)
})

test('after a reset, nothing before it is known', () => {
  const history = new HashHistory()
  assert.equal(history.at(0), undefined)
  for (let index = 0; index < 10; index++) history.add({ index, hash: hashFor(index) })
  history.reset({ index: 2 ** 40, hash: 7n })
  assert.deepEqual([history.at(9), history.at(2 ** 40 - 1), history.at(2 ** 40)], [undefined, undefined, 7n])
})
