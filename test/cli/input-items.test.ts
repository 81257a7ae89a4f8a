/** Lists on stdin: all of it is read before anything is done, and what fails in between costs only itself. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { ClusterError } from '../../src/errors.ts'
import { exportLine } from '../../src/pin-files/lines.ts'
import { testCid } from '../support/cids.ts'
import { CommandHost } from '../support/command-host.ts'
import { rejecting } from '../support/overrides.ts'
import { examplePin } from '../support/pins.ts'
import { openTestServer } from '../support/rest.ts'
import { testCluster } from '../support/test-cluster.ts'

const cids = Array.from({ length: 100 }, (_, seed) => testCid(seed))
const [first, second, third] = cids as [(typeof cids)[0], (typeof cids)[0], (typeof cids)[0]]
const list = `# a hundred\r\n${cids.join('\r\n')}\r\n`

const host = new CommandHost({})
after(() => host[Symbol.asyncDispose]())

test('a list is pinned with the options of the call, listed and removed, in its order', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = (stdin: string, ...words: string[]) => host.run(['--host', server.url, ...words], stdin)
  const added = await run(list, 'pin', 'add', '--name', 'all', '-')
  assert.deepEqual([added.code, added.err], [0, ''])
  assert.deepEqual(added.out.match(/^\S+/gm), cids)
  assert.deepEqual(new Set([...(await cluster.pinset()).values()].map(({ name }) => name)), new Set(['all']))
  const exported = (await run('', 'pin', 'ls', '--json')).out
  assert.equal((await run(exported, 'pin', 'ls', '-')).out.match(/^\S+ /gm)?.length, 100)
  assert.equal(
    (await run(`${second} recursive x\n`, 'pin', 'rm', first, '-', third)).out,
    `${first}  unpinned\n${second}  unpinned\n${third}  unpinned\n`
  )
  const rest = await run(exported, 'pin', 'rm', '-')
  assert.equal(rest.code, 1)
  const removed = (exported.match(/(?<="cid":")\w+/g) ?? []).filter(cid => cid !== first && cid !== second && cid !== third)
  assert.deepEqual(rest.out.match(/^\S+/gm), removed)
  assert.equal((await cluster.pinset()).size, 0)
  assert.match(rest.err, /^(flotilla: \S+: pin is not part of the pinset\n){3}flotilla: 3 of 100 items failed, the others are done\n$/)
})

test('what failed is recovered by a pipe from the list of statuses', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  await cluster.pin(first)
  cluster.fail(second, 'nobody has it')
  await cluster.pin(second)
  await cluster.settled()
  const run = (stdin: string, ...words: string[]) => host.run(['--host', server.url, ...words], stdin)
  const failed = await run('', 'status', '--filter', 'error', '--json')
  assert.equal((await run(failed.out, 'pin', 'recover', '-')).code, 1)
  cluster.release(second)
  const { code, out } = await run(failed.out, 'pin', 'recover', '-')
  assert.deepEqual([code, out.match(/^baf\w+/gm)], [0, [second]])
})

test('a mistake in the last line is reported with its number, and nothing is done', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = (stdin: string, ...words: string[]) => host.run(['--host', server.url, ...words], stdin)
  const wrong = await run(`${list}bafyx\n`, 'pin', 'add', '-')
  assert.deepEqual([wrong.code, wrong.out], [2, ''])
  assert.match(wrong.err, /^flotilla: stdin: line 102: "bafyx" is neither a CID nor a path: .*; nothing was done\n$/)
  const named = await run(exportLine({ ...examplePin, cid: first, name: 'n' }), 'pin', 'add', '-')
  assert.match(named.err, /line 1: expected a CID or a path alone: "flotilla state import" reads lists with names/)
  assert.match((await run(list, 'pin', 'add', '-', '-')).err, /"-" is given more than once/)
  for (const words of [['pin', 'ls'], ['pin', 'recover'], ['pin', 'rm'], ['recover'], ['pin', 'add']])
    assert.equal((await run('\n', ...words, '-')).code, 2, `${words} of an empty list`)
  assert.equal((await cluster.pinset()).size, 0)
})

test('a cluster without a leader ends the command, with the way on', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  cluster.pin = rejecting(new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'nobody leads'))
  const { code, err } = await host.run(['--host', server.url, 'pin', 'add', '-'], list)
  assert.equal(code, 1)
  assert.match(err, /^flotilla: nobody leads \(after at least 0 of 100: solve the problem and run it again with the same list\)\n$/)
})
