import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { matchesGlob, resolve } from 'node:path'
import { test } from 'node:test'
import { root } from './check-process.ts'
import { testFile } from './checks.ts'
import { allTestFiles, pathsCoveredBy, runsDaemons } from './test-kinds.ts'
import { branchFiles, budgetRemarks, core, quickFiles, relatedFiles, smokeTest } from './test-selection.ts'
import { readTimes } from './test-times.ts'

const files = allTestFiles()
const branchOf = (...changed: string[]) => new Set(branchFiles(files, relatedFiles(files, changed)))

test('each file with daemons says what it covers, by paths that exist', () => {
  const silent = files.filter(file => runsDaemons(file) && pathsCoveredBy(file).length === 0)
  assert.deepEqual(silent, [], 'add a line such as "// Covers: cluster/tracker, proxy/kubo" below the imports')
  const stale = files.flatMap(file => pathsCoveredBy(file).flatMap(path => (existsSync(resolve(root, path)) ? [] : `${file}: ${path}`)))
  assert.deepEqual(stale, [])
})

test('each name in the core is a file with daemons', () => {
  assert.deepEqual(
    core.filter(file => !runsDaemons(file)),
    []
  )
})

test('a branch without changes gets the deterministic files and the core', () => {
  assert.deepEqual(branchOf(), new Set([...files.filter(file => !runsDaemons(file)), ...core]))
})

test('a changed source adds the files that cover it or a folder above it, and not those of a folder with a similar name', () => {
  const added = (path: string) => branchOf(path).difference(branchOf())
  assert.ok(added('cluster/tracker/scrub/check-queue.ts').isSupersetOf(new Set(['test/e2e/healing.test.ts', 'test/e2e/status.test.ts'])))
  assert.ok(!added('cluster/tracker/tracker.ts').has('test/e2e/healing.test.ts'))
  assert.ok(added('src/secret.ts').has('test/cli/commands/secret.test.ts'))
  assert.deepEqual(added('cluster/tracker-two/new.ts'), new Set())
})

test('a changed test runs, and so does one whose helper has changed, also through another helper', () => {
  assert.deepEqual(branchOf('test/e2e/votes.test.ts').difference(branchOf()), new Set(['test/e2e/votes.test.ts']))
  assert.ok(branchOf('test/chaos/nemeses.ts').has('test/e2e/chaos.test.ts'))
  assert.ok(branchOf('test/support/command-loop.js').has('test/e2e/votes.test.ts'))
})

test('npm test takes the cheapest files that fit, new files, and no daemons but those of the smoke test', () => {
  const [cheap = '', dear = '', waiting = '', unrecorded = ''] = files.filter(file => file.startsWith('test/src/text/'))
  const times = new Map([
    [cheap, { seconds: 1, cpuSeconds: 1 }],
    [dear, { seconds: 500, cpuSeconds: 500 }],
    [waiting, { seconds: 5_000, cpuSeconds: 0 }]
  ])
  const chosen = quickFiles([cheap, dear, waiting, unrecorded, smokeTest, 'test/e2e/votes.test.ts'], times)
  assert.deepEqual(chosen, [cheap, unrecorded, smokeTest])
})

test('by the committed times, npm test has tests of all four folders', () => {
  const chosen = quickFiles(files, readTimes())
  for (const folder of ['src', 'proxy', 'cluster', 'cli'])
    assert.ok(
      chosen.some(file => matchesGlob(file, `test/${folder}/**`)),
      folder
    )
})

test('a run says when its test files have passed the budget, and does not count builds', () => {
  const resultOf = (name: string, cpuSeconds: number) => {
    return { check: testFile(name), seconds: 1, cpuSeconds, hasPassed: true, output: '', predecessors: [] }
  }
  const budget = { cpuSeconds: 100, goal: 'a minute' }
  assert.deepEqual(budgetRemarks([resultOf('a.test.ts', 60), resultOf('build of rocksdb', 60)], budget), [])
  assert.match(
    budgetRemarks([resultOf('a.test.ts', 60), resultOf('b.test.ts', 60)], budget).join(),
    /took 120 s .* 100 s fit into a minute/
  )
})
