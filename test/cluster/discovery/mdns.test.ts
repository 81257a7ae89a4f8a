import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AnnouncementCache } from '../../../cluster/discovery/mdns.ts'
import type { PeerId } from '../../../src/types.ts'

const announced = (peer: string) => ({ peer: peer as PeerId, port: 9096, clusterId: null, seconds: 120 })

test('a host that claims to be many peers does not crowd out those of other hosts, and is heard again when they have expired', () => {
  const cache = new AnnouncementCache()
  for (let number = 0; number < 1_000; number++) cache.add(announced(`invented-${number}`), { from: '10.0.0.66', nowMs: number })
  cache.add(announced('real'), { from: '10.0.0.2', nowMs: 1_000 })
  const heard = cache.at(1_000)
  assert.deepEqual(heard.at(-1)?.addresses, ['/ip4/10.0.0.2/tcp/9096/p2p/real'])
  assert.equal(heard.length, 17)
  cache.add(announced('later'), { from: '10.0.0.66', nowMs: 200_000 })
  assert.deepEqual(
    cache.at(200_000).map(({ peer }) => peer),
    ['later']
  )
})

test('a host that claims to be a certain peer at many ports does not crowd out its real address', () => {
  const cache = new AnnouncementCache()
  for (let port = 1; port <= 10; port++) cache.add({ ...announced('real'), port }, { from: '10.0.0.66', nowMs: 0 })
  cache.add(announced('real'), { from: '10.0.0.2', nowMs: 0 })
  assert.ok(cache.at(0)[0]?.addresses.some(address => address.startsWith('/ip4/10.0.0.2/')))
})
