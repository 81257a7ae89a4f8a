/** The first try on a machine without Kubo, kill -9 of everything, and the move to a real Kubo. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { ensureKubo } from '../../cli/up/kubo-binary.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { start } from '../support/command.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { until } from '../support/until.ts'

// Covers: cli/up

describe('flotilla up without Kubo', () => {
  let dir = ''
  let kubo = ''
  let siteHost = ''
  let cluster: LocalCluster
  const pins = new Map<
    string,
    { readonly cid: Cid; readonly mode: 'recursive' | 'direct'; readonly content: Readonly<Record<string, Buffer>> }
  >()
  /** The site of Kubo's makers, as a company's proxy may show it. */
  const site = createServer((_, response) => response.writeHead(403).end())
  const variables = { ...process.env }

  before(async () => {
    kubo = await ensureKubo({ say: line => console.log(line) })
    dir = await mkdtemp(join(tmpdir(), 'flotilla-first-'))
    await new Promise<void>(resolve => site.listen(0, '127.0.0.1', resolve))
    delete process.env.KUBO_BIN
    const KUBO_DIST_URL = `http://127.0.0.1:${(site.address() as AddressInfo).port}`
    Object.assign(process.env, { PATH: dir, HOME: dir, XDG_CACHE_HOME: join(dir, 'cache'), KUBO_DIST_URL })
    cluster = await LocalCluster.start({ dir, choosesNode: true })
  })
  after(async () => {
    Object.assign(process.env, variables)
    site.close()
    await cluster?.[Symbol.asyncDispose]()
    await rm(dir, { recursive: true, force: true })
  })

  test('it says that there is no Kubo, and so do the names of the peers', async () => {
    assert.match(cluster.complaint(), /Fetching .*\nIt cannot be fetched: .* status 403\nUsing flotilla's built-in IPFS node/)
    await using client = cluster.client(0)
    const { peers, problems } = await client.overview()
    assert.deepEqual(peers.map(({ name }) => name).toSorted(), ['peer-0-without-kubo', 'peer-1-without-kubo', 'peer-2-without-kubo'])
    assert.deepEqual(problems, [])
    const { out, err } = await start(['version', '--host', cluster.peer(0).rest])
    assert.match(out, /^\d+\.\d+\.\d+\n$/)
    assert.match(err, /^This peer has no Kubo: flotilla's built-in IPFS node stands in\./)
  })

  test('files, folders, raw blocks and direct pins have three copies, also after kill -9 of every process', async () => {
    const large = Buffer.alloc(3_000_000, 'large ')
    await add('a name', { 'large file': large })
    await add('a folder', {
      'folder/a': Buffer.from('a'),
      'folder/b/large': Buffer.alloc(1_000_000, 'other '),
      'folder/empty': Buffer.alloc(0)
    })
    await add('a raw block', { raw: Buffer.from('raw') }, { 'cid-version': '1' })
    const folder = pins.get('a folder')
    assert.ok(folder)
    const part = await resolved(`/ipfs/${folder.cid}/b/large`)
    await using client = cluster.client(1)
    await client.pin(part, { name: 'a direct pin', mode: 'direct' })
    pins.set('a direct pin', { cid: part, mode: 'direct', content: {} })
    for (const { cid } of pins.values()) for await (const _ of client.follow(cid, { until: 'all' }));
    const folders = (await readdir(dir)).filter(name => /^(peer|built-in-node)-\d$/.test(name))
    assert.equal(folders.length, 6)
    for (const name of folders) process.kill(Number((await readFile(join(dir, name, 'pid'), 'utf8')).trim()), 'SIGKILL')
    await cluster.stop()
    cluster = await LocalCluster.start({ dir, basePort: cluster.basePort, choosesNode: true })
    await allIsThere()
  })

  test('the ipfs program adds and reads, as in the README', () => {
    const ipfs = (args: string[], input = '') => execFileSync(kubo, ['--api', cluster.peer(0).door, ...args], { input, encoding: 'utf8' })
    assert.equal(ipfs(['cat', ipfs(['add', '-Q', '--pin=false'], 'hello\n').trim()]), 'hello\n')
  })

  test('what it lacks needs Kubo, in one sentence, also through the cluster', async () => {
    const [, port = ''] = /tcp\/(\d+)/.exec(cluster.peer(0).door) ?? []
    const answer = await fetch(`http://127.0.0.1:${port}/api/v0/files/ls`, { method: 'POST' })
    const { Message } = (await answer.json()) as { readonly Message: string }
    assert.match(Message, /^"ipfs files ls" needs Kubo, and this is flotilla's built-in IPFS node for a first try: install Kubo [^.]*/)
    const { err, code } = await start(['add', import.meta.filename, '--host', cluster.peer(0).rest, '--json'])
    assert.equal(code, 0, err)
  })

  test('a deployed folder is a site at the address that is printed', async () => {
    const folder = join(dir, 'dist')
    await mkdir(join(folder, 'docs'), { recursive: true })
    const files = { 'index.html': 'home', 'app.mjs': 'script', 'docs/index.html': 'docs', _redirects: '/* /index.html 200' }
    for (const [name, content] of Object.entries(files)) await writeFile(join(folder, name), content)
    const { out, err } = await start(['deploy', folder, '--name', 'books', '--host', cluster.peer(0).rest])
    siteHost = /http:\/\/(\S+\.localhost:\d+)/.exec(out)?.[1] ?? assert.fail(err)
    await siteIsThere()
  })

  test('the next start with a Kubo moves everything into it', async () => {
    await cluster.stop()
    process.env.KUBO_BIN = kubo
    cluster = await LocalCluster.start({ dir, basePort: cluster.basePort, choosesNode: true })
    await using client = cluster.client(0)
    await until('the peers have their own names', async () =>
      (await client.overview()).peers.every(({ name }, _, { length }) => length === 3 && /^peer-\d$/.test(name))
    )
    await allIsThere()
    await siteIsThere()
    assert.deepEqual(
      (await readdir(dir)).filter(name => name.startsWith('built-in')),
      []
    )
    await cluster.stop()
    const { code, err } = await start(['up', '--dir', dir, '--base-port', String(cluster.basePort), '--ipfs', 'built-in'])
    assert.equal(code, 1)
    assert.match(err, /^flotilla: the content of this folder is in Kubo, which the built-in node cannot read: leave out --ipfs built-in\n$/)
  })

  async function siteIsThere(): Promise<void> {
    const answers: string[] = []
    for (const path of ['/', '/app.mjs', '/docs', '/docs/', '/a/route']) {
      const answer = await fetch(`${cluster.peer(0).gateway}${path}`, { headers: { 'x-forwarded-host': siteHost }, redirect: 'manual' })
      const [body, { headers }] = [await answer.text(), answer]
      answers.push(headers.get('location') ?? `${headers.get('content-type')?.split(';')[0]} ${body}`)
    }
    assert.deepEqual(answers, ['text/html home', 'text/javascript script', '/docs/', 'text/html docs', 'text/html home'])
  }

  async function add(name: string, files: Readonly<Record<string, Buffer>>, options: Readonly<Record<string, string>> = {}): Promise<void> {
    const form = new FormData()
    for (const [path, content] of Object.entries(files)) form.append('file', new Blob([Uint8Array.from(content)]), encodeURIComponent(path))
    const query = new URLSearchParams({ name, 'stream-channels': 'false', ...options })
    const answer = await fetch(`${cluster.peer(0).rest}/add?${query}`, { method: 'POST', body: form })
    const lines = (await answer.json()) as readonly { readonly cid: string }[]
    assert.equal(answer.status, 200, JSON.stringify(lines))
    const content = Object.fromEntries(Object.entries(files).map(([path, bytes]) => [path.split('/').slice(1).join('/'), bytes]))
    pins.set(name, { cid: parseCid(lines.at(-1)?.cid ?? ''), mode: 'recursive', content })
  }

  async function resolved(path: string): Promise<Cid> {
    const answer = await call(0, 'resolve', { arg: path })
    return parseCid((JSON.parse(answer.toString()) as { readonly Path: string }).Path.slice('/ipfs/'.length))
  }

  /** Asks each node for its pins, and for the content without asking others. */
  async function allIsThere(): Promise<void> {
    for (const number of [0, 1, 2]) {
      for (const [name, { cid, mode, content }] of pins) {
        const { Keys } = JSON.parse((await call(number, 'pin/ls', { arg: cid, type: mode, names: 'true' })).toString())
        assert.equal(Keys[cid].Name, name, `peer ${number}`)
        for (const [path, bytes] of Object.entries(content))
          assert.ok(
            (await call(number, 'cat', { arg: `/ipfs/${cid}/${path}`, offline: 'true' })).equals(bytes),
            `${name} ${path} on peer ${number}`
          )
      }
    }
    await using client = cluster.client(0)
    await until('the peers find nothing wrong', async () => {
      const { peers, problems } = await client.overview()
      return problems.length === 0 && peers.every(({ pinned, failed }) => pinned === peers[0]?.pinned && failed === 0)
    })
  }

  async function call(number: number, command: string, query: Readonly<Record<string, string>>): Promise<Buffer> {
    const answer = await fetch(`${cluster.peer(number).kubo}/api/v0/${command}?${new URLSearchParams(query)}`, { method: 'POST' })
    const body = Buffer.from(await answer.arrayBuffer())
    assert.equal(answer.status, 200, `${command} ${JSON.stringify(query)}: ${body}`)
    return body
  }
})
