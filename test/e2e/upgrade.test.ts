/** A cluster of the released version becomes one of this version, peer by peer, while clients pin and unpin. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ownVersion } from '../../cli/own-version.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { isFault } from '../../src/errors.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, PeerStatus, PinQuery, Shortage, Status } from '../../src/types.ts'
import { inline, testCid } from '../support/cids.ts'
import { withoutEtcd } from '../support/etcd.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { checkDuration, isLongRun } from '../support/long-run.ts'
import { isKnown, released, releasedProgram } from '../support/releases.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/peers, cluster/net, cluster/state, cluster/reports

const reason = (await isKnown(released)) ? false : `the released commit ${released} is not in this clone`

for (const engine of ['raft', 'etcd'] as const) {
  const options = { timeout: 300_000, skip: reason || (engine === 'etcd' && withoutEtcd) }
  // Evidence for: An upgrade needs no downtime
  test(`${engine}: peer by peer, under load: all goes on, nothing is lost, and every copy is there`, options, () => upgrade(engine))
}

async function upgrade(consensus: 'raft' | 'etcd'): Promise<void> {
  const oldProgram = await releasedProgram(released)
  await using cluster = await LocalCluster.start({ program: oldProgram, consensus })
  const wanted = new Set<Cid>()
  let down: number | null = null
  let isStopping = false
  let hasEnded = false
  // After a failure, the load would keep the process alive.
  using _endLoad = { [Symbol.dispose]: () => (hasEnded = true) }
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
        const old = inline(`upgrade ${count - 5}`)
        if (count % 5 === 0 && wanted.delete(old)) await client.unpin(old)
      } catch (error) {
        // The peer is stopping, or has just lost leadership. The call is repeated.
        if (!(['peer_unreachable', 'no_leader', 'outcome_unknown', 'not_ready'] as const).some(code => isFault(error, code))) throw error
        count--
      }
      longestMs = Math.max(longestMs, performance.now() - began)
      // The gate has the full load only while a peer stops and hands over.
      for (let pauses = 0; pauses < (isStopping || isLongRun ? 1 : 25); pauses++) await sleep(10)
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
  const customers = { ann: await addCustomer(first, 'ann'), bob: await addCustomer(first, 'bob') }
  const restart = async (number: number, program?: string) => {
    down = number
    isStopping = true
    await cluster.terminate(number)
    isStopping = false
    cluster.restart(number, program)
    await until(`peer ${number} is back`, () => isWhole(cluster).catch(() => false), 60_000)
    down = null
  }
  for (const number of [0, 1, 2]) {
    await restart(number)
    // An old peer leads beside one new peer, and a new one beside two. A leader that stops hands over to one of the others.
    const leader = await cluster.leader(number)
    if (number === 0 && leader === 0) await restart(0)
    if (number === 1 && leader === 2) await restart(2, oldProgram)
    if (process.platform === 'linux') assert.deepEqual(await peersRunning(cluster, oldProgram), [0, 1, 2].slice(number + 1))
    await using client = cluster.client(number)
    const seen = await ofSite(number, client => Array.fromAsync(client.allocations()))
    assert.deepEqual(
      seen.map(({ name }) => name),
      ['site/index']
    )
    // Old and new peers agree on pins of each other, and on who holds them.
    for (const other of [0, 1, 2]) await upload(other, `beside ${number}, ${other}`)
    for (const cid of files.slice(0, 3))
      await client.pin(cid, { name: `step ${number}`, replicationMin: 1 + (number % 2), replicationMax: 2 })
    if (number < 2) await checkCopiesInMixedCluster(cluster, number)
    if (number < 2) await checkOwnersInMixedCluster(cluster, number, customers)
    if (number < 2) await checkTablesInMixedCluster(cluster, number)
    // It is large enough for a pipeline, which runs through old and new peers.
    await upload(0, randomBytes(3 << 20).toString('hex'))
    // Until the last step, it is an old peer that changes the configuration.
    await using last = cluster.client(2)
    await last.changeConfig({ set: { pin_wait: 'available' } })
    await last.changeConfig({ unset: ['pin_wait'] })
  }
  await until('removals go into the trash', async () => (await collect(first.trash({ limit: 1 }))).length > 0)
  await ofSite(2, client => client.unpin(owned))
  const restored = await collect(first.restoreTrash({ removedBy: 'site' }))
  assert.deepEqual(
    restored.map(({ request, result }) => [request.name, request.owner, result]),
    [['site/index', 'site', 'restored']]
  )
  await Promise.race([load, until('the load has made 30 pins', () => wanted.size > 30)])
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
  // A start checks the store, so a sum that has drifted fails here.
  for (const number of [0, 1, 2]) await restart(number)
}

/** Whether each peer has caught up, and has a report from every member. */
async function isWhole(cluster: LocalCluster): Promise<boolean> {
  for (const number of cluster.peers.keys()) {
    await using client = cluster.client(number)
    await catchUp(client)
    const { leader, peers } = await client.overview()
    if (leader === null || peers.some(({ role, freeBytes }) => role === 'unreachable' || freeBytes === null)) return false
  }
  return true
}

async function catchUp(client: FlotillaClient): Promise<void> {
  await collect(client.allocations({ consistency: 'linearizable', limit: 1 }))
}

/** Reads the command lines of the peers, because a checkout may still report the version of the last release. */
async function peersRunning(cluster: LocalCluster, program: string): Promise<readonly number[]> {
  const pids = await Array.fromAsync(cluster.peers.keys(), number => cluster.pidOf(number))
  return pids.flatMap((pid, number) => (readFileSync(`/proc/${pid}/cmdline`).includes(program) ? [number] : []))
}

async function addCustomer(client: FlotillaClient, name: string): Promise<string> {
  return (await client.addToken(name, { may: 'pin', prefix: `${name}/` })).token.reveal()
}

/** Owners change one pin through a new and an old peer in turn. */
async function checkOwnersInMixedCluster(cluster: LocalCluster, step: number, tokens: Record<'ann' | 'bob', string>): Promise<void> {
  const [recent, old] = [0, 2]
  const cid = inline(`shared ${step}`)
  await using operator = cluster.client(recent)
  const copies = (count: number) => ({ replicationMin: count, replicationMax: count })
  const asked = new Map<string, number>()
  const change = async (peer: number, owner: 'ann' | 'bob' | 'operator', count: number | null) => {
    await using client = new FlotillaClient({ address: cluster.peer(peer).rest, ...(owner !== 'operator' && { token: tokens[owner] }) })
    await catchUp(client)
    if (count === null) await client.unpin(cid)
    else await client.pin(cid, { name: `${owner}/file`, metadata: { of: owner }, ...copies(count) })
    if (count === null) asked.delete(owner)
    else asked.set(owner, count)
    const what = `after ${owner} asked peer ${peer} for ${count}`
    const requests = await operator.requests(cid, { consistency: 'linearizable' })
    assert.deepEqual(
      requests.map(({ name, metadata }) => [name, metadata]).sort(),
      [...asked.keys()].sort().map(name => [`${name}/file`, { of: name }]),
      what
    )
    for (const { metadata, replicationMin } of requests) assert.equal(replicationMin, asked.get(metadata.of ?? ''), what)
    assert.ok((await operator.allocation(cid)).allocations.length >= Math.max(...asked.values()), what)
  }
  await change(recent, 'operator', 1)
  await change(recent, 'ann', 3)
  assert.ok('pinsvc/base' in (await operator.allocation(cid)).metadata)
  await change(old, 'bob', 2)
  await change(recent, 'bob', 1)
  await change(old, 'bob', null)
  await change(recent, 'bob', 2)
  await change(recent, 'operator', 1)
  await change(old, 'operator', 3)
  await change(recent, 'ann', null)
  await change(old, 'ann', 1)
  await change(recent, 'bob', null)
  await change(old, 'ann', null)
  const trashed = await collect(operator.trash({ cids: [cid] }))
  assert.deepEqual(trashed.map(({ owner }) => owner).sort(), ['ann', 'ann', 'bob', 'bob'])
}

/** Every peer, old or new, gives the true copies on all three: in a wait, a status, the lists, the table, the counts and the feed. */
async function checkCopiesInMixedCluster(cluster: LocalCluster, step: number): Promise<void> {
  const everywhere = { replicationMin: -1, replicationMax: -1 }
  const unavailable = testCid(`no provider ${step}`)
  await using first = cluster.client(0)
  await first.pin(unavailable, everywhere)
  for (const number of [0, 1, 2]) {
    await using client = cluster.client(number)
    const name = `mixed ${step} ${number}`
    const cid = inline(name)
    const signal = AbortSignal.timeout(60_000)
    const pinnedOn = new Set<string>()
    let isPinned = false
    for await (const { items, missing } of client.feed({ cids: [cid], signal })) {
      if (!isPinned && missing.length === 0) isPinned = Boolean(await client.pin(cid, { ...everywhere, name }))
      for (const item of items) if (item.kind === 'copy' && item.copy.status === 'pinned') pinnedOn.add(item.peer)
      if (pinnedOn.size === 3) break
    }
    assert.equal((await Array.fromAsync(client.follow(cid, { until: 'all', signal }))).at(-1)?.pinned, 3)
    const statusesOf = (copies?: ReadonlyMap<unknown, PeerStatus>) => Array.from(copies?.values() ?? [], ({ status }) => status).join()
    const listed = async (wanted: Cid, filter?: Status[]) =>
      statusesOf((await Array.fromAsync(client.statuses({ filter }))).find(({ cid }) => cid === wanted)?.peers)
    const inTable = async (wanted: Cid, query: PinQuery) =>
      statusesOf((await client.findPins({ ...query, limit: 200 })).pins.find(({ cid }) => cid === wanted)?.copies)
    const expect = (what: string, status: Status, read: () => Promise<string>) =>
      until(`peer ${number} shows ${status} in ${what}`, async () => (await read()) === [status, status, status].join(), 60_000)
    await expect('a status', 'pinned', async () => statusesOf((await client.status(cid)).peers))
    await expect('a list', 'pinned', () => listed(cid))
    await expect('the table', 'pinned', () => inTable(cid, { search: name }))
    await expect('a list', 'pinning', () => listed(unavailable))
    await expect('a filtered list', 'pinning', () => listed(unavailable, ['pinning']))
    await expect('the filtered table', 'pinning', () => inTable(unavailable, { status: ['pinning'] }))
    await expect('the arriving pins', 'pinning', () => inTable(unavailable, { shortage: 'arriving' }))
    const isCounted = (count: Shortage | null) => count !== null && count.arriving > 0 && count.unreachable === 0
    await until(`peer ${number} counts the pin without a provider`, async () => isCounted(await client.shortage()), 60_000)
  }
  await first.unpin(unavailable)
}

/** A new and an old peer each write to the agreed tables, and both then have the same rows. */
async function checkTablesInMixedCluster(cluster: LocalCluster, step: number): Promise<void> {
  await using recent = cluster.client(0)
  await using old = cluster.client(2)
  const savedBy = async (client: FlotillaClient) => {
    await catchUp(client)
    const pages = await collect(client.saveState())
    // The order of rows depends on when a peer was started.
    return {
      tokens: new Set(pages.flatMap(page => page.tokens)),
      rules: new Set(pages.flatMap(page => page.denyRules)),
      // Sequence numbers rise in the background.
      names: new Set(pages.flatMap(page => page.names).map(name => ({ ...name, sequence: null }))),
      lists: new Set(pages.flatMap(page => page.lists).map(list => ({ ...list, sequence: null })))
    }
  }
  for (const [label, writer] of [
    [`new-${step}`, recent],
    [`old-${step}`, old]
  ] as const) {
    await writer.addToken(label, { prefix: `${label}/`, copiesMax: 2 })
    await writer.deny(testCid(label), { reason: label })
    await collect(writer.setName(label, inline(label)))
    await writer.publish(label, { prefix: `${label}/` })
    await writer.expectBackups(86_400_000)
    const saved = await savedBy(recent)
    for (const [table, rows] of Object.entries(saved)) assert.ok(JSON.stringify([...rows]).includes(label), `${table} lack ${label}`)
    assert.deepEqual(await savedBy(old), saved)
  }
}
