import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Daemons } from './daemons.ts'
import { testProcess } from './test-process.ts'

// Covers: cli/daemon, cli/bin.js

const skip = (!testProcess.isShared || Boolean(process.env.NODE_OPTIONS)) && 'each peer has a new process in this run'

test('a peer takes the process of one that has stopped, with its own variables and output, and SIGKILL ends a process', {
  skip
}, async () => {
  await using daemons = await Daemons.open({ peers: 1 })
  const start = async (variables = {}) => {
    const { process } = await daemons.start(0, variables)
    await process.logs('ready')
    return process
  }
  const idle = new Set<number>()
  const first = await start({ CLUSTER_PEERNAME: 'first' })
  assert.equal(await first.stop(), 0)
  idle.add(first.pid)
  const outputAtEnd = first.output

  // Earlier test files may have left idle processes, which are taken first.
  let later = await start()
  while (!idle.has(later.pid) && idle.size < 10) {
    idle.add(later.pid)
    await later.stop()
    later = await start()
  }

  assert.ok(idle.has(later.pid))
  assert.match(outputAtEnd, /"msg":"stopped"}\n$/)
  assert.equal(first.output, outputAtEnd)
  assert.doesNotMatch(later.output, /"name":"first"/)
  first.signal('SIGKILL')
  assert.equal(await later.stop(), 0, 'a signal for a daemon that has ended does not reach the next one')
  assert.equal(later.output.match(/"msg":"stopping"/g)?.length, 1)
  const killed = await start()
  await killed.kill()
  assert.equal(await killed.ended(), null)
  assert.throws(() => process.kill(killed.pid, 0), { code: 'ESRCH' })
})
