/**
 * Runs the test files that its arguments name, one after another, so that modules are loaded and optimized once for all of them. Each file
 * has its own hooks and report, and ends as a process would: when nothing is left to wait for. The first failure ends this process, so
 * that what a failed test has left behind cannot fail others.
 */
import { run } from 'node:test'
import { spec } from 'node:test/reporters'
import { setImmediate as nextTask } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { resetIdleTime } from './idle-time.ts'
import { releasePorts } from './ports.ts'
import { cpuSecondsOfTree, nextFileLine, testMsOf, testProcess } from './test-process.ts'

const variables = { ...process.env }
const files = process.argv.slice(2)
testProcess.isShared = true

for (const [index, file] of files.entries()) {
  if (index > 0) console.log(nextFileLine(cpuSecondsOfTree()))
  testProcess.hasMoreFiles = index < files.length - 1
  await runFile(file)
  if (process.exitCode) break
  restoreVariables()
  resetIdleTime()
  releasePorts()
  // A file ends at `beforeExit`, which comes again only if the event loop has had new work.
  await nextTask()
}

async function runFile(file: string): Promise<void> {
  let hasPassed = false
  const events = run({ files: [file], isolation: 'none', timeout: testMsOf(variables) })
  events.on('test:summary', ({ success }) => {
    hasPassed = success
  })
  // The summary overlooks a failed hook at the top level.
  events.on('test:fail', () => {
    process.exitCode = 1
  })
  for await (const text of events.compose(new spec())) process.stdout.write(text)
  // `run` ignores an error that a file throws after it has declared a test. A second import throws it again.
  await import(pathToFileURL(file).href)
  if (!hasPassed) process.exitCode = 1
}

function restoreVariables(): void {
  for (const name of Object.keys(process.env)) if (!(name in variables)) delete process.env[name]
  Object.assign(process.env, variables)
}
