import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addressesForFollowers } from '../../../../../cluster/features/followers/publisher/kubo-addresses.ts'

/** What a Kubo with default settings announces, in its order. */
function defaultKubo(number: number): readonly string[] {
  const hosts = ['ip4/127.0.0.1', 'ip4/172.17.0.1', `ip4/203.0.113.${number}`, 'ip6/::1']
  const ways = ['tcp/4001', 'udp/4001/webrtc-direct/certhash/u', 'udp/4001/quic-v1', 'udp/4001/quic-v1/webtransport/certhash/u']
  return hosts.flatMap(host => ways.map(way => `/${host}/${way}/p2p/kubo${number}`))
}

const kubos = (count: number) => Array.from({ length: count }, (_, number) => defaultKubo(number))
const idsIn = (addresses: readonly string[]) => new Set(addresses.map(address => address.replace(/.*\//, '')))

test('a reply names each of 16 default Kubos, by its best addresses', () => {
  const addresses = addressesForFollowers(kubos(16), () => 0)
  assert.deepEqual([addresses.length, idsIn(addresses).size], [64, 16])
  assert.deepEqual(
    addresses.filter(address => address.endsWith('/kubo9')).map(address => address.replace('/p2p/kubo9', '')),
    ['/ip4/203.0.113.9/tcp/4001', '/ip4/203.0.113.9/udp/4001/quic-v1', '/ip4/172.17.0.1/tcp/4001', '/ip4/172.17.0.1/udp/4001/quic-v1']
  )
})

test('the replies of a larger cluster name all its Kubos in time', () => {
  let seed = 7
  const random = () => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647
  assert.equal(idsIn(Array.from({ length: 30 }, () => addressesForFollowers(kubos(40), random)).flat()).size, 40)
})

test('loopback is named only for a Kubo that has nothing else', () => {
  const local = '/ip4/127.0.0.1/tcp/4002/p2p/local'
  const addresses = addressesForFollowers([defaultKubo(1), [local], []], () => 0)
  assert.deepEqual(
    addresses.filter(address => /127\.0\.0\.1|::1/.test(address)),
    [local]
  )
})
