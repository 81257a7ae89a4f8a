/** The proxy in front of one of three peers: what it reports of the others, and how it answers when they fail. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { isFault } from '../../../src/errors.ts'
import { parseCid, parsePeerId } from '../../../src/text/codec.ts'
import { testCid } from '../../support/cids.ts'
import { exchange, multipart, multipartType, request } from '../../support/http-bytes.ts'
import { call } from '../../support/ipfs-proxy.ts'
import { TestKubo } from '../../support/kubo.ts'
import { isRunning, LocalCluster } from '../../support/local-cluster.ts'
import { timed } from '../../support/long-run.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/kubo, cluster/copies

interface Progress {
  readonly Progress?: number
  readonly Bytes?: number
  readonly Pins?: readonly string[]
}

describe('one proxy of three', () => {
  let cluster: LocalCluster
  /** Knows nobody. */
  let source: TestKubo
  const owned = new AsyncDisposableStack()
  before(async () => {
    cluster = owned.use(await LocalCluster.start({ peers: 3 }))
    source = owned.use(await TestKubo.start())
  })
  after(() => owned.disposeAsync())

  const portOf = (number: number) => Number(/\/tcp\/(\d+)/.exec(cluster.peer(number).door)?.[1])
  const proxy = () => ({ url: `http://127.0.0.1:${portOf(0)}` })
  const ask = (number: number, bytes: Buffer, limitMs = 30_000) => exchange(portOf(number), { steps: [bytes], isLeft: true }, limitMs)

  /** A file in four leaves that no peer has: its root, and the blocks, which are given to a peer one by one. */
  async function unknownFile(content: string): Promise<UnknownFile> {
    const form = new FormData()
    form.append('file', new Blob([Buffer.alloc(1 << 20, `${content} `.repeat(997))]))
    const root = (JSON.parse((await source.call('add?pin=false&cid-version=1&chunker=size-262144', form)).text) as { Hash: string }).Hash
    const refs = (await source.call(`refs?arg=${root}`)).text.trim().split('\n')
    const blocks = [root, ...refs.map(line => (JSON.parse(line) as { Ref: string }).Ref)]
    const give = async (peer: number, ...numbers: readonly number[]) => {
      for (const number of numbers) {
        const answer = await fetch(`${source.url}/api/v0/block/get?arg=${blocks[number]}`, { method: 'POST' })
        const block = new FormData()
        // The same CID, or a Kubo that looks for it does not notice.
        const codec = number === 0 ? 'dag-pb' : 'raw'
        block.append('data', new Blob([await answer.arrayBuffer()]))
        const put = await fetch(`${cluster.peer(peer).kubo}/api/v0/block/put?cid-codec=${codec}&pin=false`, {
          method: 'POST',
          body: block
        })
        assert.equal(put.status, 200, await put.text())
      }
    }
    return { root, blocks, give }
  }

  test('progress is that of the peer which fetches, also where this one holds nothing', { timeout: 90_000 }, async () => {
    const { root, give } = await unknownFile('elsewhere')
    await using client = cluster.client(0)
    const elsewhere = parsePeerId(cluster.peer(1).id)
    await client.pin(parseCid(root), { replicationMin: 1, replicationMax: 1, userAllocations: [elsewhere] })
    assert.deepEqual((await client.allocation(parseCid(root))).allocations, [elsewhere])
    const answer = await fetch(`${proxy().url}/api/v0/pin/add?arg=${root}&progress=true`, { method: 'POST' })
    const lines: Progress[] = []
    const reading = (async () => {
      let rest = ''
      for await (const chunk of answer.body ?? []) {
        const parts = (rest + Buffer.from(chunk).toString()).split('\n')
        rest = parts.pop() ?? ''
        lines.push(...parts.map(part => JSON.parse(part) as Progress))
      }
    })()
    await give(1, 0, 1, 2)
    await until('three nodes are reported', () => lines.some(line => line.Progress === 3), 30_000)
    assert.ok((lines.find(line => line.Progress === 3)?.Bytes ?? 0) > 2 * (256 << 10))
    await give(1, 3, 4)
    await reading
    const progress = lines.map(line => line.Progress ?? 0)
    assert.deepEqual(
      progress.slice(0, -1),
      progress.slice(0, -1).toSorted((a, b) => a - b),
      'never less than before'
    )
    assert.equal(lines.at(-2)?.Progress, 5)
    assert.ok((lines.at(-2)?.Bytes ?? 0) > 1 << 20)
    assert.deepEqual(lines.at(-1), { Pins: [root] })
    assert.ok(await cluster.hasPin(1, root))
    assert.ok(!(await cluster.hasPin(0, root)))
  })

  test('a pin whose client leaves is taken back on every peer, and fetched nowhere', { timeout: 60_000 }, async () => {
    const { root } = await unknownFile('nobody waits')
    const leaving = new AbortController()
    const answer = call(proxy(), `pin/add?arg=${root}`, { signal: leaving.signal }).catch(() => {})
    await using client = cluster.client(2)
    await until('it is agreed', () => client.allocation(parseCid(root)).catch(() => undefined))
    leaving.abort()
    await answer
    await until('it is gone', () =>
      client.allocation(parseCid(root)).then(
        () => false,
        error => isFault(error, 'not_pinned')
      )
    )
    for (const { kubo } of cluster.peers) {
      await until('no Kubo looks for it', async () => {
        const commands = (await (await fetch(`${kubo}/api/v0/diag/cmds`, { method: 'POST' })).json()) as readonly Command[]
        return !commands.some(({ Active, Command }) => Active && Command === 'pin/add')
      })
    }
  })

  test('sizes are sums over all peers, and a collection is everywhere and spares what is pinned', { timeout: 90_000 }, async () => {
    const own = await Promise.all(
      cluster.peers.map(async ({ kubo }) => (await (await fetch(`${kubo}/api/v0/repo/stat`, { method: 'POST' })).json()) as Stat)
    )
    const sum = JSON.parse((await call(proxy(), 'repo/stat')).text) as Stat
    assert.equal(
      sum.NumObjects,
      own.reduce((all, { NumObjects }) => all + NumObjects, 0)
    )
    assert.ok(sum.StorageMax >= own.reduce((all, { StorageMax }) => all + StorageMax, 0))
    const { blocks, give } = await unknownFile('litter')
    await give(2, 1)
    const kept = await unknownFile('kept')
    await kept.give(0, 0, 1, 2, 3, 4)
    assert.equal((await call(proxy(), `pin/add?arg=${kept.root}&flotilla-wait=all`)).status, 200)
    const lines = (await call(proxy(), 'repo/gc')).text.trim().split('\n')
    const removed = lines.map(line => (JSON.parse(line) as { Key: { '/': string } }).Key['/'])
    assert.ok(removed.length >= 1)
    const left = await (await fetch(`${cluster.peer(2).kubo}/api/v0/block/stat?offline=true&arg=${blocks[1]}`, { method: 'POST' })).text()
    assert.match(left, /could not find/)
    for (const peer of [0, 1, 2]) assert.ok(await cluster.hasPin(peer, kept.root))
  })

  test('files of one Kubo are replicated by pinning their root', { timeout: 60_000 }, async () => {
    const form = new FormData()
    form.append('data', new Blob(['kept in MFS']))
    assert.equal((await call(proxy(), 'files/write?arg=/a&create=true', { body: form })).status, 200)
    const { Hash } = JSON.parse((await call(proxy(), 'files/stat?arg=/&hash=true')).text) as { Hash: string }
    assert.equal((await call(proxy(), `pin/add?arg=${Hash}&name=my-files&flotilla-wait=all`)).status, 200)
    for (const peer of [0, 1, 2]) assert.ok(await cluster.hasPin(peer, Hash))
  })

  // Evidence for: RS56
  test('the leader is killed during pin add --progress: the call goes on, and ends when the content is there', async () => {
    const leader = await cluster.leader()
    const asked = [0, 1, 2].find(number => number !== leader) ?? 0
    const holder = [0, 1, 2].find(number => number !== leader && number !== asked) ?? 0
    const content = 'content that comes late'
    const form = () => {
      const body = new FormData()
      body.append('file', new Blob([content]))
      return body
    }
    const at = (path: string, body?: FormData) =>
      fetch(`${cluster.peer(holder).kubo}/api/v0/${path}`, { method: 'POST', ...(body ? { body } : {}) })
    const { Hash: cid } = (await (await at('add?pin=false&only-hash=true&cid-version=1', form())).json()) as { Hash: string }
    const answer = ask(asked, request(`POST /api/v0/pin/add?arg=${cid}&progress=true&flotilla-wait=min`), 60_000)
    await using client = cluster.client(asked)
    await until('the pin is agreed', async () => {
      for await (const pin of client.allocations()) if (String(pin.cid) === cid) return true
      return false
    })
    await cluster.kill(leader)
    await at('add?pin=false&cid-version=1', form())
    const [said] = (await answer).answers
    assert.equal(said?.statusLine, 'HTTP/1.1 200 OK')
    assert.deepEqual(said.trailers, [])
    assert.equal(String(said.body).trim().split('\n').at(-1), `{"Pins":["${cid}"]}`)
    cluster.restart(leader)
    await cluster.settled()
  })

  test('a peer that is down is named in the trailer of a collection, and missing in a sum', { timeout: 60_000 }, async () => {
    const down = (await cluster.leader()) === 2 ? 1 : 2
    await cluster.kill(down)
    const { status, text } = await call(proxy(), 'repo/gc?stream-errors=true')
    assert.equal(status, 200)
    assert.match(text, new RegExp(`\\{"Key":null,"Error":"${cluster.peer(down).id}: `))
    assert.equal((await call(proxy(), 'repo/stat')).status, 200)
  })

  test('without a quorum what is passed goes on, and what pins is answered in the shape of an error', async () => {
    const left = await cluster.leader()
    for (const number of [0, 1, 2]) if (number !== left && isRunning(await cluster.pidOf(number))) await cluster.kill(number)
    await using client = cluster.client(left)
    await until('nobody leads', async () => (await client.overview()).leader === null, 30_000)
    const passed = await ask(
      left,
      request('POST /api/v0/add?pin=false', { headers: [multipartType], body: multipart({ content: 'passed' }) })
    )
    assert.equal(passed.answers[0]?.statusLine, 'HTTP/1.1 200 OK')
    const cid = testCid(11)
    const inline = 'bafkqablimvwgy3y'
    const calls: readonly Buffer[] = [
      request(`POST /api/v0/pin/add?arg=${inline}&timeout=2s`),
      request(`POST /api/v0/pin/add?arg=${inline}&timeout=2s&progress=true`),
      request(`POST /api/v0/pin/add?arg=${cid}&timeout=2s`),
      request(`POST /api/v0/pin/rm?arg=${inline}&timeout=2s`),
      request(`POST /api/v0/pin/update?arg=${inline}&arg=${cid}&timeout=2s`),
      request('POST /api/v0/add?timeout=2s', { headers: [multipartType], body: multipart({ content: 'pinned' }) })
    ]
    // Long before the cluster itself would give up.
    const recordings = await timed('calls with a timeout of 2 s', 6_000, () => Promise.all(calls.map(call => ask(left, call))))
    for (const [number, { answers, end }] of recordings.entries()) {
      const title = String(calls[number]).split('\r\n')[0]
      assert.notEqual(end, 'silent', `${title} is answered`)
      const [answer] = answers
      if (answer?.trailers.some(([name, value]) => name === 'X-Stream-Error' && value !== '')) continue
      assert.match(answer?.statusLine ?? 'nothing', /^HTTP\/1.1 50[03] /, title)
      assert.equal((JSON.parse(String(answer?.body)) as { Type: string }).Type, 'error', title)
    }
    const listed = await ask(left, request('POST /api/v0/pin/ls?type=recursive'))
    assert.equal(listed.answers[0]?.statusLine, 'HTTP/1.1 200 OK')
  })
})

interface UnknownFile {
  readonly root: string
  /** The root, and then the leaves. */
  readonly blocks: readonly string[]
  readonly give: (peer: number, ...blocks: readonly number[]) => Promise<void>
}

interface Command {
  readonly Active: boolean
  readonly Command: string
}

interface Stat {
  readonly NumObjects: number
  readonly StorageMax: number
}
