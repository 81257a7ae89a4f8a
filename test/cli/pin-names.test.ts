/** A name in the place of a CID, and the versions of a name. */
import assert from 'node:assert/strict'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { isName, namedContent, onlyTarget } from '../../cli/pin-names.ts'
import { testCid } from '../support/cids.ts'
import { runner } from '../support/command.ts'
import { openTestServer } from '../support/rest.ts'
import { type TestCluster, testCluster } from '../support/test-cluster.ts'

const [first, second, third] = [testCid(1), testCid(2), testCid(3)]

async function withVersions(): Promise<TestCluster> {
  const cluster = await testCluster()
  await cluster.pin(second, { name: 'letters', timestamp: 1_000, metadata: { shelf: '12' } })
  await cluster.pin(first, { name: 'letters', timestamp: 2_000 })
  return cluster
}

test('a mistyped CID, a path and a URL are no names', () => {
  for (const text of [first, first.slice(0, -1), `${first}/a`, '/ipfs/x', 'https://example.org/a', '']) assert.ok(!isName(text), text)
  for (const text of ['letters', 'report.pdf', 'ann/letters@2', 'bagels', 'Qmail backup', '2027-01-09']) assert.ok(isName(text), text)
})

test('the newest version is meant, the longest name counts, and a name with @ comes before a version', async () => {
  const cluster = await withVersions()
  const found = async (text: string) => {
    const { root, segments } = await namedContent(cluster, text)
    return [root, ...segments].join('/')
  }
  assert.deepEqual(await Promise.all(['letters', 'letters/', 'letters@1/a/b', 'letters@2'].map(found)), [
    first,
    first,
    `${second}/a/b`,
    first
  ])
  await cluster.pin(third, { name: 'letters/a' })
  assert.equal(await found('letters/a/b'), `${third}/b`)
  await cluster.pin(third, { name: 'letters@1' })
  assert.equal(await found('letters@1'), third)
  await assert.rejects(found('letters@3'), { message: 'there is no letters@3: "letters" has 2 versions' })
  await assert.rejects(found('letters/../a'), /has "\.\." in its path/)
})

test('the commands that take a CID take a name', async () => {
  await using server = await openTestServer(await withVersions())
  const run = runner(server.url)
  for (const line of ['status', 'pin ls', 'pin requests', 'pin explain', 'pin edit --permanent', 'trash ls']) {
    const { code, out, err } = await run(...line.split(' '), 'letters@1', '--json')
    if (line === 'trash ls') assert.match(out, /is not a CID, and no pin in the trash has this name/)
    else assert.deepEqual([code, JSON.parse(out).cid], [0, second], `${line}: ${err}`)
  }
  assert.equal(JSON.parse((await run('pin', 'update', 'letters', third, '--json')).out).pin_update, first)
  for (const filter of [[], ['--name', 'letters']])
    assert.match((await run('pin', 'ls', '--meta', 'shelf=12', ...filter)).out, new RegExp(`^${second} .*\n$`))
})

test('a pin from a table is dated by its import, so it is the newest version, and a repeated import keeps that date', async () => {
  const cluster = await withVersions()
  await using server = await openTestServer(cluster)
  await using folder = await mkdtempDisposable(join(tmpdir(), 'table-'))
  const table = join(folder.path, 'pins.csv')
  await writeFile(table, `cid,name\n${third},letters\n`)
  const dates = []
  for (const _ of [1, 2]) {
    assert.equal((await runner(server.url)('state', 'import', table)).code, 0)
    dates.push((await cluster.pinset()).get(third)?.timestamp)
    await cluster.clock.sleep(5)
  }
  assert.equal((await namedContent(cluster, 'letters')).root, third)
  assert.equal(dates[1], dates[0])
})

test('an ambiguous removal is refused with the choices, before anything is removed', async () => {
  const cluster = await withVersions()
  await cluster.pin(third, { name: 'other' })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  const choices = 'choose letters@1 (1970-01-01 00:00:01 UTC), letters@2 (1970-01-01 00:00:02 UTC)'
  for (const command of ['pin rm', 'deny add --yes']) {
    const { code, err } = await run(...command.split(' '), 'other', 'letters')
    assert.deepEqual([code, err], [1, `flotilla: several pins are named "letters", so nothing was done: ${choices}\n`])
  }
  assert.match((await run('deny', 'add', '--yes', 'letters/may.pdf')).err, /several pins are named "letters"/)
  assert.equal(await onlyTarget(cluster, 'letters@1/may.pdf'), `/ipfs/${second}/may.pdf`)
  assert.equal((await cluster.pinset()).size, 3)

  assert.equal((await run('pin', 'rm', 'letters@1')).out, `${second}  unpinned\n`)
  assert.equal((await run('pin', 'rm', 'letters')).out, `${first}  unpinned\n`)
  assert.match((await run('trash', 'empty', '--yes', 'letters')).err, /nothing was done: choose --entry \S+ \(added .*\), --entry/)
  await run('trash', 'restore', 'letters')
  assert.deepEqual([...(await cluster.pinset()).keys()], [third, first])
})

test('a removal by name takes only the request with that name', async () => {
  const cluster = await testCluster()
  await cluster.addToken('ann', { prefix: 'ann/' })
  await cluster.pin(first, { name: 'mine' })
  await cluster.pin(first, { name: 'ann/hers' })
  await using server = await openTestServer(cluster)
  await runner(server.url)('pin', 'rm', 'ann/hers')
  assert.deepEqual(
    (await cluster.requests(first)).map(({ name }) => name),
    ['mine']
  )
})
