/** Sizes on a holder, and how other peers ask for them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { measureCopies } from '../../../cluster/copies/endpoints.ts'
import { sizesAtHolders } from '../../../cluster/copies/holder-sizes.ts'
import { type Measurement, Sizes } from '../../../cluster/copies/sizes.ts'
import type { KuboPin } from '../../../cluster/kubo/kubo-pin.ts'
import { ClusterError } from '../../../src/errors.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { inline, testCid } from '../../support/cids.ts'
import { MemoryDisk } from '../../support/memory-store.ts'
import { examplePin } from '../../support/pins.ts'
import { until } from '../../support/until.ts'

const pinOf = (name: string) => ({ cid: testCid(name), mode: 'recursive' }) as const
const [cbor, understated, large, absent] = [pinOf('cbor'), pinOf('understated'), pinOf('large'), pinOf('absent')]
const gib = 2 ** 30

function holder() {
  const stated = new Map([understated, large, absent].map(({ cid }) => [cid, cid === large.cid ? gib : 1]))
  const stored = new Map([cbor, understated, large].map(({ cid }, at) => [cid, cid === large.cid ? gib - 1 : 100 * (at + 1)]))
  const read: Cid[] = []
  const failure = () => Promise.reject(new ClusterError({ code: 'kubo_error', status: 500, kuboCode: 0 }, 'not found'))
  const parts = {
    kubo: {
      sizeOf: async (cid: Cid) => stated.get(cid) ?? failure(),
      measure: async ({ cid }: KuboPin) => {
        read.push(cid)
        return stored.get(cid) ?? failure()
      },
      complete: () => assert.fail()
    },
    store: new MemoryDisk().open({ isOver: false }),
    isRecorded: async (cid: Cid) => stored.has(cid),
    tasks: new Tasks((_, error) => assert.fail(String(error)))
  }
  return { kubo: parts.kubo, stored, read, started: () => new Sizes(parts) }
}

test('a page gets measured sizes, but has no large pin read, which shows its stated size until it is measured', async () => {
  const { started, read } = holder()
  const sizes = started()
  assert.deepEqual(await sizes.of([cbor, understated, large]), [100, 200, gib])
  assert.deepEqual(await sizes.of([large]), [gib])
  assert.ok(!read.includes(large.cid))
  await sizes.measured([large])
  await until('the size is kept', async () => (await sizes.of([large]))[0] === gib - 1)
})

test('content is read once, also over a restart, and only if Kubo has its pin; the size goes when the pin has gone', async () => {
  const { started, read, stored } = holder()
  for (const sizes of [started(), started()]) assert.deepEqual(await sizes.measured([large, absent, cbor]), [gib - 1, null, 100])
  assert.deepEqual(read, [large.cid, cbor.cid])
  stored.delete(cbor.cid)
  await started().worker.work(new AbortController().signal)
  assert.deepEqual(await started().measured([large, cbor]), [gib - 1, null])
})

test('new content is measured if it is here, and else has the size that its root states', async () => {
  const sizes = holder().started()
  assert.deepEqual(await Promise.all([understated, absent, pinOf('unknown')].map(pin => sizes.estimate(pin))), [200, 1, null])
})

test('a direct pin has neither the measured nor the stated size of the content below its root', async () => {
  const { started, stored } = holder()
  const sizes = started()
  assert.equal(await sizes.estimate(understated), 200)
  stored.set(understated.cid, 7)
  assert.deepEqual(await Promise.all([understated, absent].map(({ cid }) => sizes.estimate({ cid, mode: 'direct' }))), [7, null])
})

test('a pin that takes long to read is read again without a time limit', async t => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const { started, kubo } = holder()
  const calls: PromiseWithResolvers<number>[] = []
  t.mock.method(kubo, 'measure', (_: KuboPin, { signal }: { signal: AbortSignal }) => {
    const call = Promise.withResolvers<number>()
    signal.addEventListener('abort', () => call.reject(signal.reason))
    calls.push(call)
    return call.promise
  })
  const pass = async (ms: number) => {
    await setImmediate()
    t.mock.timers.tick(ms)
    await setImmediate()
  }
  const sizes = started()
  const first = sizes.measured([large])
  await pass(1_000)
  assert.deepEqual(await first, ['measuring'])
  for (const ms of [1_000, 3_600_000]) await pass(ms)
  assert.equal(calls.length, 2)
  calls[1]?.resolve(5)
  await pass(0)
  assert.deepEqual(await sizes.measured([large]), [5])
})

test('the next holder is asked only if one has no copy or does not answer', async () => {
  const peers = ['a', 'b', 'c', 'other'] as PeerId[]
  const pin = { ...examplePin, allocations: peers.slice(0, 3) }
  const ask = async (...answers: (Measurement | Error)[]) => {
    const asked: PeerId[] = []
    const call = async (peer: PeerId) => {
      const answer = answers[asked.push(peer) - 1] ?? null
      return answer instanceof Error ? Promise.reject(answer) : measureCopies.response.encode([answer])
    }
    const parts = { rpc: { self: 'other' as PeerId, call }, members: () => peers.map(id => ({ id, isAlive: true })) }
    return [...(await sizesAtHolders(parts, [pin])), new Set(asked).size]
  }
  assert.deepEqual(await ask(5), [5, 1])
  assert.deepEqual(await ask('measuring'), [null, 1])
  assert.deepEqual(await ask(new Error('unknown call'), null, 0), [0, 3])
  assert.deepEqual(await ask(), [null, 3])
})

test('of many roots that no connected node has, two of each owner are looked up in the network', async () => {
  const waiting: string[] = []
  const sizeOf = (cid: Cid, { signal }: { signal?: AbortSignal | undefined } = {}) =>
    new Promise<number>((_, reject) => {
      waiting.push(cid)
      signal?.addEventListener('abort', () => reject(waiting.splice(waiting.indexOf(cid), 1)))
    })
  const kubo = { sizeOf, measure: () => Promise.reject(new Error('not here')), complete: () => assert.fail() }
  const store = new MemoryDisk().open({ isOver: false })
  const sizes = new Sizes({ kubo, store, isRecorded: async () => false, tasks: new Tasks(() => {}) })
  const end = new AbortController()
  const estimate = (owner: string, number: number) =>
    sizes.estimate({ cid: inline(`${owner}${number}`), mode: 'recursive' }, { owner, signal: end.signal })
  const ofA = Array.from({ length: 20 }, (_, number) => estimate('a/', number))
  const ofB = estimate('b/', 0)

  await Promise.all(ofA.slice(2))
  await new Promise(resolve => setTimeout(resolve, 100))

  assert.deepEqual(waiting, [inline('a/0'), inline('a/1'), inline('b/0')])
  end.abort()
  await Promise.all([...ofA, ofB])
})
