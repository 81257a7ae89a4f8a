/** A few seeds of the simulation of copies. The long run also searches for the planted bugs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requireFound } from '../sim/planted-bugs.ts'
import { type Run, runSeeds } from '../sim/runs.ts'
import { givenSeed } from '../support/long-run.ts'
import { loadWorld } from './load.ts'
import { mutationNames, profileOf, seedsMax } from './mutations.ts'
import { calls, faults, trashCalls } from './plan.ts'

const cleanSeeds = 30
const correct = await loadWorld()
// It imports the product, which must not be loaded before the hooks of `load.ts` are in place.
const { sicknesses } = await import('./sick-members.ts')
const { corruptions } = await import('./corruption.ts')
const { diskLosses } = await import('./replacements.ts')

// Evidence for: An unpin removes only your own request; Garbage collection keeps pinned content; A peer stays down
test(`every invariant of copies holds in ${cleanSeeds} seeds, which have every kind of call and fault`, async () => {
  const happened = new Set<string>()
  for (let seed = 1; seed <= cleanSeeds; seed++) {
    const { failure, counts } = await correct.simulate(seed)
    assert.equal(failure, null, `npm run sim:copies -- --seed ${seed}: ${failure?.invariant}, ${failure?.message}`)
    for (const what of Object.keys(counts)) happened.add(what)
  }
  const checks = [
    'removals of copies of agreed pins',
    'pinned by records',
    'pinned by kubo',
    'pinned by blocks',
    'ended holds',
    'new versions that arrive',
    'new versions that are abandoned',
    'rolled-back machines',
    'broken disk',
    'broken pinner',
    'restored as present',
    'prefetched rounds',
    'imports of blocks',
    'streams of chain',
    'streams of bulk',
    'unpins during the prefetch of a tree',
    'unpins during the prefetch of a chain',
    'holders removed by a balance',
    'balances that ended even'
  ]
  assert.deepEqual(
    [...calls, ...trashCalls, ...faults, ...Object.keys({ ...sicknesses, ...corruptions }), ...checks].filter(what => !happened.has(what)),
    []
  )
})

test('copies stay in their regions and on their chosen peers, through outages of whole regions', async () => {
  const happened = new Set<string>()
  for (const seed of [3, 5, 7, 8]) {
    const { failure, counts } = await correct.simulate(seed, { profile: 'regions' })
    assert.equal(failure, null, `npm run sim:copies -- --profile regions --seed ${seed}: ${failure?.invariant}, ${failure?.message}`)
    for (const what of Object.keys(counts)) happened.add(what)
  }
  const expected = [
    'lost regions',
    'restarted regions',
    'flapping regions',
    'tolerates 1 machines or 0 regions',
    'tolerates 1 machines or 1 regions'
  ]
  assert.deepEqual(new Set(expected).difference(happened), new Set())
})

test('machines get other disks as fast as readiness allows, old folders return, and no content is lost', async () => {
  const happened = new Set<string>()
  for (let seed = 1; seed <= 6; seed++) {
    const { failure, counts } = await correct.simulate(seed, { profile: 'replacements' })
    assert.equal(failure, null, `npm run sim:copies -- --profile replacements --seed ${seed}: ${failure?.invariant}, ${failure?.message}`)
    for (const what of Object.keys(counts)) happened.add(what)
  }
  assert.deepEqual(new Set([...diskLosses, 'old folder returns']).difference(happened), new Set())
})

test('an archive lives through new versions, collections, restarts and a dead member', async () => {
  const { failure, counts } = await correct.simulate(1, { profile: 'small-archive' })
  assert.equal(failure, null)
  assert.ok(counts['skipped collections'] && counts['small uploads'], JSON.stringify(counts))
})

test('the same seed gives the same trace, also in a new thread, and another seed gives another', async () => {
  const traced = async (seed: number) => {
    const lines: string[] = []
    const { digest } = await correct.simulate(seed, { trace: line => lines.push(line) })
    return { lines, digest }
  }
  const [first, other, again] = [await traced(1), await traced(2), await traced(1)]
  const order = { loader: import.meta.resolve('./load.ts'), profile: 'all', ticks: undefined, mutation: undefined, isOneEnough: false }
  const [inThread] = await Array.fromAsync(runSeeds<Run>({ ...order, first: 2, last: 2 }))

  assert.ok(first.lines.length > 100)
  assert.deepEqual(again, first)
  assert.equal(inThread?.digest, other.digest)
  assert.notEqual(other.digest, first.digest)
})

if (givenSeed !== undefined)
  for (const name of mutationNames)
    test(`the simulation finds a peer that ${name.replaceAll('-', ' ')}`, t =>
      requireFound(name, { loadWorld, seedsMax, profile: profileOf(name) }, t))

test('small disks take more than their capacity through outages, and no content is lost', async () => {
  const { failure, counts } = await correct.simulate(1, { profile: 'space' })
  assert.equal(failure, null, `npm run sim:copies -- --profile space --seed 1: ${failure?.invariant}, ${failure?.message}`)
  assert.ok(counts['collections on small disks'] && counts['outages with a repair'], JSON.stringify(counts))
})

test('automatic balances even out unequal disks through outages, and end', async () => {
  const happened = new Set<string>()
  for (const seed of [1, 3, 8]) {
    const { failure, counts } = await correct.simulate(seed, { profile: 'balances' })
    assert.equal(failure, null, `npm run sim:copies -- --profile balances --seed ${seed}: ${failure?.invariant}, ${failure?.message}`)
    for (const what of Object.keys(counts)) happened.add(what)
  }
  const expected = ['holders removed by a balance', 'short outages during a move', 'maintenances', 'stops', 'disks with held content']
  assert.deepEqual(new Set(expected).difference(happened), new Set())
})

// Evidence for: Garbage collection keeps pinned content
test('members that collect all the time keep what new versions, uploads and restores count on, and free the rest', async () => {
  const happened = new Set<string>()
  for (const seed of [2, 11, 15, 77]) {
    const { failure, counts } = await correct.simulate(seed, { profile: 'collections' })
    assert.equal(failure, null, `npm run sim:copies -- --profile collections --seed ${seed}: ${failure?.invariant}, ${failure?.message}`)
    for (const what of Object.keys(counts)) happened.add(what)
  }
  const expected = ['collected blocks', 'pin and removal', 'restores during a collection', 'restarts']
  assert.deepEqual(new Set(expected).difference(happened), new Set())
})
