import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isAtLeast, kuboShortcoming } from '../../../src/kubo/versions.ts'

test('versions are compared by their numbers, and one that cannot be read is neither old nor new', () => {
  const versions = ['0.38.0', 'v0.38.0-rc1', '0.100.0', '1.0.0', '0.37.9', '0.4.23', 'dev', null]
  assert.deepEqual(
    versions.map(version => isAtLeast(version, '0.38.0')),
    [true, true, true, true, false, false, undefined, undefined]
  )
})

test('Kubo lacks nothing from 0.38 on, is supported from 0.26 on, and one without a version does not count as new', () => {
  assert.deepEqual(
    ['0.38.0', '0.37.0', '0.26.0', '0.25.0', null].map(version => kuboShortcoming(version)?.isSupported),
    [undefined, true, true, false, true]
  )
  assert.match(kuboShortcoming('0.37.0-\u001b[31m')?.text ?? '', /^Kubo 0\.37\.0 cannot look up/)
})
