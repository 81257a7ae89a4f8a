import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forKubo, withClientOrigin } from '../../../../proxy/kubo/access/origins.ts'

const ports = { proxy: 9095, kubo: 5001 }

test('only origins of this machine on the port of the proxy become those of Kubo', () => {
  const own = ['http://127.0.0.1:9095', 'https://localhost:9095', 'http://[::1]:9095', 'http://localhost:9095/webui?x#y']
  for (const origin of own) assert.equal(forKubo(origin, ports), origin.replace('9095', '5001'))
  const others = [
    'http://127.0.0.1:90950',
    'http://127.0.0.1:9095.evil.example',
    'http://evil.example:9095',
    'http://127.0.0.1:5001',
    'http://localhost:9095@evil.example',
    'null',
    ''
  ]
  for (const origin of others) assert.equal(forKubo(origin, ports), origin)
})

test('behind a socket file nothing is translated', () => {
  assert.equal(forKubo('http://127.0.0.1:9095', { proxy: null, kubo: 5001 }), 'http://127.0.0.1:9095')
  assert.equal(forKubo('http://127.0.0.1:9095', { proxy: 9095, kubo: null }), 'http://127.0.0.1:9095')
})

test('the permission names the origin that asked, and no other', () => {
  const allowing = (origin: string) =>
    [
      ['Access-Control-Allow-Origin', origin],
      ['X', 'http://localhost:5001']
    ] as const
  const ofKubo = allowing('http://localhost:5001')
  assert.deepEqual(withClientOrigin(ofKubo, ['http://localhost:9095'], ports), allowing('http://localhost:9095'))
  assert.deepEqual(withClientOrigin(ofKubo, ['http://127.0.0.1:9095'], ports), ofKubo)
})
