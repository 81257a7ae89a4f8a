/** The part of the simulation of copies that runs with every change: a few seeds, and for each planted bug the seed that finds it. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { type Run, runSeeds } from '../sim/runs.ts'
import { loadWorld } from './load.ts'
import { mutationNames } from './mutations.ts'
import { calls, faults, trashCalls } from './plan.ts'

const cleanSeeds = 30
const seedsMax = 500
const pageUrl = new URL('README.md', import.meta.url)
let page = readFileSync(pageUrl, 'utf8')
const recorded = new Map([...page.matchAll(/^\| ([a-z-]+) \| (\d+) \|/gm)].map(([, name = '', seed]) => [name, Number(seed)]))
const correct = await loadWorld()
// It imports the product, which must not be loaded before the hooks of `load.ts` are in place.
const { sicknesses } = await import('./sick-members.ts')
const { corruptions } = await import('./corruption.ts')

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
    'rolled-back machines',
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

test('the README has a seed for every planted bug', () => {
  assert.deepEqual([...recorded.keys()], mutationNames)
})

for (const [name, recordedSeed] of recorded) {
  test(`the simulation finds a peer that ${name.replaceAll('-', ' ')}`, async t => {
    const planted = await loadWorld(name)
    // A change of the product may change what happens in a seed. Then another one has to find the bug.
    for (const seed of [recordedSeed, ...Array.from({ length: seedsMax }, (_, at) => at + 1)]) {
      const { failure } = await planted.simulate(seed)
      if (failure === null) continue
      assert.notEqual(failure.invariant, 'no unexpected error', failure.message)
      const row = `| ${name} | ${seed} | ${failure.invariant} |`
      if (page.includes(row)) return
      assert.equal((await correct.simulate(seed)).failure, null, `seed ${seed} also fails without the planted bug`)
      page = page.replace(new RegExp(`^\\| ${name} \\|.*`, 'm'), row)
      if (process.env.WRITE_PAGES === '1') writeFileSync(pageUrl, page)
      else t.diagnostic(`update README.md, by WRITE_PAGES=1: ${row}`)
      return
    }
    assert.fail(`not found in ${seedsMax} seeds`)
  })
}
