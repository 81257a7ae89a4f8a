import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { loadConfig } from '../../../cli/config/file.ts'
import { identityOf } from '../../../cli/folder/peer-folder.ts'
import { createIdentity, formatIdentity } from '../../../cluster/net/identity.ts'
import { isFault } from '../../../src/errors.ts'
import { start } from '../../support/command.ts'

const secret = 'ab'.repeat(32)

test('init makes a folder that is complete, with a random secret that it does not print', async () => {
  await using folder = await temporaryFolder()
  const { code, out } = await flotilla(['init'], folder)
  assert.equal(code, 0)
  const { config } = await loadConfig(join(folder.path, 'service.json'), {})
  const identity = await identityOf(folder.path, {})
  const made = config.cluster.secret?.reveal()
  assert.equal(made?.length, 32)
  assert.doesNotMatch(out, new RegExp(Buffer.from(made ?? []).toString('hex')))
  assert.match(
    out,
    new RegExp(`configuration written to ${folder.path}/service.json\nnew identity written to .*\npeer id ${identity.id}\n`)
  )
  for (const file of ['service.json', 'identity.json']) assert.equal((await stat(join(folder.path, file))).mode & 0o777, 0o600)
  assert.equal(await readFile(join(folder.path, '.gitignore'), 'utf8'), '*\n', 'its keys are not committed by accident')
})

test('an existing service.json is not overwritten without --force, and nothing is changed', async () => {
  await using folder = await temporaryFolder()
  await flotilla(['init'], folder)
  await writeFile(join(folder.path, 'service.json'), '{}')
  const identity = await readFile(join(folder.path, 'identity.json'), 'utf8')
  const { code, out, err } = await flotilla(['init'], folder)
  assert.deepEqual([code, out, err], [1, '', `flotilla: ${folder.path}/service.json exists already; --force overwrites it\n`])
  assert.equal(await readFile(join(folder.path, 'identity.json'), 'utf8'), identity)
  assert.equal(await readFile(join(folder.path, 'service.json'), 'utf8'), '{}')
})

test('a folder that has only a service.json gets an identity, and keeps the file', async () => {
  await using folder = await temporaryFolder()
  await mkdir(folder.path)
  await writeFile(join(folder.path, 'service.json'), '{"cluster":{"peername":"mine"}}')
  const { code, out } = await flotilla(['init'], folder)
  assert.equal(code, 0)
  assert.match(out, /^configuration kept in .*service\.json; --force overwrites it\nnew identity written to /)
  assert.equal(await readFile(join(folder.path, 'service.json'), 'utf8'), '{"cluster":{"peername":"mine"}}')
  assert.ok(!(await readdir(folder.path)).includes('.gitignore'), 'a folder that was there may be one with work in git')
})

test('an identity that an early ipfs-cluster has put into service.json is found there, and written to its own file', async () => {
  await using folder = await temporaryFolder()
  const { id, privateKey } = await createIdentity()
  const { private_key } = JSON.parse(formatIdentity({ id, privateKey }))
  await mkdir(folder.path)
  await writeFile(join(folder.path, 'service.json'), JSON.stringify({ cluster: { id, private_key } }))
  assert.match((await flotilla(['init'], folder)).err, /exists already/)
  assert.equal((await identityOf(folder.path, {})).id, id)
  assert.deepEqual(JSON.parse(await readFile(join(folder.path, 'identity.json'), 'utf8')), { id, private_key })
  await rm(join(folder.path, 'identity.json'))
  await writeFile(join(folder.path, 'service.json'), JSON.stringify({ cluster: { id, private_key: 'hunter2' } }))
  await assert.rejects(
    identityOf(folder.path, {}),
    error => /cluster\.private_key in .* is not an identity/.test(String(error)) && !/hunter2/.test(String(error))
  )
})

test('with --force the configuration is new, and the identity stays', async () => {
  await using folder = await temporaryFolder()
  await flotilla(['init'], folder)
  const before = await readFile(join(folder.path, 'identity.json'), 'utf8')
  const { code, out } = await flotilla(['init', '--force', '--json'], folder, { CLUSTER_SECRET: secret })
  const { id } = await identityOf(folder.path, {})
  assert.equal(code, 0)
  assert.deepEqual(JSON.parse(out), {
    folder: folder.path,
    id,
    config: join(folder.path, 'service.json'),
    identity: join(folder.path, 'identity.json'),
    new_identity: false
  })
  assert.equal(await readFile(join(folder.path, 'identity.json'), 'utf8'), before)
  assert.equal(JSON.parse(await readFile(join(folder.path, 'service.json'), 'utf8')).cluster.secret, secret)
})

test('only CLUSTER_SECRET=null makes an open network; an empty variable is refused, or leaves the secret that there is', async () => {
  await using folder = await temporaryFolder()
  const file = join(folder.path, 'service.json')
  for (const text of ['', '""', ' ']) {
    const { code, err } = await flotilla(['init'], folder, { CLUSTER_SECRET: text })
    assert.equal(code, 1)
    assert.match(err, /CLUSTER_SECRET is empty: .*or to null/)
    await assert.rejects(readFile(file), /ENOENT/)
  }
  const { out } = await flotilla(['init'], folder, { CLUSTER_SECRET: 'null' })
  assert.match(out, /^CLUSTER_SECRET is null, so anybody who reaches this peer can join the cluster: .*$/m)
  assert.equal((await loadConfig(file, {})).config.cluster.secret, null)
  assert.doesNotMatch((await flotilla(['init', '-f'], folder)).out, /CLUSTER_SECRET/)
  assert.equal((await loadConfig(file, { CLUSTER_SECRET: '' })).config.cluster.secret?.reveal().length, 32)
})

test('variables and --peers go into the file', async () => {
  await using folder = await temporaryFolder()
  const peers = ['/dns4/a/tcp/9096', '/ip4/10.0.0.2/tcp/9096']
  await flotilla(['init', '--peers', peers.join(' ')], folder, {
    CLUSTER_PEERNAME: 'ann',
    CLUSTER_REPLICATIONFACTORMIN: '1',
    CLUSTER_REPLICATIONFACTORMAX: '2'
  })
  const { cluster } = (await loadConfig(join(folder.path, 'service.json'), {})).config
  assert.deepEqual([cluster.peername, cluster.replicationFactorMin, cluster.replicationFactorMax], ['ann', 1, 2])
  assert.deepEqual(cluster.peerAddresses, peers)
})

test('the profile for peers that are far apart is in the file, unless a variable says otherwise', async () => {
  const timeouts = async (words: readonly string[], variables: Readonly<Record<string, string>> = {}) => {
    await using folder = await temporaryFolder()
    assert.equal((await flotilla(['init', ...words], folder, variables)).code, 0)
    const { consensus, flotilla: own } = (await loadConfig(join(folder.path, 'service.json'), {})).config
    return [consensus.raft.heartbeatTimeoutMs, own.proposeTimeoutMs]
  }
  assert.deepEqual(await timeouts([]), [1_000, 10_000])
  assert.deepEqual(await timeouts(['--profile', 'wan']), [5_000, 30_000])
  assert.deepEqual(await timeouts(['--profile', 'wan'], { CLUSTER_RAFT_HEARTBEATTIMEOUT: '2s' }), [2_000, 30_000])
})

test('--consensus is taken as scripts of ipfs-cluster write it, and refused if it asks for something else', async () => {
  await using folder = await temporaryFolder()
  const { code, err } = await flotilla(['init', '--consensus', 'crdt'], folder)
  assert.deepEqual([code, err], [2, 'flotilla: the only consensus here is raft, not crdt: leave out --consensus\n'])
  assert.equal((await flotilla(['init', '--consensus=raft'], folder)).code, 0)
})

test('a mistake is one sentence, and nothing is written', async () => {
  await using folder = await temporaryFolder()
  const wrongPeers = await flotilla(['init', '--peers', 'there'], folder)
  assert.equal(wrongPeers.code, 2)
  assert.match(wrongPeers.err, /^flotilla: --peers takes addresses such as .*\n$/)
  const wrongSecret = await flotilla(['init'], folder, { CLUSTER_SECRET: 'hunter2' })
  assert.equal(wrongSecret.code, 1)
  assert.match(wrongSecret.err, /^flotilla: the variable CLUSTER_SECRET is 7 characters that are not .*\n$/)
  await assert.rejects(readdir(folder.path), { code: 'ENOENT' })
})

test('what the daemon would refuse is refused, by the name of its variable', async () => {
  await using folder = await temporaryFolder()
  const { code, err } = await flotilla(['init'], folder, { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '1' })
  assert.equal(code, 1)
  assert.match(err, /^flotilla: the variable CLUSTER_REPLICATIONFACTORMIN is 2 and .*\n$/)
  await assert.rejects(readdir(folder.path), { code: 'ENOENT' })
})

test('an identity is read with a byte-order mark, and from variables with a line break', async () => {
  await using folder = await temporaryFolder()
  await mkdir(folder.path)
  const identity = await createIdentity()
  const text = formatIdentity(identity)
  for (const encoding of ['utf8', 'utf16le'] as const) {
    await writeFile(join(folder.path, 'identity.json'), `\ufeff${text}`, encoding)
    assert.equal((await identityOf(folder.path, {})).id, identity.id)
  }
  const { id, private_key: key } = JSON.parse(text)
  assert.equal((await identityOf('nowhere', { CLUSTER_ID: `${id}\n`, CLUSTER_PRIVATEKEY: `${key}\n` })).id, identity.id)
  await assert.rejects(identityOf('nowhere', {}), /does not exist: run "flotilla init" first/)
})

test('the identity of the environment goes over that of the folder, and half of one is refused', async () => {
  await using folder = await temporaryFolder()
  await flotilla(['init'], folder)
  const other = await createIdentity()
  const { id, private_key: key } = JSON.parse(formatIdentity(other))
  assert.equal((await identityOf(folder.path, { CLUSTER_ID: id, CLUSTER_PRIVATEKEY: key })).id, other.id)
  await assert.rejects(
    identityOf(folder.path, { CLUSTER_ID: id }),
    error => isFault(error, 'cannot_start') && /set both or none/.test(error.message)
  )
})

interface Folder {
  readonly path: string
}

function flotilla(words: readonly string[], { path }: Folder, variables: Readonly<Record<string, string>> = {}) {
  return start(words, { FLOTILLA_PATH: path, ...variables })
}

/** A name in a new folder: what is tested makes it. */
async function temporaryFolder(): Promise<Folder & AsyncDisposable> {
  const parent = await mkdtemp(join(tmpdir(), 'flotilla-init-'))
  return { path: join(parent, 'peer'), [Symbol.asyncDispose]: () => rm(parent, { recursive: true, force: true }) }
}
