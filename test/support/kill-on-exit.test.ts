import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { until } from './until.ts'

const isRunning = (pid: number) => existsSync(`/proc/${pid}`)

for (const [signal, way] of [
  ['SIGTERM', 'ended'],
  ['SIGINT', 'interrupted']
] as const) {
  test(`what a test has started ends with it where it is ${way}`, { skip: process.platform !== 'linux' && 'looks at /proc' }, async () => {
    const words = [
      `import { spawn } from 'node:child_process'`,
      `import { killOnExit } from ${JSON.stringify(join(import.meta.dirname, 'kill-on-exit.ts'))}`,
      `console.log(killOnExit(spawn(process.execPath, ['--eval', 'setTimeout(() => {}, 60_000)'])).pid)`
    ]
    const parent = spawn(process.execPath, ['--input-type=module', '--eval', words.join('\n')], { stdio: ['ignore', 'pipe', 'inherit'] })
    const [said] = await once(parent.stdout, 'data')
    const child = Number(said)
    assert.ok(isRunning(child))
    parent.kill(signal)
    await until('both are gone', () => !isRunning(child) && parent.exitCode !== null)
  })
}
