import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readAddOptions } from '../../../proxy/rest/add-options.ts'

const kuboOptions = (query: Record<string, string>) => Object.fromEntries(readAddOptions(query).kubo)

test('what is left out has the defaults of ipfs-cluster, whatever the configuration of Kubo says', () => {
  assert.deepEqual(kuboOptions({}), {
    chunker: 'size-262144',
    hash: 'sha2-256',
    'cid-version': '0',
    'raw-leaves': 'false',
    trickle: 'false',
    'max-file-links': '174',
    'max-directory-links': '0',
    'max-hamt-fanout': '256',
    progress: 'false',
    nocopy: 'false',
    'wrap-with-directory': 'false',
    pin: 'false'
  })
  const { isStream, isWrapped, pin } = readAddOptions({})
  assert.deepEqual({ isStream, isWrapped, pin }, { isStream: true, isWrapped: false, pin: {} })
})

test('version 1 and another hash bring raw leaves, unless they are refused', () => {
  const leaves = (query: Record<string, string>) => {
    const { 'cid-version': version, 'raw-leaves': raw } = kuboOptions(query)
    return [version, raw]
  }
  assert.deepEqual(leaves({ 'cid-version': '1' }), ['1', 'true'])
  assert.deepEqual(leaves({ 'cid-version': '1', 'raw-leaves': 'F' }), ['1', 'false'])
  assert.deepEqual(leaves({ hash: 'blake2b-256' }), ['1', 'true'])
})

test('options of the pin come along; those that make no sense for new content do not', () => {
  const query = { name: 'n', 'replication-min': '1', 'replication-max': '2', 'meta-k': 'v', mode: 'direct', 'shard-size': '104857600' }
  assert.deepEqual(readAddOptions(query).pin, { name: 'n', replicationMin: 1, replicationMax: 2, metadata: { k: 'v' } })
  assert.equal(readAddOptions({ name: 'n', 'no-pin': '1' }).pin, null)
})

test('an archive is imported', () => {
  const { command, kubo } = readAddOptions({ format: 'car' })
  assert.deepEqual([command, String(kubo)], ['dag/import', 'pin-roots=false&stats=true'])
})

test('a wrong option is refused by name', () => {
  const wrong: readonly (readonly [Record<string, string>, RegExp])[] = [
    [{ layout: 'flat' }, /^layout parameter is invalid/],
    [{ format: 'zip' }, /^format parameter is invalid/],
    [{ chunker: 'size-0' }, /^parameter chunker invalid/],
    [{ 'cid-version': '2' }, /^parameter cid-version invalid/],
    [{ hash: 'sha3-256', 'cid-version': '0' }, /^parameter hash invalid/],
    [{ progress: 'maybe' }, /^parameter progress invalid/],
    [{ local: 'yes' }, /^parameter local invalid/],
    [{ shard: 'true' }, /^parameter shard invalid: this cluster does not split content/],
    [{ format: 'car', 'wrap-with-directory': 'true' }, /^cannot wrap a CAR file upload/],
    [{ 'replication-min': 'x' }, /^parameter replication-min invalid/]
  ]
  for (const [query, message] of wrong) assert.throws(() => readAddOptions(query), { code: 'invalid', message })
})
