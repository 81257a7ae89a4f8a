/** `flotilla add` in front of a Kubo that says what a test wants: what is sent, what is printed, and what a mistake leaves. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdir, mkdtemp, rm, symlink, truncate, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { UploadForm } from '../../../../cli/commands/add/upload-form.ts'
import { FlotillaClient } from '../../../../src/client/node-client.ts'
import { testCid } from '../../../support/cids.ts'
import { runner } from '../../../support/command.ts'
import { CommandHost } from '../../../support/command-host.ts'
import { type Scripted, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { openTestServer } from '../../../support/rest.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const [a, b] = [testCid(1), testCid(2)]
const everything = { recursive: true, hidden: true }
let folder: string
const at = (name: string) => join(folder, name)

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'flotilla-add-'))
  await mkdir(at('site/sub'), { recursive: true })
  await writeFile(at('site/ä +"%\r\nb.txt'), 'odd')
  await writeFile(at('site/sub/c'), 'c')
  await writeFile(at('site/.hidden'), 'h')
  await symlink('sub/c', at('site/link'))
})
after(() => rm(folder, { recursive: true }))

async function open(add: Scripted, settings: Parameters<typeof openTestServer>[1] = {}) {
  await using opened = new AsyncDisposableStack()
  const cluster = await testCluster()
  const kubo = opened.use(await ScriptedKubo.start({ add }))
  const server = opened.use(
    await openTestServer(cluster, { kubo: { node: kubo.api, authorization: null, pinTimeoutMs: 120_000 }, ...settings })
  )
  const owned = opened.move()
  return { cluster, kubo, server, run: runner(server.url), [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

/** As Kubo, which reads the whole upload first. */
const reads =
  (...values: readonly unknown[]): Scripted =>
  async (request, response, query) => {
    for await (const _ of request);
    await says(...values)(request, response, query)
  }

const reported = [
  { Name: 'site/sub/c', Hash: a, Size: '9' },
  { Name: 'site', Hash: b, Size: '60' }
]

test('a form has every file with its bytes, and no name can leave its header', async () => {
  const form = await UploadForm.of([at('site')], everything)
  const chunks: Uint8Array[] = []
  for await (const chunk of form.bytes()) chunks.push(chunk)
  const parts = await new Response(Buffer.concat(chunks), { headers: { 'content-type': form.type } }).formData()
  const found = await Promise.all(
    parts.getAll('file').map(async part => {
      assert.ok(part instanceof File)
      return [decodeURIComponent(part.name), part.type, await part.text()]
    })
  )
  assert.deepEqual(found, [
    ['site', 'application/x-directory', ''],
    ['site/.hidden', 'application/octet-stream', 'h'],
    ['site/link', 'application/symlink', 'sub/c'],
    ['site/sub', 'application/x-directory', ''],
    ['site/sub/c', 'application/octet-stream', 'c'],
    ['site/ä +"%\r\nb.txt', 'application/octet-stream', 'odd']
  ])
  assert.deepEqual([form.totalBytes, form.sentBytes], [5, 5])
})

test('an upload warns if its chosen peers have no effect, or one of them is not assigned', async () => {
  const cluster = await testCluster({ peers: 2 })
  await using kubo = await ScriptedKubo.start({ add: reads(...reported) })
  await using server = await openTestServer(cluster, { kubo: { node: kubo.api, authorization: null, pinTimeoutMs: 120_000 } })
  const warningOf = async (...words: string[]) => {
    const { code, out, err } = await runner(server.url)('add', '-rHQ', at('site'), ...words)
    assert.deepEqual([code, out], [0, `${b}\n`])
    await cluster.unpin(b)
    return err
  }
  const oneCopy = ['--rmin', '1', '--rmax', '1']
  assert.match(await warningOf('--allocations', 'peer-1'), /^\w+ is assigned to every peer.* --rmin 1 --rmax 1\n$/)
  assert.equal(await warningOf('--allocations', 'peer-1', ...oneCopy), '')
  assert.match(await warningOf('--allocations', 'peer-0,peer-1', ...oneCopy), /^\w+ is not assigned to /)
})

test('a name that is no UTF-8 keeps its bytes', async () => {
  const old = Buffer.from('Zürich.txt', 'latin1')
  await mkdir(at('old'))
  await writeFile(Buffer.concat([Buffer.from(`${at('old')}/`), old]), 'old')
  const form = await UploadForm.of([at('old')], everything)
  const sent = Buffer.concat(await Array.fromAsync(form.bytes())).toString()
  assert.match(sent, /filename="%6f%6c%64%2f%5a%fc%72%69%63%68%2e%74%78%74"/)
  assert.deepEqual([form.totalBytes, form.sentBytes], [3, 3])
})

test('stdin and what a web address leads to are added as files', async () => {
  await using world = await open(async (request, response, query) => {
    // The upload of a file that cannot be read is cut off.
    const form = await text(request).catch(() => '')
    if (form === '') return
    const [name = '', content] = /filename="(.*?)"[\s\S]*?\r\n\r\n([\s\S]*?)\r\n--/.exec(form)?.slice(1) ?? []
    await says({ Name: name || a, Hash: content === 'hello' ? a : b, Size: '9' })(request, response, query)
  })
  await using server = createServer((request, response) => {
    response.statusCode = request.url === '/dir/a%20b.txt?x=1' && request.headers['accept-encoding'] === 'identity' ? 200 : 404
    response.end('hello')
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const web = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  await using host = new CommandHost({ FLOTILLA_HOST: world.server.url })
  const outcome = async (words: readonly string[], stdin?: string) => {
    const { code, out, err } = await host.run(words, stdin)
    return [code, out, err]
  }
  assert.deepEqual(await outcome(['add', '-'], 'hello'), [0, `${a}\n`, ''])
  assert.match(`${await outcome(['add', '-'], '')}`, /^1,,flotilla: stdin is empty, so nothing was added/)
  assert.deepEqual(await outcome(['add', `${web}/dir/a%20b.txt?x=1`]), [0, `${a}  a%20b.txt\n`, ''])
  assert.deepEqual(await outcome(['add', `${web}/none`]), [
    2,
    '',
    `flotilla: "${web}/none" cannot be read: the server answers 404 Not Found\n`
  ])
  assert.deepEqual([...(await world.cluster.pinset()).keys()], [a])
})

test('a folder becomes one pin with the options of the call', async () => {
  await using world = await open(reads(...reported))
  const words = ['add', '-r', '--name', 'site', '--rmin', '1', '--rmax', '2', '--expire-in', '1d', '--meta', 'k=v', at('site')]
  assert.deepEqual(await world.run(...words), {
    code: 0,
    out: `${a}  site/sub/c\n${b}  site\n`,
    err: '1 hidden name left out: --hidden adds them\n'
  })
  const [pin, ...others] = (await world.cluster.pinset()).values()
  assert.deepEqual([pin?.cid, pin?.name, pin?.replicationMax, pin?.metadata, others], [b, 'site', 2, { k: 'v' }, []])
  assert.ok(Math.abs((pin?.expireAt ?? 0) - Date.now() - 86_400_000) < 60_000)
  assert.equal((await world.run('add', '-r', '-Q', '-H', at('site'))).out, `${b}\n`)
  const lines = (await world.run('add', '-r', '-H', '--json', at('site'))).out.trim().split('\n')
  assert.deepEqual(JSON.parse(lines[0] ?? ''), { name: 'site/sub/c', cid: a, size: 9 })
})

test('a mistake is reported before anything is sent', async () => {
  await using world = await open(reads(...reported))
  const mistakes = [
    [[at('site')], /"[^"]+site" is a folder: add -r/],
    [['-', '-'], /two of the paths end with the same name/],
    [['http://ann:hunter2@127.0.0.1:1/a'], /the address of 127\.0\.0\.1:1 has a password, which every process list shows/],
    [[at('Z\ufffdrich')], /its name is not UTF-8, so it can be added only with its folder, by -r/],
    [[at('nowhere')], /"[^"]+nowhere" is not there: expected a file or a folder\n$/],
    [['-r', at('site/sub/c'), at('site/sub/../sub/c')], /two of the paths end with the same name/],
    [['--rmin', '0', at('site/sub/c')], /a replication factor is/]
  ] as const
  for (const [words, sentence] of mistakes) {
    const { code, out, err } = await world.run('add', ...words)
    assert.deepEqual([code, out], [2, ''])
    assert.match(err, sentence)
  }
  assert.deepEqual(
    world.kubo.calls.filter(call => call.startsWith('add')),
    []
  )
})

test('a file that goes away meanwhile is named, and nothing is pinned', async () => {
  await using world = await open(reads(...reported))
  await writeFile(at('short-lived'), 'x')
  const form = await UploadForm.of([at('short-lived')], everything)
  await rm(at('short-lived'))
  await using client = new FlotillaClient({ address: world.server.url })
  await assert.rejects(async () => {
    for await (const _ of client.add(form.bytes(), { type: form.type }));
  }, /short-lived" is not there/)
  assert.equal((await world.cluster.pinset()).size, 0)
})

test('a file is read no faster than Kubo takes it', async () => {
  const reading = Promise.withResolvers<void>()
  await using world = await open(async (request, response, query) => {
    await reading.promise
    await reads(...reported)(request, response, query)
  })
  const size = 256 << 20
  await writeFile(at('large'), '')
  await truncate(at('large'), size)
  const form = await UploadForm.of([at('large')], everything)
  await using client = new FlotillaClient({ address: world.server.url })
  const added = Array.fromAsync(client.add(form.bytes(), { type: form.type }))
  let before = -1
  await until('nothing more is read', async () => {
    const isStill = form.sentBytes > 0 && form.sentBytes === before
    before = form.sentBytes
    await pause(200)
    return isStill && form.sentBytes === before
  })
  const readAhead = form.sentBytes
  reading.resolve()
  assert.deepEqual(
    (await added).map(({ cid }) => cid),
    [a, b]
  )
  assert.ok(readAhead < size / 4, `${readAhead} bytes were read ahead`)
  assert.equal(form.sentBytes, size)
})

test('a large upload with a wrong password ends with that reason', async () => {
  await using world = await open(reads(...reported), { basicAuth: { ann: 'hunter2' } })
  await writeFile(at('refused'), '')
  await truncate(at('refused'), 64 << 20)
  const { code, err } = await world.run('add', at('refused'))
  assert.equal(code, 1)
  assert.match(err, /^flotilla: unauthorized/)
})
