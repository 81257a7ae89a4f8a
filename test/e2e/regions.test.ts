/** Two members in an office and one off-site, with real daemons and Kubos. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { Cid } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/placement, cluster/repair

const remote = 2
const fileBytes = 50_000

function open(variables: Record<string, string>) {
  return KuboWorld.open({
    peers: 3,
    variables: {
      CLUSTER_REPLICATIONFACTORMIN: '2',
      CLUSTER_REPLICATIONFACTORMAX: '2',
      CLUSTER_BALANCED_ALLOCATEBY: 'tag:region',
      ...variables
    },
    ownVariables: number => ({ CLUSTER_TAGS_TAGS: `region:${number === remote ? 'remote' : 'office'}` })
  })
}

async function upload(world: KuboWorld, text: string): Promise<Cid> {
  const body = new FormData()
  body.append('file', new Blob([text]))
  const answer = await fetch(`${world.peer(0).proxy}/api/v0/add`, { method: 'POST', body })
  const said = await answer.text()
  assert.equal(answer.status, 200, said)
  return JSON.parse(said).Hash
}

async function uploadSome(world: KuboWorld, count: number) {
  const files = new Map<Cid, string>()
  while (files.size < count) {
    const text = randomBytes(fileBytes / 2).toString('hex')
    files.set(await upload(world, text), text)
  }
  return files
}

test('after an outage the off-site member has every file and has fetched only the new ones, so the office can burn down', {
  timeout: 300_000
}, async () => {
  await using world = await open({ CLUSTER_FLOTILLA_REPINDELAY: '3s' })
  const { client } = world.peer(0)
  const tolerates = (failures: number, weakest: number) => async () =>
    isDeepStrictEqual((await client.overview()).tolerance, { machines: 1, domains: [{ tag: 'region', failures }], weakest })
  const old = await uploadSome(world, 10)
  await until('any region can fail', tolerates(1, 10))
  await settled(world.daemons)

  await world.kill(remote)
  await world.kubo(remote).stop()
  await until('the office has two copies', tolerates(0, 10), 60_000)
  const added = await uploadSome(world, 4)
  const unspread = async () => (await client.overview()).problemDetails?.find(({ code }) => code === 'pins-not-spread')?.figures.pins
  await until('health counts the pins', async () => (await unspread()) === 14)

  await world.kubo(remote).run()
  await world.start(remote)
  const files = new Map([...old, ...added])
  const isSpread = async () => {
    const holders = await Promise.all(files.keys().map(cid => world.holders(cid)))
    const pinned = (await world.kubo(remote).call('pin/ls?type=recursive')).text
    for (const cid of old.keys()) assert.ok(pinned.includes(cid), `${cid} was removed`)
    return holders.every(numbers => numbers.length === 2 && numbers.includes(remote))
  }
  await until('each file has one copy in each region', isSpread, 120_000)
  await until('any region can fail again', tolerates(1, 14))
  assert.equal(await unspread(), undefined)
  const { DataReceived, DupDataReceived } = JSON.parse((await world.kubo(remote).call('bitswap/stat')).text)
  assert.ok(DataReceived - DupDataReceived < (added.size + 1) * fileBytes, `${DataReceived} bytes were received`)

  for (const number of [0, 1]) await Promise.all([world.kill(number), world.kubo(number).kill()])
  for (const [cid, text] of files) {
    const answer = await fetch(`${world.peer(remote).proxy}/api/v0/cat?arg=${cid}`, { method: 'POST' })
    assert.equal(await answer.text(), text)
  }
})

test('uploads and pins of known files succeed while their holder reboots, and copy nothing', { timeout: 300_000 }, async () => {
  await using world = await open({})
  const { client, proxy } = world.peer(0)
  const files = await uploadSome(world, 3)
  const holders = () => Promise.all(files.keys().map(async cid => (await client.allocation(cid)).allocations))
  const before = await holders()
  await settled(world.daemons)
  await world.kill(remote)

  for (const [cid, text] of files) {
    await upload(world, text)
    const answer = await fetch(`${proxy}/api/v0/pin/add?arg=${cid}`, { method: 'POST' })
    assert.deepEqual(await answer.json(), { Pins: [cid] })
  }
  assert.deepEqual(await holders(), before)
})
