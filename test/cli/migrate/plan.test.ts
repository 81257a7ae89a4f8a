/** What `flotilla migrate` checks and converts before it changes anything. No daemon runs here. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { mkdir, mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { withJsonValue } from '../../../cli/config/json-edit.ts'
import { convertedConfig } from '../../../cli/migrate/converted-config.ts'
import { createIdentity, writeIdentity } from '../../../cluster/net/identity.ts'
import { start } from '../../support/command.ts'
import { peerIds } from '../../support/peer-ids.ts'

const skip = process.platform !== 'linux' && 'the command needs Linux'
const [other, third] = peerIds

async function machine(changes: Readonly<Record<string, unknown>> = {}) {
  const home = await mkdtempDisposable(join(tmpdir(), 'flotilla-migrate-'))
  const [old, own] = [join(home.path, '.ipfs-cluster'), join(home.path, '.flotilla')]
  const stock = await readFile(resolve(import.meta.dirname, '../../support/go-service.json'), 'utf8')
  await mkdir(old)
  const text = Object.entries(changes).reduce((text, [path, value]) => withJsonValue(text, path.split('.'), value), stock)
  await writeFile(join(old, 'service.json'), text)
  await writeIdentity(join(old, 'identity.json'), await createIdentity())
  await writeFile(join(home.path, 'ipfs-cluster-service'), '')
  const run = (words: readonly string[], variables = {}) =>
    start(['migrate', ...words], { PATH: home.path, FLOTILLA_PATH: own, IPFS_CLUSTER_PATH: old, ...variables })
  return { old, own, run, [Symbol.asyncDispose]: () => home.remove() }
}

test('what would fail later, or lock applications out, is refused in one sentence before anything is written', { skip }, async () => {
  const exposed = { 'api.ipfsproxy.listen_multiaddress': '/ip4/0.0.0.0/tcp/9095' }
  const refused: readonly (readonly [Record<string, unknown>, readonly string[], RegExp])[] = [
    [{}, [], /confirm this plan with --yes/],
    [exposed, ['--yes'], /0\.0\.0\.0\/tcp\/9095 without a login.*CLUSTER_FLOTILLA_TRUSTEDNETWORKS/],
    [{ 'ipfs_connector.ipfshttp.unpin_disable': true }, ['--yes'], /unpin_disable cannot be used.*in a copy at/],
    [{ 'api.restapi': undefined }, ['--yes'], /has no REST API/],
    [{}, ['--yes', '--without', 'go-peer'], /names the peer of this machine/],
    [{}, ['--yes', '--ipfs-cluster-path', '/nowhere'], /\/nowhere has no configuration of ipfs-cluster/],
    [{}, ['--yes', '--back'], /service\.json cannot be read/],
    [{}, ['--yes', '--back', '--keep-all'], /leave out --keep-all/]
  ]
  for (const [changes, words, message] of refused) {
    await using one = await machine(changes)
    const { code, err } = await one.run(words)
    assert.match(err, message)
    assert.deepEqual([code === 0, err.trim().split('\n').length, existsSync(one.own)], [false, 1, false], err)
  }
  await using one = await machine(exposed)
  assert.equal((await one.run(['--dry-run'], { CLUSTER_FLOTILLA_TRUSTEDNETWORKS: '10.0.0.0/8' })).code, 0)
  assert.match((await one.run(['--yes'], { FLOTILLA_PATH: one.old })).err, /needs another folder/)
})

test("the folder of another peer, or one with flotilla's data, is not taken over", { skip }, async () => {
  await using one = await machine()
  await mkdir(join(one.own, 'data/leveldb'), { recursive: true })
  assert.match((await one.run(['--yes'])).err, /has the data of a flotilla peer/)
  await writeIdentity(join(one.own, 'identity.json'), await createIdentity())
  assert.match((await one.run(['--yes'])).err, /belong to different peers/)
})

test('a peer that only the peerstore knows takes part, unless it is left out or not trusted', { skip }, async () => {
  const peersOf = async (trusted: readonly unknown[], words: readonly string[]): Promise<readonly boolean[]> => {
    await using one = await machine({ consensus: { crdt: { trusted_peers: trusted } } })
    await writeFile(join(one.old, 'peerstore'), [other, third].map(id => `/ip4/10.0.0.2/tcp/9096/p2p/${id}\n`).join(''))
    const { peers } = JSON.parse((await one.run(['--dry-run', '--json', ...words])).out)
    return [other, third].map(id => peers.includes(id))
  }
  assert.deepEqual(await peersOf(['*'], []), [true, true])
  assert.deepEqual(await peersOf(['*'], ['--without', `${other}`]), [false, true])
  assert.deepEqual(await peersOf([other], []), [true, false])
})

test("the converted file has the values of the daemon's variables, and invitations in place of trusted peers", async () => {
  const certificate = { 'api.restapi.ssl_cert_file': 'tls/cert.pem', 'api.restapi.ssl_key_file': '/etc/key.pem' }
  await using one = await machine({ consensus: { crdt: { trusted_peers: [other] } }, ...certificate })
  const variables = { CLUSTER_SECRET: 'ab'.repeat(32), CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'app:secret' }
  const { text, files } = await convertedConfig({ name: 'ipfs-cluster', folder: one.old, program: [], variables, unit: null }, one.own)
  const { cluster, api, flotilla } = JSON.parse(text)
  assert.deepEqual([cluster.secret, api.restapi.basic_auth_credentials], [variables.CLUSTER_SECRET, { app: 'secret' }])
  assert.deepEqual(flotilla, { take_over_pins: true, admission: 'invitation' })
  assert.deepEqual(
    [api.restapi.ssl_cert_file, api.restapi.ssl_key_file, files],
    ['cert.pem', '/etc/key.pem', [join(one.old, 'tls/cert.pem')]]
  )
})
