/** A new secret for a cluster that runs: real daemons, without Kubo. */
import assert from 'node:assert/strict'
import { readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import type { TestHost } from '../../support/host.ts'
import { TestHosts } from '../../support/hosts.ts'
import { isLongRun } from '../../support/long-run.ts'
import { settled } from '../../support/settled.ts'
import { until } from '../../support/until.ts'

// Covers: cli/commands/secret.ts, cli/daemon/secret-file.ts, cluster/net, src/secret.ts

const fileOf = (host: TestHost) => join(host.folder, 'service.json')
const textOf = (host: TestHost) => readFile(fileOf(host), 'utf8')
const secretOf = async (host: TestHost): Promise<string> => JSON.parse(await textOf(host)).cluster.secret

/** Three members; the others can join. */
async function found(world: TestHosts): Promise<readonly [TestHost, TestHost, TestHost, TestHost]> {
  const [a, b, c, d] = world.hosts as [TestHost, TestHost, TestHost, TestHost]
  await a.run('flotilla init')
  await a.start()
  for (const host of [b, c]) {
    const { out } = await a.run('flotilla peers add')
    await host.run('flotilla init --join -', { stdin: out })
    await host.start()
  }
  await settled([a, b, c], { ignoresKubos: true })
  return [a, b, c, d]
}

async function voters(host: TestHost): Promise<number> {
  await using client = host.client()
  return (await client.overview()).votersReached
}

/** Pins through each of the hosts, one after the other, until it is disposed of; a call that fails, fails the test. */
function load(hosts: readonly TestHost[]) {
  let isOver = false
  const pinned: Cid[] = []
  const work = hosts.map(async (host, number) => {
    await using client = host.client()
    for (let count = 0; !isOver; count++) {
      const cid = inline(`${host.name} ${number} ${count}`)
      await client.pin(cid)
      pinned.push(cid)
      // Without pauses, the commands would wait for the processor.
      await sleep(200)
    }
  })
  const done = Promise.all(work)
  done.catch(() => {})
  return {
    pinned,
    async [Symbol.asyncDispose]() {
      isOver = true
      await done
    }
  }
}

test('the secret is replaced while pins are added and peers restart, and then the old one opens nothing', {
  timeout: 120_000
}, async () => {
  await using world = await TestHosts.open('a', 'b', 'c', 'd')
  const [a, b, c, d] = await found(world)
  const [old, before] = [await secretOf(a), await textOf(b)]
  {
    await using pins = load([a, b])
    await until('there are pins', () => pins.pinned.length > 4)
    const { code, out, err } = await b.run('flotilla secret replace --keep-old')
    assert.equal(code, 0, err)
    assert.match(
      out,
      /^3 peers have a new secret, in cluster\.secret of service\.json; the old one is valid until "flotilla secret end-old"\n$/
    )
    assert.match((await a.run('flotilla secret status')).out, /^b +both, and uses the new one$/m)
    assert.match((await a.run('flotilla health')).out, /^Two secrets of the network are valid/m)
    await c.kill()
    await c.start()
    await until('it is back', async () => (await voters(c)) === 3)
    const count = pins.pinned.length
    await until('pins go on', () => pins.pinned.length > count + 4)
    const ended = await c.run('flotilla secret end-old')
    assert.equal(ended.out, 'the old secret is no longer valid\n', ended.err)
  }
  const news = await secretOf(a)
  assert.notEqual(news, old)
  for (const host of [a, b, c]) {
    assert.equal(await secretOf(host), news)
    assert.equal((await stat(fileOf(host))).mode & 0o777, 0o600)
    for (const secret of [old, news]) assert.ok(!host.log.includes(secret))
  }
  assert.equal(await textOf(b), before.replace(old, news), 'all else in the file is as it was')
  await d.run('flotilla init', { variables: { CLUSTER_SECRET: old } })
  await assert.rejects(d.start('--bootstrap', a.address), /cannot join: .* it has another secret/)
  await writeFile(fileOf(d), (await textOf(d)).replace(old, news))
  await a.run('flotilla config set admission=secret')
  await d.start('--bootstrap', a.address)
  for (const host of [a, b, c]) {
    await host.kill()
    await host.start()
  }
  await settled([a, b, c, d], { ignoresKubos: true })
})

test('a peer that is killed in the middle delays it, and loses nothing', { timeout: 120_000 }, async () => {
  await using world = await TestHosts.open('a', 'b', 'c')
  const [a, b, c] = await found(world)
  const old = await secretOf(a)
  {
    await using _pins = load([a, b])
    for (let round = 0; round < (isLongRun ? 3 : 1); round++) {
      const text = await textOf(c)
      const first = a.run('flotilla secret replace')
      await until('it has begun there', async () => (await textOf(c)) !== text)
      await c.kill()
      const { code, err } = await first
      // It may have been quick enough.
      if (code !== 0)
        assert.match(err, /^flotilla: the old secret stays valid: c is not reached: start it, or take it out by "flotilla peers rm /)
      await c.start()
      const again = await b.run('flotilla secret replace')
      assert.equal(again.code, 0, again.err)
      await settled([a, b, c], { ignoresKubos: true })
      assert.deepEqual(new Set([await secretOf(a), await secretOf(b), await secretOf(c)]).size, 1)
    }
  }
  assert.notEqual(await secretOf(a), old)
  assert.doesNotMatch(await textOf(c), /next_secret|previous_secret/)
})

test('a peer whose secret comes from a variable is named, with the way to change that, and nothing changes', async () => {
  await using world = await TestHosts.open('a')
  const [a] = world.hosts as [TestHost]
  const secret = 'ab'.repeat(32)
  await a.run('flotilla init', { variables: { CLUSTER_SECRET: secret } })
  const before = await textOf(a)
  await a.start({ CLUSTER_SECRET: secret })
  const { code, err } = await a.run('flotilla secret replace')
  assert.equal(code, 1)
  const way = 'put the secret into cluster.secret of its service.json, and start it without the variable'
  assert.equal(
    err,
    `flotilla: the old secret stays valid: a takes its secret from the variable CLUSTER_SECRET, so a new one would be lost at its next start: ${way}\n`
  )
  assert.equal(await textOf(a), before)
  await a.kill()
  await a.start()
  assert.equal((await a.run('flotilla secret replace')).out, '1 peer has a new secret, in cluster.secret of service.json\n')
})

test('where the variable has to stay, three rounds of restarts replace the secret', { timeout: 120_000 }, async () => {
  await using world = await TestHosts.open('a', 'b')
  const [a, b] = world.hosts as [TestHost, TestHost]
  const [old, news] = ['ab'.repeat(32), 'cd'.repeat(32)]
  for (const host of [a, b]) await host.run('flotilla init')
  await a.start({ CLUSTER_SECRET: old })
  await b.start('--bootstrap', a.address, { CLUSTER_SECRET: old })
  await settled([a, b], { ignoresKubos: true })
  for (const round of [
    { CLUSTER_SECRET: old, CLUSTER_FLOTILLA_NEXTSECRET: news },
    { CLUSTER_SECRET: news, CLUSTER_FLOTILLA_PREVIOUSSECRET: old },
    { CLUSTER_SECRET: news }
  ])
    for (const host of [a, b]) {
      await host.kill()
      await host.start(round)
      await settled([a, b], { ignoresKubos: true })
    }
})
