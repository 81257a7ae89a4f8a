/** `flotilla deploy` and `flotilla name` as a site's owner types them, on `flotilla up` with real Kubos. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile, stat, utimes, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { type DeploySource, deploy } from '../../src/client/deploy.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { testCid } from '../support/cids.ts'
import { answeredOnTerminal, bin, start } from '../support/command.ts'
import { killOnExit } from '../support/kill-on-exit.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { until } from '../support/until.ts'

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

async function folderWith(name: string, files: Readonly<Record<string, string>>): Promise<string> {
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
  const dropped = paths.toReversed().map(path => ({ path, content: new Blob([files[path] ?? '']) }))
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
