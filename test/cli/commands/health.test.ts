/** `flotilla health` and `status` with a token that has a prefix. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { start } from '../../support/command.ts'
import { MemoryCluster } from '../../support/memory-cluster.ts'
import { openTestServer } from '../../support/rest.ts'

test('a token with a prefix gets no claim that the cluster is healthy, and fails on what it can see', async () => {
  const cluster = new MemoryCluster()
  const example = await cluster.overview()
  let overview = { ...example, peers: example.peers.slice(0, 2), problems: ['A Kubo is full.'] }
  cluster.overview = async () => overview
  const token = (await cluster.addToken('site', { prefix: 'site/' })).token.reveal()
  await using server = await openTestServer(cluster)
  const run = (...words: string[]) => start([...words, '--host', server.url], { FLOTILLA_TOKEN: token })
  const unknown = /healthy is not known: a token with a prefix/

  const [text, json, status] = await Promise.all([run('health'), run('health', '--json'), run('status')])
  assert.deepEqual([text.code, text.out, JSON.parse(json.out).healthy], [0, '', null])
  assert.match(text.err, unknown)
  assert.match(status.out, unknown)
  assert.doesNotMatch(status.out, /FAILED|copies: none|Kubo is full/)

  overview = { ...overview, peers: [...example.peers], leader: null }
  await cluster.pin(testCid(1), { name: 'site/page' })
  cluster.held.add(testCid(1))
  cluster.failures.set(testCid(1), 'nobody has it')
  const [down, listed] = await Promise.all([run('health', '--json'), run('status', '--json')])
  assert.deepEqual([down.code, JSON.parse(down.out).healthy], [1, false])
  for (const { out } of [down, listed]) assert.match(JSON.parse(out).problems.join(), /No peer leads.*peer-2 is out of service.*has failed/)
})
