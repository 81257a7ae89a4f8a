/** `flotilla deploy` and `flotilla name` as a site's owner types them, on `flotilla up` with real Kubos. */

import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readFile, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { verifiedRecord } from '../../cluster/features/ipns/ipns-record.ts'
import { newStagingId } from '../../src/api/names.ts'
import { type DeploySource, deploy } from '../../src/client/deploy.ts'
import { FlotillaClient, openCalls } from '../../src/client/node-client.ts'
import { baseOf, siteFileOf, uploadDelta } from '../../src/client/redeploy.ts'
import type { Cid, IpfsPath } from '../../src/types.ts'
import { testCid } from '../support/cids.ts'
import { answeredOnTerminal, bin, start } from '../support/command.ts'
import { killOnExit } from '../support/kill-on-exit.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/names, cli/commands/names, src/sites

let cluster: LocalCluster
let client: FlotillaClient
before(async () => {
  cluster = await LocalCluster.start({ peers: 2 })
  client = cluster.client(0)
})
after(async () => {
  await client?.[Symbol.asyncDispose]()
  await cluster?.[Symbol.asyncDispose]()
})

const flotilla = (...words: string[]) => start([...words, '--host', cluster.peer(0).rest])
const requestsFor = async (cid: Parameters<FlotillaClient['requests']>[0]) =>
  (await Array.fromAsync(client.requestsFor([cid]))).map(({ name, expireAt }) => `${name}${expireAt ? ', expires' : ''}`)

async function folderWith(name: string, files: Readonly<Record<string, string | Buffer>>): Promise<string> {
  for (const [path, content] of Object.entries(files)) {
    await mkdir(dirname(join(cluster.dir, name, path)), { recursive: true })
    await writeFile(join(cluster.dir, name, path), content)
  }
  return join(cluster.dir, name)
}

async function deployed(folder: string, ...words: string[]) {
  const { code, out, err } = await flotilla('deploy', folder, '--json', ...words)
  assert.equal(code, 0, out + err)
  return { ...JSON.parse(out), err }
}

test("the README's deploy prints an address that opens the site", async () => {
  const readme = await readFile(join(import.meta.dirname, '../../README.md'), 'utf8')
  const [block = ''] = /^\$ mkdir .*\n\$ npx flotilla deploy[^`]*/m.exec(readme) ?? []
  const script = (block.match(/^\$ .*/gm) ?? []).map(line => line.slice(2).replace('npx flotilla', `"${process.execPath}" "${bin}"`))
  const env = { ...process.env, FLOTILLA_HOST: cluster.peer(0).rest }
  const { stdout } = await promisify(execFile)('bash', ['-ec', script.join('\n')], { cwd: cluster.dir, env })
  assert.equal(stdout.replace(/\b(bafybei|k51)\w+/g, '$1…').replace(/:\d+\//g, ':9098/'), block.replace(/^\$ .*\n/gm, ''))
  assert.match(await (await fetch(stdout.match(/http:\S+/g)?.at(-1) ?? '')).text(), /Hello/)
})

test('odd file names are served, secrets are not, and a browser gets the same CID for the same files', async () => {
  const paths = [
    'index.html',
    '.well-known/x',
    'a b+c.txt',
    '100%.txt',
    '%41',
    'q?#&".txt',
    'ü/日本.html',
    'a/b',
    'a.b',
    'a\\b',
    'line\nbreak',
    '-'
  ]
  const files = Object.fromEntries(paths.map(path => [path, `the file ${path}`]))
  const folder = await folderWith('odd', { ...files, '.env': 'SECRET=1', '.git/HEAD': 'ref' })
  const first = await deployed(folder, '--name', 'odd', '--domain', 'Odd.Example')
  assert.equal(first.err, 'left out: .env, .git\n')
  assert.deepEqual(first.dns.at(-1), { name: '_dnslink.odd.example.', type: 'TXT', value: `dnslink=/ipns/${first.id}` })
  const get = (path: string) => fetch(`${first.addresses.at(-1)}${path.split('/').map(encodeURIComponent).join('/')}`)
  for (const path of paths) assert.equal(await (await get(path)).text(), files[path])
  assert.equal((await get('.env')).status, 404)

  await utimes(join(folder, 'index.html'), 0, 0)
  const again = await deployed(folder, '--name', 'odd', '--domain', 'odd.example')
  assert.deepEqual([again.cid, again.new_version, again.versions.length, again.dns], [first.cid, false, 1, []])
  const dropped = [...paths.toReversed(), '.env', '.git/config'].map(path => ({ path, content: new Blob([files[path] ?? '']) }))
  assert.equal((await client.deploy('odd', dropped)).isNewVersion, false)
  assert.deepEqual(await requestsFor(first.cid), ['odd'])
  assert.deepEqual(await Array.fromAsync(client.trash()), [])
})

test('a deploy leaves a pin of the same content as it is', async () => {
  const file = join(await folderWith('single', { 'data.csv': 'a,b' }), 'data.csv')
  await flotilla('add', file, '--cid-version', '1', '--name', 'mine')
  const { cid, addresses } = await deployed(file, '--name', 'data')
  assert.deepEqual(await requestsFor(cid), ['mine', 'data'])
  assert.equal(await (await fetch(addresses.at(-1))).text(), 'a,b')
  assert.match((await flotilla('name', 'set', 'table', cid)).out, /^table: version 1 is live/)
  assert.deepEqual(await requestsFor(cid), ['mine', 'data', 'table'])
})

test('a deploy that ends between its upload and the switch leaves no pin and no trash', async () => {
  const stop = new AbortController()
  const before = await cluster.agreed(0)
  const source: DeploySource = {
    bytes: 5,
    async upload(options) {
      const [root] = await client.upload([new File(['lost!'], 'a')], options)
      assert.deepEqual(await requestsFor(root?.cid ?? assert.fail()), ['cut, expires'])
      stop.abort(new Error('stopped'))
      return root
    }
  }
  await assert.rejects(deploy(client, 'cut', source, { signal: stop.signal }), { message: 'stopped' })
  assert.deepEqual([await cluster.agreed(0), await Array.fromAsync(client.trash())], [before, []])
})

test('bad input gets one sentence before any upload, and changes nothing', async () => {
  const folder = await folderWith('good', { 'index.html': 'good', 'damaged.key': 'no key' })
  await client.deploy('owner', [{ path: 'index.html', content: new Blob(['x']) }], { domains: ['taken.example'] })
  await fetch(`${cluster.peer(1).kubo}/api/v0/key/gen?arg=in-kubo`, { method: 'POST' })
  const state = async () => [await Array.fromAsync(client.names()), await cluster.agreed(0)]
  const before = await state()
  const cases = [
    [['deploy', await folderWith('hidden', { '.env': '' }), '--name', 'new'], /only files that are left out/],
    [['deploy', folder, '--name', 'new', '--domain', 'taken.example'], /taken\.example belongs to the name owner/],
    [['deploy', folder, '--name', 'in-kubo'], /has a key called in-kubo/],
    [['deploy', folder, '--name', 'new', '--rmin', '3', '--rmax', '3'], /peers/],
    [['name', 'import', 'new', join(folder, 'damaged.key')], /key/],
    [['name', 'rollback', 'owner'], /no earlier version/],
    [['name', 'rm', 'owner'], /add --yes/]
  ] as const
  for (const [words, message] of cases) {
    const { code, out, err } = await flotilla(...words)
    assert.deepEqual([code > 0, out], [true, ''], err)
    assert.match(err, /^flotilla: .*\n$/)
    assert.match(err, message)
  }
  assert.deepEqual(await state(), before)
})

// Evidence for: A deploy is atomic
test('a call that is interrupted or killed while it waits for copies leaves no name, pin or trash', async () => {
  for (const signal of ['SIGINT', 'SIGKILL'] as const) {
    const nowhere = testCid(signal.length)
    const words = [bin, 'name', 'set', 'never', nowhere, '--host', cluster.peer(0).rest]
    const child = killOnExit(spawn(process.execPath, words, { stdio: ['ignore', 'ignore', 'pipe'] }))
    let said = ''
    child.stderr?.on('data', chunk => (said += chunk))
    await until('it waits', () => said !== '')
    assert.deepEqual(await requestsFor(nowhere), ['never, expires'])
    child.kill(signal)
    await once(child, 'close')
    if (signal === 'SIGINT') assert.match(said, /interrupted: the name was not changed\n$/)
    await until('the request is gone', async () => (await requestsFor(nowhere)).length === 0)
    assert.deepEqual([await client.name('never'), await Array.fromAsync(client.trash({ cids: [nowhere] }))], [null, []])
  }
})

test('a customer deploys and rolls back under its prefix and within its quota, and binds no domain', async () => {
  const FLOTILLA_TOKEN = (await client.addToken('ann', { prefix: 'ann/', pinsMax: 2 })).token.reveal()
  const ann = (...words: string[]) => start([...words, '--host', cluster.peer(0).rest], { FLOTILLA_TOKEN })
  const publish = async (text: string, ...words: string[]) =>
    ann('deploy', await folderWith('ann', { 'index.html': text }), '--name', 'shop', ...words)
  assert.match((await publish('1', '--domain', 'ann.example')).err, /^flotilla: only an administrator can change the domains/)
  assert.match((await publish('1', '-m', `${'ä'.repeat(101)}\n\nbody`)).out, /^ann\/shop: version 1 is live/)
  assert.match((await publish('2')).out, /version 2 is live/)
  assert.match((await publish('3')).err, /allows 2 pins/)
  assert.match((await ann('name', 'rollback', 'shop')).out, /version 1 is live/)
  assert.match((await ann('name', 'history', 'shop')).out, /\n +2 +kept .* ann .*\n +1 +current .* ä{98}…\n$/)
  assert.match((await ann('name', 'ls')).out, /^NAME .*\nann\/shop .*\n$/)
})

test('a key goes into a private file and never to a terminal, and brings a removed name back', async () => {
  const { id } = (await client.deploy('moving', [{ path: 'a', content: new Blob(['a']) }])).name
  const file = join(cluster.dir, 'moving.key')
  const line = `flotilla name export moving -; flotilla name export moving ${file}; flotilla name rm moving --delete-key`
  const seen = await answeredOnTerminal(cluster.peer(0).rest, line, 'y')
  assert.match(seen, /^flotilla: a key is not printed to a terminal.*\n.*\n.*key is deleted permanently.*y\nmoving is removed/)
  assert.equal((await stat(file)).mode & 0o777, 0o600)
  assert.match((await flotilla('name', 'export', 'moving', file)).err, /exists/)
  const { out, err } = await flotilla('name', 'import', 'moved', file, '--sequence', '5000')
  assert.match(out, new RegExp(`^moved: imported, at sequence number 5000\n +IPNS +/ipns/${id}\n`))
  assert.match(err, /ipfs key rm/)
})

const noise = (seed: string, bytes: number) => createHash('shake128', { outputLength: bytes }).update(seed).digest()
const blobs = (files: Readonly<Record<string, string | Buffer<ArrayBuffer>>>) =>
  Object.entries(files).map(([path, content]) => ({ path, content: new Blob([content]) }))
const askKubo = async (call: string) => (await fetch(`${cluster.peer(0).kubo}/api/v0/${call}`, { method: 'POST' })).text()
const oneCopy = ['--rmin', '1', '--rmax', '1']

/** A port in front of a peer that counts the bytes from clients. */
async function countingPort(peer: number) {
  const server = createServer(socket => {
    const upstream = connect(Number(new URL(cluster.peer(peer).rest).port), '127.0.0.1').on('error', () => socket.destroy())
    socket.on('data', chunk => (port.bytes += chunk.length)).on('error', () => upstream.destroy())
    socket.pipe(upstream).pipe(socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const port = { bytes: 0, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, [Symbol.dispose]: () => void server.close() }
  return port
}

test('one changed file among 1,000 with 50 MB uploads under 1 MB, through a peer without a copy, and has the CID of a full upload', async t => {
  // The long names make Kubo shard the folder, and the film has two levels of inner nodes.
  const page = (number: number) => `pages/${String(number).padStart(230, 'p')}`
  const pages = Object.fromEntries(Array.from({ length: 1_000 }, (_, at) => [page(at), noise(`page ${at}`, 4_000)]))
  const film = noise('film', 46e6)
  const folder = await folderWith('large', { ...pages, film, 'index.html': 'home', 'empty.css': '', block: noise('block', 262_144) })
  await symlink('index.html', join(folder, 'link.html'))
  if (process.platform === 'linux') await writeFile(Buffer.concat([Buffer.from(`${folder}/caf`), Buffer.of(0xe9)]), 'Latin-1')
  const first = await deployed(folder, '--name', 'large', ...oneCopy)
  assert.equal(await cluster.hasPin(1, first.cid), false)
  const { Links } = JSON.parse(await cluster.ipfs(0, 'dag', 'get', await client.resolve(`/ipfs/${first.cid}/pages` as IpfsPath)))
  assert.ok(Links.length <= 256)

  await writeFile(join(folder, 'film'), film.fill('edit', 30e6, 30e6 + 4))
  const { added, changed, removed, upload_bytes } = await deployed(folder, '--name', 'large', '--dry-run')
  assert.deepEqual([added, changed, removed, upload_bytes], [[], ['film'], [], 262_144])
  using port = await countingPort(1)
  const { out, err } = await start(['deploy', folder, '--name', 'large', '--host', port.url])
  assert.match(out, /version 2 is live/, err)
  t.diagnostic(`${port.bytes} bytes were uploaded`)
  assert.ok(port.bytes > 262_144 && port.bytes < 1e6, `${port.bytes} bytes: ${err}`)
  assert.ok(out.includes((await deployed(folder, '--name', 'large-in-full', ...oneCopy)).cid))
})

test('the library sends no file that was only renamed, and all files if a block of the last version is gone', async () => {
  using port = await countingPort(0)
  await using counted = new FlotillaClient({ address: port.url })
  const photo = noise('photo', 200_000)
  await client.deploy('library', blobs({ 'a.jpg': photo }), { replicationMin: 1, replicationMax: 1 })
  const { name } = await counted.deploy('library', blobs({ 'b.jpg': photo }))
  assert.ok(port.bytes < 10_000, `${port.bytes} bytes`)
  const block = await client.resolve(`/ipfs/${name.versions[0]?.cid}/b.jpg` as IpfsPath)
  for (const { cid } of name.versions) await askKubo(`pin/rm?arg=${cid}`)
  assert.doesNotMatch(await askKubo(`block/rm?arg=${block}`), /"Error"/)
  // The large file is still on its way when the peer gives up.
  assert.equal((await counted.deploy('library', blobs({ 'c.jpg': photo, 'd.mp4': noise('d', 8e6) }))).name.current, 3)
  assert.match(await askKubo(`block/stat?offline=true&arg=${block}`), /200000/)
})

test("a delta reaches only the kept versions of the caller's own name", async () => {
  const token = (await client.addToken('bob', { prefix: 'bob/', bytesMax: 1e6 })).token.reveal()
  const address = cluster.peer(0).rest
  await using bob = new FlotillaClient({ address, token })
  await using calls = openCalls({ address, token })
  await using operator = openCalls({ address })
  const reasons: string[] = []
  const onFallback = (reason: string) => void reasons.push(reason)
  const { name: foreign } = await client.deploy('foreign', blobs({ a: 'not for Bob' }))
  const base = (await baseOf(operator, foreign, {})) ?? assert.fail()
  const send = (label: string) => {
    const options = { staging: { label, id: newStagingId() }, isWrapped: true, onFallback, onProgress() {} }
    return uploadDelta(calls, base, [siteFileOf('a', new Blob(['not for Bob']))], options)
  }
  await bob.deploy('site', blobs({ a: 'first' }))
  await send('site')
  assert.match(reasons.splice(0).join(), /names a block that its base version lacks/)
  for (const label of ['foreign', foreign.id ?? '']) {
    await baseOf(calls, { ...foreign, label }, { onFallback })
    await send(label)
  }
  await bob.deploy('site', blobs({ a: 'second' }), { keep: 1 })
  await send('site')
  assert.deepEqual(reasons, Array(5).fill('the earlier version cannot be used, because the name does not keep it'))
  assert.equal((await Array.fromAsync(bob.allocations())).length, 1)
})

test('all versions that a deploy drops make room for it, but versions that are kept after all do so only once', async () => {
  const token = (await client.addToken('cy', { prefix: 'cy/', bytesMax: 1e6 })).token.reveal()
  await using cy = new FlotillaClient({ address: cluster.peer(0).rest, token })
  const site = (text: string, bytes: number) => blobs({ 'index.html': text, photo: noise('cy', bytes) })
  for (const text of ['1', '2', '3']) await cy.deploy('shop', site(text, 300_000))
  await assert.rejects(cy.deploy('shop', site('4', 500_000), { keep: 3 }), /its pins have 90[01]\.\d kB \(60[01]\.\d kB without.*--keep/)
  assert.equal((await cy.deploy('shop', site('4', 500_000), { keep: 1 })).name.versions.length, 1)
  const keepAfterAll = async (text: string) => {
    const staging = { label: 'shop', id: newStagingId(), keep: 1 }
    const [root] = await cy.upload(site(text, 600_000), { staging, isWrapped: true })
    await Array.fromAsync(cy.setName('shop', root?.cid ?? assert.fail(), { staging: staging.id, keep: 9 }))
  }
  await keepAfterAll('5')
  await assert.rejects(keepAfterAll('6'), /allows 1\.0 MB, and its pins have/)
})

test('a dry run names the files and the rules, a password is refused, and neither changes anything', async () => {
  const folder = await folderWith('checked', { 'index.html': '1', 'old.html': 'old', _redirects: '/* /index.html 200' })
  assert.equal((await deployed(folder, '--name', 'checked')).err, '')
  const before = await cluster.agreed(0)
  await rm(join(folder, 'old.html'))
  await folderWith('checked', { _redirects: '\n/shop id=:id /item 301\n/* /old.html 200', _headers: '/*\n  Content-Length: 1' })
  const { out, err } = await flotilla('deploy', folder, '--name', 'checked', '--dry-run')
  assert.match(out, /^added +_headers\nchanged +_redirects\nremoved +old\.html\nchecked: 1 added, 1 changed, 1 removed since version 1\./)
  assert.match(err, /^_redirects, line 2: conditions.*\n_redirects, line 3: "to" is no file.*\n_headers, line 2: .*content-length.*\n$/)

  const secret = { _headers: '/members/*\n  Basic-Auth: demo:made-up' }
  using port = await countingPort(0)
  await using counted = new FlotillaClient({ address: port.url })
  await assert.rejects(counted.deploy('checked', blobs(secret)), { code: 'invalid', message: /^_headers, line 2: a password/ })
  const refusal = await start(['deploy', await folderWith('checked', secret), '--name', 'checked', '--host', port.url])
  assert.match(refusal.err, /^flotilla: _headers, line 2: a password/)
  assert.deepEqual([port.bytes, await cluster.agreed(0)], [0, before])
})

test('no record of a name that points into a folder has the root', async () => {
  const files = blobs({ 'drafts/plan.txt': 'draft', 'public/index.html': 'public' })
  const root = (await client.upload(files, { isWrapped: true, cidVersion: 1 })).at(-1)?.cid as Cid
  const path = `/ipfs/${root}/public` as IpfsPath
  const { id, addresses } = JSON.parse((await flotilla('name', 'set', 'inner', path, '--json')).out)
  const value = async () => {
    const answer = await fetch(`${addresses.at(-1).slice(0, -1)}?format=ipns-record`)
    return verifiedRecord(id, new Uint8Array(await answer.arrayBuffer())).value
  }
  const expected = `/ipfs/${await client.resolve(path)}`
  assert.equal(await value(), expected)
  await client.changeName('inner', { ttlMs: 5_000 })
  assert.equal(await value(), expected)
  await client.deploy('inner', blobs({ 'index.html': 'later' }))
  await client.rollBackName('inner')
  assert.equal(await value(), expected)
  await client.removeName('inner')
  await client.restoreName('inner')
  assert.equal(await value(), expected)
})

test('a deploy with a file that was taken down is refused with its path', async () => {
  const site = (text: string) => blobs({ 'index.html': text, 'media/film.mp4': noise('denied', 300_000) })
  const { name } = await client.deploy('denied', site('1'))
  await client.deny(await client.resolve(`/ipfs/${name.versions[0]?.cid}/media/film.mp4` as IpfsPath), { reason: 'complaint' })
  for (const text of ['1', '2']) await assert.rejects(client.deploy('denied', site(text)), /taken down.*remove "media\/film\.mp4"/)
})
