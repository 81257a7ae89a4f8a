/** When sets begin, and what a root that fails or stalls means for the others of its set. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { type Membership, PinSets } from '../../../cluster/pins/sets.ts'
import { SharedEntries } from '../../../cluster/pins/shared-entries.ts'
import type { PinOperation } from '../../../cluster/state/operations.ts'
import { messageOf } from '../../../src/errors.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import fc from '../../support/fast-check.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { examplePin } from '../../support/pins.ts'
import { startCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

describe('the start of a set', () => {
  function world({ areNear = true } = {}) {
    const clock = new ManualClock()
    const sets = new PinSets({ clock, areMembersNear: () => areNear })
    const begun = new Map<number, Membership>()
    const join = async (number: number, kind: 'uploads' | 'unpins' = 'uploads') => {
      void sets.join(kind, testCid(number), { isBrief: number < 10 }).then(membership => begun.set(number, membership))
      await turn()
    }
    const leave = (number: number) => begun.get(number)?.[Symbol.dispose]()
    return { clock, sets, begun, join, leave }
  }

  test('a lone root waits for nothing, and those that come meanwhile begin together when it has ended', async () => {
    const { begun, join, leave } = world()
    for (const number of [1, 2, 3]) await join(number)
    await join(4, 'unpins')
    assert.deepEqual([...begun.keys()], [1, 4])
    leave(1)
    await turn()
    assert.deepEqual([begun.get(2)?.first, begun.get(3)?.first], [testCid(2), testCid(2)])
  })

  test('the wait of a small upload keeps its set in flight, and that of a large one does not', async () => {
    for (const [number, isKept] of [[1, true] as const, [10, false] as const]) {
      const { sets, begun, join, leave } = world()
      await join(number)
      await join(2)
      leave(number)
      using _waiting = sets.extendUpload(testCid(number))
      await turn()
      assert.equal(begun.has(2), !isKept)
    }
  })

  test('a root that stalls holds up one set for 200 ms, and no later one', async () => {
    const { clock, begun, join, leave } = world()
    await join(1)
    await join(2)
    await clock.advance(200)
    assert.ok(begun.has(2))
    leave(2)
    await join(3)
    assert.ok(begun.has(3))
    assert.deepEqual(clock.pendingMs, [])
  })

  test('a set of 32 roots waits for no other', async () => {
    const { begun, join } = world()
    for (let number = 0; number < 32; number++) await join(number)
    assert.equal(begun.size, 1)
    await join(32)
    assert.equal(begun.size, 33)
  })

  test('between distant members no set waits', async () => {
    const { begun, join } = world({ areNear: false })
    for (const number of [1, 2]) await join(number)
    assert.equal(begun.size, 2)
  })
})

describe('a shared entry', () => {
  function world({ rowsMax = 124 } = {}) {
    const proposed: { operation: PinOperation; signal: AbortSignal | undefined; end: () => void }[] = []
    const entries = new SharedEntries({
      rowsMax,
      agree: (operation, { signal }) =>
        new Promise(resolve => {
          const outcomes = operation.type === 'several' ? operation.operations.map(({ basedOn }) => (basedOn ? 'conflict' : 'done')) : null
          const end = () => resolve({ index: 7, result: outcomes ? { status: 'several', outcomes } : { status: 'done' } })
          proposed.push({ operation, signal, end })
        })
    })
    const pin = (number: number, { basedOn = 0, signal = undefined as AbortSignal | undefined, prefix = '' } = {}) => {
      const operation = { type: 'pin', pin: { ...examplePin, cid: testCid(number) }, basedOn } as const
      const quota = prefix ? { prefix, lastPin: 0 } : undefined
      return entries.agree({ changes: [{ operation, before: undefined }], isRemoval: false, quota }, { signal })
    }
    const sizes = () => proposed.map(({ operation }) => (operation.type === 'several' ? operation.operations.length : 1))
    return { proposed, pin, sizes }
  }

  test('each call gets the outcome of its own change', async () => {
    const { proposed, pin } = world()
    const outcomes = Promise.all([pin(1), pin(2, { basedOn: 3 }), pin(3)])
    await turn()
    proposed[0]?.end()
    assert.deepEqual(
      (await outcomes).map(({ areDone }) => areDone),
      [[true], [false], [true]]
    )
  })

  test('calls share it also if separate events of one turn have brought them', async () => {
    const { pin, sizes } = world()
    for (const number of [1, 2]) setImmediate(() => void pin(number))
    await turn()
    await turn()
    assert.deepEqual(sizes(), [2])
  })

  test('it has no pin twice, no quota, and no more rows than etcd takes', async () => {
    const { pin, sizes } = world({ rowsMax: 3 })
    void [pin(1), pin(2, { prefix: 'a/' }), pin(3), pin(1), pin(4), pin(5), pin(6)]
    await turn()
    assert.deepEqual(sizes(), [1, 2, 3, 1])
  })

  test('a pin whose caller aborts is not left without its outcome while the entry may still be agreed', async () => {
    const { proposed, pin } = world()
    const [one, other] = [new AbortController(), new AbortController()]
    let isAnswered = false
    const answered = () => (isAnswered = true)
    void pin(1, one).then(answered, answered)
    void pin(2, other)
    await turn()
    one.abort()
    await turn()
    assert.deepEqual([isAnswered, proposed[0]?.signal?.aborted], [false, false])
    other.abort()
    assert.equal(proposed[0]?.signal?.aborted, true)
  })
})

const fates = ['sound', 'sound', 'sound', 'invalid', 'refused by a holder', 'stalls', 'manual at a holder', 'repeated'] as const

test('in a set that fails half-way, each upload ends as it would alone', async () => {
  await using cluster = await startCluster({ peers: 3 })
  const holder = cluster.member(1).kubo
  let roots = 0
  const upload = async (cid: Cid, name = ''): Promise<string> => {
    try {
      await cluster.pin(cid, { isUploaded: true, name, replicationMin: 3, replicationMax: 3 })
      await Array.fromAsync(cluster.follow(cid, { isBlind: true }))
      return `${cluster.kubos.filter(({ pins }) => pins.has(cid)).length} copies`
    } catch (error) {
      return messageOf(error)
    }
  }
  const run = async (drawn: readonly (typeof fates)[number][]) => {
    // Batches begin only after some quick pins.
    for (let count = 0; count < 10; count++) assert.equal(await upload(testCid(roots++)), '3 copies')
    const set = drawn.map(fate => ({ fate, cid: testCid(roots++) }))
    for (const { fate, cid } of set) {
      if (fate === 'refused by a holder') holder.faults.set(`pin/add ${cid}`, { type: 'error', message: 'pin: protobuf: invalid node' })
      if (fate === 'manual at a holder') holder.pins.set(cid, { mode: 'recursive', name: 'by hand' })
      if (fate === 'stalls') cluster.hold(cid)
    }
    const calls = set.flatMap(root => (root.fate === 'repeated' ? [root, root] : [root]))
    const outcomes = calls.map(({ fate, cid }) => upload(cid, fate === 'invalid' ? 'half of a pair: \ud800' : ''))

    for (const [at, { fate }] of calls.entries()) {
      const expected = fate === 'invalid' ? /name/ : fate === 'refused by a holder' ? /invalid node/ : /^3 copies$/
      if (fate !== 'stalls') assert.match((await outcomes[at]) ?? '', expected, fate)
    }
    for (const { cid } of set) cluster.release(cid)
    for (const [at, { fate }] of calls.entries()) if (fate === 'stalls') assert.equal(await outcomes[at], '3 copies')

    const agreed = await cluster.pinset()
    assert.deepEqual(
      set.filter(({ cid }) => !agreed.has(cid)),
      set.filter(({ fate }) => fate === 'invalid')
    )
    await Promise.all([...agreed.keys()].map(cid => cluster.unpin(cid)))
    const manual = set.filter(({ fate }) => fate === 'manual at a holder').map(({ cid }) => cid)
    await until('no unpin is left', async () => {
      const members = [0, 1, 2].map(number => cluster.member(number).peer)
      const statuses = await Promise.all(members.flatMap(peer => set.map(({ cid }) => peer.status(cid, { local: true }))))
      return statuses.every(({ peers }) => peers.values().every(({ status }) => status === 'unpinned'))
    })
    await until('only the manual pins are left', () => cluster.kubos.every(kubo => kubo.pins.size <= (kubo === holder ? manual.length : 0)))
    assert.deepEqual(
      [...holder.pins],
      manual.map(cid => [cid, { mode: 'recursive', name: 'by hand' }])
    )
    holder.pins.clear()
  }
  const drawnSets = fc.array(fc.constantFrom(...fates), { minLength: 4, maxLength: 16 })
  await fc.assert(fc.property(drawnSets, run), { seed: 1, numRuns: 5, examples: [[[...fates, 'sound']]], endOnFailure: true })
})
