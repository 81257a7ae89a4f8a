/** Peers of 0.4.0, and a Kubo that is down. The rest is in `test/e2e/private-swarm.test.ts`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { type KuboSwarm, SwarmGuard, type SwarmReport } from '../../../cluster/content/swarm-guard.ts'
import type { SwarmKind } from '../../../cluster/kubo/swarm-kind.ts'
import type { PeerId } from '../../../src/types.ts'

const [self, peer, third] = ['self', 'peer', 'third'] as [PeerId, PeerId, PeerId]
const older: SwarmReport = { name: 'peer', ipfsId: 'other', ipfsAddresses: [] }
const refusal = /swarm\.key/

class World {
  /** `null` while the own Kubo is down. */
  kind: SwarmKind | null = 'private'
  other: KuboSwarm = { id: 'other', kind: 'private' }
  readonly connected = new Set<string>()
  readonly missed: PeerId[] = []
  readonly reports = new Map([[peer, older]])
  #row: Uint8Array | undefined

  /** A new run of the peer, on the same store. */
  async start(): Promise<SwarmGuard> {
    const guard = new SwarmGuard({
      rpc: { self, call: async () => encode(this.other), handle() {} },
      inspect: async () => ({ id: 'own', kind: this.kind ?? assert.fail('Kubo is down') }),
      connected: async () => this.connected,
      missed: () => this.missed,
      hasAddressFilters: () => false,
      reports: () => this.reports,
      store: { get: async () => this.#row, write: async ([op]) => void (this.#row = op?.type === 'put' ? op.value : undefined) },
      onChange() {}
    })
    await guard.worker.setUp?.()
    await guard.worker.work(new AbortController().signal)
    return guard
  }
}

test('a peer of 0.4.0 reads from a Kubo that may be private only while their Kubos are connected', async () => {
  const world = new World()
  const guard = await world.start()
  for (world.kind of ['private', 'unknown'] as const) await assert.rejects(guard.requireReader(peer, {}), refusal)
  world.kind = 'public'
  await guard.requireReader(peer, {})
  world.kind = 'private'
  world.connected.add('other')
  await guard.requireReader(peer, {})
})

test('an unconnected Kubo of a peer of 0.4.0 is a source if it listens on UDP, or has filters while no key is known', async () => {
  const world = new World()
  world.kind = 'public'
  const guard = await world.start()
  const readFrom = (report: Partial<SwarmReport>) => {
    world.reports.set(peer, { ...older, ...report })
    return guard.requireSource(peer, {})
  }
  const filtered = { kuboSetup: { version: null, addressFilters: { count: 1, named: [] } } }
  await assert.rejects(readFrom({ ipfsAddresses: ['/ip4/127.0.0.1/tcp/4001'] }), refusal)
  await readFrom({ ipfsAddresses: ['/ip4/127.0.0.1/udp/4001/quic-v1'] })
  await readFrom(filtered)
  world.reports.set(third, { ...older, kuboSwarm: 'private' })
  await assert.rejects(readFrom(filtered), refusal)
})

test('a peer that starts without its private Kubo hands uploads only to a Kubo that was connected to it, and still has a key', async () => {
  const world = new World()
  world.reports.set(peer, { ...older, kuboSwarm: 'private' })
  world.connected.add('other')
  await world.start()
  world.connected.clear()
  await world.start()
  world.kind = null
  const guard = await world.start()

  await guard.requireSubstitute(peer, {})
  world.other = { id: 'other', kind: 'public' }
  await assert.rejects(guard.requireSubstitute(peer, {}), refusal)
  world.other = { id: 'replaced', kind: 'private' }
  await assert.rejects(guard.requireSubstitute(peer, {}), refusal)

  world.other = { id: 'other', kind: 'private' }
  world.kind = 'private'
  world.missed.push(peer)
  await assert.rejects((await world.start()).requireSubstitute(peer, {}), refusal)
})

test('of Kubos with and without a key the fewer step aside, and in a tie those without', async () => {
  const isInMinority = async (own: SwarmKind, ...others: SwarmKind[]) => {
    const world = new World()
    world.kind = own
    for (const [at, kuboSwarm] of others.entries()) world.reports.set(`${at}` as PeerId, { ...older, kuboSwarm })
    return (await world.start()).isInMinority
  }
  assert.deepEqual([await isInMinority('public', 'private'), await isInMinority('private', 'public')], [true, false])
  assert.deepEqual([await isInMinority('public', 'public', 'private'), await isInMinority('private', 'public', 'public')], [false, true])
  assert.deepEqual([await isInMinority('public', 'unknown'), await isInMinority('unknown', 'private')], [false, false])
})
