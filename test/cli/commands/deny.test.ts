/** `deny add`, `deny ls` and `deny rm`, and the routes behind them. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { otherVersionOf, parseCid } from '../../../src/text/codec.ts'
import { reportedTarget } from '../../../src/text/typed-cid.ts'
import { testCid } from '../../support/cids.ts'
import { answeredOnTerminal } from '../../support/command.ts'
import { CommandHost } from '../../support/command-host.ts'
import { Dags } from '../../support/dags.ts'
import { reportDenyStates } from '../../support/overrides.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { openTestServer } from '../../support/rest.ts'
import { answering, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const dags = new Dags()
const [site, copy, other] = [dags.node([]), dags.node([]), testCid(3)]
const page = parseCid('bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi')
const emptyFolder = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'
const yes = ['--reason', 'case 7', '--yes']

const host = new CommandHost({})
after(() => host[Symbol.asyncDispose]())

/** `page` is `/login.html` of `site`, which the customers a and b want, and is also in the operator's `copy`. */
async function open() {
  await using opened = new AsyncDisposableStack()
  const cluster = await testCluster({ peers: 3 })
  for (const { faults } of cluster.kubos) {
    for (const root of [site, copy]) faults.set(`refs ${root}`, answering({ Ref: page, Err: '' }))
    faults.set('resolve', { type: 'error', message: 'no link by that name' })
  }
  const { url } = opened.use(await openTestServer(cluster))
  for (const name of ['a', 'b']) {
    const token = (await cluster.addToken(name, { prefix: `${name}/` })).token.reveal()
    await opened.use(new FlotillaClient({ address: url, token })).pin(site, { name: 'site' })
  }
  await cluster.pin(copy, { name: 'copy' })
  await cluster.pin(other, { name: 'other' })
  await cluster.settled()
  const states = reportDenyStates(cluster)
  cluster.link(`/ipfs/${site}/login.html`, page)
  const pipe = async (stdin: string, ...words: string[]) => {
    const { code, out, err } = await host.run(['--host', url, ...words], stdin)
    return { code, out, err }
  }
  const denied = () => Array.fromAsync(cluster.denyRules(), ({ cid }) => cid)
  const owned = opened.move()
  return {
    cluster,
    states,
    url,
    pipe,
    denied,
    run: (...words: string[]) => pipe('', ...words),
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

function documentsIn(text: string) {
  return (text.match(/.+/g) ?? []).map(line => JSON.parse(line))
}

test('addresses are read as abuse reports write them, and a file name keeps its brackets', () => {
  for (const text of [
    `hxxps://ipfs[.]io/ipfs/${page}`,
    `hXXp[://]ipfs(dot)io:8080/ipfs/${page}/?filename=a.html#top`,
    `<https[:]//${page}.ipfs[.]dweb[.]link/>`,
    `${page}.ipfs.dweb.link`,
    `ipfs.io/ipfs/${page}`,
    `ipfs://${page}`,
    `- ${page}`,
    ` 12. URL: hxxps://ipfs[.]io/ipfs/${page}`,
    `• https://ipfs.io/ipfs/${page}?next=https://a.example/ # from https://b.example/`,
    `"${page}",`
  ])
    assert.equal(reportedTarget(text), page, text)
  assert.equal(reportedTarget(`hxxps://ipfs[.]io/ipfs/${page}/a[.]b%20c`), `/ipfs/${page}/a[.]b c`)
  assert.equal(reportedTarget(`${page}/a.b`), `/ipfs/${page}/a.b`)
  assert.equal(reportedTarget('hxxps://Books[.]example:8443/log%20in?a=1'), '/ipns/books.example/log in')
  for (const text of ['report.txt', 'https://127.0.0.1/login', 'https://cut.ipfs.dweb.link/'])
    assert.throws(() => reportedTarget(text), /not the address of a gateway/)
  for (const second of [` https://ipfs.io/ipfs/${site}`, `,hxxps[://]a[.]example`, `\t${site}`, ` ipfs.io/ipfs/${site}`])
    assert.throws(() => reportedTarget(`https://ipfs.io/ipfs/${page}?a=1${second}`), /found several/)
})

test('a defanged file name is restored, and a table or too long a list is refused with the way on', async () => {
  await using subject = await open()
  const tried = (list: string) => subject.pipe(list, 'deny', 'add', '-', '--dry-run')
  const { out } = await tried(`* hxxps://ipfs[.]io/ipfs/${site}/login[.]html`)
  assert.match(out, new RegExp(`leads to ${page}\n.*OTHER FILES of these pins go`, 's'))
  assert.match((await tried(`/ipfs/${site}/*`)).err, /"\*" is not a wildcard: leave it out/)
  assert.match((await tried(`${page},phishing`)).err, /line 1.*"cut -d, -f1"/)
  assert.match((await tried(`${page}\n`.repeat(50_001))).err, /has 50001 addresses, and a cluster has at most 50000/)
})

test('a path denies the CID to which it leads, after the pins and their owners are shown', async () => {
  await using subject = await open()
  const { run, cluster, denied } = subject
  const address = `https://${site}.ipfs.dweb.link/login.html?user=1`
  const trial = await run('deny', 'add', address, '--dry-run')
  assert.match(trial.out, new RegExp(`^/ipfs/${site}/login.html leads to ${page}\n${page} is in 2 pins of a \\(1\\), b \\(1\\), callers`))
  assert.match(trial.out, new RegExp(`${site} +a, b `))
  assert.deepEqual([trial.code, await denied(), (await cluster.pinset()).size], [0, [], 3])
  const done = await run('deny', 'add', address, ...yes)
  assert.match(done.out, /\nDenied \w+\.\nPEER +BLOCKS\n(peer-\d +removed\n){3}$/)
  await until('the pins are taken down', async () => (await cluster.pinset()).size < 2)
  assert.deepEqual([done.code, await denied(), [...(await cluster.pinset()).keys()]], [0, [page], [other]])
  assert.match((await run('trash', 'ls')).out, /\(taken down\)/)
})

test('nothing is denied without a reason, without --yes in a script, or if the answer is no', async () => {
  await using subject = await open()
  const { run, url, denied } = subject
  for (const options of [['--yes'], ['--yes', '--reason', ' '], ['--yes', '--reason', 'x'.repeat(501)], ['--reason', 'case 7']])
    assert.equal((await run('deny', 'add', page, ...options)).code, 2, options.join(' '))
  const line = `flotilla deny add ${page} --reason case`
  assert.match(await answeredOnTerminal(url, line, 'n'), /is in 2 pins.*Deny this CID\? Whole pins.*nothing was changed\nexit 1/s)
  assert.deepEqual(await denied(), [])
  assert.match(await answeredOnTerminal(url, line, 'y'), /removed\nexit 0/)
  assert.deepEqual(await denied(), [page])
})

test('in a list, one block has one rule, and an address that cannot be denied does not hold up the others or stand for its root', async () => {
  await using subject = await open()
  const { pipe, denied } = subject
  const list = ['# case 7', `hxxps://ipfs[.]io/ipfs/${site}/login.html`, otherVersionOf(page), `/ipfs/${other}/gone.html`, emptyFolder]
  const { code, out } = await pipe(list.join('\r\n'), 'deny', 'add', '-', ...yes, '--json')
  const [gone, empty, finding, last] = documentsIn(out)
  assert.match(gone.error.message, /gone.html leads to no content/)
  assert.match(empty.error.message, /the empty folder/)
  assert.deepEqual([finding.cid, finding.found, finding.complete, finding.rule.state], [page, 2, true, 'removed'])
  assert.deepEqual([code, last.error.message, await denied()], [1, '2 of 4 addresses were not denied', [page]])
  assert.equal((await pipe(`${other}\nnonsense\n`, 'deny', 'add', '-', ...yes)).code, 2)
  assert.deepEqual(await denied(), [page])
})

test('a search that outlasts its time shows the pins that are known, and says what is not', async () => {
  await using subject = await open()
  const { run, cluster } = subject
  const preview = cluster.previewDeny.bind(cluster)
  cluster.previewDeny = async function* (cid, { waitMs, signal }: { waitMs?: number | undefined } & Abortable = {}) {
    while (waitMs === undefined) yield await sleep(20, { pins: [], found: 0, unindexed: 9, unsearched: [], done: false }, { signal })
    for await (const item of preview(cid)) yield { ...item, unindexed: 9 }
  }
  await cluster.member(2).stop()
  const { out } = await run('deny', 'add', page, testCid(9), '--dry-run', '--search-timeout', '300ms')
  assert.match(out, /is in at least 2 pins.* is in no pin that was searched\.\n/s)
  assert.match(out, /More pins may be affected, because 9 copies are not indexed yet, and peer-2 could not be searched/)
})

test('the exit code is 3 while a Kubo has or may have the blocks, and each peer is named with what to do', async () => {
  await using subject = await open()
  const { run } = subject
  const keptBy = [{ kind: 'mfs', name: "/ann's files" } as const, { kind: 'pin', name: copy } as const]
  subject.states.set(peerIds[0], { state: 'kept', keptBy })
  subject.states.set(peerIds[1], { state: 'pending', detail: 'it is indexing' })
  const { code, out } = await run('deny', 'add', page, ...yes, '--wait-timeout', '0s')
  assert.equal(code, 3)
  assert.match(out, /peer-0 +kept by MFS and a manual pin\npeer-1 +pending: it is indexing\npeer-2 +removed\n/)
  assert.ok(out.includes(`peer-0, run:\n  ipfs files rm -r '/ann'\\''s files'\n  ipfs pin rm ${copy}\n`))
  assert.deepEqual([(await run('deny', 'ls', page)).code, (await run('deny', 'ls')).code], [3, 0])
  subject.states.clear()
  assert.deepEqual([(await run('deny', 'ls', page)).code, (await run('deny', 'ls', page, other)).code], [0, 1])
})

test('deny add waits until no peer is at work', async () => {
  await using subject = await open()
  const { run, cluster } = subject
  const { denyRules } = cluster
  let polls = 0
  cluster.denyRules = options => {
    subject.states.set(peerIds[1], { state: ++polls < 3 ? 'pending' : 'removed' })
    return denyRules(options)
  }
  assert.deepEqual([(await run('deny', 'add', page, ...yes)).code, polls], [0, 3])
})

test('a reason stays text, and a rule is removed by the other version of its CID', async () => {
  await using subject = await open()
  const { run, denied } = subject
  const reason = 'case\n\x1b[2J\u202e7 ✓'
  await run('deny', 'add', page, '--yes', '--reason', reason)
  assert.ok((await run('deny', 'ls')).out.endsWith(`removed  ${page}  case\\n\\x1b[2J\\u202e7 ✓\n`))
  assert.equal(documentsIn((await run('deny', 'ls', '--json')).out)[0].reason, reason)
  assert.equal((await run('deny', 'rm', otherVersionOf(page) ?? '')).out, `${page}  no longer denied\n`)
  assert.deepEqual(await denied(), [])
  assert.match((await run('deny', 'rm', page)).err, /there is no deny rule/)
  await run('deny', 'add', page, other, '--yes', '--reason', 'a # b, "c"')
  assert.equal((await subject.pipe((await run('deny', 'ls', '--json')).out, 'deny', 'rm', '-')).code, 0)
  assert.deepEqual(await denied(), [])
})

test('the route that denies refuses what it does not understand, such as a dry run', async () => {
  await using subject = await open()
  const { url, denied } = subject
  const post = async (query: string, body: string) => (await fetch(`${url}/deny/${page}${query}`, { method: 'POST', body })).status
  for (const body of ['', '[]', '{"reason": 7}', '{"reason": "x", "dry_run": true}', `{"reason": "${'x'.repeat(70_000)}"}`])
    assert.equal(await post('', body), 400, body.slice(0, 50))
  assert.equal(await post('?dry-run=true', '{"reason": "x"}'), 400)
  assert.deepEqual(await denied(), [])
  assert.equal(await post('', '{"reason": "x"}'), 200)
})
