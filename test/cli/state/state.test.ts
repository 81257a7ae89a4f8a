/** `flotilla state` as a user runs it: on the folder of a stopped peer, and through a REST API. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { lstat, mkdir, mkdtemp, readdir, readFile, readlink, rm, symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { lockFolder } from '../../../cli/folder/lock.ts'
import { exportLine } from '../../../src/pin-files/lines.ts'
import type { Cid } from '../../../src/types.ts'
import { inline, testCid } from '../../support/cids.ts'
import { CommandHost } from '../../support/command-host.ts'
import { TestDaemon } from '../../support/daemon.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import { failListsLate } from '../../support/overrides.ts'
import { examplePin } from '../../support/pins.ts'
import { openTestServer } from '../../support/rest.ts'
import { collect } from '../../support/stream.ts'
import { testCluster } from '../../support/test-cluster.ts'

// Covers: cli/state, src/pin-files, cluster/stopped-peer.ts

const goExport = resolve(import.meta.dirname, '../../support/go-export.ndjson')

// Evidence for: RS30
test('an export of ipfs-cluster goes into an empty folder and comes out again, but for peers that are no members', async () => {
  await using folder = await peerFolder()
  const first = await folder.run('state', 'import', '--offline', '--file', goExport)
  assert.deepEqual([first.code, first.out], [0, '3 pins: 3 added, 0 replaced, 0 as they were\n'])
  const second = await folder.run('state', 'import', '--offline', '--file', goExport)
  assert.equal(second.out, '3 pins: 0 added, 0 replaced, 3 as they were\n')
  const { code, out, err } = await folder.run('state', 'export', '--offline')
  assert.deepEqual([code, err], [0, '3 pins as of index 1\n'])
  const pins = (text: string) =>
    text
      .trim()
      .split('\n')
      .map(line => JSON.parse(line))
      .sort((a, b) => (a.cid < b.cid ? -1 : 1))
  const own = pins(out)
  const id = own.find(({ name }) => name.startsWith('two'))?.allocations[0]
  const expected = pins(await readFile(goExport, 'utf8')).map(pin => (pin.allocations.length > 0 ? { ...pin, allocations: [id] } : pin))
  assert.deepEqual(own, expected)
  assert.deepEqual(Object.keys(own[0]), Object.keys(expected[0]), 'in the same order')
})

test('the folder of a daemon that runs is left alone', async () => {
  await using folder = await peerFolder()
  await using _lock = await lockFolder(folder.path)
  const commands = [
    ['state', 'export', '--offline'],
    ['state', 'import', '--offline', '--file', goExport],
    ['state', 'info'],
    ['recover', '--accept-data-loss', '1/1']
  ]
  for (const words of commands) {
    const { code, err } = await folder.run(...words)
    assert.equal(code, 1)
    assert.match(err, /is in use by process \d+: stop that one first/)
  }
})

// Evidence for: RS44
test('an empty folder has nothing to export', async () => {
  await using folder = await peerFolder()
  const { code, err } = await folder.run('state', 'export', '--offline')
  assert.deepEqual([code, err], [1, 'flotilla: the folder is empty: there is nothing in it\n'])
})

// Evidence for: RS28
test('recovery takes two calls: the first shows what can be lost, the second confirms the folder', async () => {
  await using folder = await peerFolder()
  await folder.run('state', 'import', '--offline', '--file', goExport)
  const asked = await folder.run('recover')
  assert.equal(asked.code, 0)
  assert.match(asked.out, /^cluster {5}[0-9a-f]{32}\nlast entry {2}term 1, index 1\nstored {6}at an unknown time\n/)
  assert.match(asked.out, /highest index\.[\s\S]*\n\n {2}flotilla recover --accept-data-loss 1\/1\n$/)
  const wrong = await folder.run('recover', '--accept-data-loss', '2/7')
  assert.deepEqual(
    [wrong.code, wrong.err],
    [1, 'flotilla: the last entry of this folder is 1/1, not 2/7: check that this is the folder you mean\n']
  )
  const alone = await folder.run('recover', '--accept-data-loss', '1/1')
  assert.deepEqual([alone.code, alone.err], [1, 'flotilla: no other peer has a vote, so this peer needs no recovery: start it\n'])
  const info = JSON.parse((await folder.run('state', 'info', '--json')).out)
  assert.deepEqual([info.pins, info.last_index, info.members.length, info.notes], [3, 1, 1, []])
})

test('through a peer: out to a file that is whole, and in again from stdin', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  for (const name of ['a', 'b', 'c']) await cluster.pin(inline(name), { name })
  const file = join(folder.path, 'pins.ndjson')
  const exported = await folder.run('state', 'export', '--host', server.url, '--file', file)
  assert.equal(exported.out, `3 pins as of index ${(await cluster.allocation(inline('c'))).version} written to ${file}\n`)
  await cluster.unpin(inline('b'))
  const imported = await folder.run('state', 'import', '--host', server.url, { stdin: await readFile(file, 'utf8') })
  assert.equal(imported.out, '3 pins: 1 added, 0 replaced, 2 as they were\n')
  const json = await folder.run('state', 'import', '--json', '--keep', '--host', server.url, '--file', file)
  assert.deepEqual(JSON.parse(json.out), { pins: 3, added: 0, replaced: 0, unchanged: 3, done: true })
})

test('an export that is cut off leaves no file', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  await cluster.pin(inline('a'))
  await cluster.pin(inline('b'))
  failListsLate(cluster, new Error('gone'))
  const { code } = await folder.run('state', 'export', '--host', server.url, '--file', join(folder.path, 'pins.ndjson'))
  assert.equal(code, 1)
  assert.deepEqual((await readdir(folder.path)).sort(), ['identity.json', 'service.json'])
})

test('an export from a peer that may lack changes fails, unless that is asked for', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  await cluster.pin(inline('a'))
  for (const number of [1, 2]) await cluster.member(number).stop()
  const { code, out, err } = await folder.run('state', 'export', '--host', server.url)
  assert.deepEqual([code, out], [1, ''])
  assert.match(err, /"--consistency local" exports what this peer has/)
  assert.equal((await folder.run('state', 'export', '--host', server.url, '--consistency', 'local')).code, 0)
})

test('an export without pins does not replace a backup', async () => {
  await using folder = await peerFolder()
  await using server = await openTestServer(await testCluster())
  const file = join(folder.path, 'pins.ndjson')
  await writeFile(file, exportLine(examplePin))
  const { code, err } = await folder.run('state', 'export', '--host', server.url, '--file', file)
  assert.deepEqual([code, await readFile(file, 'utf8')], [1, exportLine(examplePin)])
  assert.match(err, /there are no pins to export, so .* was not replaced/)
})

test('a mistake in the file is reported with its line, and how to go on', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const good = exportLine(examplePin)
  const file = join(folder.path, 'pins.ndjson')
  for (const [bad, reason] of [
    ['{"name":"x"}', 'line 3: the field "cid" is missing'],
    ['{"cid":"nonsense"}', 'line 3: the field "cid": "nonsense" is not a CID: expected text like bafybei… or Qm…'],
    ['{', 'line 3: it is not a JSON document']
  ]) {
    await writeFile(file, `${good}\n${bad}\n${good}`)
    const { code, err } = await folder.run('state', 'import', '--host', server.url, '--file', file)
    assert.equal(code, 2)
    assert.equal(err, `flotilla: ${file}: ${reason}; nothing was imported\n`)
    assert.equal((await cluster.pinset()).size, 0, 'a file is read through first')
    const piped = await folder.run('state', 'import', '--host', server.url, { stdin: `${good}\n${bad}\n${good}` })
    assert.deepEqual([piped.code, piped.err], [2, `flotilla: stdin: ${reason}; nothing was imported\n`])
    assert.equal((await cluster.pinset()).size, 0, 'so is what is piped')
  }
  const forging = await folder.run('state', 'import', '--host', server.url, { stdin: `${good}\n{"cid":"x\\nforged\\u001b[2K"}` })
  assert.match(forging.err, /^flotilla: stdin: line 3: .*x\\nforged\\x1b\[2K.*\n$/)
  const missing = await folder.run('state', 'import', '--file', join(folder.path, 'none'))
  assert.equal(missing.code, 2)
  assert.match(missing.err, /none cannot be read/)
  const half = await folder.run('state', 'import', '--rmin', '2', '--file', file)
  assert.deepEqual([half.code, half.err], [2, 'flotilla: --rmin and --rmax go together: give both or none\n'])
})

test('a factor that is no whole number is a mistake in the call, before anything is asked', async () => {
  await using folder = await peerFolder()
  for (const factor of ['1.5', 'x', '0', '-2']) {
    const { code, err } = await folder.run('state', 'import', '--offline', `--rmin=${factor}`, `--rmax=${factor}`, '--file', goExport)
    assert.deepEqual([code, err], [2, 'flotilla: a replication factor (--rmin, --rmax) is a whole number from 1, or -1 for every peer\n'])
  }
  assert.deepEqual((await readdir(folder.path)).sort(), ['identity.json', 'service.json'])
})

test('a list of CIDs adds pins, and leaves those that are there as they are', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  await cluster.pin(inline('a'), { name: 'a' })
  const { out } = await folder.run('state', 'import', '--host', server.url, { stdin: `${inline('a')}\n${inline('b')}\n` })
  assert.equal(out, '2 pins: 1 added, 0 replaced, 1 as they were\n')
  assert.equal((await cluster.pinset()).get(inline('a'))?.name, 'a')
  const { code, err } = await folder.run('state', 'import', '--host', server.url, { stdin: '' })
  assert.equal(code, 1)
  assert.match(err, /there are no pins in it: an export that has failed leaves such a file/)
})

test('an export goes to where a link leads, into a pipe, to stdout by a dash, and never in the place of a folder', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  await cluster.pin(inline('a'), { name: 'a' })
  const at = (name: string) => join(folder.path, name)
  const exportTo = (file: string) => folder.run('state', 'export', '--host', server.url, '--file', file)
  await mkdir(at('disk'))
  await writeFile(at('disk/old'), 'yesterday')
  await symlink('disk/old', at('to-old'))
  await symlink('disk/new', at('to-new'))
  for (const [link, target] of [
    ['to-old', 'disk/old'],
    ['to-new', 'disk/new']
  ] as const) {
    assert.equal((await exportTo(at(link))).code, 0)
    assert.equal(await readlink(at(link)), target)
    assert.match(await readFile(at(target), 'utf8'), /^\{.*"name":"a".*\}\n$/)
  }
  await promisify(execFile)('mkfifo', [at('pipe')])
  const [piped] = await Promise.all([readFile(at('pipe'), 'utf8'), exportTo(at('pipe'))])
  assert.match(piped, /"name":"a"/)
  assert.ok((await lstat(at('pipe'))).isFIFO())
  for (const stdout of ['-', '/dev/stdout']) assert.match((await exportTo(stdout)).out, /"name":"a"/)
  const { code, err } = await exportTo(at('disk'))
  assert.deepEqual([code, err], [2, `flotilla: ${at('disk')} is a folder: name a file in it\n`])
})

test('a backup of last month, read into a cluster that runs, ends no pin and brings none that had expired', async () => {
  await using folder = await peerFolder()
  await using kubo = await FakeKubo.start()
  await using daemon = await TestDaemon.start(kubo.api)
  const run = (...words: string[]) => folder.run(...words, '--host', daemon.rest)
  const [renewed, lasting] = [testCid(1), testCid(2)]
  const file = join(folder.path, 'backup.ndjson')
  await using client = daemon.client()
  const end = async (cid: Cid) => (await client.allocation(cid)).expireAt
  const [soon, late] = [Date.now() + 3_600_000, Date.now() + 7_200_000]
  for (const cid of [renewed, lasting]) await client.pin(cid, { expireAt: soon })
  const backup = await collect((await client.exportState()).pins)
  const over = [3, 4, 5, 6].map(testCid)
  await writeFile(file, [...backup, ...over.map(cid => ({ ...examplePin, cid, expireAt: 1_000 }))].map(exportLine).join(''))
  await client.pin(renewed, { expireAt: late })
  await client.pin(lasting)

  const { code, out, err } = await run('state', 'import', '--file', file)
  const named = `${over.slice(0, 3).join(', ')} and 1 more`
  const expiring = `the input has 2 pins with an expiry: ${backup.map(({ cid }) => cid).join(', ')}. If that is not intended, run "flotilla pin edit --permanent CID"`
  assert.deepEqual([code, err], [0, `4 pins left out, because they have expired: ${named}\n${expiring}\n`])
  assert.match(out, /^2 pins: 0 added, /)
  assert.ok(out.endsWith(`; 4 had expired: left out (${named})\n`), out)
  assert.deepEqual([await end(renewed), await end(lasting)], [late, null])

  const { expired, expired_first } = JSON.parse((await run('state', 'import', '--json', '--replace-all', '--file', file)).out)
  assert.deepEqual([expired, expired_first], [4, over.slice(0, 3)])
  assert.deepEqual([await end(renewed), await end(lasting)], [soon, soon])
  assert.equal((await client.overview()).pins, 2)
})

test('a dry run shows what an import would do, also to an empty folder, and changes nothing', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  await cluster.pin(inline('a'), { name: 'a' })
  const list = { stdin: `${inline('a')}\n${inline('b')}\n` }
  const tried = await folder.run('state', 'import', '--dry-run', '--host', server.url, list)
  assert.equal(tried.out, '2 pins: 1 added, 0 replaced, 1 as they were (dry run: nothing was changed)\n')
  assert.equal((await cluster.pinset()).size, 1)
  const offline = await folder.run('state', 'import', '--dry-run', '--offline', '--file', goExport)
  assert.equal(offline.out, '3 pins: 3 added, 0 replaced, 0 as they were (dry run: nothing was changed)\n')
  assert.match((await folder.run('state', 'export', '--offline')).err, /the folder is empty/)
})

test('the pins of a Kubo, and those of a cluster, come directly from there', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  await using kubo = await FakeKubo.start()
  kubo.pins.set(inline('a'), { mode: 'recursive', name: 'a site' })
  kubo.pins.set(inline('b'), { mode: 'direct', name: '' })
  const first = await folder.run('state', 'import', '--from', kubo.api, '--host', server.url)
  assert.deepEqual([first.err, first.out], ['', '2 pins: 2 added, 0 replaced, 0 as they were\n'])
  assert.deepEqual([(await cluster.pinset()).get(inline('a'))?.name, (await cluster.pinset()).get(inline('b'))?.mode], ['a site', 'direct'])

  const other = await testCluster()
  await using otherServer = await openTestServer(other)
  const second = await folder.run('state', 'import', '--from', server.url, '--host', otherServer.url)
  assert.deepEqual([second.err, second.out], ['', '2 pins: 2 added, 0 replaced, 0 as they were\n'])
  assert.deepEqual([...(await other.pinset()).keys()], [...(await cluster.pinset()).keys()])

  await using closed = await openTestServer(cluster, { basicAuth: { ann: 'hunter2' } })
  const locked = await folder.run('state', 'import', '--from', closed.url, '--host', otherServer.url)
  assert.match(locked.err, /wants a password: set FLOTILLA_FROM_AUTH=user:password, or to the token\n$/)

  await using nothing = await openTestServer(await testCluster())
  const empty = await folder.run('state', 'import', '--from', nothing.url.replace('//', '//ann:hunter2@'))
  assert.match(empty.err, /^flotilla: http:\/\/\*\*\*@127.*there are no pins in it/)

  failListsLate(cluster, new Error('gone'))
  const cut = await folder.run('state', 'import', '--from', server.url, '--host', otherServer.url)
  assert.match(cut.err, /^flotilla: the list of http:.* broke off: /)
  const nobody = await folder.run('state', 'import', '--from', 'http://127.0.0.1:1')
  assert.match(nobody.err, /^flotilla: http:\/\/127\.0\.0\.1:1 cannot be read: /)
  const both = await folder.run('state', 'import', '--from', server.url, '--file', goExport)
  assert.deepEqual([both.code, both.err], [2, 'flotilla: --file and --from are two sources: give one of them\n'])
})

test('the pins of a hosted service come with their names, by a token that is no argument', async () => {
  const asked: string[] = []
  const results = ['a', 'b'].map((name, place) => {
    const pin = { cid: inline(name), name, meta: { app: 'x' } }
    return { requestid: name, status: place === 0 ? 'pinned' : 'failed', created: `2026-05-1${2 - place}T10:17:41Z`, pin, delegates: [] }
  })
  await using service = createServer((request, response) => {
    asked.push(request.url?.replace(/\?.*/, '') ?? '')
    const isKnown = request.headers.authorization === 'Bearer hunter2'
    response.statusCode = isKnown ? 200 : 401
    response.end(isKnown ? JSON.stringify({ count: 2, results }) : '{}')
  }).listen(0, '127.0.0.1')
  await once(service, 'listening')
  const address = `http://127.0.0.1:${(service.address() as AddressInfo).port}/psa/`
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  await using host = new CommandHost({ FLOTILLA_HOST: server.url, FLOTILLA_FROM_AUTH: 'hunter2' })
  const { code, out, err } = await host.run(['state', 'import', '--from', address])
  assert.deepEqual([code, out], [0, '2 pins: 2 added, 0 replaced, 0 as they were\n'])
  assert.match(err, /^1 pin had failed at the service: "flotilla status --filter error" shows/)
  assert.deepEqual(
    [...(await cluster.pinset()).values()].map(({ name, metadata }) => [name, metadata]),
    results.map(({ pin }) => [pin.name, pin.meta])
  )
  assert.deepEqual([...new Set(asked)], ['/psa/version', '/psa/pins'], 'nothing else is asked of a service')
  await using anonymous = new CommandHost({ FLOTILLA_HOST: server.url })
  const refused = await anonymous.run(['state', 'import', '--from', address])
  assert.match(refused.err, /^flotilla: http:\S+ wants a password: set FLOTILLA_FROM_AUTH=user:password, or to the token\n$/)
})

test('a hosted service that limits its rate is waited for, and one that refuses a later page is named with its status', async () => {
  const results = ['a', 'b'].map((name, place) => ({
    requestid: name,
    created: `2026-05-1${2 - place}T10:17:41Z`,
    pin: { cid: inline(name) }
  }))
  let failures = [429]
  await using service = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://service')
    const isLater = searchParams.has('before')
    response.statusCode = pathname !== '/pins' ? 404 : ((isLater ? failures.shift() : undefined) ?? 200)
    const page = isLater ? { count: 1, results: results.slice(1) } : { count: 2, results: results.slice(0, 1) }
    response.end(JSON.stringify(response.statusCode === 200 ? page : { error: { reason: 'PLAN_ENDED' } }))
  }).listen(0, '127.0.0.1')
  await once(service, 'listening')
  const address = `http://127.0.0.1:${(service.address() as AddressInfo).port}`
  await using server = await openTestServer(await testCluster())
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  const { out, err } = await host.run(['state', 'import', '--from', address])
  assert.equal(err, `${address} answers 429 Too Many Requests after 1 of 2 pins: next attempt in 1 s\n`)
  assert.equal(out, '2 pins: 2 added, 0 replaced, 0 as they were\n')
  failures = [402]
  const refused = await host.run(['state', 'import', '--from', address])
  assert.equal(refused.code, 1)
  assert.match(refused.err, /broke off after 1 of 2 pins: GET \/pins answers 402 Payment Required, PLAN_ENDED\n$/)
})

test('many CIDs without types are named, as "ipfs pin ls -q" gives blocks for pins', async () => {
  await using server = await openTestServer(await testCluster())
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  const list = (count: number) => Array.from({ length: count }, (_, seed) => `${testCid(seed)}\n`).join('')
  const { out, err } = await host.run(['state', 'import', '--dry-run'], list(1_000))
  assert.match(out, /^1000 pins: 1000 added/)
  assert.match(err, /^1000 CIDs without types: if they come from "ipfs pin ls -q", .* "ipfs pin ls -q --type=recursive"\n$/)
  assert.equal((await host.run(['state', 'import', '--dry-run'], list(999))).err, '')
})

test('to replace all contradicts to keep, and a list of CIDs', async () => {
  await using folder = await peerFolder()
  const both = await folder.run('state', 'import', '--keep', '--replace-all', '--file', goExport)
  assert.deepEqual([both.code, both.err], [2, 'flotilla: --keep-existing and --replace-all exclude each other: give one of them\n'])
  const list = await folder.run('state', 'import', '--replace-all', { stdin: `${inline('a')}\n` })
  assert.deepEqual([list.code, list.err], [2, 'flotilla: a list of CIDs has no expiry times: leave out --replace-all\n'])
})

async function peerFolder() {
  const path = await mkdtemp(join(tmpdir(), 'flotilla-state-'))
  const host = new CommandHost({ FLOTILLA_PATH: path })
  const run = (...words: (string | { stdin: string })[]) =>
    host.run(
      words.filter(word => typeof word === 'string'),
      words.find(word => typeof word !== 'string')?.stdin
    )
  await run('init')
  return { path, run, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) }
}

test('a pin that only gets the request of another owner is not called replaced', async () => {
  await using folder = await peerFolder()
  const cluster = await testCluster()
  cluster.importPins = async function* (pins) {
    for await (const _ of pins);
    yield { pins: 3, added: 0, replaced: 3, extended: 2, unchanged: 0, done: true }
  }
  await using server = await openTestServer(cluster)
  const { out } = await folder.run('state', 'import', '--host', server.url, { stdin: `{"cid":"${inline('a')}"}\n` })
  assert.equal(out, '3 pins: 0 added, 2 with added requests, 1 replaced, 0 as they were\n')
})
