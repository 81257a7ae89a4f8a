import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renewed } from '../../../cluster/pins/kept-options.ts'
import type { Pin } from '../../../src/types.ts'
import { examplePin } from '../../support/pins.ts'

const before: Pin = { ...examplePin, name: 'old', metadata: { a: 'b' }, replicationMin: 2, replicationMax: 3, expireAt: 5_000 }
const kept = { name: 'old', mode: 'recursive', metadata: { a: 'b' }, replicationMin: 2, replicationMax: 3, origins: [], expireAt: null }

test('a pin becomes what the options say', () => {
  assert.deepEqual(renewed({ name: 'new' }, { before, source: undefined, nowMs: () => 1_000 }), { name: 'new' })
})

test('a renewed pin keeps what the options leave out, but not its expiry', () => {
  const at = { before, source: undefined, nowMs: () => 1_000 }
  assert.deepEqual(renewed({ existing: 'renew' }, at), kept)
  assert.deepEqual(renewed({ existing: 'renew', name: '', metadata: undefined } as never, at), { ...kept, name: '' })
  assert.deepEqual(renewed({ existing: 'renew', expireAt: 9_000, replicationMax: 5 }, at), { ...kept, expireAt: 9_000, replicationMax: 5 })
  assert.deepEqual(renewed({ existing: 'renew', name: 'first' }, { before: undefined, source: undefined, nowMs: () => 1_000 }), {
    name: 'first'
  })
})

test('a duration counts from now, and an explicit expiry overrides it', () => {
  const at = { before: undefined, source: undefined, nowMs: () => 1_000 }
  assert.deepEqual(renewed({ expireInMs: 500 }, at), { expireAt: 1_500 })
  assert.deepEqual(renewed({ expireInMs: 500, expireAt: null }, at), { expireAt: null })
  assert.deepEqual(renewed({ existing: 'renew', expireInMs: 500 }, { ...at, before }), { ...kept, expireAt: 1_500 })
})

test('an update takes everything over, the end too; only a name and an end can be given with it', () => {
  const at = { before: undefined, source: before, nowMs: () => 1_000 }
  assert.deepEqual(renewed({ metadata: { c: 'd' }, replicationMin: 1, replicationMax: 1 }, at), { ...kept, expireAt: 5_000 })
  assert.deepEqual(renewed({ name: 'v2', expireAt: 9_000 }, at), { ...kept, name: 'v2', expireAt: 9_000 })
})

test('requests of the pinning service survive any pin call, and no other call can create them', () => {
  const request = { 'pinsvc/k': '{"created":"2026-05-11T10:17:41Z"}' }
  const requested = { ...before, metadata: { ...request, pinsvc: 'only' } }
  const at = { before: requested, source: undefined, nowMs: () => 1_000 }
  assert.deepEqual(renewed({ metadata: { a: 'b' } }, at).metadata, { a: 'b', ...request })
  assert.deepEqual(renewed({}, at).metadata, request)
  assert.deepEqual(renewed({ existing: 'renew' }, at).metadata, request)
  assert.deepEqual(renewed({ metadata: { ...request, a: 'b' } }, { ...at, before }).metadata, { a: 'b' })
  assert.deepEqual(renewed({}, { ...at, before: undefined, source: requested }).metadata, {})
  // Who names the version has seen them.
  assert.deepEqual(renewed({ metadata: requested.metadata, version: 1 }, { ...at, before }).metadata, requested.metadata)
})
