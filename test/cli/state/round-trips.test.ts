/** Every output with pins is read back by every input, with every field. A real peer writes the outputs. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { Json } from '../../../src/api/json/fields.ts'
import { pinFromJson, pinToJson } from '../../../src/api/json/pins.ts'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { CommandHost } from '../../support/command-host.ts'
import { TestDaemon } from '../../support/daemon.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import { openTestServer } from '../../support/rest.ts'
import { schemaPins, transientFields } from '../../support/schema-pins.ts'
import { collect } from '../../support/stream.ts'
import { startCluster } from '../../support/test-cluster.ts'

// Covers: cli/state, src/pin-files, cluster/pins

const opened = new AsyncDisposableStack()
after(() => opened.disposeAsync())
const scratch = await mkdtemp(join(tmpdir(), 'flotilla-round-trips-'))
opened.defer(() => rm(scratch, { recursive: true, force: true }))
const kubo = opened.use(await FakeKubo.start())
const daemon = opened.use(await TestDaemon.start(kubo.api))
const source = urlOf(socketAddressOf(daemon.rest))
const client = opened.use(daemon.client())
const folder = join(scratch, 'peer')
const host = opened.use(new CommandHost({ FLOTILLA_PATH: folder, FLOTILLA_HOST: source }))

const generated = schemaPins((await client.id()).id)
const linesOf = (documents: readonly Json[]) => documents.map(document => `${JSON.stringify(document)}\n`).join('')
const documentsIn = (text: string): Json[] => text.match(/.+/g)?.map(line => JSON.parse(line)) ?? []
const post = (url: string, body: string) => fetch(`${url}/state/import`, { method: 'POST', body })
assert.match(await (await post(source, linesOf(generated))).text(), /"added":8,.*"done":true/)
// A pin that exists only as the request of a customer has its author in that request.
const { token } = await client.addToken('site', { prefix: 'site/' })
const customer = opened.use(new FlotillaClient({ address: source, token: token.reveal() }))
await customer.pin(testCid(9_999), { name: 'logo', metadata: { app: 'x' } })
const expected = comparable([...generated, pinToJson(await client.allocation(testCid(9_999)))])

function comparable(documents: readonly Json[], without: readonly string[] = []): readonly Json[] {
  const ignored = [...transientFields, ...without]
  return documents
    .map(document => Object.fromEntries(Object.entries(document).filter(([field]) => !ignored.includes(field))))
    .sort((one, other) => (String(one.cid) < String(other.cid) ? -1 : 1))
}

async function printed(words: readonly string[], stdin = ''): Promise<string> {
  const { code, out, err } = await host.run(words, stdin)
  assert.equal(code, 0, `${words.join(' ')}: ${err}`)
  return out
}

async function answered(path: string, headers: Record<string, string> = {}): Promise<string> {
  return (await fetch(`${source}${path}`, { headers })).text()
}

async function pages(): Promise<string> {
  let text = ''
  for (let cursor: string | null = ''; cursor !== null;) {
    const page = await answered(`/pins/page?limit=4${cursor && `&cursor=${encodeURIComponent(cursor)}`}`)
    text += page
    cursor = JSON.parse(page).next
  }
  return text
}

const outputs: Readonly<Record<string, string>> = {
  'state export': await printed(['state', 'export']),
  'pin ls --json': await printed(['pin', 'ls', '--json']),
  'GET /state/export': await answered('/state/export'),
  'GET /state/export with its trailers as a line': await answered('/state/export', { 'x-flotilla-trailer-line': '1' }),
  'GET /allocations': await answered('/allocations'),
  'GET /allocations?form=list': await answered('/allocations?form=list'),
  'GET /pins/page': await pages()
}

/** What an empty cluster has after `fill`. It replaces holders that are no members, so those are given as they have reached it. */
async function restored(fill: (url: string) => Promise<unknown>): Promise<readonly Json[]> {
  await using cluster = await startCluster()
  await using server = await openTestServer(cluster)
  const holders = new Map<Cid, Pin['allocations']>()
  async function* noted(pins: AsyncIterable<Pin>) {
    for await (const pin of pins) {
      holders.set(pin.cid, pin.allocations)
      yield pin
    }
  }
  const { importPins } = cluster
  cluster.importPins = (pins, options) => importPins(noted(pins), options)
  await fill(server.url)
  return comparable([...(await cluster.pinset()).values()].map(pin => pinToJson({ ...pin, allocations: holders.get(pin.cid) ?? [] })))
}

/** The CIDs that a command with the argument `-` finds in `text`. */
async function cidsFoundBy(command: string, text: string): Promise<readonly unknown[]> {
  await using cluster = await startCluster()
  await using server = await openTestServer(cluster)
  for (const { cid } of expected) await cluster.pin(pinFromJson({ cid }).cid)
  const out = await printed(['pin', command, '--json', '--host', server.url, '-'], text)
  return comparable(documentsIn(out)).map(({ cid }) => cid)
}

for (const [output, text] of Object.entries(outputs)) {
  test(`${output} is restored by state import and by POST /state/import`, async () => {
    const file = join(scratch, 'pins')
    await writeFile(file, text)
    assert.deepEqual(await restored(url => printed(['state', 'import', '--host', url, '--file', file])), expected)
    assert.deepEqual(await restored(url => printed(['state', 'import', '--host', url], text)), expected)
    assert.deepEqual(await restored(async url => assert.match(await (await post(url, text)).text(), /"done":true/)), expected)
    assert.equal(await printed(['state', 'import'], text), '9 pins: 0 added, 0 replaced, 9 as they were\n')
  })

  test(`${output} is restored into the folder of a new peer`, async () => {
    await rm(folder, { recursive: true, force: true })
    await printed(['init'])
    const { err } = await host.run(['state', 'import', '--offline'], text)
    assert.match(
      err,
      /^the input has 8 pins with an expiry: .*\nan export has no tokens and no published pinsets: if the old cluster had any, make them again\n$/
    )
    const pins = documentsIn(await printed(['state', 'export', '--offline'])).map(document => pinToJson(pinFromJson(document)))
    // The old holder is no member there.
    assert.deepEqual(comparable(pins, ['allocations']), comparable(expected, ['allocations']))
  })
}

test('--from and the client copy every field from one cluster to another', async () => {
  assert.deepEqual(await restored(url => printed(['state', 'import', '--host', url, '--from', source])), expected)
  for (const pins of [(await client.exportState()).pins, client.allocations()]) {
    const copied = await restored(async address => {
      await using target = new FlotillaClient({ address })
      await collect(target.importPins(pins))
    })
    assert.deepEqual(copied, expected)
  }
})

test('commands that take CIDs from stdin read every output that names pins', async () => {
  const cids = expected.map(({ cid }) => String(cid))
  const texts = {
    ...outputs,
    'pin ls': await printed(['pin', 'ls']),
    'pin explain --json': await printed(['pin', 'explain', '--json', ...cids]),
    'status --json': (await Array.fromAsync(cids, cid => printed(['status', '--json', cid]))).join(''),
    'GET /pins?form=list': await answered(`/pins?form=list&cids=${cids}`)
  }
  for (const [output, text] of Object.entries(texts))
    for (const command of ['ls', 'rm', 'recover']) assert.deepEqual(await cidsFoundBy(command, text), cids, `${output} | pin ${command} -`)
})

test('an input that would lose options of the pins refuses them, and names the command that keeps them', async () => {
  for (const text of Object.values(outputs)) assert.match((await host.run(['pin', 'add', '-'], text)).err, /"flotilla state import" reads/)
  const status = await printed(['status', '--json', testCid(9_999)])
  assert.match((await host.run(['state', 'import'], status)).err, /it is the status of a pin, not a pin: take "pin ls"/)
  assert.match(await (await post(source, status)).text(), /"code":400,.*it is the status of a pin/)
  for (const list of [`${testCid(9_999)}\n`, `["${testCid(9_999)}"]`, `{"cid":"${testCid(9_999)}","mode":"Direct"}`])
    assert.equal((await post(source, list)).status, 400, list)
})

test('an export has only the fields of ipfs-cluster, so that it and every earlier flotilla read it', async () => {
  const [foreign = {}] = documentsIn(await readFile(resolve(import.meta.dirname, '../../support/go-export.ndjson'), 'utf8'))
  for (const document of documentsIn(outputs['state export'] ?? '')) assert.deepEqual(Object.keys(document), Object.keys(foreign))
})

test('a field of a later version is reported, and the pins are restored', async () => {
  const later = linesOf(expected.map(pin => ({ ...pin, keepers: [{ name: 'ann' }] })))
  const byCommand = await restored(async url => {
    const { out, err } = await host.run(['state', 'import', '--json', '--host', url], later)
    assert.match(err, /^fields that this version does not know were left out: keepers\nthe input has 8 pins with an expiry: .*\n$/)
    assert.deepEqual(JSON.parse(out).unknown_fields, ['keepers'])
  })
  const byRoute = await restored(async url =>
    assert.match(await (await post(url, later)).text(), /"unknown_fields":\["keepers"\],"done":true/)
  )
  assert.deepEqual([byCommand, byRoute], [expected, expected])
})

test('what a failed or partial call has left in a file is not taken for all pins', async () => {
  const tried = async (text: string) => (await host.run(['state', 'import', '--dry-run'], text)).err
  const failures = [
    '{"trailers":{"x-stream-error":"gone"}}',
    '{"error":{"code":"peer_unreachable","message":"gone"}}',
    '{"code":503,"message":"gone"}'
  ]
  for (const failure of failures)
    assert.match(await tried(`${outputs['state export']}${failure}\n`), /line 10: the call that wrote this has failed: gone; nothing was/)
  assert.match(await tried(await answered('/pins/page?limit=4')), /^the last page in the input has a next one.*\n$/m)
  const { code, err } = await host.run(['state', 'import', '--dry-run'], '{"count":2500,"results":[{"pin":{"cid":"bafkqaaa"}}]}')
  assert.match(err, /has 2500 pins, and the input lacks 2499 of them/)
  assert.equal(code, 3)
})

test('an export says what it lacks: tokens, and the pins outside of the prefix of a token', async () => {
  assert.match((await host.run(['state', 'export'])).err, /\nnot in the export: 1 token and 0 published pinsets\. /)
  await using limited = new CommandHost({ FLOTILLA_HOST: source, FLOTILLA_TOKEN: token.reveal() })
  assert.match((await limited.run(['state', 'export'])).err, /^1 pin .*\nthe export has only pins whose names begin with site\//)
})

test('the file can be an argument, and -f is accepted, as in ipfs-cluster', async () => {
  const file = fileURLToPath(new URL('../../support/go-export.ndjson', import.meta.url))
  assert.equal(await printed(['state', 'import', '--dry-run', '-f', file]), await printed(['state', 'import', '--dry-run', '--file', file]))
})

test('a dry run leaves no event', async () => {
  const imports = async () => (await collect(client.events())).filter(({ text }) => text.endsWith(' imported')).length
  const before = await imports()
  await printed(['state', 'import', '--dry-run'], outputs['state export'])
  assert.ok(before > 0)
  assert.equal(await imports(), before)
})
