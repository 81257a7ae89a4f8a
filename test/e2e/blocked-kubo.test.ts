/** A Kubo that waits for a garbage collection, refuses to check for missing blocks, or cannot count them: none of this is damage, and no pin fails for it. */
import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, IpfsPath, PeerStatus } from '../../src/types.ts'
import { start } from '../support/command.ts'
import { TestDaemon } from '../support/daemon.ts'
import { type KuboConfig, TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { documentedPaths } from '../support/kubo-paths.ts'
import { advised, untilEnded, untilProblem } from '../support/remedies.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker, cluster/kubo, cluster/space

async function added(kubo: TestKubo, text: string, options = ''): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([text]))
  return parseCid(JSON.parse((await kubo.call(`add?pin=false&cid-version=1&progress=false${options}`, form)).text).Hash)
}

/** Adds a node that links to one which nobody has. */
async function withoutLeaf(kubo: TestKubo): Promise<Cid> {
  const nobodyHas = await added(kubo, 'nobody has this', '&only-hash=true&raw-leaves=false')
  const linked = JSON.stringify({ Data: { '/': { bytes: '' } }, Links: [{ Hash: { '/': nobodyHas }, Name: 'a', Tsize: 1 }] })
  const form = new FormData()
  form.append('file', new Blob([linked]))
  const { text } = await kubo.call('dag/put?store-codec=dag-pb&input-codec=dag-json', form)
  return parseCid(JSON.parse(text).Cid['/'])
}

async function copyOf(daemon: TestDaemon, cid: Cid): Promise<PeerStatus | undefined> {
  await using client = daemon.client()
  return [...(await client.status(cid)).peers.values()][0]
}

const untilPinned = (daemon: TestDaemon, cid: Cid) =>
  until(`${cid} is pinned`, async () => (await copyOf(daemon, cid))?.status === 'pinned', 30_000)

describe('with short timeouts', () => {
  const owned = new AsyncDisposableStack()
  let kubo: TestKubo
  let daemon: TestDaemon
  before(async () => {
    kubo = owned.use(await TestKubo.start())
    const variables = { CLUSTER_IPFSHTTP_PINTIMEOUT: '3s', CLUSTER_IPFSHTTP_UNPINTIMEOUT: '3s' }
    daemon = owned.use(await TestDaemon.start(kubo.address, {}, { variables }))
  })
  after(() => owned.disposeAsync())

  test('pins without any byte are whole, also when they are checked', async () => {
    await using client = daemon.client()
    const emptyNode = parseCid('QmdfTbBqBPQ7VNxZEYEj14VmRuZBkqFbiwReogJgS1zR1n')
    const form = new FormData()
    form.append('file', new Blob([]))
    await kubo.call('block/put?cid-codec=dag-pb&mhtype=sha2-256', form)
    for (const cid of [await added(kubo, ''), parseCid('bafkqaaa'), emptyNode]) {
      await client.pin(cid)
      await untilPinned(daemon, cid)
      await client.recover(cid)
      assert.deepEqual([(await copyOf(daemon, cid))?.status, (await copyOf(daemon, cid))?.error], ['pinned', ''], cid)
    }
    assert.doesNotMatch(daemon.log, /damaged|does not say whether/)
  })

  test('a collection is reported also if only an upload waits for it', async () => {
    await using client = daemon.client()
    const isReported = async () => JSON.stringify(await client.overview()).includes('waits for a garbage collection')
    const open = request(`${kubo.url}/api/v0/add`, { method: 'POST', headers: { 'content-type': 'multipart/form-data; boundary=edge' } })
    open.on('error', () => {}).write('--edge\r\nContent-Disposition: form-data; name="file"; filename="file"\r\n\r\nslow')
    await until('Kubo has the open upload', async () => (await kubo.running()).includes('add'))
    const collects = kubo.call('repo/gc')
    await using probe = kuboClient(kubo.address, { timeoutMs: 60_000 })
    await until('the collection waits', () => probe.pinLock.isBlocked())
    const body = new FormData()
    body.append('file', new Blob(['behind the collection']))
    const upload = fetch(`http://127.0.0.1:${daemon.port}/api/v0/add`, { method: 'POST', body })
    await until('it is reported', isReported, 60_000)
    open.destroy()
    await collects
    assert.match(await (await upload).text(), /"Hash"/)
    await until('the report ends', async () => !(await isReported()), 60_000)
  })

  test('time in which Kubo waits for a garbage collection, or collects, counts for no pin and no unpin', async () => {
    await using client = daemon.client()
    const old = await added(kubo, 'pinned before')
    await client.pin(old)
    await untilPinned(daemon, old)
    const [here, through] = [await added(kubo, 'all blocks are here'), await added(kubo, 'through the proxy')]
    // A fetch that finds nothing keeps the collection waiting, and that keeps all other pins waiting.
    const fetching = new AbortController()
    const lacking = await withoutLeaf(kubo)
    const call = (path: string) =>
      fetch(`${kubo.url}/api/v0/${path}`, { method: 'POST', signal: fetching.signal }).then(
        () => {},
        () => {}
      )
    const waits = call(`pin/add?arg=${lacking}`)
    await until('the fetch has begun', async () => JSON.parse((await kubo.call('bitswap/wantlist')).text).Keys?.length > 0)
    const collects = call('repo/gc')
    await until('the collection waits', async () => (await kubo.running()).includes('repo/gc'))
    // Kubo lists a call before that call queues for the lock, so the lock is probed.
    await using probe = kuboClient(kubo.address, { timeoutMs: 60_000 })
    await until('pins are blocked', () => probe.pinLock.isBlocked())
    await client.pin(here)
    await client.unpin(old)
    const proxy = fetch(`http://127.0.0.1:${daemon.port}/api/v0/pin/add?arg=${through}`, { method: 'POST' })
    await until('the status says why', async () => /collects garbage, or is about to/.test((await copyOf(daemon, here))?.error ?? ''))
    // More than twice the limits.
    await sleep(8_000)
    for (const [cid, status] of [
      [here, 'pinning'],
      [through, 'pinning'],
      [old, 'unpinning']
    ] as const)
      assert.equal((await copyOf(daemon, cid))?.status, status, JSON.stringify(await copyOf(daemon, cid)))
    fetching.abort()
    await Promise.all([waits, collects])
    assert.equal((await proxy).status, 200)
    await untilPinned(daemon, here)
    await until('the old one is gone', async () => (await copyOf(daemon, old))?.status === 'unpinned')
  })

  test('a pin whose content does not come ends also if a garbage collection waits for it', async () => {
    await using client = daemon.client()
    const lacking = await withoutLeaf(kubo)
    await client.pin(lacking)
    await until('Kubo fetches it', async () => (await kubo.running()).includes('pin/add'))
    const collection = kubo.call('repo/gc')
    await until('it has failed', async () => (await copyOf(daemon, lacking))?.status === 'pin_error', 40_000)
    assert.equal((await collection).status, 200)
  })
})

/** A Kubo that allows its peer only `paths`, and that peer. */
async function limited(paths: readonly string[], opened: AsyncDisposableStack) {
  const configure = (config: KuboConfig) => {
    config.API = {
      ...config.API,
      Authorizations: {
        all: { AuthSecret: 'bearer:all', AllowedPaths: ['/api/v0'] },
        peer: { AuthSecret: 'bearer:peer', AllowedPaths: paths }
      }
    }
  }
  const kubo = opened.use(await TestKubo.start({ configure, authorization: 'Bearer all' }))
  const variables = { CLUSTER_FLOTILLA_KUBOAUTHORIZATION: 'bearer:peer' }
  return { kubo, daemon: opened.use(await TestDaemon.start(kubo.address, {}, { variables })) }
}

test('a secret for the documented paths is enough for everything that a peer does', async () => {
  await using opened = new AsyncDisposableStack()
  const { kubo, daemon } = await limited(documentedPaths(), opened)
  await using client = daemon.client()
  const cid = await added(kubo, 'some text')
  await client.pin(`/ipfs/${cid}` as IpfsPath)
  await untilPinned(daemon, cid)
  await client.recover(cid)
  await client.unpin(cid)
  const form = new FormData()
  form.append('file', new Blob(['by REST']))
  assert.equal(
    (await fetch(`${daemon.rest.replace(/^\/ip4\/([^/]+)\/tcp\/(\d+)$/, 'http://$1:$2')}/add`, { method: 'POST', body: form })).status,
    200
  )
  for await (const { error } of client.collectGarbage()) assert.equal(error, '')
  assert.doesNotMatch((await client.overview()).problems.join(), /Kubo/)
  assert.doesNotMatch(daemon.log, /denied/i)
})

test('a Kubo that does not let its peer check for missing blocks has no damaged pins, and health names it until the advised paths are allowed', async () => {
  await using opened = new AsyncDisposableStack()
  const { kubo, daemon } = await limited(
    documentedPaths().filter(path => !/dag|block/.test(path)),
    opened
  )
  await using client = daemon.client()
  const cid = await added(kubo, 'some text')
  await client.pin(cid)
  await untilPinned(daemon, cid)
  await client.recover(cid)
  assert.equal((await copyOf(daemon, cid))?.status, 'pinned')
  await until('health names it', async () =>
    /its pins cannot be verified: .*\/api\/v0\/dag\/stat/.test((await client.overview()).problems.join())
  )

  const problem = await untilProblem(client, 'pin-checks-refused')
  const file = join(kubo.folder, 'config')
  const config = JSON.parse(await readFile(file, 'utf8'))
  config.API.Authorizations.peer.AllowedPaths.push(...(problem.help[0]?.text.match(/\/api\/v0[\w/]+/g) ?? []))
  await writeFile(file, JSON.stringify(config))
  await kubo.stop()
  await kubo.run()
  await untilEnded(client, 'kubo-unreachable')
  assert.equal((await start([...advised(problem, 'flotilla pin recover'), '--host', daemon.rest])).code, 0)
  await untilEnded(client, 'pin-checks-refused')
})
