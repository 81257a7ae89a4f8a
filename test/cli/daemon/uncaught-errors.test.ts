/** A peer in whose process something throws that nobody catches. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bin } from '../../support/command.ts'
import { TestDaemon } from '../../support/daemon.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import { until } from '../../support/until.ts'

// Covers: cli/daemon
// Own process: the subject is how the process of a daemon ends.

/** Runs `code` in the process of the daemon at each SIGWINCH. */
function withTrouble(code: string): readonly [string, ...string[]] {
  const module = `process.on('SIGWINCH', () => { ${code} })`
  return [process.execPath, `--import=data:text/javascript,${encodeURIComponent(module)}`, bin, 'daemon']
}

test('a connection that breaks while nobody waits for it ends no peer, and health names it', async () => {
  await using kubo = await FakeKubo.start()
  const command = withTrouble(`Promise.reject(Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' }))`)
  await using daemon = await TestDaemon.start(kubo.api, {}, { command })
  await using client = daemon.client()
  process.kill(daemon.pid, 'SIGWINCH')
  const problems = await until('health names it', async () => {
    const { problems } = await client.overview()
    return problems.find(problem => /had an unexpected error.*read ECONNRESET/.test(problem))
  })
  assert.match(problems, /^alone /)
  assert.equal(daemon.log.split('"msg":"ready"').length - 1, 1, 'it never stopped')
})

test('after a bug the peer restarts in the same process, and after too many the process ends', async () => {
  await using kubo = await FakeKubo.start()
  await using daemon = await TestDaemon.start(kubo.api, {}, { command: withTrouble('undefined.x') })
  const starts = () => daemon.log.split('"msg":"ready"').length - 1
  for (let mistakes = 1; mistakes <= 3; mistakes++) {
    process.kill(daemon.pid, 'SIGWINCH')
    await until('it is ready again', () => starts() === mistakes + 1, 30_000)
  }
  process.kill(daemon.pid, 'SIGWINCH')
  await until('it ends', () => !daemon.isRunning, 30_000)
  assert.match(daemon.log, /Cannot read properties of undefined/)
})
