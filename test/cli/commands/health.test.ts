/** `flotilla health` and `status` with a token that has a prefix. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnShortages } from '../../../cluster/features/customers/own-shortage.ts'
import type { Shortage } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { start } from '../../support/command.ts'
import { changeOverview } from '../../support/overrides.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'

// Evidence for: `status` counts before it reassures
test('a token with a prefix is told the state of its own pins, and is reassured only by a count that covers them', async t => {
  const cluster = await testCluster({ peers: 3 })
  changeOverview(cluster, {}, [{}, {}, { role: 'unreachable', silentMs: 12_000 }])
  const example = await cluster.overview()
  let overview = { ...example, peers: example.peers.slice(0, 2), problems: ['A Kubo is full.'], notes: ['Other owners have 7 pins.'] }
  cluster.overview = async () => overview
  let shortage: Shortage | null = null
  const since = { short: 1, unreachable: 1, arriving: 1, failed: 1 }
  t.mock.method(OwnShortages.prototype, 'of', async () => shortage && { shortage, since })
  const token = (await cluster.addToken('site', { prefix: 'site/' })).token.reveal()
  await cluster.pin(testCid(1), { name: 'site/page' })
  await using server = await openTestServer(cluster)
  const run = (...words: string[]) => start([...words, '--host', server.url], { FLOTILLA_TOKEN: token })
  const healthy = async () => JSON.parse((await run('health', '--json')).out).healthy
  const unknown = /have their copies is not known yet/

  const [text, isHealthy, status] = [await run('health'), await healthy(), await run('status')]
  assert.deepEqual([text.code, text.out, isHealthy], [0, '', null])
  assert.match(text.err, unknown)
  assert.match(status.out, unknown)
  assert.doesNotMatch(status.out, /FAILED|copies: none|Kubo is full|Other owners/)

  const counted = { ageMs: 0, pins: 1, short: 0, unreachable: 0, arriving: 0, failed: 0 }
  shortage = { ...counted, pins: 0 }
  assert.equal(await healthy(), null)
  shortage = counted
  assert.equal(await healthy(), true)

  overview = { ...overview, peers: example.peers.map(peer => ({ ...peer, heldBytes: 7 })) }
  shortage = { ...counted, short: 1, unreachable: 1, failed: 1 }
  const [down, listed] = [await run('health', '--json'), await run('status', '--json')]
  assert.deepEqual([down.code, JSON.parse(down.out).healthy], [1, false])
  for (const { out } of [down, listed])
    assert.match(JSON.parse(out).problems.join(), /1 of your pins has no copy that can be reached.*failed/)
  const { free_bytes, queued, pinning, pinned, failed, held_bytes } = JSON.parse(listed.out).peers[0]
  assert.deepEqual([free_bytes, queued, pinning, pinned, failed, held_bytes], [null, 0, 0, 0, 0, undefined])
  assert.doesNotMatch(listed.out, /used_bytes|total_bytes|capacity/)
  const metrics = await fetch(`${server.url}/monitor/metrics/pinqueue`, { headers: { authorization: `Bearer ${token}` } })
  assert.deepEqual(await metrics.json(), [])
})
