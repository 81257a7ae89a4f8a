/** A cluster of the released version becomes one of this version, peer by peer, while clients pin and unpin. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ownVersion } from '../../cli/own-version.ts'
import { FlotillaClient } from '../../src/client.ts'
import { isFault } from '../../src/errors.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { checkDuration } from '../support/long-run.ts'
import { isKnown, released, releasedProgram, releases } from '../support/releases.ts'
import { until } from '../support/until.ts'

const reason = (await isKnown(released)) ? false : `the released commit ${released} is not in this clone`

test('peer by peer, under load: all goes on, nothing is lost, and every copy is there', { timeout: 300_000, skip: reason }, async () => {
  await using cluster = await LocalCluster.start({ program: await releasedProgram(released) })
  const wanted = new Set<Cid>()
  let down: number | null = null
  let hasEnded = false
  let longestMs = 0
  const load = (async () => {
    for (let count = 0; !hasEnded; count++) {
      const began = performance.now()
      const number = [0, 1, 2].filter(peer => peer !== down)[count % 2] ?? 0
      await using client = cluster.client(number)
      const cid = inline(`upgrade ${count}`)
      try {
        await client.pin(cid, count % 3 === 0 ? { replicationMin: 1, replicationMax: 2 } : {})
        wanted.add(cid)
        const old = inline(`upgrade ${count - 20}`)
        if (count % 5 === 0 && wanted.delete(old)) await client.unpin(old)
      } catch (error) {
        // The peer is stopping, or has just lost leadership. The call is repeated.
        if (!(['peer_unreachable', 'no_leader', 'outcome_unknown', 'not_ready'] as const).some(code => isFault(error, code))) throw error
        count--
      }
      longestMs = Math.max(longestMs, performance.now() - began)
      await sleep(10)
    }
  })()
  const files: Cid[] = []
  const upload = async (number: number, text: string) => {
    const [, port] = /\/tcp\/(\d+)/.exec(cluster.peer(number).door) ?? []
    const form = new FormData()
    form.append('file', new Blob([text]))
    const answer = await fetch(`http://127.0.0.1:${port}/api/v0/add?cid-version=1`, { method: 'POST', body: form })
    files.push(parseCid(JSON.parse((await answer.text()).trim()).Hash))
  }
  for (const number of [0, 1, 2]) await upload(number, `before ${number}`)
  await using first = cluster.client(0)
  const { token } = await until('a token', () => first.addToken('site', { may: 'pin', prefix: 'site/' }).catch(() => undefined))
  const ofSite = async <T>(number: number, call: (client: FlotillaClient) => Promise<T>) => {
    await using client = new FlotillaClient({ address: cluster.peer(number).rest, token: token.reveal() })
    return await call(client)
  }
  const owned = inline('of a token')
  await ofSite(0, client => client.pin(owned, { name: 'site/index' }))
  for (const number of [0, 1, 2]) {
    down = number
    await cluster.terminate(number)
    cluster.restart(number)
    await using client = cluster.client(number)
    const isBack = async () => (await client.overview()).votersReached === 3 && (await client.allocation(files[0] as Cid)) !== undefined
    await until(`peer ${number} is back`, () => isBack().catch(() => false), 60_000)
    down = null
    const seen = await ofSite(number, client => Array.fromAsync(client.allocations()))
    assert.deepEqual(
      seen.map(({ name }) => name),
      ['site/index']
    )
    // Old and new peers agree on pins of each other, and on who holds them.
    for (const other of [0, 1, 2]) await upload(other, `beside ${number}, ${other}`)
    for (const cid of files.slice(0, 3))
      await client.pin(cid, { name: `step ${number}`, replicationMin: 1 + (number % 2), replicationMax: 2 })
  }
  await Promise.race([load, until('the load has made 50 pins', () => wanted.size > 50)])
  hasEnded = true
  await load
  checkDuration('the longest call', { tookMs: longestMs, limitMs: 15_000 })
  for (const cid of files) wanted.add(cid)
  for (const number of [0, 1, 2]) {
    await using client = cluster.client(number)
    const found = new Set<Cid>()
    for await (const { cid } of client.allocations({ consistency: 'linearizable' })) found.add(cid)
    assert.deepEqual([...wanted.difference(found)], [], `peer ${number} lacks pins`)
  }
  await using client = cluster.client(0)
  const missing = async () => {
    const found: string[] = []
    for await (const { cid, peers } of client.statuses())
      for (const { status, error } of peers.values())
        if (status !== 'pinned' && status !== 'remote') found.push(`${cid} ${status} ${error}`)
    return found
  }
  await until('every copy is there', async () => (await missing()).length === 0, 60_000).catch(async () =>
    assert.deepEqual(await missing(), [])
  )
  for (const cid of files) {
    const { allocations } = await client.allocation(cid)
    for (const [number, { id }] of cluster.peers.entries())
      if (allocations.length === 0 || allocations.includes(id as never))
        assert.ok(await cluster.hasPin(number, cid), `${cid} in Kubo ${number}`)
      else await until(`${cid} leaves Kubo ${number}`, async () => !(await cluster.hasPin(number, cid)), 60_000)
  }
  const versions = (await Array.fromAsync(client.peers())).map(({ version }) => version)
  assert.deepEqual(versions, [ownVersion(), ownVersion(), ownVersion()])
  assert.ok(!(ownVersion() in releases), 'this version has the number of an earlier release')
})
