import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatTime, parseTime } from '../../../src/text/time.ts'
import fc from '../../support/fast-check.ts'
import { instants } from '../../support/wire-samples.ts'

const now = Date.parse('2026-05-11T10:17:41Z')

test('times are written without an empty fraction; the zero time is never', () => {
  assert.equal(formatTime(now), '2026-05-11T10:17:41Z')
  assert.equal(formatTime(now + 40), '2026-05-11T10:17:41.040Z')
  assert.equal(formatTime(null), '0001-01-01T00:00:00Z')
  assert.equal(parseTime('0001-01-01T00:00:00Z'), null)
})

test('times are read with any offset and any number of decimals', () => {
  assert.equal(parseTime('2026-05-11T10:17:41.123456789Z'), now + 123)
  assert.equal(parseTime('2026-05-11t03:17:41-07:00'), now)
})

test('times that do not exist are refused', () => {
  for (const text of [
    '',
    'now',
    '2026-05-11',
    '2026-05-11 10:17:41Z',
    '2026-02-30T00:00:00Z',
    '2026-13-01T00:00:00Z',
    '2026-05-11T24:00:00Z'
  ]) {
    assert.equal(parseTime(text), undefined, text)
  }
})

test('times survive the wire', async () => {
  await fc.assert(fc.property(instants(), ms => assert.equal(parseTime(formatTime(ms)), ms)))
})

test('an instant that cannot be written in UTC becomes the nearest one that can, and reads back as that', () => {
  const last = '9999-12-31T23:59:59.999Z'
  // "Never", west of Greenwich: in UTC this is the year 10000. Older versions agreed on it, and wrote it as JavaScript does.
  for (const text of ['9999-12-31T23:59:59-12:00', '+010000-01-01T11:59:59Z']) assert.equal(parseTime(text), Date.parse(last))
  assert.equal(formatTime(Date.parse('+010000-01-01T11:59:59Z')), last)
  assert.equal(formatTime(parseTime('0000-01-01T00:00:00+14:00') ?? null), '0000-01-01T00:00:00Z')
  for (const ms of [Number.POSITIVE_INFINITY, 1e300, Number.NEGATIVE_INFINITY, Number.NaN]) {
    const text = formatTime(ms)
    assert.equal(formatTime(parseTime(text) ?? null), text)
  }
})
