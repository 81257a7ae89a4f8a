import assert from 'node:assert/strict'
import { constants } from 'node:os'
import { test } from 'node:test'
import { cannotStart } from '../../../src/errors.ts'
import { diskFaultOf, reasonOfWrite } from '../../../src/runtime/disk-fault.ts'

const withCode = (code: string) => Object.assign(new Error('write failed'), { code })

test('a full disk is known by code or by the message of the C library, and a quota or a size limit is a full disk, too', () => {
  for (const code of ['ENOSPC', 'EDQUOT', 'EFBIG']) assert.equal(diskFaultOf(withCode(code)), 'full')
  for (const words of [
    'IO error: /data/000003.log: No space left on device',
    'IO error: /data/000003.log: Disk quota exceeded',
    'IO error: /data/000003.log: Quota exceeded',
    'IO error: /data/000003.log: File too large',
    // RocksDB
    'IO error: No space left on deviceWhile appending to file: /data/000003.log'
  ])
    assert.equal(diskFaultOf(new Error(words)), 'full', words)
  assert.equal(diskFaultOf(new Error('IO error: /data/000003.log: Read-only file system')), 'read_only')
  assert.equal(diskFaultOf(new Error('IO error: /data/000003.log: Input/output error')), 'broken')
})

test('an exceeded quota is a full disk also as Node.js reports it: by its number alone', () => {
  const errno = -constants.errno.EDQUOT
  const code = `Unknown system error ${errno}`
  const quota = Object.assign(new Error(`${code}: ${code}, write`), { errno, code, syscall: 'write' })
  assert.equal(diskFaultOf(cannotStart('the folder cannot be used', quota)), 'full')
  assert.equal(reasonOfWrite(quota, {}), 'the disk is full, or a quota is used up')
})

test('the fault is found behind other errors, and not in the name of a folder', () => {
  const full = withCode('ENOSPC')
  assert.equal(diskFaultOf(cannotStart('the folder cannot be used', full)), 'full')
  assert.equal(diskFaultOf(new SuppressedError(new Error('closing failed'), cannotStart('no', full))), 'full')
  assert.equal(diskFaultOf(new Error('IO error: /no space left/disk quota exceeded/LOCK: Permission denied')), null)
  assert.equal(diskFaultOf('ENOSPC'), null)
})
