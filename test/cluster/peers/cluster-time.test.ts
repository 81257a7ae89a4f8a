import assert from 'node:assert/strict'
import { test } from 'node:test'
import { timeOfMajority } from '../../../cluster/peers/roster.ts'

test('a time is reached when a majority of the voters has reached it', () => {
  assert.equal(timeOfMajority([100]), 100)
  assert.equal(timeOfMajority([100, 9_000]), 100, 'of two both are needed')
  assert.equal(timeOfMajority([100, 9_000, 110]), 110, 'one ahead by far changes nothing')
  assert.equal(timeOfMajority([100, 0, 110]), 100, 'nor does one behind')
  assert.equal(timeOfMajority([100, null, 110]), 100)
  assert.equal(timeOfMajority([100, null, null]), null)
  assert.equal(timeOfMajority([1, 2, 3, 4, 5]), 3)
})
