/** Kubos that are down or hide their keys. The rest is in `test/e2e/private-swarm.test.ts`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { type KuboSwarm, SwarmGuard, type SwarmReport } from '../../../cluster/admission/swarm-guard.ts'
import type { SwarmKind } from '../../../cluster/kubo/swarm-kind.ts'
import type { PeerId } from '../../../src/types.ts'

const [self, peer, third] = ['self', 'peer', 'third'] as [PeerId, PeerId, PeerId]
const reported: SwarmReport = { name: 'peer', ipfsId: 'other' }
const refusal = /swarm\.key/

class World {
  /** `null` while the own Kubo is down. */
  kind: SwarmKind | null = 'private'
  other: KuboSwarm = { id: 'other', kind: 'private' }
  readonly connected = new Set<string>()
  readonly missed: PeerId[] = []
  readonly failedHandshakes: PeerId[] = []
  members = [self, peer]
  readonly reports = new Map([[peer, reported]])
  #row: Uint8Array | undefined

  /** A new run of the peer, on the same store. */
  async start(): Promise<SwarmGuard> {
    const guard = new SwarmGuard({
      rpc: { self, call: async () => encode(this.other), handle() {} },
      inspect: async () => ({ id: 'own', kind: this.kind ?? assert.fail('Kubo is down') }),
      connected: async () => this.connected,
      missed: () => this.missed,
      failedHandshakes: () => this.failedHandshakes,
      members: () => this.members,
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

test('a peer that starts without its private Kubo hands uploads only to a Kubo that was connected to it, and still has a key', async () => {
  const world = new World()
  world.reports.set(peer, { ...reported, kuboSwarm: 'private' })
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

/** The own Kubo is public. */
function beside(kuboSwarm: SwarmKind, { hasPublicThird = false } = {}) {
  const world = new World()
  world.kind = 'public'
  world.other = { id: 'other', kind: kuboSwarm }
  world.reports.set(peer, { ...reported, kuboSwarm })
  if (hasPublicThird) world.reports.set(third, { ...reported, ipfsId: 'third', kuboSwarm: 'public' })
  world.members = [self, ...world.reports.keys()]
  return world
}

test('a Kubo without a key is outside beside one with a key, even in a majority or while that is down, until it is removed', async () => {
  const world = beside('private', { hasPublicThird: true })
  await assert.rejects((await world.start()).requireInside({}), refusal)
  world.reports.delete(peer)
  await assert.rejects((await world.start()).requireInside({}), refusal)
  world.members = [self, third]
  assert.equal((await world.start()).isOutside, false)
})

test('a Kubo that hides its key stops restores until it is connected, and uploads once a handshake has failed', async () => {
  const world = beside('unknown')
  await (await world.start()).requireInside({})
  await assert.rejects((await world.start()).requireProvenInside({}), refusal)
  world.failedHandshakes.push(peer)
  await assert.rejects((await world.start()).requireInside({}), refusal)
  world.connected.add('other')
  await (await world.start()).requireProvenInside({})
  world.connected.clear()
  await (await world.start()).requireProvenInside({})
})

test('one failed handshake does not stop the uploads of a public majority', async () => {
  const world = beside('unknown', { hasPublicThird: true })
  world.failedHandshakes.push(peer)
  const guard = await world.start()
  assert.equal(guard.isOutside, false)
  await assert.rejects(guard.requireProvenInside({}), refusal)
})
