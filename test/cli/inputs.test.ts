/** Logins, numbers, times and CIDs as scripts and people give them: each is read as it is meant, or refused before anything changes. */
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { parseCid } from '../../src/text/codec.ts'
import { testCid } from '../support/cids.ts'
import { start } from '../support/command.ts'
import { CommandHost } from '../support/command-host.ts'
import { TestDaemon } from '../support/daemon.ts'
import { FakeKubo } from '../support/fake-kubo.ts'

// Covers: cli/config, cli/commands/init.ts, cli/files.ts

const opened = new AsyncDisposableStack()
after(() => opened.disposeAsync())
const scratch = await mkdtemp(join(tmpdir(), 'flotilla-inputs-'))
opened.defer(() => rm(scratch, { recursive: true }))
const kubo = opened.use(await FakeKubo.start())
const daemon = opened.use(await TestDaemon.start(kubo.api))
const client = opened.use(daemon.client())
const file = join(scratch, 'token')
const host = opened.use(new CommandHost({ FLOTILLA_HOST: daemon.rest, FLOTILLA_PATH: daemon.folder }))
const run = (...words: string[]) => host.run(words)
await client.pin(testCid(1), { name: 'payroll' })

test('a token file is read as commands and shells write it, and one without a token does not mean all rights', async () => {
  await using job = new CommandHost({ FLOTILLA_HOST: daemon.rest, FLOTILLA_TOKEN_FILE: file })
  const listedWith = async (content: string | Buffer) => {
    await writeFile(file, content)
    return job.run(['pin', 'ls'])
  }
  const { out: json } = await run('token', 'add', 'site', '--prefix', 'site/', '--json')
  const { token } = JSON.parse(json)
  for (const content of [`${token}\n`, Buffer.from(`\ufeff${token}\r\n`, 'utf16le'), json]) {
    const { code, out } = await listedWith(content)
    assert.deepEqual([code, out], [0, ''])
  }
  const failure = await run('token', 'add', 'site', '--json')
  for (const content of ['', '\r\n', '""', 'null\n', failure.out, `${token}\nand a note`]) {
    const { code, out, err } = await listedWith(content)
    assert.deepEqual([code, out], [2, ''], content)
    assert.match(err, /of FLOTILLA_TOKEN_FILE (is empty|has something else than a token)/)
    assert.ok(!err.includes(token))
  }
})

test('an empty token is refused unless there is another login, and no error shows a token', async () => {
  const refused = [
    ['FLOTILLA_TOKEN', '', /FLOTILLA_TOKEN is set, but empty/],
    ['FLOTILLA_TOKEN_FILE', ' ', /FLOTILLA_TOKEN_FILE is set, but empty/],
    ['FLOTILLA_TOKEN_FILE', 'flotilla_hunter2', /FLOTILLA_TOKEN_FILE cannot be read: it names no file\n$/],
    ['FLOTILLA_BASIC_AUTH', 'site:', /FLOTILLA_BASIC_AUTH has no password/]
  ] as const
  for (const [name, value, sentence] of refused) {
    const { code, out, err } = await start(['pin', 'ls'], { FLOTILLA_HOST: daemon.rest, [name]: value })
    assert.deepEqual([code, out], [2, ''], name)
    assert.match(err, sentence)
  }
  // As compose files pass on variables that are not set.
  for (const variables of [{ FLOTILLA_BASIC_AUTH: '' }, { FLOTILLA_TOKEN: '', FLOTILLA_BASIC_AUTH: 'ann:one' }])
    assert.equal((await start(['pin', 'ls'], { FLOTILLA_HOST: daemon.rest, ...variables })).code, 0)
  assert.throws(() => new FlotillaClient({ address: daemon.rest, token: '' }), /the token is empty/)
  assert.match((await run('token', 'add', 'all', '--prefix', '')).err, /--prefix is empty/)
})

test('a number with a separator of thousands, or none at all, is refused by every option', async () => {
  const calls = [
    ['token', 'add', 'c', '--prefix', 'c/', '--max-pins', '1.000'],
    ['token', 'add', 'c', '--prefix', 'c/', '--max-pins=1,000'],
    ['token', 'add', 'c', '--prefix', 'c/', '--max-pins', ''],
    ['pin', 'ls', '--limit', '10.000'],
    ['events', '--limit=1.000'],
    ['pin', 'add', '--rmin', '1.000', '--rmax', '2', testCid(2)]
  ]
  for (const words of calls) {
    const { code, err } = await run(...words)
    assert.equal(code, 2, words.join(' '))
    assert.match(err, /^flotilla: --[\w-]+ takes a number in digits alone/)
  }
  assert.equal((await run('pin', 'ls', '--name', '1.000', '--limit', '1000')).code, 0)
})

test('--for takes the date that its error suggests, and days', async () => {
  const tomorrow = new Date(Date.now() + 86_400_000).toISOString().slice(0, 10)
  const { expire_at } = JSON.parse((await run('token', 'add', 'day', '--json', '--for', `${tomorrow} 12:00 UTC`)).out)
  assert.equal(expire_at.slice(0, 15), `${tomorrow}T12:0`)
  assert.equal((await run('peers', 'add', '--for', tomorrow)).code, 0)
  assert.equal((await run('peers', 'maintenance', '--for', '1 day', 'alone')).code, 0)
  await run('peers', 'uncordon', 'alone')
})

test('events --before reads the times and the ids that events prints', async () => {
  await client.addToken('for-an-event')
  const all = (await run('events')).out
  const [first = ''] = /^\S+ \S+ UTC/.exec(all) ?? []
  const printed = async (before: string) => {
    const { code, out, err } = await run('events', '--before', before)
    assert.equal(code, 0, err)
    return out
  }
  assert.equal(await printed(first), '')
  assert.equal(await printed('2h'), '')
  assert.ok((await printed('2900-01-01 00:00:00 UTC')).startsWith(all))
  const { id } = JSON.parse((await run('events', '--json', '--limit', '1')).out)
  assert.ok((await printed(id)).length < (await run('events')).out.length)
})

test('for a CID that is pinned in its other version, the commands name that one', async () => {
  const old = parseCid('QmbWqxBEKC3P8tqsKc98xmWNzrzDtRLMiMPL8wBuTGsMnR')
  const fresh = parseCid('bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi')
  for (const [pinned, given] of [
    [old, fresh],
    [fresh, old]
  ] as const) {
    await client.pin(pinned)
    for (const words of [['status'], ['pin', 'ls'], ['pin', 'rm'], ['pin', 'explain'], ['pin', 'cancel'], ['pin', 'recover']])
      assert.match((await run(...words, given)).err, new RegExp(`the same content is pinned as ${pinned}\n$`), words.join(' '))
    assert.match((await run('pin', 'update', given, testCid(3))).err, /the same content is pinned as/)
    await client.unpin(pinned)
  }
  assert.doesNotMatch((await run('pin', 'rm', old)).err, /same content/)
})
