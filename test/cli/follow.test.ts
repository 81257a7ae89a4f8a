import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { withWholeSizes } from '../../cli/arguments.ts'
import { changedExceptions } from '../../cli/follow/exceptions.ts'
import { parseHours, parseSpace } from '../../cli/follow/follow.ts'
import { changeFollowConfig, readFollowConfig } from '../../cli/follow/follow-file.ts'
import { kuboLogin } from '../../cli/follow/kubo-login.ts'
import { resolveLink } from '../../cli/follow/link.ts'
import { isWithin } from '../../cluster/features/followers/volunteer/follow.ts'
import { linkText } from '../../src/api/followers.ts'

const ipns = `k51${'q'.repeat(59)}`

test('a link is read as people type and copy it', async () => {
  const link = { ipns, addresses: ['http://archive.example:9098', 'https://other.example/books'] }
  assert.deepEqual(await resolveLink(` ${linkText(link)} `), link)
  assert.deepEqual(await resolveLink(`/ipns/${ipns}`), { ipns, addresses: [] })
  assert.deepEqual(await resolveLink(`ipns://${ipns}@archive.example/`), { ipns, addresses: ['http://archive.example'] })
  for (const wrong of ['', 'k51', 'a b', `${ipns}@ann:secret@archive.example`, `${ipns}@http://archive.example?x`, '-x.example'])
    await assert.rejects(resolveLink(wrong), /expected text like/)
  for (const address of ['ftp://archive.example', 'https:/archive.example', 'https//archive.example', '/dns4/archive.example/tcp/9098'])
    await assert.rejects(resolveLink(`${ipns}@${address}`), /is no address of a publisher/)
})

test('a link is read as mail gives it', async () => {
  const link = { ipns, addresses: ['https://archive.example'] }
  const text = linkText(link)
  const wrapped = (between: string) => `${text.slice(0, 50)}${between}${text.slice(50)}`
  for (const typed of [`<${text}>`, `${text}.`, `(“${text}”),`, `\u200b${text}`, wrapped('\r\n'), wrapped(' '), `> ${wrapped('\n> > ')}`])
    assert.deepEqual(await resolveLink(typed), link, typed)
})

test('a domain gives the name of the list, and addresses of its publisher', async () => {
  const linkOf = (...records: string[]) => resolveLink('archive.example.', async () => records.map(record => [record]))
  const dnslink = `dnslink=/ipns/${ipns}`
  assert.deepEqual(await linkOf(dnslink, 'other'), { ipns, addresses: [] })
  assert.deepEqual(await linkOf('flotilla=https://a.example, b.example:9098', dnslink, 'flotilla=https://c.example/'), {
    ipns,
    addresses: ['https://a.example', 'http://b.example:9098', 'https://c.example']
  })
  await assert.rejects(linkOf(dnslink, 'flotilla=ftp://a.example'), /the TXT record flotilla= of _dnslink.archive.example is wrong/)
})

test('exceptions add up, and are removed in any spelling', () => {
  const [v0, v1] = ['QmbWqxBEKC3P8tqsKc98xmWNzrzDtRLMiMPL8wBuTGsMnR', 'bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi']
  const both = changedExceptions(['films/'], { except: [`https://gateway.example/ipfs/${v0}`, v1, 'films/'] })
  assert.deepEqual(both, ['films/', v0])
  assert.deepEqual(changedExceptions(both, {}), both)
  assert.deepEqual(changedExceptions(both, { allow: [`ipfs://${v1}`] }), ['films/'])
  assert.deepEqual(changedExceptions(both, { except: ['', 'songs'] }), ['songs'])
  assert.throws(() => changedExceptions(both, { allow: ['songs'] }), /is none of the exceptions/)
  assert.throws(() => changedExceptions(both, { except: [`/ipfs/${v0}/a.pdf`] }), new RegExp(`--except ${v0} leaves out all of it`))
})

test('the login at Kubo comes from the variable or the address, which then has it no more', () => {
  const api = 'http://127.0.0.1:5001'
  const basic = `Basic ${btoa('ann:a@b%')}`
  assert.deepEqual(kuboLogin('http://ann:a%40b%@127.0.0.1:5001', {}), { api, authorization: basic })
  assert.deepEqual(kuboLogin('/unix/run/a@b.sock', {}), { api: '/unix/run/a@b.sock', authorization: null })
  const headerFor = (secret: string) => kuboLogin('http://bob:old@127.0.0.1:5001', { FLOTILLA_KUBO_AUTH: secret }).authorization
  for (const secret of ['basic:ann:a@b%', 'ann:a@b%\n', basic, basic.replace('Basic ', 'basic:')]) assert.equal(headerFor(secret), basic)
  for (const secret of ['bearer:token', 'Bearer token', 'token']) assert.equal(headerFor(secret), 'Bearer token')
  assert.throws(() => headerFor('bearer:a\nb'), /is no secret of Kubo/)
})

test('a size may have a blank before its unit', () => {
  const joined = (line: string) => withWholeSizes(line.split(' ')).join(' ')
  assert.equal(joined('follow x --space 200 GB --name b'), 'follow x --space 200GB --name b')
  assert.equal(joined('token add a --max-bytes=1.5 TiB'), 'token add a --max-bytes=1.5TiB')
  assert.equal(joined('backup create b --limit-rate 10 MB/s'), 'backup create b --limit-rate 10MB/s')
  for (const line of ['follow --space 200 books', 'follow --space 2GB b', 'add -- --space 1 GB']) assert.equal(joined(line), line)
})

test('hours may go over midnight', () => {
  const at = (hour: number, minute = 0) => new Date(2026, 4, 11, hour, minute)
  const night = parseHours('22:00-06:00')
  assert.deepEqual(
    [21, 22, 3, 6].map(hour => isWithin(night, at(hour))),
    [false, true, true, false]
  )
  assert.deepEqual(parseHours('9 - 17:30'), [540, 1_050])
  assert.ok(isWithin(parseHours('always'), at(12)))
  for (const wrong of ['', '9', '9-9', '25:00-26:00', '9:70-10', 'now']) assert.throws(() => parseHours(wrong), /expected text like/)
})

test('space without a unit is refused', () => {
  assert.deepEqual(['200GB', '1.5 TiB', '200B'].map(parseSpace), [200e9, 1.5 * 2 ** 40, 200])
  for (const bare of ['200', ' 0 ', '1.5']) assert.throws(() => parseSpace(bare), /has no unit: expected text like 200GB/)
})

test('changes at the same time do not undo each other', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-follow-'))
  const follow = { ipns, addresses: [], space: 1, isPaused: false, hours: null, except: [], confirmedAt: 0, end: null }
  const names = ['a', 'b', 'c', 'd', 'e']
  await Promise.all(
    names.map(name => changeFollowConfig(folder.path, wishes => ({ ...wishes, follows: [...wishes.follows, { ...follow, name }] })))
  )
  assert.deepEqual((await readFollowConfig(folder.path)).follows.map(({ name }) => name).toSorted(), names)
})
