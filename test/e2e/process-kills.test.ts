/** Peers and Kubos of one cluster get SIGKILL in the middle of their work. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { isFault } from '../../src/errors.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, WishedChange } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { isRunning, LocalCluster } from '../support/local-cluster.ts'
import { collect, streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker, cluster/state

let cluster: LocalCluster
before(async () => {
  cluster = await LocalCluster.start()
})
after(() => cluster[Symbol.asyncDispose]())

const killKubo = async (number: number) =>
  process.kill(Number(await readFile(join(cluster.peer(number).kuboDir, 'pid'), 'utf8')), 'SIGKILL')

// Evidence for: An acknowledged pin is not forgotten; RS10
test('all three are killed at once under load: every acknowledged pin survives', async () => {
  await using client = cluster.client(1)
  const pids = await Promise.all([0, 1, 2].map(number => cluster.pidOf(number)))
  const answered: Cid[] = []
  const refused: unknown[] = []
  await Promise.all(
    Array.from({ length: 8 }, async (_, worker) => {
      for (let index = 0; ; index++) {
        const cid = inline(`all ${worker} ${index}`)
        try {
          await client.pin(cid)
        } catch (error) {
          refused.push(error)
          return
        }
        // The other calls are under way at this moment.
        if (answered.push(cid) === 40) for (const pid of pids) process.kill(pid, 'SIGKILL')
      }
    })
  )
  assert.ok(answered.length >= 40, String(refused[0]))
  await until('all have ended', () => !pids.some(isRunning))
  for (const number of [0, 1, 2]) cluster.restart(number)
  for (const number of [0, 1, 2]) {
    await until(
      `peer ${number} has all ${answered.length} pins`,
      async () => {
        const found = await cluster.agreed(number).catch(() => new Set<string>())
        return answered.every(cid => found.has(cid))
      },
      30_000
    )
  }
})

// Evidence for: RS11
test('a Kubo that dies: pins are accepted and wait, status says why, pass-through answers 502', async () => {
  await using client = cluster.client(1)
  const cid = parseCid('bafkqablimvwgy3y')
  await killKubo(1)
  await client.pin(cid)
  const reason = await until('status says why', async () => {
    const { problems } = await client.overview()
    return problems.find(problem => /peer-1.*Kubo does not answer/.test(problem))
  })
  assert.match(reason, /pins wait/)
  await until('up reports its last lines, each on its own', () =>
    /kubo of peer-1 ended by signal SIGKILL.*:\n {2}\S.*\n {2}\S/.test(cluster.complaint())
  )
  const [, , ip, , port] = cluster.peer(1).door.split('/')
  const answer = await fetch(`http://${ip}:${port}/api/v0/id`, { method: 'POST' })
  assert.equal(answer.status, 502)
  assert.equal(((await answer.json()) as { Type: string }).Type, 'error')
})

test('a call with many changes that ends with its peer is repeated through another', async () => {
  await using client = cluster.client(0)
  // The Kubos would spend the rest of the test on copies that it does not look at.
  for (const number of [0, 2]) await killKubo(number)
  const changes = Array.from(
    { length: 3_000 },
    (_, number): WishedChange => ({ cid: inline(`many ${number}`), options: { name: `many ${number}` } })
  )
  const options = { key: 'a text that is new for each call' }
  const other = cluster.client(1)
  await using _other = other
  let seen = 0
  try {
    for await (const { isDone } of client.changePins(streamOf(changes), options)) {
      assert.ok(isDone)
      if (++seen === 1) await cluster.kill(0)
    }
  } catch (error) {
    assert.ok(isFault(error, 'outcome_unknown') || isFault(error, 'peer_unreachable'), String(error))
  }
  await until('another peer leads', async () => {
    const { leader, peers } = await other.overview()
    return leader !== null && leader !== peers.find(({ name }) => name === 'peer-0')?.id
  })
  const outcomes = await collect(other.changePins(streamOf(changes), options))
  assert.ok(outcomes.every(({ isDone }) => isDone))
  assert.ok(outcomes[0]?.isRepeated)
  const { total, pins } = await until('the names are counted', async () => {
    const page = await other.findPins({ search: 'MANY 29', order: 'name', limit: 3 })
    return page.isTotalExact ? page : undefined
  })
  assert.deepEqual([total, pins.map(({ name }) => name)], [111, ['many 29', 'many 290', 'many 2900']])
})
