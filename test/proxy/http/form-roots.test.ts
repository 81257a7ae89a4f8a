import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FormRoots } from '../../../proxy/http/form-roots.ts'
import { boundary, multipart, type Part } from '../../support/http-bytes.ts'

const type = 'application/x-directory'

/** Those of the names in Kubo's answer that are roots. The form arrives byte by byte. */
function rootsAmong(names: readonly string[], parts: readonly Part[], isWrapped = false): readonly string[] {
  const form = new FormRoots(boundary, { isWrapped })
  for (const byte of multipart(...parts)) form.read(Buffer.of(byte))
  return names.filter(form.rootTest())
}

test('a folder whose cleaned name is empty is the only root', () => {
  for (const filename of [undefined, '', '.', '..', '/', './', '..%2F..', '%2e', 'a/..'])
    assert.deepEqual(rootsAmong(['one', ''], [{ filename, type }, { filename: './one' }]), [''], filename)
  assert.deepEqual(rootsAmong(['one', ''], [{ filename: '.', type: 'multipart/form-data' }, { filename: 'one' }]), [''])
})

test('other names with dots, and files without a name, hide no root', () => {
  for (const filename of ['...', '.a', '%2e%'])
    assert.deepEqual(rootsAmong([filename, 'b'], [{ filename, type }, { filename: 'b' }]), [filename, 'b'])
  assert.deepEqual(rootsAmong(['Qm', 'b'], [{ filename: '.' }, { filename: 'b' }]), ['Qm', 'b'])
})

test('the entries before a folder without a name are roots too', () => {
  const parts = [{ filename: 'a' }, { filename: 'd%2Fx' }, { filename: 'd/y' }, { filename: '..', type }, { filename: 'b' }]
  const names = ['a', 'd/x', 'd/y', 'd', 'b', '']
  assert.deepEqual(rootsAmong(names, parts), ['a', 'd', ''])
  assert.deepEqual(rootsAmong(names, parts, true), [''])
})
