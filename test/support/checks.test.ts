import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

/** The name of each file, its verdict, and what it does after it has declared a test that passes. */
const files = [
  ['first', 'ok', 'process.env.LEFT = "1"; after(() => { globalThis.hasEnded = true })'],
  ['second', 'ok', 'assert.deepEqual([globalThis.hasEnded, process.env.LEFT], [true, undefined])'],
  ['assertion', 'FAILED', 'test("fails", () => assert.fail())'],
  ['fresh', 'ok', 'assert.equal(globalThis.hasEnded, undefined)'],
  ['loading', 'FAILED', 'throw new Error()'],
  ['hook', 'FAILED', 'after(() => assert.fail())'],
  ['rejection', 'FAILED', 'after(() => void setTimeout(() => Promise.reject(new Error()), 1))'],
  ['exit', 'FAILED', 'process.exit(0)'],
  ['last', 'ok', '']
] as const

test('files of a group share a process until one fails, and each kind of failure names its file', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'flotilla-checks-'))
  const pathOf = (name: string) => join(folder.path, `${name}.mjs`)
  const head = 'import assert from "node:assert"; import { after, test } from "node:test"; test("passes", () => {})'
  for (const [name, , code] of files) writeFileSync(pathOf(name), `${head}\n${code}`)
  const runner = `
    import { groupedTestFile, runChecks } from ${JSON.stringify(import.meta.resolve('./checks.ts'))}
    await runChecks(process.argv.slice(2).map(file => groupedTestFile(file, 'all')), { limitMs: Infinity })`
  writeFileSync(pathOf('runner'), runner)

  const output = execFileSync(process.execPath, [pathOf('runner'), ...files.map(([name]) => pathOf(name))], { encoding: 'utf8', env: {} })

  assert.deepEqual(
    Array.from(output.matchAll(/^(ok|FAILED) .*\/(\w+)\.mjs$/gm), ([, verdict, name]) => [name, verdict]),
    files.map(([name, verdict]) => [name, verdict])
  )
  assert.match(output, /^Something failed/m)
})
