/** `flotilla token` and its routes, against a cluster in memory. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import type { IpfsPath } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { bin, runner, start } from '../../support/command.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'

test('add refuses a prefix that overlaps within a word, warns of other overlaps and of existing pins, and ls repeats the overlap once', async () => {
  const cluster = await testCluster()
  await cluster.addToken('ann', { prefix: 'ann' })
  await cluster.addToken('bob', { prefix: 'bob/' })
  for (const name of ['ann/a/ls', 'bob/site']) await cluster.pin(testCid(name), { name })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  await assert.rejects(cluster.addToken('anna', { prefix: 'anna/' }), /"ann" of ann, which could then see.*does not begin with "ann"$/)
  await assert.rejects(cluster.addToken('bo', { prefix: 'bo' }), /"bob\/" of bob begins with .*: use "bo\/"$/)
  await cluster.addToken('bo', { prefix: 'bo/' })
  const [anna, ci] = [
    await run('token', 'add', 'anna', '--prefix', 'ann/a', '--max-copies', '2'),
    await run('token', 'add', 'ci', '--prefix', 'bob/')
  ]
  assert.match(anna.out, /^flotilla_\w+\n$/)
  assert.match(
    anna.err,
    /^Warning: .*ann sees the pins of anna, can remove them.*\nWarning: 1 existing pin has a name that begins with "ann\/a"/
  )
  assert.match(ci.err, /^The tokens bob and ci have the prefix "bob\/", so they are one customer/)
  assert.doesNotMatch(ci.err, /Warning/)
  const { out, err } = await run('token', 'ls')
  assert.match(out, /^anna +pin +ann\/a +1 .* max 2$/m)
  assert.equal(err.match(/^Warning/gm)?.length, 1)
})

test('edit changes only what is named, and says in one sentence what is wrong with a value', async () => {
  const cluster = await testCluster()
  const { token } = await cluster.addToken('ann', { prefix: 'ann/', pinsMax: 5, bytesMax: 1_000, forMs: 60_000 })
  await cluster.pin(testCid(1), { name: 'ann/site' })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  const changed = await run('token', 'edit', 'ann', '--max-pins', '0', '--for', 'unlimited')
  assert.match(changed.out, /Pins +1 of 0\n.* of 1\.0 kB.*\n.*\n +Valid +until it is removed/)
  assert.match(changed.err, /over its limit/)
  const own = (...words: string[]) => start(['token', ...words, '--host', server.url], { FLOTILLA_TOKEN: token.reveal() })
  const [shown, ...wrong] = [
    await own('show', '--json'),
    await own('edit', 'ann', '--max-pins', '9'),
    await run('token', 'edit', 'ann'),
    await run('token', 'edit', 'ann', '--max-pins', ''),
    await run('token', 'edit', 'bob', '--max-pins', '1'),
    await run('token', 'rotate', 'ann', '--grace', '1y')
  ]
  const { max_pins, max_bytes, max_copies, expire_at, pins } = JSON.parse(shown.out)
  assert.deepEqual([max_pins, max_bytes, max_copies, expire_at, pins], [0, 1_000, null, '', 1])
  const expected = [/right to administer/, /nothing to change/, /digits alone/, /no token bob/, /at most 30 days/]
  for (const [at, { code, err }] of wrong.entries()) assert.ok(code > 0 && expected[at]?.test(err), err)
  // A mistyped limit must not be left out of a change that succeeds.
  assert.equal((await fetch(`${server.url}/tokens/ann?for=1h&max_pins=9`, { method: 'POST' })).status, 400)
})

test('rm --with-pins asks at a terminal, and removes nothing unless the answer is yes', async () => {
  const cluster = await testCluster()
  await cluster.addToken('ann', { prefix: "ann's " })
  await cluster.pin(testCid(1), { name: "ann's site" })
  await using server = await openTestServer(cluster)
  async function answered(answer: string): Promise<string> {
    const child = spawn('script', ['-qec', `'${process.execPath}' '${bin}' token rm ann --with-pins --host ${server.url}`, '/dev/null'])
    let seen = ''
    child.stdout.on('data', chunk => {
      seen += chunk
      if (seen.endsWith('[y/N] ')) child.stdin.write(`${answer}\n`)
    })
    await once(child, 'close')
    return seen
  }
  assert.match(await answered(''), /remove its pins \(1 under ann's \)\?.*nothing was changed/s)
  assert.deepEqual([(await cluster.pinset()).size, (await cluster.token('ann')).isRemoving], [1, false])
  assert.match(
    await answered('y'),
    /was removed with 1 pin\..*trash restore --name-prefix 'ann'\\''s ' --since \S+ --until \S+\.\d{3}Z.*keep the content for a day/s
  )
  assert.deepEqual([(await cluster.pinset()).size, await cluster.tokens()], [0, []])
})

test('rm --with-pins names the sites that go offline, and the commands that it prints bring them back', async () => {
  const cluster = await testCluster()
  await cluster.addToken('ann', { prefix: 'ann/' })
  await cluster.addToken('bob', { prefix: 'ann/bob/' })
  for (const label of ['ann/shop', 'ann/bob/shop']) await Array.fromAsync(cluster.setName(label, testCid(label)))
  await cluster.changeName('ann/shop', { domains: ['shop.example'] })
  await cluster.trackName('ann/mirror', '/ipns/books.example' as IpfsPath, { domains: ['mirror.example'] })
  const sites = async () => (await Array.fromAsync(cluster.names())).map(one => [one.label, one.domains, one.current, one.tracking])
  const before = await sites()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  assert.match((await run('token', 'rm', 'ann', '--with-pins')).err, /this takes 2 names offline: add --yes/)
  assert.deepEqual(await sites(), before)
  const { out, err } = await run('token', 'rm', 'ann', '--with-pins', '--yes')
  assert.deepEqual(out.match(/.+(?= is offline)/g), ['ann/mirror (mirror.example)', 'ann/shop (shop.example)'])
  for (const [, words = ''] of err.matchAll(/: flotilla (.*)/g)) await run(...words.replaceAll("'", '').split(' '))
  assert.deepEqual(await sites(), before)
})
