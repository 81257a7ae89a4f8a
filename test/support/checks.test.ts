import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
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
  assert.match(output, /repeat its process: npm test -- \S+first\.mjs \S+second\.mjs \S+assertion\.mjs$/m)
})

test('with a list of expected skips any other fails the run, and the output of a failed file is kept', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'flotilla-checks-'))
  const pathOf = (name: string) => join(folder.path, name)
  const verdictOf = (code: string) => {
    writeFileSync(pathOf('one.mjs'), `import { test } from "node:test"; ${code}`)
    const runner = `
      import { runChecks, testFile } from ${JSON.stringify(import.meta.resolve('./checks.ts'))}
      const check = { ...testFile(${JSON.stringify(pathOf('one.mjs'))}), name: 'test/one' }
      const options = { limitMs: Infinity, expectedSkips: [/too old$/], logFolder: ${JSON.stringify(pathOf('logs'))} }
      console.log((await runChecks([check], options)).hasPassed)`
    writeFileSync(pathOf('runner.mjs'), runner)
    return execFileSync(process.execPath, [pathOf('runner.mjs')], { encoding: 'utf8', env: {} })
      .trim()
      .endsWith('true')
  }
  assert.equal(verdictOf('test("a", { skip: "nginx is too old" }, () => {})'), true)
  assert.equal(verdictOf('test("a", { skip: "it needs root" }, () => {})'), false)
  assert.deepEqual(readdirSync(pathOf('logs')), [])
  assert.equal(verdictOf('test("a", () => { throw new Error("the cause") })'), false)
  assert.match(readFileSync(pathOf('logs/test-one.log'), 'utf8'), /the cause/)
})

/** Runs each script as a check, which gets the members of its second argument. @returns what the run prints */
function outputOfScripts(scripts: Record<string, [code: string, more?: object]>, options: object = {}) {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'flotilla-checks-'))
  const checks = Object.entries(scripts).map(([name, [code, more]]) => {
    return { name, command: process.execPath, args: ['-e', `process.chdir(${JSON.stringify(folder.path)}); ${code}`], ...more }
  })
  const runner = `
    import { runChecks } from ${JSON.stringify(import.meta.resolve('./checks.ts'))}
    await runChecks(${JSON.stringify(checks)}, { limitMs: Infinity, ...${JSON.stringify(options)} })`
  writeFileSync(join(folder.path, 'runner.mjs'), runner)
  return execFileSync(process.execPath, [join(folder.path, 'runner.mjs')], { encoding: 'utf8', env: {} })
}

const waitFor = (file: string) => `const wait = setInterval(() => fs.existsSync('${file}') && clearInterval(wait), 10)`

test('deterministic checks and daemons run side by side, a check waits for its build, and an exclusive one for all', () => {
  const output = outputOfScripts({
    exclusive: ['assert.ok(fs.existsSync("used"))', { phase: 'exclusive' }],
    user: ['assert.ok(fs.existsSync("built")); fs.writeFileSync("used", "")', { phase: 'spare', after: ['build'] }],
    daemons: [`fs.writeFileSync('daemons', ''); ${waitFor('begun')}`, { phase: 'spare', limitMs: 60_000 }],
    build: [
      `fs.writeFileSync('begun', ''); ${waitFor('daemons')}; process.on('exit', () => fs.writeFileSync('built', ''))`,
      { limitMs: 60_000 }
    ]
  })
  assert.equal(output.match(/^ok /gm)?.length, 4, output)
})

test('with bail, the first failure ends the checks that run, and only it is reported', () => {
  const output = outputOfScripts(
    {
      endless: ["fs.writeFileSync('begun', ''); setInterval(() => {}, 1_000)", { phase: 'spare' }],
      failing: [`process.exitCode = 1; ${waitFor('begun')}`],
      later: ['', { after: ['failing'] }]
    },
    { bail: true }
  )
  assert.deepEqual(
    Array.from(output.matchAll(/^(ok|FAILED) .* (\w+)$/gm), ([, verdict, name]) => `${verdict} ${name}`),
    ['FAILED failing']
  )
  assert.match(output, /^Something failed/m)
})
