import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Clients } from '../../../proxy/gateway/clients.ts'
import { isNetwork } from '../../../src/text/networks.ts'

const defaults = { trustedProxies: ['loopback'], unlimitedClients: ['loopback', 'private'] }

test('X-Forwarded-For is believed only as far as trusted proxies have written it', () => {
  const clients = new Clients({ ...defaults, trustedProxies: ['loopback', '10.1.0.0/16', '2001:db8:f::1'] })
  const cases = [
    ['192.0.2.1', '198.51.100.7', '192.0.2.1'],
    ['127.0.0.1', undefined, '127.0.0.1'],
    ['127.0.0.1', '192.0.2.1', '192.0.2.1'],
    [undefined, '192.0.2.1', '192.0.2.1'],
    ['::ffff:127.0.0.1', '198.51.100.7, 192.0.2.1', '192.0.2.1'],
    ['::1', '127.0.0.1, 192.0.2.1, 10.1.2.3', '192.0.2.1'],
    ['::1', '192.0.2.1, 10.2.0.1', '10.2.0.1'],
    ['2001:db8:f::1', '192.0.2.1:5000', '192.0.2.1'],
    ['2001:db8:f::2', '192.0.2.1', '2001:db8:f::2'],
    ['127.0.0.1', '[2001:DB8::0:1]:443', '2001:db8::1'],
    ['127.0.0.1', '192.0.2.1, unknown', '127.0.0.1'],
    ['127.0.0.1', '', '127.0.0.1']
  ] as const
  for (const [remote, header, expected] of cases) assert.equal(clients.of(remote, header).address, expected, `${remote} ${header}`)
})

test('IPv6 clients count by their /64, and IPv4 clients by their address however it is written', () => {
  const keyOf = (address: string) => new Clients(defaults).of(address, undefined).key
  const same = ['2001:db8:0:1::1', '2001:0DB8:0000:0001:ffff:1:2:3', '2001:db8::1:0:0:192.0.2.1', '2001:db8:0:1::%eth0']
  assert.deepEqual(new Set(same.map(keyOf)), new Set(['2001:db8:0:1::/64']))
  assert.equal(keyOf('2001:db8::1'), '2001:db8:0:0::/64')
  assert.deepEqual(['192.0.2.1', '::ffff:192.0.2.1', '::ffff:c000:201'].map(keyOf), Array(3).fill('192.0.2.1'))
})

test('a proxy in a private network that nobody has declared is noticed, and its clients do not share one limit', () => {
  const clients = new Clients(defaults)
  const { address, isLimited, isUndeclaredProxy } = clients.of('172.17.0.1', '192.0.2.1')
  assert.deepEqual([address, isLimited, isUndeclaredProxy], ['172.17.0.1', false, true])
  const behindDeclared = clients.of('127.0.0.1', '192.0.2.1')
  assert.deepEqual([behindDeclared.isLimited, behindDeclared.isLocal, behindDeclared.isUndeclaredProxy], [true, false, false])
  assert.equal(new Clients({ ...defaults, unlimitedClients: [] }).of('127.0.0.1', undefined).isLimited, true)
})

test('a network is an address, a range, loopback or private', () => {
  for (const text of ['loopback', 'private', '192.0.2.1', '0.0.0.0/0', '2001:db8::/32', '::1/128']) assert.ok(isNetwork(text), text)
  for (const text of ['', 'proxy.example', '192.0.2.0/33', '::/129', '192.0.2/24', '10.0.0.0/', 'fe80::1%eth0'])
    assert.ok(!isNetwork(text), text)
})
