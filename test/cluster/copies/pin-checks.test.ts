/** A check gives no good result without evidence from every holder. `test/e2e/blocks.test.ts` has real damage. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PinChecks } from '../../../cluster/copies/pin-checks.ts'
import { ClusterError } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import type { PeerId } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { runner, start } from '../../support/command.ts'
import { examplePin } from '../../support/pins.ts'
import { openTestServer } from '../../support/rest.ts'
import { collect } from '../../support/stream.ts'
import { testCluster } from '../../support/test-cluster.ts'

const [first, second] = [testCid(1), testCid(2)]

// Evidence for: A successful check has read every block
test('the exit code is 0 only if each holder has read each copy: not for a failed pin, a silent Kubo, or a holder that is down', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  const codes = async (...calls: readonly string[][]) => Array.fromAsync(calls, async cids => (await run('pin', 'recover', ...cids)).code)
  await cluster.pin(first)
  await cluster.settled()
  assert.match((await run('pin', 'recover')).out, /^All copies are intact: 3 copies checked, \d+ B read\.\n$/)

  cluster.fail(second, 'nobody has it')
  await cluster.pin(second)
  assert.deepEqual(await codes([first], [second, first], []), [0, 1, 1])
  cluster.release(second)
  assert.deepEqual(await codes([second, first], []), [0, 0])

  const { faults } = cluster.member(1).kubo
  faults.set('block/get', { type: 'error', message: 'forbidden', status: 403, isText: true })
  assert.deepEqual(await codes([first]), [1])
  faults.clear()
  await cluster.member(2).stop()
  assert.deepEqual(await codes([first], []), [1, 1])
})

// Evidence for: A successful check has read every block
test('a check reports progress while a holder reads, and ends only after it', async () => {
  const cluster = await testCluster({ peers: 2 })
  await cluster.pin(first)
  await cluster.settled()
  const read = Promise.withResolvers<void>()
  cluster.member(1).kubo.onWalked = () => read.promise
  const copies: number[] = []
  for await (const progress of cluster.checkPins({ cid: first })) {
    assert.deepEqual(progress.failures, [])
    // The second item with one copy is the empty answer of the holder that still reads.
    if (progress.copies === 1 && copies.at(-1) === 1 && copies.at(-2) === 1) read.resolve()
    copies.push(progress.copies)
  }
  assert.equal(copies.at(-1), 2)
})

test('a customer checks only its own pins', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const variables = { FLOTILLA_HOST: server.url, FLOTILLA_TOKEN: (await cluster.addToken('ann', { prefix: 'ann/' })).token.reveal() }
  cluster.fail(second, 'nobody has it')
  await cluster.pin(second)
  await start(['pin', 'add', first], variables)
  assert.match((await start(['pin', 'recover'], variables)).out, /^All copies are intact: 1 copy checked/)
  assert.match((await start(['pin', 'recover', second], variables)).err, /not part of the pinset/)
})

test('a holder of 0.8.0 is asked to repair, and counts as unchecked, as does one that has left', async () => {
  const [self, older, left] = ['self', 'older', 'left'] as [PeerId, PeerId, PeerId]
  const calls: string[] = []
  const call = async (_: PeerId, name: string): Promise<Uint8Array> => {
    calls.push(name)
    if (name === 'pins/recover') return new Uint8Array()
    throw new ClusterError({ code: 'not_ready' }, 'the peer does not serve it')
  }
  const checks = new PinChecks({
    rpc: { self, call, handle: () => assert.fail() },
    pinset: { get: async () => ({ ...examplePin, allocations: [older, left] }) },
    members: () => [self, older].map(id => ({ id, name: id, ipfsId: null, ipfsAddresses: [], isAlive: true })),
    tracker: { check: () => assert.fail() },
    statuses: { many: () => assert.fail() },
    readBarrier: () => assert.fail(),
    tasks: { run: () => assert.fail() },
    clock: systemClock
  })
  const failures = (await collect(checks.check({ cid: examplePin.cid }))).flatMap(({ failures }) => failures)
  assert.deepEqual(
    [failures.map(({ peer }) => peer), calls],
    [
      [older, left],
      ['pins/check', 'pins/recover']
    ]
  )
})
