/** Machines that take the place of others: real daemons, without Kubo. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inline } from '../support/cids.ts'
import type { TestHost } from '../support/host.ts'
import { TestHosts } from '../support/hosts.ts'
import { until } from '../support/until.ts'

// Covers: cluster/peers, cli/folder

async function votersAt(host: TestHost): Promise<readonly string[]> {
  await using client = host.client()
  const { peers } = await client.overview()
  return peers
    .filter(({ isVoter }) => isVoter)
    .map(({ name }) => name)
    .toSorted()
}

test('a machine that was off while both others were replaced finds back by itself', { timeout: 100_000 }, async t => {
  await using world = await TestHosts.open('a', 'b', 'c', 'd', 'e')
  const [a, b, c, d, e] = world.hosts as [TestHost, TestHost, TestHost, TestHost, TestHost]
  await a.run('flotilla init')
  await a.start()
  await a.run('flotilla config set admission=secret')
  const { out: invitation } = await a.run('flotilla peers add')
  const join = async (host: TestHost, others: readonly TestHost[]) => {
    await host.run('flotilla init --join -', { stdin: invitation })
    await host.start('--bootstrap', others[0]?.address ?? '')
    const names = [host, ...others].map(({ name }) => name).toSorted()
    await until(`${names} vote`, async () => (await votersAt(others[0] ?? host)).join() === names.join(), 30_000)
  }
  const remove = async (host: TestHost, through: TestHost) => {
    await using client = through.client()
    const { peers } = await client.overview()
    const { code, err } = await through.run(`flotilla peers rm --force ${peers.find(({ name }) => name === host.name)?.id}`)
    assert.equal(code, 0, err)
    await host.kill()
  }
  await join(b, [a])
  await join(c, [a, b])
  await c.kill()
  await join(d, [a, b, c])
  await remove(a, b)
  await join(e, [b, c, d])
  await remove(b, d)
  await using client = d.client()
  const cid = inline('while it was off')
  await client.pin(cid, { name: 'kept' }).catch(() => {}) // there is no Kubo: it is agreed all the same
  await c.start()
  const beganMs = performance.now()
  await until('it knows the others', async () => (await votersAt(c)).join() === 'c,d,e', 30_000)
  t.diagnostic(`${Math.round(performance.now() - beganMs)} ms after its start`)
  await using back = c.client()
  // It knows the members as soon as they are in its log, which is before it has applied the pin.
  assert.equal((await back.allocation(cid, { consistency: 'linearizable' }))?.name, 'kept')
})
