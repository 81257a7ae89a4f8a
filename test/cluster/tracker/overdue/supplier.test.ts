/** Which members are asked for overdue blocks, and when. Real Kubos are in test/e2e/overdue-blocks.test.ts. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type MemberKubos, Supplier } from '../../../../cluster/tracker/overdue/supplier.ts'
import { KuboError } from '../../../../src/kubo/kubo-error.ts'
import { ResponseTooLong } from '../../../../src/runtime/http-call.ts'
import { Tasks } from '../../../../src/runtime/lifetime.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import type { Cid, PeerId } from '../../../../src/types.ts'
import { blockOf, Dags } from '../../../support/dags.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { streamOf } from '../../../support/stream.ts'

const [near, far] = ['near', 'far'] as PeerId[] as [PeerId, PeerId]
const emptyFile = blockOf(new Uint8Array()).cid

/** One fetch is stalled, and both members have all of `dags`. */
function world({ hasFetch = true } = {}) {
  const [clock, dags] = [new ManualClock(), new Dags()]
  const kubo = {
    wants: new Set<Cid>(),
    stored: new Set<Cid>(),
    leaked: new Set<Cid>(),
    supplied: [] as Cid[],
    readings: 0,
    error: null as Error | null
  }
  const calls = { begun: [] as string[], running: 0, frozen: '' }
  const denied = new Set<Cid>()
  const blocksOf = (cids: readonly Cid[]) => cids.flatMap(cid => dags.below(cid).take(1).toArray())
  async function call(peer: PeerId, name: string, signal: AbortSignal | undefined): Promise<void> {
    calls.begun.push(`${peer} ${name}`)
    calls.running++
    await clock.sleep(calls.frozen === `${peer} ${name}` ? 1e9 : peer === near ? 10 : 15, { signal }).finally(() => calls.running--)
  }
  const members: MemberKubos = {
    others: () => [near, far],
    async *sizesAt(peer, cids, { signal }) {
      await call(peer, 'sizes', signal)
      yield* blocksOf(cids).map(({ cid, bytes }) => ({ cid, size: bytes.length }))
    },
    async *readAt(peer, cids, { signal }) {
      await call(peer, 'read', signal)
      yield* blocksOf(cids)
    }
  }
  const fetch = { root: dags.leaf(), nodes: 1, idleMs: 1_000, signal: new AbortController().signal, abort: assert.ifError }
  const supplier = new Supplier({
    bitswap: {
      async wantlist() {
        if (kubo.error) throw kubo.error
        kubo.readings++
        return [...kubo.leaked, ...kubo.wants]
      },
      async supply({ cid }) {
        kubo.supplied.push(cid)
        kubo.wants.delete(cid)
        for (const next of dags.below(cid).drop(1).take(1)) kubo.wants.add(next.cid)
      }
    },
    batches: {
      async *read(cids) {
        yield* blocksOf(cids.filter(cid => kubo.stored.has(cid)))
      }
    },
    localBlocks: { walk: () => streamOf([]) },
    members: () => members,
    isDenied: cid => denied.has(cid),
    fetches: () => (hasFetch ? [fetch] : []),
    tasks: new Tasks((_, error) => assert.ifError(error)),
    clock,
    log: openLog({ level: 'silent', name: 'test' })
  })
  if (hasFetch) clock.every(250, () => supplier.check())
  const want = (cid = dags.leaf()) => {
    kubo.wants.add(cid)
    return cid
  }
  const leak = (count: number) => {
    for (const cid of Array.from({ length: count }, () => dags.leaf())) for (const cids of [kubo.leaked, kubo.stored]) cids.add(cid)
  }
  return { clock, dags, kubo, calls, denied, supplier, want, leak }
}

test('an empty block is supplied at the first check, and another one when it is overdue, by one member', async () => {
  const { clock, kubo, calls, want } = world()
  const cids = [want(emptyFile), want()]
  await clock.advance(300)
  assert.deepEqual([kubo.supplied, calls.begun], [[emptyFile], []])
  await clock.advance(1_500)
  assert.deepEqual([kubo.supplied, calls.begun], [cids, ['near sizes', 'far sizes', 'near read']])
})

for (const step of ['sizes', 'read'])
  test(`a member that freezes at "${step}" holds up no block, and its call ends with the last fetch`, async () => {
    const { clock, kubo, calls, supplier, want } = world()
    calls.frozen = `near ${step}`
    for (let round = 0; round < 2; round++) {
      const cid = want()
      await clock.advance(4_000)
      assert.equal(kubo.supplied.at(-1), cid)
    }
    assert.equal(calls.running, 1)
    supplier.reset()
    await clock.advance(1)
    assert.equal(calls.running, 0)
  })

test('the blocks below an overdue one do not each wait for Bitswap', async () => {
  const { clock, dags, kubo, want } = world()
  want(dags.chain(20))
  await clock.advance(3_000)
  assert.equal(kubo.supplied.length, 21)
})

test('the next pin does not wait for a Bitswap that is stuck, until that brings a block again', async () => {
  const { clock, kubo, supplier, want } = world()
  const first = want()
  await clock.advance(5_000)
  supplier.reset()
  const next = want()
  await clock.advance(100)
  assert.deepEqual(kubo.supplied, [first, next])

  const byBitswap = want(blockOf(Buffer.from('from outside')).cid)
  await clock.advance(100)
  kubo.wants.delete(byBitswap)
  want()
  await clock.advance(900)
  assert.deepEqual(kubo.supplied, [first, next])
})

test('blocks that queue on a slow link are left to Bitswap, but not one that they overtake', async () => {
  const { clock, kubo, want } = world()
  const overtaken = want()
  await clock.advance(300)
  for (const cid of Array.from({ length: 20 }, () => want())) {
    await clock.advance(500)
    kubo.wants.delete(cid)
  }
  assert.deepEqual(kubo.supplied, [overtaken])
})

test('a block that is nowhere is asked for less and less often, and comes once a member has it', async () => {
  const { clock, dags, kubo, calls, want } = world()
  const block = blockOf(Buffer.from('late'))
  want(block.cid)
  await clock.advance(60_000)
  assert.equal(calls.begun.filter(call => call === 'near sizes').length, 3)
  dags.add(block)
  await clock.advance(10_000)
  assert.deepEqual(kubo.supplied, [block.cid])
})

test('a denied block is not supplied, and no member sends one that Kubo has', async () => {
  const { clock, kubo, calls, denied, want } = world()
  denied.add(want()).add(want(emptyFile))
  kubo.stored.add(want())
  await clock.advance(5_000)
  assert.deepEqual([kubo.supplied, calls.begun], [[...kubo.stored], ['near sizes', 'far sizes']])
})

for (const [kind, error] of Object.entries({
  'whose login does not allow the wantlist': new KuboError(403, 'Kubo RPC Access Denied'),
  'whose wantlist is too long to be read': new ResponseTooLong(16 << 20)
}))
  test(`a Kubo ${kind} still gets the empty file`, async () => {
    const { clock, kubo } = world()
    kubo.error = error
    await clock.advance(300)
    assert.deepEqual(kubo.supplied, [emptyFile])
  })

test('wants that Kubo has leaked are supplied once and then one in ten seconds, also after the last pin has ended', async () => {
  const { clock, kubo, supplier, leak } = world()
  leak(100)
  await clock.advance(5_000)
  assert.equal(kubo.supplied.splice(0).length, 100)
  supplier.reset()
  await clock.advance(100_000)
  assert.equal(kubo.supplied.length, 10)
})

test('a leaked want gets its block again after a garbage collection', async () => {
  const { clock, kubo, calls, leak } = world()
  leak(1)
  await clock.advance(5_000)
  kubo.stored.clear()
  await clock.advance(10_000)
  assert.deepEqual([kubo.supplied.length, calls.begun.at(-1)], [2, 'near read'])
})

test('more leaked wants than are followed do not delay the empty file, and make readings rare', async () => {
  const { clock, kubo, want, leak } = world()
  leak(20_001)
  want(emptyFile)
  await clock.advance(300)
  assert.deepEqual(kubo.supplied, [emptyFile])

  await clock.advanceUntil('many have been supplied', () => kubo.supplied.length > 5_000)
  await clock.advance(5_000)
  kubo.readings = 0
  await clock.advance(5_000)
  assert.ok(kubo.readings < 10, `${kubo.readings} readings`)
})

test('a read that lasts is served while no pin runs, also when pins end meanwhile, and a short one costs no call', async () => {
  const { clock, kubo, supplier, want } = world({ hasFetch: false })
  const short = supplier.serveRead()
  await clock.advance(600)
  short[Symbol.dispose]()
  await clock.advance(5_000)
  assert.equal(kubo.readings, 0)

  const [long, cid] = [supplier.serveRead(), want()]
  clock.every(100, () => supplier.reset())
  await clock.advance(3_000)
  assert.deepEqual(kubo.supplied, [cid])

  long[Symbol.dispose]()
  const { readings } = kubo
  await clock.advance(5_000)
  assert.equal(kubo.readings, readings)
})

test('while Bitswap brings the blocks of other pins, each block of a read waits for it, but at most three seconds', async () => {
  const { clock, dags, kubo, supplier, want } = world({ hasFetch: false })
  using _read = supplier.serveRead()
  want(dags.chain(20))
  for (let count = 0; count < 3 * 21 + 1; count++) {
    const byBitswap = want(blockOf(Buffer.from(`from outside ${count}`)).cid)
    await clock.advance(1_000)
    kubo.wants.delete(byBitswap)
    if (count === 10) assert.ok(kubo.supplied.length <= 11, `${kubo.supplied.length} blocks`)
  }
  assert.equal(kubo.supplied.length, 21)
})
