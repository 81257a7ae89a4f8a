import assert from 'node:assert/strict'
import { test } from 'node:test'
import { announcementsIn, isQuery, service, toRecords } from '../../../cluster/discovery/announcement.ts'
import { localNetworks } from '../../../cluster/discovery/mdns.ts'
import type { Multiaddr } from '../../../src/types.ts'
import fc from '../../support/fast-check.ts'
import { peerId } from '../../support/newcomer.ts'

const told = { peer: peerId(1), port: 9096, clusterId: 'ab'.repeat(16), seconds: 30 }
type Answers = NonNullable<Parameters<typeof announcementsIn>[0]['answers']>

test('what a peer says is what others read', () => {
  for (const announcement of [told, { ...told, clusterId: null }, { ...told, seconds: 0 }])
    assert.deepEqual(announcementsIn({ answers: [...toRecords(announcement, '10.0.0.1')] }), [announcement])
  assert.ok(isQuery({ questions: [{ name: service, type: 'PTR' }] }))
  assert.ok(!isQuery({ questions: [{ name: '_ipfs-cluster-discovery._udp.local', type: 'PTR' }] }))
})

test('what other programs say on the network is passed over', async () => {
  const records = toRecords(told, '10.0.0.1')
  const others = records.map(record => ({ ...record, name: record.name.replace(service, '_p2p._udp.local') }))
  assert.deepEqual(announcementsIn({ answers: others }), [])
  const text = fc.oneof(fc.string(), fc.constantFrom(...records.map(({ name }) => name)))
  const data = fc.oneof(fc.string(), fc.array(fc.string()), fc.record({ port: fc.nat(65_535), target: fc.string() }))
  const record = fc.record({ name: text, type: fc.constantFrom('SRV', 'TXT', 'PTR'), ttl: fc.nat(), data })
  await fc.assert(
    fc.property(fc.array(record, { maxLength: 200 }), answers => {
      // As anybody could send them, whatever the types say.
      const readable = answers.filter(({ type, data }) => type !== 'SRV' || (typeof data === 'object' && 'port' in data))
      for (const { peer, port } of announcementsIn({ answers: readable as unknown as Answers })) {
        assert.equal(peer, told.peer)
        assert.ok(port > 0)
      }
    })
  )
})

test('only private networks on which the peer listens are used, and none if it listens on or announces loopback alone', () => {
  const entry = (address: string, internal = false) => ({
    address,
    netmask: '255.255.255.0',
    family: 'IPv4' as const,
    mac: '',
    internal,
    cidr: null
  })
  const interfaces = {
    lo: [entry('127.0.0.1', true)],
    eth0: [entry('192.168.1.5')],
    docker0: [entry('172.17.0.1')],
    eth1: [entry('203.0.113.9')]
  }
  const at = (...hosts: string[]) => hosts.map(host => `/ip4/${host}/tcp/9096` as Multiaddr)
  const used = (listened: readonly Multiaddr[], announce: readonly Multiaddr[] = []) =>
    localNetworks(listened, announce, interfaces).map(({ address }) => address)
  const everywhere = at('127.0.0.1', '192.168.1.5', '172.17.0.1', '203.0.113.9')
  assert.deepEqual(used(everywhere), ['192.168.1.5', '172.17.0.1'])
  assert.deepEqual(used(at('127.0.0.1')), [])
  assert.deepEqual(used(everywhere, at('127.0.0.1')), [])
  assert.deepEqual(used(everywhere, ['/dns4/peer-1/tcp/9096' as Multiaddr]), ['192.168.1.5', '172.17.0.1'])
  const [local] = localNetworks(everywhere, [], interfaces)
  assert.deepEqual(
    ['192.168.1.77', '192.168.2.77'].map(other => local?.has(other)),
    [true, false]
  )
})
