import assert from 'node:assert/strict'
import { mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { editConfig, formatConfig, loadConfig, peerFolder, writeConfig } from '../../../cli/config/file.ts'
import { changesFromVariables, parseConfig } from '../../../cli/config/parse.ts'
import { isFault } from '../../../src/errors.ts'
import { Secret } from '../../../src/secret.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'

test('what is written is read again, warns of nothing, and is for its owner only', async () => {
  await using folder = await temporaryFolder()
  const file = join(folder.path, 'service.json')
  const secret = new Secret(new Uint8Array(32).fill(7))
  await writeConfig(file, { cluster: { peername: 'a', secret }, flotilla: { closeTimeoutMs: 1_500 } }, { replace: false })
  const { config, ignored } = await loadConfig(file, {})
  assert.deepEqual(ignored, [])
  assert.deepEqual(
    [config.cluster.peername, config.cluster.secret?.reveal(), config.flotilla.closeTimeoutMs],
    ['a', secret.reveal(), 1_500]
  )
  assert.equal((await stat(file)).mode & 0o777, 0o600)
  assert.match(await readFile(file, 'utf8'), /^\{\n {2}"cluster": \{\n {4}"peername": "a",/)
  assert.deepEqual(await readdir(folder.path), ['service.json'])
})

test('a syntax error is named by its line and column, and nothing of the file is quoted', async () => {
  await using folder = await temporaryFolder()
  const file = join(folder.path, 'service.json')
  const mistakes = [
    ['{"cluster": {"peername": "a" "b"}}', ' at line 1, column 30'],
    ['{\r\n  "cluster": {"secret": hunter2}\r\n}', ' at line 2, column 25'],
    ['{"cluster": {"secret": "hunter2}}', ' at line 1, column 24'],
    ['', ' at line 1, column 1'],
    ['['.repeat(100_000), '']
  ] as const
  for (const [text, where] of mistakes) {
    await writeFile(file, text)
    const message = `${file} is not JSON${where}: look there for a missing or extra comma, quote or bracket`
    await assert.rejects(loadConfig(file, {}), error => isFault(error, 'cannot_start') && error.message === message)
  }
})

test('a new file leaves the Kubo of the IPFS proxy unset, so that it is the one of the peer', () => {
  const sectionOf = (changes: Parameters<typeof formatConfig>[0]) => JSON.parse(formatConfig(changes)).api.ipfsproxy
  const kubo = parseMultiaddr('/dns4/kubo/tcp/5001')
  assert.equal(sectionOf({ ipfsConnector: { ipfshttp: { nodeMultiaddress: kubo } } }).node_multiaddress, undefined)
  assert.equal(sectionOf({ api: { ipfsproxy: { nodeMultiaddress: kubo } } }).node_multiaddress, kubo)
})

test('a new file opens no gateway that nobody asked for', () => {
  assert.equal(JSON.parse(formatConfig({})).api.gateway, undefined)
  const { gateway } = JSON.parse(formatConfig(changesFromVariables({ CLUSTER_GATEWAY_PINNEDONLY: 'true' }))).api
  assert.deepEqual([gateway.pinned_only, gateway.http_listen_multiaddress], [true, '/ip4/127.0.0.1/tcp/9098'])
})

test('an existing file is overwritten only when that is wanted', async () => {
  await using folder = await temporaryFolder()
  const file = join(folder.path, 'service.json')
  await writeFile(file, 'mine')
  await assert.rejects(
    writeConfig(file, {}, { replace: false }),
    error => isFault(error, 'cannot_start') && /exists already/.test(error.message)
  )
  assert.equal(await readFile(file, 'utf8'), 'mine')
  assert.deepEqual(await readdir(folder.path), ['service.json'])
  await writeConfig(file, {}, { replace: true })
  assert.equal(await readFile(file, 'utf8'), formatConfig({}))
})

test('one value of a file changes, and all else stays as its owner wrote it, also behind a link', async () => {
  await using folder = await temporaryFolder()
  const [file, real] = [join(folder.path, 'service.json'), join(folder.path, 'mine.json')]
  const text = `{ "flotilla": {"log_level": "warn"},\n  "cluster": {"secret": "${'ab'.repeat(32)}", "peername": "a"} }`
  await writeFile(real, text)
  await symlink(real, file)
  const secret = (byte: number) => new Secret(new Uint8Array(32).fill(byte))
  await editConfig(file, { 'cluster.secret': secret(1), 'flotilla.next_secret': null, 'flotilla.previous_secret': secret(0xab) })
  const changed = text.replace('ab'.repeat(32), '01'.repeat(32))
  assert.equal(await readFile(real, 'utf8'), changed.replace('"warn"', `"warn","previous_secret": "${'ab'.repeat(32)}"`))
  assert.equal((await loadConfig(file, {})).config.flotilla.previousSecret?.reveal()[0], 0xab)
  assert.equal((await stat(real)).mode & 0o777, 0o600)
  await editConfig(file, { 'flotilla.previous_secret': null })
  assert.equal(await readFile(real, 'utf8'), changed)
  assert.deepEqual((await readdir(folder.path)).toSorted(), ['mine.json', 'service.json'])
})

test('a byte-order mark says how the file is written', async () => {
  await using folder = await temporaryFolder()
  const file = join(folder.path, 'service.json')
  const text = '\ufeff{"cluster": {"peername": "Zürich"}}'
  for (const bytes of [Buffer.from(text), Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
    await writeFile(file, bytes)
    assert.equal((await loadConfig(file, {})).config.cluster.peername, 'Zürich')
  }
  // Read as UTF-8, the name would be another one.
  await writeFile(file, text.slice(1), 'latin1')
  await assert.rejects(loadConfig(file, {}), /service\.json cannot be read: it is not UTF-8: .* Save it as UTF-8$/)
})

test('a secret comes from the file that its variable names, and from one place only', async () => {
  await using folder = await temporaryFolder()
  const file = join(folder.path, 'service.json')
  const word = join(folder.path, 'word')
  await writeFile(file, '{}')
  await writeFile(word, `${'ab'.repeat(32)}\n`)
  const { config, ignored } = await loadConfig(file, { CLUSTER_SECRET_FILE: word, CLUSTER_FLOTILLA_KUBOAUTHORIZATION_FILE: word })
  assert.deepEqual(ignored, [])
  assert.deepEqual(config.cluster.secret?.reveal(), new Uint8Array(32).fill(0xab))
  assert.equal(config.flotilla.kuboAuthorization?.reveal(), 'ab'.repeat(32))
  await assert.rejects(loadConfig(file, { CLUSTER_SECRET_FILE: word, CLUSTER_SECRET: 'a' }), /are both set: leave one of them out/)
  await assert.rejects(loadConfig(file, { CLUSTER_SECRET_FILE: `${word}-` }), /CLUSTER_SECRET_FILE cannot be read: it does not exist/)
  await assert.rejects(
    loadConfig(file, { CLUSTER_SECRET_FILE: 'hunter2' }),
    /^ClusterError: the file of the variable CLUSTER_SECRET_FILE cannot be read: it does not exist$/
  )
  await writeFile(word, '\n')
  await assert.rejects(loadConfig(file, { CLUSTER_SECRET_FILE: word }), /CLUSTER_SECRET_FILE is empty/)
  await assert.rejects(loadConfig(file, { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS_FILE: '' }), /is empty, so the port would need no password/)
})

test('a file that cannot be read is named, with a way out', async () => {
  await using folder = await temporaryFolder()
  await assert.rejects(
    loadConfig(join(folder.path, 'service.json'), {}),
    /service\.json cannot be read: it does not exist, "flotilla init" creates one/
  )
  await assert.rejects(loadConfig(folder.path, {}), /cannot be read: it is a folder/)
})

test('the folder of a peer comes from its own variable, from that of ipfs-cluster, or is in the home', () => {
  assert.equal(peerFolder({ FLOTILLA_PATH: '/a', IPFS_CLUSTER_PATH: '/b' }), '/a')
  assert.equal(peerFolder({ FLOTILLA_PATH: '', IPFS_CLUSTER_PATH: '/b' }), '/b')
  assert.equal(peerFolder({}), join(homedir(), '.flotilla'))
})

async function temporaryFolder() {
  const path = await mkdtemp(join(tmpdir(), 'flotilla-config-'))
  return { path, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) }
}

test('in a new file every number is kept exactly, and in an older one the two numbers that its init wrote mean auto', () => {
  const paceOf = (file: object, variables = {}) => {
    const { cluster, flotilla } = parseConfig(JSON.stringify(file), { file: 'service.json', variables }).config
    return [flotilla.repinPinsAtOnce, cluster.pinRecoverIntervalMs]
  }
  const fresh = JSON.parse(formatConfig({}))
  assert.deepEqual([fresh.flotilla.repin_pins_at_once, fresh.cluster.pin_recover_interval], ['auto', undefined])
  assert.deepEqual(paceOf(fresh), ['auto', 'auto'])
  const numbers = { CLUSTER_FLOTILLA_REPINPINSATONCE: '20', CLUSTER_PINRECOVERINTERVAL: '12m' }
  assert.deepEqual(paceOf(fresh, numbers), [20, 720_000])
  assert.deepEqual(paceOf({}, numbers), ['auto', 'auto'])
  assert.deepEqual(paceOf({ cluster: { pin_recover_interval: '12m0s' }, flotilla: { repin_pins_at_once: 20 } }), ['auto', 'auto'])
  assert.deepEqual(paceOf({ cluster: { pin_recover_interval: '13m0s' }, flotilla: { repin_pins_at_once: 21 } }), [21, 780_000])
})
