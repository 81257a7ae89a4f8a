/** The client commands as a user runs them: a process, its two outputs and its exit code. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { initFolder } from '../../cli/folder/peer-folder.ts'
import { ownVersion } from '../../cli/own-version.ts'
import { ClusterError } from '../../src/errors.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import { certificates } from '../support/certificates.ts'
import { testCid } from '../support/cids.ts'
import { bin, onTerminal, runner, start } from '../support/command.ts'
import { changeOverview, failingStream } from '../support/overrides.ts'
import { peerIds } from '../support/peer-ids.ts'
import { examplePin } from '../support/pins.ts'
import { openTestServer } from '../support/rest.ts'
import { testCluster } from '../support/test-cluster.ts'

const cid = testCid(1)

test('a pin is added, listed, shown and removed', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  const words = ['pin', 'add', '--name', 'site', '--rmin', '1', '--rmax', '2', '--meta', 'a=b=c', '--expire-in', '2h', '--wait=all', cid]
  const added = await run(...words, '--allocations', 'peer-0,peer-1')
  assert.deepEqual([added.code, added.out], [0, `${cid}  pinned by 2 peers\n`])
  assert.match(added.err, /^(peer-[01]: .*\n)+$/)
  const pin = (await cluster.pinset()).get(cid)
  assert.deepEqual(
    [pin?.name, pin?.replicationMin, pin?.replicationMax, pin?.metadata],
    ['site', 1, 2, { a: 'b=c', 'flotilla/placed': peerIds.slice(0, 2).sort().join() }]
  )
  assert.ok(Math.abs((pin?.expireAt ?? 0) - Date.now() - 7_200_000) < 60_000)
  assert.equal((await run('pin', 'ls')).out, `${cid}  1 to 2 copies  site\n`)
  assert.equal((await run('pin', 'ls', cid)).out, `${cid}  1 to 2 copies  site\n`)
  assert.match((await run('status', cid)).out, /peer-0 {2}pinned[\s\S]*peer-2 {2}remote/)
  assert.deepEqual(await run('pin', 'rm', cid), { code: 0, out: `${cid}  unpinned\n`, err: '' })
  assert.deepEqual(await run('pin', 'rm', cid), { code: 1, out: '', err: 'flotilla: pin is not part of the pinset\n' })
})

test('a pin is named as its address was copied, and its times have a zone', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  assert.equal((await run('pin', 'add', '--expire-at', '2917-05-11T10:17:41Z', `https://ipfs.io/ipfs/${cid}`)).code, 0)
  assert.equal((await run('pin', 'ls', ` ipfs://${cid} `)).out, `${cid}  everywhere\n`)
  await cluster.settled()
  assert.match((await run('status', `https://${cid}.ipfs.dweb.link/`)).out, / {2}pinned {2}.* UTC\n/)
  assert.equal((await run('pin', 'rm', `/ipfs/${cid}`)).out, `${cid}  unpinned\n`)
})

test('on a terminal pins are shown in full', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const [a, b] = [testCid(1), testCid(2)]
  const options = ['--name', 'site', '--meta', 'a=b=c', '--expire-at', '2917-05-11T10:17:41Z']
  await runner(server.url)('pin', 'add', ...options, a, b)
  const shown = await onTerminal(server.url, 'pin', 'ls', a, b)
  assert.match(shown, new RegExp(`^cid +${a}\nname +site\n[\\s\\S]*\n\ncid +${b}\n`))
  assert.match(shown, /^added .* UTC\nexpires {2}2917-05-11 10:17:41 UTC\nmeta {5}a=b=c\n/m)
})

test('an option that is given twice, or is empty where all pins would be meant, is refused', async () => {
  await using server = await openTestServer(await testCluster())
  const run = runner(server.url)
  const refused = async (...words: string[]) => {
    const { code, out, err } = await run(...words)
    assert.deepEqual([code, out], [2, ''], words.join(' '))
    return err
  }
  assert.equal(await refused('pin', 'ls', '--name', 'a', '--name', 'b'), 'flotilla: --name is given more than once: expected one value\n')
  assert.match(await refused('pin', 'add', cid, '--expire-in', '1d', '--expire-at', '2d'), /--expire-in is given more than once/)
  assert.match(await refused('pin', 'ls', '--name', ''), /--name is empty/)
  assert.match(await refused('status', '--filter', ''), /--filter is empty/)
  assert.match(await refused('pin', 'ls', '--name-prefix', ''), /--name-prefix is empty/)
  assert.equal((await run('pin', 'add', '--meta', 'a=b', '--meta', 'c=d', cid)).code, 0)
})

test('several pins are added, shown and removed by one call', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  const [a, b] = [testCid(1), testCid(2)]
  assert.equal((await run('pin', 'add', '--name', 'both', a, b)).out.match(/agreed/g)?.length, 2)
  assert.deepEqual([(await cluster.pinset()).get(a)?.name, (await cluster.pinset()).get(b)?.name], ['both', 'both'])
  assert.deepEqual((await run('pin', 'ls', a, b)).out.match(/^\S+/gm), [a, b])
  assert.equal((await run('pin', 'rm', a, b)).out, `${a}  unpinned\n${b}  unpinned\n`)
  assert.equal((await run('pin', 'add', '--wait', a, b)).out, `${a}  pinned by 3 peers\n${b}  pinned by 3 peers\n`)
  await run('pin', 'rm', a, b)
  cluster.member(0).kubo.faults.set('resolve', { type: 'error', message: 'no link named "nowhere"' })
  const half = await run('pin', 'add', '--wait', a, '/ipfs/bafkqaaa/nowhere')
  assert.deepEqual([half.code, half.out], [2, `${a}  agreed, assigned to every peer\n`])
  await run('pin', 'rm', a)
  assert.equal((await run('pin', 'add', a, 'nope')).code, 2)
  assert.equal((await cluster.pinset()).size, 0, 'a mistake in one word is reported before anything is pinned')
})

for (const speaksHttps of [false, true]) {
  test(`whether the peer of a folder is alive needs neither a password nor the usual port${speaksHttps ? ', nor the name of its certificate' : ''}`, async () => {
    const folder = await mkdtemp(join(tmpdir(), 'flotilla-alive-'))
    try {
      const [certFile, keyFile] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
      await writeFile(certFile, certificates.first.cert)
      await writeFile(keyFile, certificates.first.key)
      const certificate = speaksHttps ? { certFile, keyFile } : null
      await using server = await openTestServer(await testCluster(), { basicAuth: { ann: 'hunter2' }, certificate })
      const restapi = {
        httpListenMultiaddress: [parseMultiaddr(server.addresses[0] ?? '')],
        ...(speaksHttps && { sslCertFile: certFile, sslKeyFile: keyFile })
      }
      await initFolder(folder, { api: { restapi } }, { force: false, variables: {} })
      const isAlive = async () => (await start(['health', '--alive'], { FLOTILLA_PATH: folder })).code === 0
      assert.equal(await isAlive(), true)
      await server[Symbol.asyncDispose]()
      assert.equal(await isAlive(), false)
    } finally {
      await rm(folder, { recursive: true })
    }
  })
}

test('a peer is named by its multiaddress, by a URL, or by host and port as `up` shows them', async () => {
  await using server = await openTestServer(await testCluster())
  const { hostname, port } = new URL(server.url)
  for (const host of [`/ip4/${hostname}/tcp/${port}`, `http://${hostname}:${port}`, `${hostname}:${port}`, `localhost:${port}`]) {
    assert.equal((await start(['version', '--host', host])).out, `${ownVersion()}\n`, host)
  }
})

test('with --json every command prints documents, lists one a line, also when it fails', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  const json = async (...words: string[]) =>
    (await run(...words, '--json')).out
      .trim()
      .split('\n')
      .map(line => JSON.parse(line))
  assert.equal((await json('pin', 'add', cid))[0].cid, cid)
  await json('pin', 'add', testCid(2))
  await cluster.settled()
  assert.deepEqual(
    (await json('pin', 'ls')).map(pin => pin.cid),
    [cid, testCid(2)]
  )
  assert.deepEqual(
    (await json('peers', 'ls')).map(peer => peer.id),
    peerIds
  )
  assert.equal((await json('id'))[0].id, peerIds[0])
  assert.deepEqual(await json('version'), [{ version: ownVersion() }])
  assert.equal((await json('status'))[0].answered_by, peerIds[0])
  assert.equal((await json('status', cid))[0].peer_map[peerIds[0]].status, 'pinned')
  assert.deepEqual(await json('health'), [{ healthy: true, problems: [] }])
  assert.deepEqual(await json('pin', 'rm', testCid(3)), [{ error: { code: 'not_pinned', message: 'pin is not part of the pinset' } }])
})

test('pins are listed by name and by time', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  for (const [seed, name] of ['site', 'site-2', 'other'].entries()) {
    await cluster.pin(testCid(seed), { name, timestamp: Date.parse('2026-05-11T10:00:00Z') + seed * 3_600_000 })
  }
  const names = async (...words: string[]) =>
    (await run('pin', 'ls', ...words)).out
      .trim()
      .split('\n')
      .map(line => line.split('  ').at(-1))
  assert.deepEqual(await names('--name', 'site'), ['site'])
  assert.deepEqual(await names('--name-prefix', 'site'), ['site', 'site-2'])
  assert.deepEqual(await names('--order', 'newest', '--limit', '2'), ['other', 'site-2'])
  assert.deepEqual(await names('--after', '2026-05-11T11:00:00Z', '--before', '2026-05-11T13:00:00+02:00'), ['site-2'])
  assert.deepEqual(await names('--since', '2026-05-11T11:00:00Z', '--until', '2026-05-11T11:00:00Z', '--prefix', 'site'), ['site-2'])
  assert.deepEqual(await run('pin', 'ls', '--since', 'noon'), {
    code: 2,
    out: '',
    err: 'flotilla: --since takes a time like 2026-05-11T10:17:41Z, a date like 2026-05-11, or a duration like 2h or 3d, not "noon"\n'
  })
  const unnamed = await run('pin', 'ls', '--name', '')
  assert.deepEqual([unnamed.code, unnamed.out], [2, ''], 'a variable that is not set must not list all pins')
  assert.match(unnamed.err, /^flotilla: --name is empty: expected/)
})

test('the status screen fits into 80 columns and says what is wrong', async () => {
  const cluster = await testCluster({ peers: 3 })
  const problems = ['peer-2 has been silent for 12 s: is it running?']
  const peers = [{ role: 'follower', freeBytes: 12_345_678_901 }, { role: 'leader' }, { role: 'unreachable', silentMs: 12_000 }] as const
  changeOverview(cluster, { leader: peerIds[1], term: 4, votersReached: 2, problems }, peers)
  await using server = await openTestServer(cluster)
  const { code, out } = await runner(server.url)('status', '--long')
  assert.equal(code, 0)
  assert.match(out, /peer-0 answers; peer-1 leads in term 4; 2 of 3 voters reached/)
  assert.match(out, /peer-0 {2}voter +0 {3}12.3 GB/)
  assert.deepEqual(out.match(/^peer-\d(?= {2})/gm), ['peer-0', 'peer-1', 'peer-2'])
  assert.match(out, /Problems:\n- peer-2 has been silent/)
  // An example stays on one line, so that it can be pasted.
  assert.ok(out.split('\n').every(line => line.length <= 80 || line.startsWith('  flotilla ')))
})

test('health prints nothing if all is well, and fails when something is wrong', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  assert.deepEqual(await run('health'), { code: 0, out: '', err: '' })
  changeOverview(cluster, { problems: ['one', 'two'] })
  assert.deepEqual(await run('health'), { code: 1, out: 'one\ntwo\n', err: '' })
})

test('a line break in what others wrote makes no line of its own, and no escape sequence reaches the terminal', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  const [name, shown] = ['site\n\x1b[2Kforged\u202e', 'site\\n\\x1b[2Kforged\\u202e']
  assert.equal((await run('pin', 'add', '--name', name, '--meta', `k\r=${name}`, cid)).code, 0)
  assert.equal((await run('pin', 'ls')).out, `${cid}  everywhere  ${shown}\n`)
  assert.match(await onTerminal(server.url, 'pin', 'ls', cid), /^name {5}site\\n\\x1b\[2Kforged\\u202e\n[\s\S]*^meta {5}k\\r=site\\n/m)
  assert.equal((await run('status', cid)).out.split('\n')[0], `${cid}  ${shown}`)
  changeOverview(cluster, { problems: [`${name} does not answer`] })
  assert.ok((await run('status', '--long')).out.endsWith(`\nProblems:\n- ${shown} does not answer\n`))
  assert.equal((await run('health')).out, `${shown} does not answer\n`)
  const [pin, health] = [await run('pin', 'ls', '--json'), await run('health', '--json')].map(({ out }) => JSON.parse(out))
  assert.deepEqual([pin.name, pin.metadata, health.problems], [name, { 'k\r': name }, [`${name} does not answer`]])
  cluster.allocations = failingStream(new ClusterError({ code: 'refused' }, `no: ${name}`))
  assert.deepEqual(await run('pin', 'ls'), { code: 1, out: '', err: `flotilla: no: ${shown}\n` })
})

test('`recover` with CIDs is `pin recover`, which the help does not show', async () => {
  const cluster = await testCluster({ wallMs: () => examplePin.timestamp })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  await run('pin', 'add', cid)
  await cluster.settled()
  const recovered = await run('recover', cid)
  assert.equal(recovered.code, 0)
  assert.deepEqual(recovered, await run('pin', 'recover', cid))
  assert.doesNotMatch((await run('recover', '--help')).out, /cid/i)
  assert.equal((await run('recover', '--accept-data-loss', '1/1', cid)).code, 2)
})

test('the pins with a copy in some state are listed, with the reasons', async () => {
  const cluster = await testCluster({ peers: 2 })
  cluster.fail(testCid(1), 'nobody has it\nnow')
  const [failed, fine] = [
    await cluster.pin(testCid(1), { name: 'site', replicationMin: 1, replicationMax: 1, userAllocations: [peerIds[0]] }),
    await cluster.pin(testCid(2))
  ]
  await cluster.settled()
  changeOverview(cluster, {}, [{ recordsAgeMs: 12_000 }, { recordsAgeMs: 41_200 }])
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  assert.equal((await run('status', '--filter', 'error')).out, `${failed.cid}  site\n  peer-0: pin_error, nobody has it\\nnow\n`)
  assert.match((await run('status', '--filter', 'pinned')).out, new RegExp(`^${fine.cid}\n  peer-0: pinned\n`, 'm'))
  assert.match((await run('status', '--filter', 'pinned')).err, /last compared with Kubo 41s ago.*"flotilla status <cid>" asks Kubo/)
  assert.equal((await run('status', '--filter', 'pinned', '--json')).err, '')
  assert.equal((await run('status', '--filter', 'broken')).code, 2)
  assert.equal(JSON.parse((await run('status', '--filter', 'error', '--json')).out).cid, failed.cid)
})

test('the host comes from the environment when no option names one, the password only from there', async () => {
  await using server = await openTestServer(await testCluster(), { basicAuth: { ann: 'hunter2' } })
  const variables = { FLOTILLA_HOST: server.addresses[0] ?? '' }
  const refused = await start(['id'], variables)
  assert.equal(refused.code, 1)
  assert.match(refused.err, /^flotilla: unauthorized: /)
  assert.equal((await start(['id'], { ...variables, FLOTILLA_BASIC_AUTH: 'ann:hunter2\n' })).code, 0)
})

suite('a mistake in the call is exit code 2 and one sentence', () => {
  const mistakes = [
    [[], /^flotilla: which command\?/],
    [['frobnicate'], /^flotilla: unknown command: frobnicate: see flotilla --help\n$/],
    [['stats'], /^flotilla: unknown command: did you mean status\?\n$/],
    [['pin'], /^flotilla: which command\?/],
    [['state', 'export', 'pins.json'], /^flotilla: pins.json: neither a command nor an argument here, see flotilla state export --help\n$/],
    [['pin', 'add'], /^flotilla: <targets\.\.> is missing: see flotilla pin add --help\n$/],
    [['pin', 'add', 'QmZULkCELmmk5XNfCgTnCyFgAV'], /^flotilla: "Qm\w+" is neither a CID nor a path/],
    [['pin', 'add', '--rmin', '0', cid], /^flotilla: a replication factor is/],
    [['pin', 'add', '--meta', 'x', cid], /^flotilla: --meta takes key=value/],
    [['pin', 'add', '--expire-in', 'soon', cid], /^flotilla: "soon" is not a duration/],
    [['pin', 'add', '--wait=some', cid], /^flotilla: --wait takes one of "default", "min", "available", "all", not "some"\n$/],
    [['status', 'QmZULkCELmmk5XNfCgTnCyFgAV'], /^flotilla: "Qm\w+" is not a CID/],
    [['id', '--loud'], /^flotilla: unknown option --loud: see flotilla id --help\n$/],
    [['id', '--host', 'nope'], /^flotilla: "nope" is not a multiaddress, URL or host:port: expected text like 127.0.0.1:9094/],
    [['daemon', '--bootstrap', 'nope'], /^flotilla: "nope" is not a multiaddress/],
    [['up', '--peers', '0'], /^flotilla: expected --peers from 1 to 9/],
    [['up', '--base-port', 'x'], /^flotilla: expected --peers from 1 to 9 and --base-port/]
  ] as const
  for (const [words, sentence] of mistakes) {
    test(['flotilla', ...words].join(' '), async () => {
      const { code, out, err } = await start(words)
      assert.deepEqual([code, out], [2, ''])
      assert.match(err, sentence)
    })
  }
})

test('where no daemon listens, the sentence asks for it', async () => {
  const server = await openTestServer(await testCluster())
  await server[Symbol.asyncDispose]()
  const { code, err } = await runner(server.url)('id')
  assert.deepEqual([code, err], [1, `flotilla: nothing answers at ${server.url}: is the daemon running?\n`])
})

suite('the help of every command says what it is for, and what is its own', () => {
  const commands = [
    'up',
    'init',
    'daemon',
    'id',
    'version',
    'peers ls',
    'leave',
    'pin add',
    'pin rm',
    'pin update',
    'pin ls',
    'status',
    'health'
  ]
  commands.push('pin requests', 'pin edit', 'trash ls', 'trash restore', 'trash empty')
  commands.push('add', 'ipfs gc', 'health metrics', 'health alerts', 'health graph')
  // Those work on this machine, not on a peer that answers.
  const local = ['up', 'init', 'daemon']
  for (const command of commands) {
    test(command, async () => {
      const { code, out, err } = await start([...command.split(' '), '--help'])
      assert.deepEqual([code, err], [0, ''])
      assert.match(out, new RegExp(`^flotilla ${command}.*\n\n[A-Z].{10,}\n`))
      assert.match(out, /--json/)
      assert.equal(/--host/.test(out), !local.includes(command))
      // An example stays on one line, so that it can be pasted.
      assert.ok(out.split('\n').every(line => line.length <= 80 || line.startsWith('  flotilla ')))
    })
  }
})

test('a Node.js that is too old is named in one sentence', () => {
  const older = 'data:text/javascript,Object.defineProperty(process.versions, "node", { value: "24.21.0" })'
  const { status, stderr } = spawnSync(process.execPath, ['--import', older, bin, 'version'], { encoding: 'utf8' })
  assert.deepEqual([status, stderr], [1, 'flotilla needs Node.js 26 or later, and this is 24.21.0\n'])
})

test('a reader that leaves early is no failure', async () => {
  const cluster = await testCluster()
  await Promise.all(Array.from({ length: 3_000 }, (_, seed) => cluster.pin(testCid(seed))))
  await using server = await openTestServer(cluster)
  const child = spawn(process.execPath, [bin, 'pin', 'ls', '--host', server.url], { stdio: ['ignore', 'pipe', 'pipe'] })
  let err = ''
  child.stderr.on('data', chunk => {
    err += chunk
  })
  child.stdout.once('data', () => child.stdout.destroy())
  const [code] = await once(child, 'close')
  assert.deepEqual([code, err], [0, ''])
})

test('a balance shows its plan, starts only with --yes in a script, and is stopped', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  // The answers are scripted, because only pins of an older release stay without --include-older.
  const sizes = (copies: number) =>
    [
      { peer: peerIds[0], peerName: 'peer-0', beforeBytes: 90_000, afterBytes: 90_000 - 1_000 * copies, gains: 0, losses: copies },
      { peer: peerIds[1], peerName: 'peer-1', beforeBytes: 0, afterBytes: 1_000 * copies, gains: copies, losses: 0 }
    ].map(peer => ({ ...peer, capacityBytes: 100_000, garbageBytes: 1_000 * peer.losses }))
  const moves = (copies: number) => ({ copies, bytes: 1_000 * copies, bytesMax: 45_000, peers: sizes(copies) })
  const plan = { ...(await cluster.planBalance()), isEven: false }
  cluster.planBalance = async ({ includesOlder } = {}) =>
    includesOlder
      ? { ...plan, ...moves(1), movesSince: null }
      : { ...plan, ...moves(0), unmoved: { ...plan.unmoved, older: 1 }, movesSince: 1e12 }
  const running = { ...moves(1), state: 'running', text: 'a balance is running', startedAt: 1e12, endedAt: null, failed: 0 } as const
  cluster.startBalance = async () => {
    cluster.balance = async () => running
    return running
  }
  cluster.stopBalance = async () => {
    cluster.balance = async () => ({ ...running, state: 'stopped', text: 'the balance was stopped', endedAt: 1e12 })
  }
  assert.match((await run('peers', 'balance')).out, /no pin may move or fits\.\n1 pin stays: made before .* --include-older moves/)
  const asked = await run('peers', 'balance', '--include-older')
  assert.match(asked.out, /peer-0 .* 90 % .* 89 % [\s\S]*1 copy with 1\.0 kB will move/)
  assert.deepEqual([asked.code, /add --yes/.test(asked.err), await cluster.balance()], [2, true, null])
  const started = await run('peers', 'balance', '--include-older', '--yes', '--no-wait', '--json')
  assert.equal(JSON.parse(started.out).state, 'running')
  assert.match((await run('peers', 'balance', '--stop')).out, /The balance was stopped[\s\S]*"flotilla ipfs gc" frees that space/)

  const refusal = new ClusterError({ code: 'refused' }, 'there is nothing to balance')
  cluster.startBalance = () => Promise.reject(refusal)
  assert.equal((await run('peers', 'balance', '--include-older', '--yes')).code, 1)
  cluster.startBalance = () => {
    cluster.planBalance = async () => ({ ...plan, isEven: true, leftOut: [] })
    return Promise.reject(refusal)
  }
  const overtaken = await run('peers', 'balance', '--include-older', '--yes')
  assert.deepEqual([overtaken.code, /The disks are even/.test(overtaken.out)], [0, true])
})
