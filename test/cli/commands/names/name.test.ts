/** `flotilla name`, and the routes behind it. Uploads and signals are in `test/e2e/deploy.test.ts`. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, test } from 'node:test'
import { SigningKey } from '../../../../cluster/features/ipns/keys.ts'
import { testCid } from '../../../support/cids.ts'
import { answeredOnTerminal } from '../../../support/command.ts'
import { CommandHost } from '../../../support/command-host.ts'
import { openTestServer } from '../../../support/rest.ts'
import { testCluster } from '../../../support/test-cluster.ts'

const [first, second] = [testCid(1), testCid(2)]
const host = new CommandHost({})
after(() => host[Symbol.asyncDispose]())

async function open() {
  const cluster = await testCluster()
  const server = await openTestServer(cluster, { level: 'debug' })
  const pipe = (stdin: string, ...words: string[]) => host.run(['--host', server.url, 'name', ...words], stdin)
  const run = async (...words: string[]) => {
    const { code, out, err } = await pipe('', ...words)
    assert.equal(code, 0, err)
    return out
  }
  return { cluster, server, pipe, run, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}

test('DNS records are printed for new domains only, and by show', async () => {
  await using world = await open()
  const records = async (...words: string[]) => (await world.run(...words)).match(/(?<=_dnslink\.)\S+/g)
  assert.deepEqual(await records('set', 'a/b', first, '--domain', 'Bücher.example'), ['xn--bcher-kva.example.'])
  assert.equal(await records('set', 'a/b', second, '--domain', 'bücher.example'), null)
  assert.deepEqual(await records('edit', 'a/b', '--domain', 'a.example,b.example'), ['a.example.', 'b.example.'])
  assert.equal(await records('edit', 'a/b', '--remove-domain', 'a.example', '--remove-domain', 'bücher.example', '--keep', '1'), null)
  assert.deepEqual(await records('show', 'a/b'), ['b.example.'])
  assert.deepEqual((await world.cluster.name('a/b'))?.versions.length, 1)
})

test('ls fits 80 columns and selects by owner, and show finds a name by its domain', async () => {
  await using world = await open()
  await world.cluster.addToken('ann', { prefix: 'ann/' })
  await world.cluster.addToken('job', {})
  await world.run('set', 'ann/shop', first, '--domain', 'shop.example,books.example')
  await world.run('set', 'books.example', second)
  assert.match(await world.run('ls'), /^(.{1,80}\n){3}$/)
  assert.match(await world.run('ls', '--owner', 'ann', '--long'), new RegExp(`^NAME .*\\nann/shop .* ${first} +k51\\w+\\n$`))
  for (const owner of ['', 'job', 'nobody']) assert.match((await world.pipe('', 'ls', '--owner', owner)).err, /^flotilla: .*token/)
  for (const domain of ['Shop.example', 'https://shop.example/cart']) assert.match(await world.run('show', domain), /^ann\/shop: /)
  assert.match(await world.run('show', 'books.example'), /^books\.example: /)
  assert.match((await world.pipe('', 'show', 'other.example')).err, /there is no name/)
})

test('a lower --keep names the versions that it drops', async () => {
  await using world = await open()
  for (const cid of [first, second]) await world.run('set', 'books', cid)
  assert.match((await world.pipe('', 'edit', 'books', '--keep', '1')).err, new RegExp(`Version 1 is no longer kept: ${first}\n$`))
})

test('the history has each version with its message, and marks the one that a rollback has chosen', async () => {
  await using world = await open()
  await world.run('set', 'books', `ipfs://${first}`, '-m', 'one\u001b[2J\n\nthe body of a commit')
  await world.run('set', 'books', second)
  await world.run('rollback', 'books')
  assert.match(await world.run('history', 'books'), new RegExp(`\\n +2 +kept .*${second}\\n +1 +current .*${first} +one \\[2J\\n$`))
  assert.equal(JSON.parse(await world.run('rollback', 'books', '2', '--json')).cid, second)
})

test('rm asks, and says what becomes of the key', async () => {
  await using world = await open()
  await world.run('set', 'books', first, '--domain', 'books.example')
  const seen = await answeredOnTerminal(world.server.url, 'flotilla name rm books', 'n')
  assert.match(seen, /^books \(books\.example\) goes offline.* Its key is kept\. Remove it\?.*\n.*nothing was changed\nexit 1/)
  assert.match(await world.run('rm', 'books', '--yes'), /Its key is kept/)
  assert.match(await world.run('ls', '--removed'), /\nbooks +removed /)
  assert.match(await world.run('rm', 'books', '--yes', '--delete-key'), /The key of \/ipns\/k51\w+ is deleted/)
  assert.equal(await world.run('ls', '--removed'), '')
})

test('a key comes from stdin, and is in no output and no log, also if it is given in place of its file', async () => {
  await using world = await open()
  const key = new SigningKey(SigningKey.newSeed())
  const pem = Buffer.from(key.export('pem')).toString()
  const [, secret = ''] = pem.split('\n')
  const outcomes = [
    await world.pipe('', 'import', 'books', secret),
    await world.pipe(pem.replace('\n', '\n!!'), 'import', 'books', '-'),
    await world.pipe(pem, 'import', 'books', '-', '--sequence', '7')
  ]
  assert.deepEqual([outcomes[0]?.code, outcomes[2]?.code, (await world.cluster.name('books'))?.id], [2, 0, key.ipnsName])
  assert.ok(!JSON.stringify([outcomes, world.server.logged]).includes(secret.slice(-20)))
})

test('a source is tracked as people write it', async () => {
  await using world = await open()
  for (const source of [
    'docs.example',
    '/ipns/docs.example',
    'ipns://docs.example',
    'https://Docs.example/',
    'https://ipfs.io/ipns/docs.example'
  ]) {
    const { label, tracking } = JSON.parse(await world.run('track', source, '--max-bytes', '2', 'GB', '--json'))
    assert.deepEqual([label, tracking], ['docs.example', { source: '/ipns/docs.example', max_bytes: 2e9 }], source)
  }
})

test('a mistake in the call gets one sentence, and changes nothing', async () => {
  await using world = await open()
  const cases = [
    [['set', '', first], /the name is empty/],
    [['set', 'my site', first], /is no label/],
    [['set', 'books', first, '--domain', 'https://books.example/'], /write books\.example/],
    [['set', 'books', first, '--domain', ''], /is no domain/],
    [['set', 'books', first, '--keep', '0'], /keeps 1 to 50/],
    [['set', 'books', first, '--keep', 'all'], /--keep takes a whole number/],
    [['rollback', 'books', 'last'], /not the number of a version/],
    [['edit', 'books'], /nothing to change/],
    [['import', 'books', '-'], /the key file is empty/],
    [['track', first], /a CID never changes/]
  ] as const
  for (const [words, message] of cases) {
    const { code, err } = await world.pipe('', ...words)
    assert.match(err, message)
    assert.deepEqual([code, err.split('\n').length], [2, 2], err)
  }
  assert.deepEqual([await Array.fromAsync(world.cluster.names()), (await world.cluster.pinset()).size], [[], 0])
})

test('a peer without the routes for names gets no upload', async () => {
  const asked: string[] = []
  const old = createServer(({ url = '' }, response) => {
    asked.push(url.replace(/\?.*/, ''))
    if (url === '/caller') response.end('{"name":"","may":"administer","prefix":""}')
    else response.writeHead(404).end('{"code":404,"message":"not found"}')
  }).listen(0, '127.0.0.1')
  await once(old, 'listening')
  await using _closed = old
  const { code, err } = await host.run([
    'deploy',
    import.meta.dirname,
    '--name',
    'a',
    '--host',
    `127.0.0.1:${(old.address() as AddressInfo).port}`
  ])
  assert.match(err, /^flotilla: the server at \S+ does not know this call: upgrade it, .*\n$/)
  assert.deepEqual([code, asked.includes('/add')], [1, false])
})
