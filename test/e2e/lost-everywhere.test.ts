/** Pins that lose their last copy, with real daemons and Kubos. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { start } from '../support/command.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/copies, cluster/health

/** Adds a folder with some files to the Kubo of a member. */
async function folderAt(world: KuboWorld, number: number): Promise<Cid> {
  const form = new FormData()
  for (const name of ['a', 'b', 'c']) form.append('file', new Blob([`${name} of a folder`]), encodeURIComponent(`folder/${name}`))
  const { text } = await world.kubo(number).call('add?pin=false&cid-version=1&progress=false', form)
  const lines = text.trim().split('\n')
  return parseCid((JSON.parse(lines.at(-1) ?? '') as { Hash: string }).Hash)
}

// Evidence for: Every copy is lost
test('a pin that no peer has whole any more is named at once, and before that the Kubos that are not full again', {
  timeout: 240_000
}, async () => {
  await using world = await KuboWorld.open({ peers: 3 })
  const { client } = world.peer(0)
  const cid = await folderAt(world, 0)
  await client.pin(cid)
  await until('three copies', async () => (await world.holders(cid)).length === 3, 60_000)
  // Kubo lists a pin before its peer has recorded it, and only a recorded copy can count as lost.
  await settled(world.daemons)
  const problems = async () => (await client.overview()).problems.join('\n')
  assert.equal(await problems(), '')
  const root = Buffer.from(await (await fetch(`${world.kubo(0).url}/api/v0/block/get?arg=${cid}`, { method: 'POST' })).arrayBuffer())

  // While the others stand still, the first one cannot get anything from them.
  for (const number of [1, 2]) world.kubo(number).freeze()
  await world.kubo(0).stop()
  await world.kubo(0).empty()
  await world.kubo(0).run()
  await until(
    'the Kubo that lacks it is named',
    async () => /peer-0: its Kubo has lost 1 pin, .* leave the Kubos of the other peers as they are/.test(await problems()),
    30_000
  )
  for (const number of [1, 2]) {
    await world.kubo(number).kill()
    await world.kubo(number).empty()
  }
  await world.kubo(1).run()
  await world.kubo(2).run()
  const backMs = performance.now()
  const message = await until(
    'the pin is named',
    async () => {
      const text = await problems()
      return /complete on no peer: /.test(text) ? text : undefined
    },
    30_000
  )
  console.log(`named after ${Math.round(performance.now() - backMs)} ms:\n${message}`)
  assert.ok(message.startsWith(`1 pin is lost, and complete on no peer: ${cid}.`))
  assert.deepEqual(await world.holders(cid), [])

  // What is left of it may be all there is, so no Kubo that has a part collects anything.
  const part = new FormData()
  part.append('file', new Blob([root]))
  await world.kubo(1).call('block/put?cid-codec=dag-pb&mhtype=sha2-256', part)
  // Each Kubo gets the root from that one.
  await until(
    'all have its root',
    async () => {
      const looks = await Promise.all(world.kubos.map(kubo => kubo.call(`block/stat?arg=${cid}&offline=true`)))
      return looks.every(({ status }) => status === 200)
    },
    30_000
  )
  const refusals = await until(
    'every Kubo with its root refuses',
    async () => {
      const items = await collect(client.collectGarbage())
      return items.length === 3 ? items : undefined
    },
    30_000
  )
  for (const { error } of refusals)
    assert.match(error, new RegExp(`^nothing was collected: ${cid} is whole on no peer, and parts of it are here`))
  assert.equal((await world.kubo(1).call(`block/stat?arg=${cid}&offline=true`)).status, 200)

  // It is whole again once the content is added.
  assert.equal(await folderAt(world, 2), cid)
  await until('three copies', async () => (await world.holders(cid)).length === 3, 60_000)
  await until('nothing is wrong', async () => (await problems()) === '', 30_000)
})

// Evidence for: Every copy is lost
test('a pin that is lost with its peer is named, and one that never arrived raises no alarm', { timeout: 240_000 }, async () => {
  await using world = await KuboWorld.open({ peers: 3, variables: { CLUSTER_IPFSHTTP_PINTIMEOUT: '3s' } })
  const gone = await world.idOf(2)
  const lost = await folderAt(world, 2)
  const dead = parseCid('bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy')
  for (const cid of [lost, dead]) await world.peer(0).client.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [gone] })
  const run = (...words: string[]) => start([...words, '--host', world.peer(0).rest])
  const allReport = (codes: readonly string[], short: number) =>
    until(
      `the problems are only [${codes}]`,
      async () => {
        for (const { client } of world.daemons.slice(0, 2)) {
          const [{ problemDetails = [], notes = [] }, shortage] = [await client.overview(), await client.shortage()]
          const isNoted = notes.some(note => note.startsWith('1 pin has never arrived') && note.includes(dead))
          if (!isNoted || shortage?.short !== short || problemDetails.map(({ code }) => code).join() !== codes.join()) return false
        }
        return true
      },
      90_000
    )
  await allReport([], 1)
  assert.match((await run('status')).out, /^1 pin has never arrived, because nobody has provided the content/m)

  await world.kill(2)
  await world.kubo(2).kill()
  await until(
    'the others can agree',
    () =>
      world
        .peer(0)
        .client.setDuty(gone, 'cordoned')
        .then(
          () => true,
          () => false
        ),
    60_000
  )
  const removal = await run('peers', 'rm', '--force', gone)
  assert.match(removal.err, new RegExp(`^Given up: .* 1 pin: ${lost}\n.*backup restore TARGET --lost`))
  await allReport(['pins-lost-everywhere'], 2)
  assert.match((await run('health')).out, new RegExp(`^1 pin is lost, and complete on no peer: ${lost}\\. Restore it with`))
})
