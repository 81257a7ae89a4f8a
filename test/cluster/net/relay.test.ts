/** Members that cannot reach each other are linked through one that reaches both. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Network } from '../../../cluster/net/network.ts'
import type { PeerId } from '../../../src/types.ts'
import { memberOf, openNetwork } from '../../support/network.ts'
import { until } from '../../support/until.ts'

const nothing = new Uint8Array()
/** An address at which nothing listens. */
const closed = '/ip4/127.0.0.1/tcp/1'

/** Makes all networks members of one cluster. `unreachable` names the pairs that cannot dial each other. */
function introduce(networks: readonly Network[], unreachable: readonly (readonly [Network, Network])[]): void {
  const isCut = (one: Network, other: Network) => unreachable.some(([a, b]) => (a === one && b === other) || (a === other && b === one))
  for (const one of networks) {
    const others = networks.filter(other => other !== one)
    one.setMembers(others.map(other => (isCut(one, other) ? { id: other.self, addresses: [closed] } : memberOf(other))))
  }
}

test('two members that cannot reach each other call each other through a third one, and large answers come whole', async () => {
  await using server = await openNetwork()
  await using ann = await openNetwork()
  await using bob = await openNetwork()
  introduce([server, ann, bob], [[ann, bob]])
  await until('both homes are linked', () => ann.isConnected(bob.self) && bob.isConnected(ann.self))
  assert.deepEqual(ann.relayed, [[bob.self, server.self]])
  assert.deepEqual(server.relayed, [])
  const large = Buffer.alloc(12 << 20, 'content')
  assert.ok(large.equals(await ann.call(bob.self, 'echo', large)))
  // The receiver knows who calls from the other end, not from the relay.
  assert.equal(Buffer.from(await ann.call(bob.self, 'open', nothing)).toString(), ann.self)
})

test('if the relay stops, another one passes the link on', async () => {
  await using ann = await openNetwork()
  await using bob = await openNetwork()
  const servers = await Promise.all([openNetwork(), openNetwork()])
  introduce([...servers, ann, bob], [[ann, bob]])
  await until('both homes are linked', () => ann.isConnected(bob.self) && bob.isConnected(ann.self))
  const first = servers.find(({ self }) => self === relayOf(ann, bob.self)) as Network // one of the two
  const second = servers.find(server => server !== first) as Network
  await first[Symbol.asyncDispose]()
  await until('the other one has taken over', () => relayOf(ann, bob.self) === second.self && relayOf(bob, ann.self) === second.self)
  await ann.call(bob.self, 'echo', nothing)
  await second[Symbol.asyncDispose]()
  await until('nobody is left', () => !ann.isConnected(bob.self) && !bob.isConnected(ann.self))
  await assert.rejects(ann.call(bob.self, 'echo', nothing), /nothing listens there/)
})

test('a link moves to a direct connection without a break, and calls under way are answered', async () => {
  await using server = await openNetwork()
  await using ann = await openNetwork()
  await using bob = await openNetwork()
  introduce([server, ann, bob], [[ann, bob]])
  await until('both homes are linked', () => ann.isConnected(bob.self) && bob.isConnected(ann.self))
  const asked = Promise.withResolvers<void>()
  const answer = Promise.withResolvers<Uint8Array>()
  bob.handle('slow', () => {
    asked.resolve()
    return answer.promise
  })
  const changes: boolean[] = []
  using _listening = ann.onConnection((_peer, isUp) => changes.push(isUp))
  const call = ann.call(bob.self, 'slow', nothing)
  await asked.promise
  introduce([server, ann, bob], [])
  await until('both links are direct', () => ann.relayed.length === 0 && bob.relayed.length === 0)
  answer.resolve(Buffer.from('late'))
  assert.equal(Buffer.from(await call).toString(), 'late')
  assert.deepEqual(changes, [])
  await until('the server passes nothing on any more', () => server.relayedCount === 0)
  await ann.call(bob.self, 'echo', nothing)
  await bob.call(ann.self, 'echo', nothing)
})

test('members in a chain are linked through each other', async () => {
  await using a = await openNetwork()
  await using b = await openNetwork()
  await using c = await openNetwork()
  await using d = await openNetwork()
  introduce(
    [a, b, c, d],
    [
      [a, c],
      [a, d],
      [b, d]
    ]
  )
  await until('the two ends are linked', () => a.isConnected(d.self) && d.isConnected(a.self))
  await a.call(d.self, 'echo', Buffer.alloc(100_000))
})

test('a member that was removed passes nothing on, and nobody passes anything on for it', async () => {
  await using server = await openNetwork()
  await using ann = await openNetwork()
  await using bob = await openNetwork()
  introduce([server, ann, bob], [[ann, bob]])
  await until('both homes are linked', () => ann.isConnected(bob.self) && bob.isConnected(ann.self))
  ann.setMembers([{ id: bob.self, addresses: [closed] }])
  await until('the link is gone', () => !ann.isConnected(bob.self))
  introduce([server, ann, bob], [[ann, bob]])
  await until('both homes are linked again', () => ann.isConnected(bob.self) && bob.isConnected(ann.self))
  server.setMembers([memberOf(bob)])
  await until('the server has ended the link', () => !ann.isConnected(bob.self) && !bob.isConnected(ann.self))
})

function relayOf(network: Network, peer: PeerId): PeerId | undefined {
  return network.relayed.find(([id]) => id === peer)?.[1]
}
