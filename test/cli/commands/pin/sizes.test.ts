import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { FlotillaClient } from '../../../../src/client/node-client.ts'
import { testCid } from '../../../support/cids.ts'
import { CommandHost } from '../../../support/command-host.ts'
import { openTestServer } from '../../../support/rest.ts'
import { collect } from '../../../support/stream.ts'
import { testCluster } from '../../../support/test-cluster.ts'

const host = new CommandHost({})
after(() => host[Symbol.asyncDispose]())

test('pin ls shows sizes, and finds the largest pins on any page', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = (...words: string[]) => host.run(['--host', server.url, 'pin', 'ls', ...words])
  const cids = Array.from({ length: 250 }, (_, number) => testCid(number))
  const dead = testCid('dead')
  for (const [at, cid] of cids.entries()) cluster.member(0).kubo.sizes.set(cid, 1_024 * (at + 1))
  cluster.fail(dead, 'no providers')
  await Promise.all([...cids, dead].map((cid, at) => cluster.pin(cid, { name: `pin ${at}` })))
  await cluster.settled()

  const { out, err } = await run('--largest', '20', '--json')
  const largest = out.trim().split('\n')
  assert.deepEqual(
    largest.map(line => JSON.parse(line)).map(({ cid, size }) => [cid, size]),
    Array.from({ length: 20 }, (_, at) => [cids[249 - at], 1_024 * (250 - at)])
  )
  assert.match(err, /^1 pin left out/)
  assert.match((await run('--size', '--name', 'pin 249')).out, /^\w+ {2}everywhere +25[\d.]+ \w+ {2}pin 249\n$/)
  assert.match((await run('--size', dead)).out, /everywhere +- {2}pin 250\n$/)
  assert.equal((await run('--search', 'pin 249')).out, `${cids[249]}  everywhere  pin 249\n`)
  for (const words of [['0'], ['1.5'], ['10001'], ['1', dead], ['1', '--limit', '1']])
    assert.equal((await run('--largest', ...words)).code, 2)

  const token = (await cluster.addToken('ann', { prefix: 'ann/' })).token.reveal()
  await using ann = new FlotillaClient({ address: server.url, token })
  await ann.pin(testCid(0))
  assert.deepEqual(await collect(ann.pinSizes([testCid(0), testCid(1)])), [
    { cid: testCid(0), size: 1_024 },
    { cid: testCid(1), size: null }
  ])
})
