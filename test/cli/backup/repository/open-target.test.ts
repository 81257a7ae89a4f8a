import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { openTarget } from '../../../../cli/backup/repository/open-target.ts'

test('a remote of another tool becomes a local folder only after ./', () => {
  for (const text of [
    'remote:a/b',
    'user@nas:/srv',
    'sftp:user@nas:/srv',
    'b2:bucket',
    ':sftp:a',
    'rest:https://nas/',
    '\\\\nas\\b',
    ' s3://b'
  ]) {
    assert.throws(() => openTarget(text, {}), /with \.\/$/, text)
    assert.equal(openTarget(`./${text}`, {}).location, resolve(text))
  }
  for (const text of ['/mnt/10:30', 'backups/10:30']) assert.equal(openTarget(text, {}).location, resolve(text))
})
