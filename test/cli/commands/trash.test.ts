/** The commands for requests and the trash: `pin requests`, `pin edit`, `pin rm` and `trash`. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { answeredOnTerminal, start } from '../../support/command.ts'
import { CommandHost } from '../../support/command-host.ts'
import { openTestServer } from '../../support/rest.ts'
import { collect } from '../../support/stream.ts'
import { type TestClusterOptions, testCluster } from '../../support/test-cluster.ts'

const [shared, ofB, own] = [testCid(1), testCid(2), testCid(3)]

const host = new CommandHost({})
after(() => host[Symbol.asyncDispose]())

/** The customers a and b want `shared`, b alone wants `ofB`, and the operator `own`. */
async function open(options?: TestClusterOptions) {
  await using opened = new AsyncDisposableStack()
  const cluster = await testCluster(options)
  const { url } = opened.use(await openTestServer(cluster))
  const customer = async (name: string) => {
    const token = (await cluster.addToken(name, { prefix: `${name}/` })).token.reveal()
    return { token, client: opened.use(new FlotillaClient({ address: url, token })) }
  }
  const [a, b] = [await customer('a'), await customer('b')]
  await a.client.pin(shared, { name: 'contract', metadata: { year: '2026' }, expireInMs: 3_600_000 })
  await b.client.pin(shared, { name: 'logo' })
  await b.client.pin(ofB, { name: 'photo' })
  await cluster.pin(own, { name: 'site' })
  await cluster.settled()
  const pipe = async (stdin: string, ...words: string[]) => {
    const { code, out, err } = await host.run(['--host', url, ...words], stdin)
    return { code, out, err }
  }
  const names = async () => {
    const requests = await Promise.all([...(await cluster.pinset()).keys()].map(cid => cluster.requests(cid)))
    return requests.flatMap(ofPin => ofPin.map(({ name }) => name)).sort()
  }
  const owned = opened.move()
  const run = (...words: string[]) => pipe('', ...words)
  return { cluster, url, a, b, run, pipe, names, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

const all = ['a/contract', 'b/logo', 'b/photo', 'site']

function documentsIn(text: string) {
  return (text.match(/.+/g) ?? []).map(line => JSON.parse(line))
}

/** The arguments of the command that `pin rm` has printed. */
function undoIn(err: string): string[] {
  return (/^To undo it: flotilla (.*)/m.exec(err)?.[1] ?? assert.fail(err)).split(' ').map(word => word.replaceAll("'", ''))
}

test('pin requests, status and pin ls show the owners, and not how they are stored', async () => {
  await using subject = await open()
  const { run, url } = subject
  const table = /REQUEST +OWNER +COPIES +ADDED +EXPIRES +NAME\n\w{16} +a .* UTC +a\/contract\n\w{16} +b .* never +b\/logo\n/
  assert.match((await run('pin', 'requests', shared)).out, table)
  assert.deepEqual(documentsIn((await run('pin', 'requests', shared, '--json')).out)[0].metadata, { year: '2026' })
  assert.match((await run('status', shared)).out, /\n2 requests of 2 owners:\nREQUEST/)
  assert.doesNotMatch((await run('status', own)).out, /REQUEST/)
  const seen = await answeredOnTerminal(url, `flotilla pin ls; flotilla pin ls ${shared}`, '')
  assert.match(seen, new RegExp(`^${shared} .* \\(2 owners\\)$`, 'm'))
  assert.match(seen, table)
  assert.doesNotMatch(seen, /pinsvc/)
})

test('pin edit changes one request, which keeps its other options and its expiry', async () => {
  await using subject = await open()
  const { run, cluster } = subject
  const [first, second] = await cluster.requests(shared)
  assert.ok(first?.expireAt)
  assert.match((await run('pin', 'edit', shared, '--name', 'x')).err, /has 2 requests, so choose one by --request/)
  assert.equal((await run('pin', 'edit', shared, '--request', first.id)).code, 2)
  assert.equal((await run('pin', 'edit', shared, '--request', first.id, '--name', 'a/signed')).code, 0)
  assert.deepEqual(new Set(await cluster.requests(shared)), new Set([{ ...first, name: 'a/signed' }, second]))
  await run('pin', 'edit', shared, '--request', first.id, '--permanent')
  assert.equal((await cluster.requests(shared)).find(({ id }) => id === first.id)?.expireAt, null)
})

test('pin rm removes only the requests of the owner, with the id, or in the list that it is given', async () => {
  await using subject = await open()
  const { run, pipe, names, cluster } = subject
  const [{ id = '' } = {}] = await cluster.requests(shared)
  const requests = (await run('pin', 'requests', shared, '--json')).out.split('\n')
  const ways: readonly (readonly [stdin: string, words: readonly string[], left: readonly string[]])[] = [
    ['', ['--owner', 'b', shared], ['a/contract', 'b/photo', 'site']],
    [`${shared}\n${ofB}\n${own}\n`, ['--owner', 'b', '-'], ['a/contract', 'site']],
    ['', ['--request', id, shared], ['b/logo', 'b/photo', 'site']],
    [`${requests[1]}\n`, ['-'], ['a/contract', 'b/photo', 'site']],
    [`{"cid":"${shared}","matched":["gone","${id}"]}\n{"cid":"${own}"}`, ['-'], ['b/logo', 'b/photo']],
    [(await run('pin', 'ls', '--name-prefix', 'b/', '--json')).out, ['-'], ['a/contract', 'site']],
    [`{"cid":"${shared}","matched":[]}`, ['-'], all],
    ['', ['--owner', '', shared], all],
    ['', ['--request=', shared], all],
    ['', [shared, '--owner'], all]
  ]
  for (const [stdin, words, left] of ways) {
    await pipe(stdin, 'pin', 'rm', ...words)
    assert.deepEqual(await names(), left, `${words} ${stdin}`)
    await collect(cluster.restoreTrash())
  }
})

test('pin rm does not call a CID unpinned that other requests keep', async () => {
  await using subject = await open()
  assert.equal(
    (await subject.run('pin', 'rm', '--owner', 'b', shared)).out,
    `${shared}  1 request removed, still pinned for 1 other  b/logo\n`
  )
})

// Evidence for: An unpin removes only your own request
test('pin rm leaves the requests of others and says so, and only an administrator removes them all', async () => {
  await using subject = await open()
  const { run, names, cluster, url } = subject
  await cluster.pin(shared, { name: 'ours' })
  assert.equal((await run('pin', 'rm', shared)).out, `${shared}  1 request removed, still pinned for 2 others  ours\n`)
  const again = await run('pin', 'rm', shared)
  assert.deepEqual([again.code, /nothing was removed: the pin has only 2 requests/.test(again.err)], [1, true])
  assert.match((await run('pin', 'edit', ofB, '--expire-in', '1s')).err, /has no request of yours, so choose one by --request/)
  const token = (await cluster.addToken('app', { may: 'pin' })).token.reveal()
  const ofApp = await start(['pin', 'rm', '--all', shared], { FLOTILLA_HOST: url, FLOTILLA_TOKEN: token })
  assert.match(ofApp.err, /needs the right to administer/)
  assert.deepEqual(await names(), all)
})

test('pin rm --all prints a command that undoes exactly this', async () => {
  let behindMs = 600_000
  await using subject = await open({ wallMs: () => Date.now() - behindMs })
  const { run, pipe, names, a } = subject
  await a.client.pin(ofB, { name: 'unwanted' })
  await a.client.unpin(ofB)
  assert.deepEqual(await run('pin', 'rm', own), { code: 0, out: `${own}  unpinned\n`, err: '' })
  // Earlier removals are not a part of the undo.
  behindMs = 0

  const one = await run('pin', 'rm', '--all', `/ipfs/${ofB}`)
  await run(...undoIn(one.err))
  assert.deepEqual(await names(), ['a/contract', 'b/logo', 'b/photo'])

  const many = await pipe(`${shared}\n${ofB}\n`, 'pin', 'rm', '--all', '-')
  assert.deepEqual([many.code, many.out, await names()], [0, `${shared}  unpinned\n${ofB}  unpinned\n`, []])
  assert.deepEqual(await run(...undoIn(many.err)), { code: 0, out: '3 requests restored, with all content.\n', err: '' })
  assert.deepEqual(await names(), ['a/contract', 'b/logo', 'b/photo'])

  const customer = await start(['pin', 'rm', shared], { FLOTILLA_HOST: subject.url, FLOTILLA_TOKEN: a.token })
  assert.deepEqual([customer.code, customer.err, await names()], [0, '', ['b/logo', 'b/photo']])
})

test('on a terminal, pin rm says how to undo it, and trash empty asks', async () => {
  await using subject = await open()
  const { url, names, cluster } = subject
  await cluster.unpin(shared, { isAll: true })
  assert.match(await answeredOnTerminal(url, `flotilla pin rm ${own}`, ''), new RegExp(`^${own} +unpinned\nTo undo it: `))
  assert.deepEqual(await names(), ['b/photo'])

  assert.match(await answeredOnTerminal(url, 'flotilla trash empty --all', 'no'), /^Purge 3 requests\? .*\n.*\nexit 1\n$/)
  assert.match(await answeredOnTerminal(url, 'flotilla trash empty --owner a', 'yes'), /^Purge 1 request\? .*\n1 request purged\nexit 0\n$/)
  assert.equal((await collect(cluster.trash())).length, 2)
})

test('the filters of the trash select the same requests for ls, restore and empty', async () => {
  await using subject = await open()
  const { run, pipe, cluster, a, b } = subject
  await a.client.unpin(shared)
  for (const cid of [shared, ofB]) await b.client.unpin(cid)
  await cluster.unpin(own)
  const listed = (await run('trash', 'ls', '--json')).out.split('\n')
  const [, , second = ''] = listed
  const filters: readonly (readonly [words: readonly string[], names: readonly string[]])[] = [
    [[shared], ['a/contract', 'b/logo']],
    [['-'], ['b/logo']],
    [['--entry', JSON.parse(second).entry], ['b/logo']],
    [['--name-prefix', 'b/p'], ['b/photo']],
    [['--owner', 'b', shared], ['b/logo']],
    [['--by', 'a'], ['a/contract']],
    [['--by', ''], ['site']],
    [['--since', '1h'], all],
    [['--until', '1h'], []],
    [['--until', '100y'], []]
  ]
  for (const [words, names] of filters) {
    for (const command of [['ls'], ['restore', '--dry-run'], ['empty', '--dry-run']]) {
      const { out } = await pipe(second, 'trash', ...command, ...words, '--json')
      assert.deepEqual(
        documentsIn(out)
          .map(({ name }) => name)
          .sort(),
        names,
        `${command} ${words}`
      )
    }
  }
  const { out } = await run('trash', 'ls', '--limit', '2')
  assert.match(out, new RegExp(`^REMOVED +BY +PORT +HELD +OWNER +CID +NAME\n.* site\n.* UTC +b +rest +- +b +${ofB} +b/photo\n$`))
  // The time as it is printed selects the removal.
  const [time = ''] = /\S+ \S+ UTC/.exec(out) ?? []
  assert.match((await run('trash', 'ls', '--since', time, '--until', time)).out, / site$/m)

  const heldUntil = Date.now() + 3.5 * 86_400_000
  const { trash } = cluster
  cluster.trash = async function* (query) {
    for await (const request of trash(query)) yield { ...request, heldUntil }
  }
  assert.match((await run('trash', 'ls', ofB)).out, / rest +3d +b /)
  assert.match(
    (await run('trash', 'empty', '--by', 'b', '--dry-run')).err,
    /^This would purge 2 requests, and stop holding the content of 2\./
  )

  const mistakes = [
    [],
    ['--all', '--by', 'a'],
    ['--owner', ''],
    ['--name-prefix='],
    ['--by'],
    ['--since', 'x'],
    ['--since', '1h', '--until', '2h']
  ]
  for (const words of mistakes)
    for (const command of [['restore'], ['empty', '--yes']]) assert.equal((await run('trash', ...command, ...words)).code, 2, `${words}`)
  assert.match((await run('trash', 'empty', '--all')).err, /add --yes/)
  assert.equal((await collect(cluster.trash())).length, 4)
  assert.deepEqual(await run('trash', 'empty', '--by', 'b', '--yes', '--json'), { code: 0, out: '{"purged":2}\n', err: '' })
})

test('restore lists what is not back with its content, and fails if something is gone or nothing matches', async () => {
  await using subject = await open()
  const { run, cluster, b } = subject
  const removeAll = async () => {
    for (const cid of [...(await cluster.pinset()).keys()]) await cluster.unpin(cid, { isAll: true })
  }
  await removeAll()
  await b.client.pin(shared, { name: 'new' })
  const contents = new Map([
    [ofB, 'gone' as const],
    [own, 'unknown' as const]
  ])
  const { restoreTrash } = cluster
  cluster.restoreTrash = async function* (options) {
    for await (const outcome of restoreTrash(options))
      yield { ...outcome, content: outcome.content && (contents.get(outcome.request.cid) ?? outcome.content) }
  }
  const { code, out } = await run('trash', 'restore', '--all')
  assert.equal(code, 3)
  assert.deepEqual(
    out.match(/^baf.*/gm)?.sort(),
    [`${shared}  already pinned  b/logo`, `${ofB}  restored, content gone  b/photo`, `${own}  restored, content unknown  site`].sort()
  )
  assert.match(
    out,
    /^3 requests restored:\n- 1 with all content.*\n- 1 without content.*backup restore.*\n- 1 with unknown content.*\n1 not needed.*\n$/m
  )

  await removeAll()
  const json = await run('trash', 'restore', ofB, '--json')
  assert.deepEqual([json.code, documentsIn(json.out).map(({ result, content }) => [result, content])], [3, [['restored', 'gone']]])
  const absent = await run('trash', 'restore', own, ofB)
  assert.deepEqual([absent.code, absent.err], [3, `flotilla: nothing in the trash matches ${ofB}\n`])
  assert.match((await run('trash', 'restore', '--by', 'nobody')).err, /^flotilla: nothing in the trash matches/)
})

test('restore reports failed and expired requests, and what it had done before an interruption', async () => {
  await using subject = await open()
  const { run, cluster } = subject
  await cluster.unpin(own)
  const [request = assert.fail()] = await collect(cluster.trash())
  const outcome = (cid: Cid, result: 'failed' | 'expired', error = '') => ({ request: { ...request, cid }, result, content: null, error })
  cluster.restoreTrash = async function* ({ removedBy, withExpired } = {}) {
    if (!withExpired) yield outcome(own, 'expired')
    if (removedBy === 'failing') yield outcome(ofB, 'failed', 'the quota is used up')
    if (removedBy === 'cut') throw new ClusterError({ code: 'not_ready' }, 'this peer stops')
  }
  const expired = await run('trash', 'restore', '--all')
  assert.deepEqual([expired.code, /^0 requests restored\.\n1 expired.*--expired/m.test(expired.out)], [1, true])
  const failed = await run('trash', 'restore', '--by', 'failing', '--expired')
  assert.deepEqual([failed.code, failed.out.split('\n')[0]], [1, `${ofB}  failed  site  (the quota is used up)`])
  const cut = await run('trash', 'restore', '--by', 'cut')
  assert.equal(cut.code, 1)
  assert.match(cut.err, /^0 requests restored\.\n1 expired.*\nIt was interrupted.*\nflotilla: this peer stops\n$/)
})

test('a selection that would be wider than it looks is refused', async () => {
  await using subject = await open()
  const { run, pipe, names, cluster, a } = subject
  const ofA = (await run('pin', 'ls', '--owner', 'a', '--json')).out
  assert.match((await run('pin', 'ls', '--owner', 'a', shared)).err, /either CIDs or --owner/)
  assert.deepEqual(await names(), all)
  await run('pin', 'rm', '--all', shared)
  assert.match((await pipe(ofA, 'trash', 'empty', '--yes', '-')).err, /add --owner or --name-prefix/)
  await assert.rejects(Array.fromAsync(a.client.emptyTrash({ namePrefix: undefined })), /either a filter or isAll/)
  await assert.rejects(Array.fromAsync(a.client.emptyTrash()), /either a filter or isAll/)
  assert.equal((await collect(cluster.trash())).length, 2)
})
