/** Bounds on the work for one pin, upload and unpin, as in `docs/measurements.md`. `tracker/queue/start-groups.test.ts` has those that depend on the rate of pins. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { decodeMessage } from '../../cluster/consensus/codec.ts'
import { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { Distances } from '../../cluster/net/distances.ts'
import { keyText } from '../../cluster/state/store/keys.ts'
import type { Store } from '../../cluster/state/store/store.ts'
import { PinBatches } from '../../cluster/tracker/pin-batches.ts'
import { KuboTracker } from '../../cluster/tracker/tracker.ts'
import { groupsOf } from '../../src/runtime/shared-step.ts'
import type { Cid } from '../../src/types.ts'
import { bytesOfTestCid, inline, testCid } from '../support/cids.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { MemoryRpc } from '../support/memory-rpc.ts'
import { MemoryDisk } from '../support/memory-store.ts'
import { startCluster, type TestCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

type Counts = Readonly<Record<string, number>>

const pins = 60
/** Their number depends on the time that the test takes. */
const periodic = /^message (heartbeat|health)/
/** For three peers together. */
const bounds: Counts = {
  entry: 1,
  'message append': 2,
  'message append_reply': 2,
  'message commit': 2,
  'Kubo pin/ls': 6,
  'Kubo pin/add': 3,
  'synced write': 3,
  'deferred write': 9,
  // For each batch, a peer writes one row and reads eight for the checksum, and writes two for the totals and the stamp of its index.
  // Under load, many pins share a batch.
  'row written': 45,
  'row read': 30
}

test('a pin for which no client waits needs only the messages of Raft, and one batch in each store', async t => {
  assertWithin(await costsOf(t, (cluster, cid) => cluster.pin(cid)), bounds)
})

test('a wait for the copies adds one call to each other holder, and one batch in each store', async t => {
  const costs = await costsOf(t, async (cluster, cid) => {
    await cluster.pin(cid)
    await Array.fromAsync(cluster.follow(cid, { isBlind: true }))
  })
  assertWithin(costs, { ...bounds, 'call pins/copies': 2, 'unsynced write': 3, 'row read': 33 })
})

test('an upload is looked up and pinned once in each Kubo', async t => {
  const costs = await costsOf(t, async (cluster, cid) => {
    await cluster.pin(cid, { isUploaded: true })
    await Array.fromAsync(cluster.follow(cid, { isBlind: true }))
  })
  // The record of the pin is written before Kubo is asked to make it.
  const ofWait = { 'call pins/copies': 2, 'unsynced write': 4, 'row read': 38 }
  assertWithin(costs, { ...bounds, ...ofWait, 'deferred write': 10, 'row written': 46 })
})

test('an unpin is looked up once in each Kubo, and needs no search for new versions', async t => {
  const unpin = async (cluster: TestCluster, cid: Cid) => {
    await cluster.unpin(cid)
    await until('Kubo has removed the pin', () => !cluster.kubos[0]?.pins.has(cid))
  }
  // Unpins in quick succession share a read barrier, which `tracker/desired.test.ts` shows without a real clock.
  const calls = { 'call consensus/read': 2, 'Kubo pin/ls': 3, 'Kubo pin/add': 0, 'Kubo pin/rm': 3 }
  const ofStores = { 'deferred write': 6, 'row written': 48, 'row read': 39 }
  assertWithin(await costsOf(t, unpin, { arePinned: true }), { ...bounds, ...calls, ...ofStores })
})

test('32 concurrent uploads share every step but the lookup in each Kubo', async t => {
  const upload = async (cluster: TestCluster, cid: Cid) => {
    cluster.uploads.expectRoot?.({ cid, bytes: bytesOfTestCid(cid) ?? assert.fail() })
    await cluster.pin(cid, { isUploaded: true, replicationMin: 2, replicationMax: 2 })
    await Array.fromAsync(cluster.follow(cid, { isBlind: true }))
  }
  // Otherwise that would depend on the load of this machine.
  t.mock.getter(PinBatches.prototype, 'arePinsQuick', () => true)
  const costs = await costsOf(t, upload, { clients: 32, copies: 2 })
  const sumOf = (kind: RegExp) => Object.entries(costs).reduce((sum, [name, cost]) => sum + (kind.test(name) ? cost : 0), 0)
  const steps = JSON.stringify(costs)
  // Each batch that Kubo has pinned is agreed while it pins the next.
  assert.equal(costs.entry, 1 / 16)
  // With the `add` itself, an upload has fewer than four calls to Kubo.
  assert.ok(sumOf(/^Kubo (pin|block|dag)/) >= 2 && sumOf(/^Kubo (pin|block|dag)/) < 3, steps)
  assert.ok(sumOf(/^call pins/) < 0.5, steps)
})

/** Background work adds a fraction of a step to each pin, so only a whole further step fails. */
function assertWithin(costs: Counts, limits: Counts): void {
  // The leader answers a heartbeat reply with an empty append if entries are in flight.
  const probes = costs['message heartbeat_reply'] ?? 0
  const limitOf = (name: string) => (limits[name] ?? 0) + (name.startsWith('message append') ? probes : 0)
  const above = Object.entries(costs).filter(([name, cost]) => cost >= limitOf(name) + 0.9 && !periodic.test(name))
  assert.deepEqual(above, [])
  for (const name of ['message append', 'Kubo pin/ls', 'synced write']) assert.ok(name in costs, `${name} is counted`)
}

/**
 * Changes the CIDs in rounds, one for each client.
 * @param options.arePinned the CIDs are pinned before, and `change` removes them
 * @returns the mean number of steps of each kind
 */
async function costsOf(
  t: TestContext,
  change: (cluster: TestCluster, cid: Cid) => Promise<unknown>,
  { arePinned = false, clients = 1, copies = 3 } = {}
): Promise<Counts> {
  const steps: string[] = []
  const { open } = MemoryDisk.prototype
  t.mock.method(MemoryDisk.prototype, 'open', function (this: MemoryDisk, ...args: Parameters<MemoryDisk['open']>) {
    return recording(open.apply(this, args), steps)
  })
  // Periodic checks read the rows of the pins that are under way, so they would add more reads the slower the machine is.
  t.mock.method(KuboTracker.prototype, 'operations', () => [])
  // On a busy machine, peers in memory are slow to answer a ping too.
  t.mock.method(Distances.prototype, 'isNear', () => true)
  await using cluster = await startCluster({ peers: 3 })
  // Inline content is not offered.
  const cidOf = clients === 1 ? inline : testCid
  const cids = Array.from({ length: Math.max(pins, 10 * clients) }, (_, number) => cidOf(`pin ${number}`))
  const kubosHave = (count: number) =>
    until(`${count} pins have their copies`, () => cluster.kubos.reduce((sum, { pins }) => sum + pins.size, 0) === count * copies)
  if (arePinned) {
    for (const cid of cids) await cluster.pin(cid)
    await kubosHave(pins)
  }
  steps.length = 0
  const messages = t.mock.method(MemoryRpc.prototype, 'send').mock
  const entries = t.mock.method(RaftConsensus.prototype, 'propose').mock
  const calls = t.mock.method(MemoryRpc.prototype, 'call').mock
  const kuboCalls = t.mock.method(FakeKubo.prototype as unknown as { answer(path: string): void }, 'answer').mock // it is protected

  for (const some of groupsOf(cids, clients)) await Promise.all(some.map(cid => change(cluster, cid)))
  await kubosHave(arePinned ? 0 : cids.length)

  for (const [to, channel, payload] of messages.calls.map(call => call.arguments))
    steps.push(`message ${channel === 'raft' ? decodeMessage(payload, { from: to, to }).type : channel}`)
  steps.push(...entries.calls.map(() => 'entry'))
  for (const call of calls.calls) steps.push(`call ${call.arguments[1]}`)
  for (const call of kuboCalls.calls) steps.push(`Kubo ${call.arguments[0].replace(/^\/api\/v0\/|\?.*/g, '')}`)
  const kinds = Map.groupBy(steps, name => name)
  return Object.fromEntries(kinds.entries().map(([name, { length }]) => [name, length / cids.length]))
}

/** A real store puts a deferred write into the batch of the next other write. */
function recording(store: Store, steps: string[]): Store {
  return {
    ...store,
    get(key) {
      steps.push('row read')
      return store.get(key)
    },
    getMany(keys) {
      steps.push(...keys.map(() => 'row read'))
      return store.getMany(keys)
    },
    rows(range, options) {
      if (keyText(range.gte).startsWith('j/v/')) steps.push('range of version links')
      return store.rows(range, options)
    },
    write(ops, options) {
      steps.push(`${options.sync ? 'synced' : options.canWait ? 'deferred' : 'unsynced'} write`, ...ops.map(() => 'row written'))
      return store.write(ops, options)
    }
  }
}
