import assert from 'node:assert/strict'
import { test } from 'node:test'
import { streamsMax } from '../../../cluster/events/event-streams.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

test('a stream without events begins at once, and a customer at its limit keeps nobody else out', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const tokenOf = async (name: string) => (await cluster.addToken(name, { prefix: `${name}/` })).token.reveal()
  const [greedy, other] = [await tokenOf('greedy'), await tokenOf('other')]
  const answers: Response[] = []
  const follow = async (token: string, query = '') => {
    const answer = await fetch(`${server.url}/events?follow=true${query}`, { headers: { authorization: `Bearer ${token}` } })
    answers.push(answer)
    return answer.status
  }
  for (let number = 0; number < streamsMax.customer; number++) assert.equal(await follow(greedy), 200)
  assert.deepEqual([await follow(greedy), await follow(other), await follow(other, '&before=never')], [429, 200, 400])
  await answers[0]?.body?.cancel()
  await until('a closed stream makes room', async () => (await follow(greedy)) === 200)
  await Promise.all(answers.slice(1).map(answer => answer.body?.cancel()))
})
