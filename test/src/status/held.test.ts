import assert from 'node:assert/strict'
import { test } from 'node:test'
import { heldSize } from '../../../src/status/held.ts'

test('held versions that share their blocks are never said to take more than their Kubos have, nor at least something', () => {
  const held = { pins: 4, copies: 12, bytes: 252, isComplete: true }
  const peers = [{ heldBytes: 84, usedBytes: 21 }, { heldBytes: 84, usedBytes: 500 }, { heldBytes: 84 }, { usedBytes: 9 }]
  assert.equal(heldSize(held, peers, String), 'at most 189 in all Kubos')
  assert.equal(heldSize({ ...held, isComplete: false }, peers, String), 'at most 189 in the copies that are counted so far')
  assert.equal(heldSize({ ...held, bytes: 0, isComplete: false }, [], String), undefined)
})
