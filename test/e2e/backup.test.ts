/** Content goes from one cluster through a backup into another, and into a plain Kubo. The tests build on each other. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { requestsOf, storedForm } from '../../src/pin-requests.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { bin, start } from '../support/command.ts'
import { kuboProgram, type TestKubo } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { blocksOf } from '../support/page-blocks.ts'
import { examplePin } from '../support/pins.ts'
import { openTestServer } from '../support/rest.ts'
import { rclone, withoutRclone } from '../support/seaweed.ts'
import { streamOf } from '../support/stream.ts'
import { testCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

// Covers: cli/backup, cli/commands/backup, cluster/features/backup, src/blocks

const oneCopy = { replicationMin: 1, replicationMax: 1 }

describe('a backup of two peers with one copy of each pin', () => {
  const owned = new AsyncDisposableStack()
  const files = Object.fromEntries(Array.from({ length: 30 }, (_, at) => [`file-${at}`, randomBytes(at === 0 ? 600_000 : 2_000)]))
  let saved: KuboWorld
  let restored: KuboWorld
  let folder: string
  let cids: Record<'tree' | 'shared' | 'direct' | 'many' | 'small', Cid>
  let customerToken: string
  const target = () => join(folder, 'backups/cluster')
  const variables = () => ({ XDG_CACHE_HOME: join(folder, 'cache') })

  async function backup(world: KuboWorld, words: readonly string[], more: Readonly<Record<string, string>> = {}) {
    const { code, out, err } = await start(['backup', ...words, '--json', '--host', world.peer(0).rest], { ...variables(), ...more })
    assert.match(out, /^\{/, err)
    return { code, err, ...JSON.parse(out) }
  }

  /** Runs the blocks of the page that have this marker. */
  async function followPage(marker: string, which: (script: string) => boolean, env: Readonly<Record<string, string>>): Promise<string> {
    const scripts = blocksOf('backup.md').flatMap(({ needs, script }) => (needs === marker && which(script) ? script : []))
    assert.equal(scripts.length, 1)
    const script = `flotilla() { '${process.execPath}' '${bin}' "$@"; }\n${scripts.join('').replaceAll('/mnt/backup', target()).replaceAll(' CID ', ` ${cids.tree} `)}`
    const PATH = [join(folder, 'bin'), dirname(rclone ?? '/bin/sh'), process.env.PATH].join(':')
    const options = { cwd: folder, env: { PATH, HOME: folder, ...variables(), ...env } }
    return (await promisify(execFile)('bash', ['-e', '-o', 'pipefail', '-c', script], options)).stdout
  }

  async function addFolder(content: Readonly<Record<string, Buffer>>): Promise<Cid> {
    const form = new FormData()
    for (const [name, bytes] of Object.entries(content)) form.append('file', new Blob([new Uint8Array(bytes)]), name)
    const { text } = await saved.source.call('add?pin=false&wrap-with-directory=true&progress=false', form)
    return parseCid(JSON.parse(text.trim().split('\n').at(-1) ?? '').Hash)
  }

  const untilPinned = (cid: Cid) => Array.fromAsync(saved.peer(0).client.follow(cid, { until: 'all' }))
  const pinsOf = async (world: KuboWorld) => Array.fromAsync((await world.peer(0).client.exportState()).pins)
  const requestsIn = async (world: KuboWorld) => (await pinsOf(world)).map(pin => [pin.cid, pin.mode, requestsOf(storedForm(pin))])

  async function assertTree(kubo: TestKubo | undefined, root: Cid, expected = files): Promise<void> {
    for (const [name, bytes] of Object.entries(expected)) {
      const answer = await fetch(`${kubo?.url}/api/v0/cat?arg=${root}/${name}&offline=true`, { method: 'POST' })
      assert.ok(bytes.equals(await answer.bytes()), name)
    }
  }

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'flotilla-backup-'))
    owned.defer(() => rm(folder, { recursive: true, force: true }))
    await mkdir(join(folder, 'bin'))
    await symlink(await kuboProgram(), join(folder, 'bin/ipfs'))
    saved = owned.use(await KuboWorld.open({ peers: 2 }))
    const opening = KuboWorld.open({ peers: 2 }).then(world => (restored = owned.use(world)))
    const [shared, many, small] = (await saved.content(3)) as [Cid, Cid, Cid]
    cids = { tree: await addFolder(files), direct: await addFolder({ below: randomBytes(100) }), shared, many, small }
    const { client } = saved.peer(0)
    const [first, second] = [await saved.idOf(0), await saved.idOf(1)]
    await client.pin(cids.tree, { name: 'site', metadata: { k: 'v' }, ...oneCopy, userAllocations: [second] })
    await client.pin(cids.small, { name: 'small', ...oneCopy, userAllocations: [first] })
    await client.pin(cids.direct, { name: 'top', mode: 'direct', ...oneCopy })
    const greedy: Pin = { ...examplePin, cid: many, name: 'many', replicationMin: 3, replicationMax: 5 }
    await Array.fromAsync(client.importPins(streamOf([greedy])))
    for (const name of ['bob', 'ann']) {
      customerToken = (await client.addToken(name, { prefix: `${name}/` })).token.reveal()
      const pinned = await start(['pin', 'add', shared, '--name', 'photo', '--host', saved.peer(0).rest], { FLOTILLA_TOKEN: customerToken })
      assert.equal(pinned.code, 0, pinned.err)
    }
    for (const cid of [cids.tree, cids.small, cids.direct, shared]) await untilPinned(cid)
    await until('the pin with too few holders has a copy', async () => (await saved.holders(many)).length > 0)
    await opening
  })
  after(() => owned.disposeAsync())

  test('the page makes a complete snapshot, and an unchanged cluster adds no block', async () => {
    const said = await followPage('kubos', script => script.includes('backup create'), { FLOTILLA_HOST: saved.peer(0).rest })
    // The folder, a file of three chunks, 29 small files, three single blocks and the root of the direct pin.
    assert.match(said, /Saved 5 pins, 2 tokens.*\nStored 38 new blocks.*\nThe snapshot \S+ is complete/)
    const again = await backup(saved, ['create', target()])
    assert.deepEqual([again.code, again.state, again.pins, again.added_blocks], [0, 'complete', 5, 0])
  })

  test('the page lists all owners of a pin, and gets the files and the CAR that Kubo has', async () => {
    const said = await followPage('kubos', script => script.includes('backup get'), {})
    assert.match(said, new RegExp(`^${cids.shared}  (?=.*"ann/photo")(?=.*"bob/photo")`, 'm'))
    for (const [name, bytes] of Object.entries(files)) assert.ok(bytes.equals(await readFile(join(folder, 'copy', name))), name)
    for (const { Hash, Name } of JSON.parse((await saved.source.call(`ls?arg=${cids.tree}`)).text).Objects[0].Links)
      assert.match(said, new RegExp(`^${Hash} .* ${Name}$`, 'm'))
    const exported = await fetch(`${saved.source.url}/api/v0/dag/export?arg=${cids.tree}`, { method: 'POST' })
    assert.ok((await readFile(join(folder, 'a.car'))).equals(await exported.bytes()))
  })

  test('rclone and ipfs restore the content by the steps of the page', { skip: withoutRclone }, async () => {
    const kubo = restored.source
    await followPage('rclone', () => true, {
      IPFS_PATH: kubo.folder,
      RCLONE_CONFIG_REMOTE_TYPE: 'alias',
      RCLONE_CONFIG_REMOTE_REMOTE: folder
    })
    await assertTree(kubo, cids.tree)
    const { Keys } = JSON.parse((await kubo.call('pin/ls')).text) as { Keys: Record<string, { Type: string }> }
    assert.deepEqual(
      Object.values(cids).map(cid => Keys[cid]?.Type),
      Object.keys(cids).map(name => (name === 'direct' ? 'direct' : 'recursive'))
    )
  })

  test('one pin is restored with its one block, and then the page restores the rest with owners and options', async () => {
    await restored.source.stop()
    const one = await backup(restored, ['restore', target(), '--cid', cids.small])
    assert.deepEqual([one.code, one.restored_pins, one.sent_blocks, (await pinsOf(restored)).length], [0, 1, 1, 1])
    const said = await followPage('kubos', script => script.includes('backup restore'), { FLOTILLA_HOST: restored.peer(0).rest })
    assert.match(said, /Would restore 5 pins; 4 new to the cluster[\s\S]*pinned in a Kubo: 5 pins; 4 new to the cluster.\nSent 37 blocks/)
    assert.deepEqual(await requestsIn(restored), await requestsIn(saved))
    await assertTree(restored.kubos[(await restored.holders(cids.tree))[0] ?? -1], cids.tree)
    await until('both peers have the pin that asks for more', async () => (await restored.holders(cids.many)).length === 2)
  })

  test('a restore into a running cluster keeps what has changed, and sends only a block that a Kubo has lost', async () => {
    const { client } = restored.peer(0)
    await client.pin(cids.small, { name: 'renamed', metadata: { new: 'yes' }, ...oneCopy })
    const before = await requestsIn(restored)
    const kubo = restored.kubo((await restored.holders(cids.tree))[0] ?? -1)
    const leaf = JSON.parse((await kubo.call(`resolve?arg=${cids.tree}/file-7`)).text).Path.slice('/ipfs/'.length)
    await restored.untilStartChecked()
    const blocks = join(kubo.folder, 'blocks')
    for (const name of await readdir(blocks, { recursive: true }))
      if (name.endsWith('.data') && (await readFile(join(blocks, name))).includes(files['file-7'] as Buffer)) await rm(join(blocks, name))
    assert.equal((await kubo.call(`block/get?arg=${leaf}&offline=true`)).status, 500)
    const again = await backup(restored, ['restore', target()])
    assert.deepEqual([again.code, again.restored_pins, again.added_pins, again.sent_blocks], [0, 5, 0, 1])
    assert.deepEqual(await requestsIn(restored), before)
    await assertTree(kubo, cids.tree)
  })

  test('a new version of a tree adds only its new blocks, and a flipped byte costs only its pin', async () => {
    const added = randomBytes(3_000)
    const next = await addFolder({ ...files, added })
    const [other] = (await saved.content(1)) as [Cid]
    for (const cid of [next, other]) await saved.peer(0).client.pin(cid, { name: `next/${cid}`, ...oneCopy })
    for (const cid of [next, other]) await untilPinned(cid)
    const made = await backup(saved, ['create', target()])
    assert.deepEqual([made.code, made.added_blocks], [0, 3])

    const pack = join(target(), 'packs', (await readdir(join(target(), 'packs'))).find(name => name.startsWith(made.id)) ?? '')
    const bytes = await readFile(pack)
    await rm(pack)
    await writeFile(pack, bytes.fill(0, bytes.indexOf(added), bytes.indexOf(added) + 8))
    const { code, unrestored, restored_pins } = await backup(restored, ['restore', target(), '--prefix', 'next/'])
    assert.deepEqual([code, restored_pins, unrestored.length, unrestored[0].cid], [3, 1, 1, next])
    assert.match(unrestored[0].reason, /do not match its hash/)
    assert.ok(!(await pinsOf(restored)).some(({ cid }) => cid === next))

    assert.equal((await start(['backup', 'check', target(), '--read-data'], variables())).code, 1)
    assert.equal((await backup(saved, ['create', target()])).added_blocks, 1)
    assert.equal((await backup(restored, ['restore', target(), '--snapshot', made.id])).code, 0)
    await assertTree(restored.kubos[(await restored.holders(next))[0] ?? -1], next, { ...files, added })
  })

  test("the backup of a prefix has nothing of another owner of its CID; a customer's token can neither save nor restore", async () => {
    const own = join(folder, 'ann')
    const made = await backup(saved, ['create', own, '--prefix', 'ann/'])
    assert.deepEqual([made.code, made.prefix, made.pins, made.added_blocks], [0, 'ann/', 1, 1])
    const { stdout } = await promisify(execFile)('sh', ['-c', 'cat *.gz | gunzip'], { cwd: join(own, 'snapshots', made.id) })
    assert.match(stdout, /ann\/photo/)
    assert.doesNotMatch(stdout, /\bbob\b/)
    for (const verb of ['create', 'restore'])
      assert.equal((await backup(saved, [verb, own], { FLOTILLA_TOKEN: customerToken })).error.code, 'unauthorized')
  })

  // Evidence for: A backup names what it lacks
  test('without the keys or the tokens, a backup is incomplete for every command, unless it was asked to leave them out', async () => {
    const keyless = join(folder, 'keyless')
    const { client } = saved.peer(0)
    await Array.fromAsync(client.setName('shop', cids.small))
    const run = (verb: string) => start(['backup', verb, keyless], variables())
    const problems = async () => (await client.overview()).problems.filter(text => /backup/i.test(text))
    assert.partialDeepStrictEqual(await backup(saved, ['create', keyless]), {
      code: 3,
      state: 'incomplete',
      lacks: 'keys',
      missing_pins: 0
    })
    assert.match((await run('ls')).out, /incomplete: without the private keys\n$/)
    assert.equal((await run('check')).code, 3)
    await until('health names the keys', async () => /^[^\n]*lacks the private keys[^\n]*$/.test((await problems()).join('\n')))
    assert.equal((await backup(restored, ['restore', keyless, '--dry-run'])).code, 3)

    assert.partialDeepStrictEqual(await backup(saved, ['create', keyless, '--without-keys']), { code: 0, waived: 'keys' })
    assert.equal((await run('check')).code, 0)
    await until('health has no problem with it', async () => (await problems()).length === 0)
    const reader = { FLOTILLA_TOKEN: (await client.addToken('reader', { may: 'read' })).token.reveal() }
    assert.partialDeepStrictEqual(await backup(saved, ['create', keyless], reader), { code: 3, lacks: 'state' })
    assert.partialDeepStrictEqual(await backup(saved, ['create', keyless, '--only-pins'], reader), { code: 0, waived: 'state' })
  })

  test('another cluster gets the keys only if the saved one is said to be gone', async () => {
    const [keyed, passphrase] = [join(folder, 'keyed'), { FLOTILLA_BACKUP_PASSPHRASE: 'correct horse battery' }]
    await using trial = await testCluster()
    await using server = await openTestServer(trial)
    assert.equal((await backup(saved, ['create', keyed], passphrase)).code, 0)
    const { code, err } = await start(['backup', 'restore', keyed, '--host', server.url], { ...variables(), ...passphrase })
    assert.deepEqual([code, (await trial.pinset()).size], [1, 0])
    assert.match(err, /give --yes if it is gone for good, or --without-keys for a rehearsal/)
    assert.equal((await backup(saved, ['restore', keyed], passphrase)).code, 0)
  })

  // Evidence for: A backup names what it lacks
  test('the pins of a holder that is down are named, the rest is saved, and the exit code is 3', async () => {
    await saved.kubo(1).kill()
    const { code, state, unsaved, err } = await backup(saved, ['create', join(folder, 'partial'), '--prefix', 's', '--without-keys'])
    assert.deepEqual([code, state], [3, 'incomplete'])
    assert.deepEqual(
      unsaved.map(({ cid, kind }: Record<string, string>) => [cid, kind]),
      [[cids.tree, 'unreachable']]
    )
    assert.match(err, new RegExp(`not saved: ${cids.tree} "site"`))
  })
})
