import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TrustedCallers } from '../../../proxy/http/trusted-callers.ts'

const from = (remoteAddress: string | undefined) => ({ remoteAddress, localAddress: '10.0.0.1', destroyed: false })

test('only this machine and the named networks are trusted', () => {
  const trusted = new TrustedCallers(['10.1.0.0/16'])
  for (const address of ['127.0.0.1', '::1', '::ffff:127.0.0.1', '10.0.0.1', '10.1.2.3', '::ffff:10.1.2.3'])
    assert.ok(trusted.has(from(address), undefined), address)
  for (const address of ['10.0.0.2', '192.0.2.1', '2001:db8::1', 'fe80::1%eth0']) assert.ok(!trusted.has(from(address), undefined), address)
})

test('a client that has reset its connection is not taken for one on a Unix socket', () => {
  const trusted = new TrustedCallers([])
  const unnamed = { remoteAddress: undefined, localAddress: undefined }
  assert.ok(trusted.has({ ...unnamed, destroyed: false }, undefined))
  assert.ok(!trusted.has({ ...unnamed, destroyed: true }, undefined))
  assert.ok(!trusted.has(from(undefined), undefined))
})

test('a reverse proxy does not make its clients local, and a forged header gains nothing', () => {
  const trusted = new TrustedCallers(['10.1.0.0/16'])
  for (const header of ['127.0.0.1', '10.1.2.3:4711, [::1]:80', 'unix:']) assert.ok(trusted.has(from('127.0.0.1'), header), header)
  for (const header of ['192.0.2.1', '127.0.0.1, 192.0.2.1', ['unknown', '192.0.2.1:80']])
    assert.ok(!trusted.has(from('127.0.0.1'), header), String(header))
  assert.ok(!trusted.has(from('192.0.2.1'), '127.0.0.1'))
})
