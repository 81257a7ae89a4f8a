/** A disk that takes no more for a reason that free space does not show: a limit for the size of files, as with a quota. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { inline } from '../../support/cids.ts'
import { TestDaemon } from '../../support/daemon.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import type { TestHost } from '../../support/host.ts'
import { TestHosts } from '../../support/hosts.ts'
import { settled } from '../../support/settled.ts'
import { until } from '../../support/until.ts'

// Covers: cli/daemon, cluster/state/store, src/runtime
// Own process: the tests limit the file size of a running daemon.

/** Limits the files that a running process writes. Only the soft limit, which can be raised again. */
function limitFiles(pid: number, bytes: number | 'unlimited'): void {
  execFileSync('prlimit', ['--pid', String(pid), `--fsize=${bytes}:`])
}

// Evidence for: A peer's disk is full
test('a peer whose files may not grow steps aside, says why, and comes back with all it acknowledged once they may', {
  skip: process.platform === 'linux' ? false : 'limits of a running process need Linux'
}, async () => {
  await using kubo = await FakeKubo.start()
  await using daemon = await TestDaemon.start(kubo.api)
  await using client = daemon.client()
  const acknowledged = [inline('before')]
  await client.pin(inline('before'))
  limitFiles(daemon.pid, 20_000)
  const isAside = () => daemon.log.includes('the disk is full: this peer steps aside')
  for (let number = 0; !isAside(); number++) {
    const cid = inline(`file ${number}`)
    await client.pin(cid).then(
      () => acknowledged.push(cid),
      () => {}
    )
  }
  assert.match(daemon.log, /File too large/)
  // A slow start logs the same line, with another port.
  const linesSince = () => daemon.log.slice(daemon.log.indexOf('this peer steps aside')).split('\n')
  const server = await until('the REST port is open again', () => linesSince().findLast(line => line.includes('startup REST API open')))
  const answer = await fetch(`http://127.0.0.1:${portOf(server)}/health`)
  assert.equal(answer.status, 503)
  assert.match(await answer.text(), /the disk of .* is full, or a quota is used up/)
  const starts = () => daemon.log.split('"msg":"ready"').length - 1
  // Longer than the pause between two checks of the free space, of which there is enough.
  await new Promise(resolve => setTimeout(resolve, 2_000))
  assert.equal(starts(), 1, 'it does not come back before it can write')
  limitFiles(daemon.pid, 'unlimited')
  await until('it is back', () => starts() === 2, 30_000)
  assert.ok(daemon.isRunning, 'in the same process')
  const ready = daemon.log.split('\n').findLast(line => line.includes('"msg":"ready"')) ?? ''
  for (const cid of acknowledged) {
    const { status } = await fetch(`http://127.0.0.1:${portOf(ready)}/allocations/${cid}`)
    assert.equal(status, 200, `${cid} was acknowledged`)
  }
})

test('the others learn why a peer has stepped aside, with its folder, though nobody was connected to its ports', {
  skip: process.platform === 'linux' ? false : 'limits of a running process need Linux'
}, async () => {
  await using world = await TestHosts.open('a', 'b')
  const [a, b] = world.hosts as [TestHost, TestHost]
  await a.run('flotilla init')
  await a.start()
  await b.run('flotilla init --join -', { stdin: (await a.run('flotilla peers add')).out })
  await b.start()
  await using client = a.client()
  await settled([a, b], { ignoresKubos: true })
  limitFiles(b.pid, 20_000)
  const full = /^b does not answer: a (cannot reach it|has not heard from it for \S+), because it had to stop: the disk of .*data is full/
  for (let number = 0; !b.log.includes('this peer steps aside'); number++) await client.pin(inline(`a ${number}`)).catch(() => {})
  await until('a names it', async () => (await client.overview()).problems.some(problem => full.test(problem)))
  limitFiles(b.pid, 'unlimited')
})

/** The first port in a line of the log. In the line "ready" that is the one of the REST API. */
function portOf(line: string): string {
  return /\/tcp\/(\d+)/.exec(line)?.[1] ?? ''
}
