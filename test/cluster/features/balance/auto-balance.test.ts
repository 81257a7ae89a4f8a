/** What the simulation's profile `balances` does not reach: the setting, the advice, shared blocks and large samples. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hidesRoom, ofFullest, withPinnedBytes, withProvenGivers } from '../../../../cluster/features/balance/auto-balance-rules.ts'
import { AutoBalanceSwitch } from '../../../../cluster/features/balance/auto-balance-switch.ts'
import { BalancePlanner, type BalancePlannerParts } from '../../../../cluster/features/balance/balance-planner.ts'
import type { AgreedBalance, Disk } from '../../../../cluster/features/balance/balance-table.ts'
import { MovedCopies } from '../../../../cluster/features/balance/moved-copies.ts'
import { lowerBoundOfSum } from '../../../../cluster/features/balance/pinned-space.ts'
import { Sample } from '../../../../cluster/features/balance/sample.ts'
import type { PeerId } from '../../../../src/types.ts'
import { Random } from '../../../sim/random.ts'
import { testCid } from '../../../support/cids.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { examplePin } from '../../../support/pins.ts'
import { streamOf } from '../../../support/stream.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const diskOf = (peer: string, usedBytes: number, more: Partial<Disk> = {}): Disk => {
  return {
    peer: peer as PeerId,
    capacityBytes: 100,
    usedBytes,
    garbageBytes: 0,
    movedBytes: 0,
    movedCopies: 0,
    isCollected: false,
    ...more
  }
}

test('if-new is on in a cluster that has just been created, and stays off in an older one', async () => {
  const isOn = async ({ ageMs, pinAgeMs = 0 }: { ageMs: number; pinAgeMs?: number }) => {
    const [rows, nowMs] = [new Map<string, unknown>(), 1e12]
    const toggle = new AutoBalanceSwitch({
      setting: () => 'if-new',
      pinset: { table: () => rows, list: () => streamOf([{ ...examplePin, timestamp: nowMs - pinAgeMs }]) } as never,
      rows: { change: async (_table, key, edit) => Boolean(rows.set(key, edit(undefined))) },
      createdAt: () => nowMs - ageMs,
      nowMs: () => nowMs
    })
    await toggle.worker.work(new AbortController().signal)
    return toggle.isOn
  }
  assert.equal(await isOn({ ageMs: 5_000 }), true)
  assert.equal(await isOn({ ageMs: 86_400_000 }), false)
  assert.equal(await isOn({ ageMs: 5_000, pinAgeMs: 86_400_000 }), false, 'only the folders of its peers are new')
})

test('health names the setting beside a crowded member whose pins could move, until it is set', async () => {
  const cluster = await testCluster({ peers: 2, prepare: (kubo, number) => (kubo.repoBytes = number === 0 ? 70e9 : 1e9) })
  const advice = async () => (await cluster.overview()).notes?.find(note => note.includes('auto_balance'))
  await cluster.pin(testCid('everywhere'), { replicationMin: -1, replicationMax: -1 })
  assert.equal(await advice(), undefined)

  await cluster.pin(testCid('once'), { replicationMin: 1, replicationMax: 1, userAllocations: [(await cluster.id()).id] })
  assert.match(await until('the advice', advice), /peer-0.*70 % of its space.*peer-1 only 1 %.*config set auto_balance=true/)
  assert.equal(await cluster.balance(), null)

  await cluster.changeConfig({ set: { auto_balance: 'true' } })
  assert.equal(await advice(), undefined)
})

test('only a member that has shown its pins gives, and a lower bound makes no taker', () => {
  const chosen = (pinned: Record<string, number>) => {
    const bytes = new Map(Object.entries(pinned) as [PeerId, number][])
    const disks = withPinnedBytes([diskOf('a', 90), diskOf('b', 80), diskOf('c', 10), diskOf('d', 20)], bytes)
    return withProvenGivers(disks, new Set(bytes.keys())).map(({ peer, usedBytes }) => `${peer} ${usedBytes}`)
  }
  assert.deepEqual(chosen({ a: 70 }), ['a 70', 'c 10', 'd 20'])
  assert.deepEqual(chosen({ a: 70, b: 5 }), ['a 70', 'c 10', 'd 20'])
  assert.deepEqual(chosen({ a: 70, b: 75 }), ['a 70', 'b 75', 'c 10', 'd 20'])
})

test('a member collects for the sake of a crowded one only if much garbage hides its room', () => {
  assert.equal(hidesRoom({ used: 0.7, garbage: 0.3 }, 0.75), true)
  assert.equal(hidesRoom({ used: 0.7, garbage: 0.3 }, 0.55), false)
  assert.equal(hidesRoom({ used: 0.45, garbage: 0.05 }, 0.75), false)
  assert.equal(hidesRoom({ used: 0.74, garbage: 0.1 }, 0.7), false)
})

test('a sample of many pins hardly ever states more than they take, and a complete one states just that', () => {
  const ratios = Array.from({ length: 100 }, (_, seed) => {
    const random = new Random(seed)
    const sizes = Array.from({ length: seed === 0 ? 1_000 : 10_000 }, () => 2 ** random.between(0, 16))
    const sample = new Sample<number>()
    for (const size of sizes) sample.add(size)
    return lowerBoundOfSum(sample.items, sample) / sizes.reduce((sum, size) => sum + size)
  })
  assert.equal(ratios[0], 1)
  assert.ok(ratios.filter(ratio => ratio > 1).length <= 5 && Math.min(...ratios) > 0.5, String(ratios))
})

test('a giver wants one collection once its old copies are unpinned, and gives no more if that frees little', async () => {
  const afterFreeing = (freedBytes: number) => {
    const clock = new ManualClock()
    const disks = [diskOf('a', 70, { movedBytes: -30, movedCopies: -30 })]
    const row = { startedAt: clock.wallMs() + 1, endedAt: clock.wallMs() + 2, disks } as unknown as AgreedBalance
    const state = { surplus: 30, reportSection: { freeBytes: 30, repoBytes: 70, totalBytes: 100 } }
    const moved = new MovedCopies({
      self: 'a' as PeerId,
      record: { row, noteCollected: async () => {} },
      informer: state,
      surplusCopies: () => state.surplus,
      isOn: () => true,
      tasks: { run() {} },
      clock
    })
    assert.equal(moved.wantsCollection, false)
    state.surplus = 0
    assert.equal(moved.wantsCollection, true)
    state.reportSection.repoBytes -= freedBytes
    moved.onCollected({ freedBytes, keptBlocks: 0, hasLeftGarbage: false })
    assert.equal(moved.wantsCollection, false)
    return { moved, state }
  }
  assert.equal(afterFreeing(28).moved.wasInVain, false)
  const { moved, state } = afterFreeing(2)
  assert.equal(moved.wasInVain, true)
  state.reportSection.repoBytes += 11
  assert.equal(moved.wasInVain, false)
})

test('what a member has shown counts, also if the last balance seems to have left garbage there', () => {
  const disks = [diskOf('a', 30, { garbageBytes: 40 }), diskOf('b', 25)]
  const [fullest] = withPinnedBytes(disks, ofFullest(disks, new Map([['a' as PeerId, 65]])))
  assert.deepEqual([fullest?.usedBytes, fullest?.garbageBytes], [65, 5])
})

test('a large disk that has all pins of the crowded member does not keep the small ones from taking them', async () => {
  const disks = [diskOf('crowded', 80), diskOf('a', 20), diskOf('b', 20), diskOf('large', 100, { capacityBytes: 2_000 })]
  const heldBy = (count: number, ...allocations: string[]) =>
    Array.from({ length: count }, (_, at) => {
      const cid = testCid(`${allocations} ${at}`)
      return { ...examplePin, cid, type: 'pin', metadata: {}, replicationMin: 2, replicationMax: 2, allocations }
    })
  const pins = [...heldBy(40, 'crowded', 'large'), ...heldBy(10, 'a', 'b')]
  const view = { read: async () => ({ exceptions: new Map(pins.map(({ cid }) => [cid, { size: 2 }])) }) }
  const parts = { pinset: { list: () => streamOf(pins) }, view, nameOf: String }
  const planner = new BalancePlanner(parts as unknown as BalancePlannerParts, { isFilling: false }) // all that a draft uses
  const candidates = disks.map(({ peer }) => ({ id: peer, isAlive: true, freeBytes: 1e9 }))
  const restrict = (some: readonly Disk[]) => withProvenGivers(some, new Set(['crowded' as PeerId]))

  const { after } = await planner.draft({ disks, leftOut: [], rules: { candidates, movesSince: 0, isFilling: false } }, { restrict })

  assert.deepEqual(
    after.map(({ peer, movedBytes }) => `${peer} ${movedBytes}`),
    ['crowded -40', 'a 20', 'b 20']
  )
})
