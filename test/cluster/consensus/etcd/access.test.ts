/** Who may use etcd: certificates, users and rights. Each mistake has a sentence of its own. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import type { EtcdSettings } from '../../../../cluster/consensus/etcd/settings.ts'
import { EtcdCertificates } from '../../../../cluster/features/expiry/etcd-certificates.ts'
import { isFault } from '../../../../src/errors.ts'
import { Secret } from '../../../../src/secret.ts'
import { EtcdServers, withoutEtcd } from '../../../support/etcd.ts'
import { EtcdPeers } from '../../../support/etcd-peers.ts'
import { until } from '../../../support/until.ts'

// Covers: cluster/consensus/etcd, cluster/features/expiry

const run = promisify(execFile)
const cannotStart = (words: RegExp) => (error: unknown) => isFault(error, 'cannot_start') && words.test(error.message)

test('a wrong password, no user and a missing right are distinguished; the password is in no message', { skip: withoutEtcd }, async () => {
  await using peers = await EtcdPeers.open()
  const { servers } = peers
  const root = ['--user', 'root:r00t']
  for (const words of [
    ['user', 'add', 'root:r00t'],
    ['user', 'grant-role', 'root', 'root'],
    ['role', 'add', 'pins'],
    ['role', 'grant-permission', 'pins', 'readwrite', '--prefix=true', 'flotilla/'],
    ['user', 'add', 'peer:p33r'],
    ['user', 'grant-role', 'peer', 'pins'],
    ['user', 'add', 'guest:gu3st'],
    ['auth', 'enable']
  ])
    await servers.ctl(...words)
  const as = (user: string, password: string) => ({ etcd: { ...servers.settings, user, password: new Secret(password) } })
  await assert.rejects(peers.start(1), cannotStart(/wants a user and a password: set consensus\.etcd\.user/))
  await assert.rejects(
    peers.start(1, as('peer', 'wr0ng')),
    error => cannotStart(/refuses the user "peer"/)(error) && !/wr0ng/.test(String(error))
  )
  await assert.rejects(peers.start(1, as('guest', 'gu3st')), cannotStart(/"guest" may not change.*grant-permission/))
  const peer = await peers.start(1, as('peer', 'p33r'))
  await peer.consensus.readBarrier()
  // A running peer says it, too, and goes on once it may.
  await servers.ctl(...root, 'role', 'revoke-permission', 'pins', '--prefix=true', 'flotilla/')
  await until('it says so', () => !peer.consensus.status().isAvailable && /may not change/.test(peer.consensus.outage().why))
  await servers.ctl(...root, 'role', 'grant-permission', 'pins', 'readwrite', '--prefix=true', 'flotilla/')
  await until('it goes on', () => peer.consensus.status().isAvailable)
  // Only a write shows that the user may just read.
  await peer.consensus.probeEtcd({})
  await servers.ctl(...root, 'role', 'grant-permission', 'pins', 'read', '--prefix=true', 'flotilla/')
  await peer.consensus.readBarrier()
  await assert.rejects(peer.consensus.probeEtcd({}), /permission denied/)
})

/** An authority, and certificates that it has signed. */
async function certificates(folder: string) {
  const openssl = (...words: string[]) => run('openssl', words, { cwd: folder })
  const key = (name: string) => openssl('ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out', `${name}.key`)
  await key('ca')
  await openssl('req', '-x509', '-new', '-key', 'ca.key', '-subj', '/CN=authority', '-days', '30', '-out', 'ca.pem')
  return {
    /** @param days negative: it has expired */
    async sign(name: string, days: number) {
      await key(name)
      await openssl('req', '-new', '-key', `${name}.key`, '-subj', `/CN=${name}`, '-out', `${name}.csr`)
      await writeFile(join(folder, 'names'), 'subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth')
      // "x509 -days" takes no past, "ca" does.
      const time = (offset: number) => `${new Date(Date.now() + offset * 86_400_000).toISOString().replace(/[-:T]|\.\d+/g, '')}`
      await writeFile(join(folder, 'index'), '')
      const conf =
        '[ca]\ndefault_ca=d\n[d]\ndatabase=index\nnew_certs_dir=.\ndefault_md=sha256\npolicy=p\nrand_serial=yes\nunique_subject=no\n[p]\ncommonName=supplied\n'
      await writeFile(join(folder, 'conf'), conf)
      const dates = ['-startdate', time(Math.min(-1, 2 * days)), '-enddate', time(days)]
      await openssl(
        'ca',
        '-batch',
        '-config',
        'conf',
        '-cert',
        'ca.pem',
        '-keyfile',
        'ca.key',
        '-in',
        `${name}.csr`,
        '-out',
        `${name}.pem`,
        '-extfile',
        'names',
        '-notext',
        ...dates
      )
    }
  }
}

test('a missing and an expired certificate are reported; a replaced one is used without a restart; the ends of all are found', {
  skip: withoutEtcd
}, async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-certificates-'))
  await using _folder = { [Symbol.asyncDispose]: () => rm(folder, { recursive: true, force: true }) }
  const file = (name: string) => join(folder, name)
  const authority = await certificates(folder)
  for (const [name, days] of [
    ['server', 5],
    ['peer', 5],
    ['old', -1]
  ] as const)
    await authority.sign(name, days)
  const words = [
    '--cert-file',
    file('server.pem'),
    '--key-file',
    file('server.key'),
    '--trusted-ca-file',
    file('ca.pem'),
    '--client-cert-auth'
  ]
  await using peers = await EtcdPeers.open({ words, scheme: 'https' })
  const settings = { ...peers.servers.settings, caFile: file('ca.pem') }
  const reasonFor = async (etcd: EtcdSettings) => {
    const stop = new AbortController()
    let said = ''
    const onWait = (reason: string) => {
      said = reason
      stop.abort()
    }
    await peers.start(1, { etcd, signal: stop.signal, onWait }).catch(() => {})
    return said
  }
  assert.match(await reasonFor({ ...settings, caFile: null }), /authority that this peer does not know: set consensus\.etcd\.ca_file/)
  assert.match(await reasonFor(settings), /wants a certificate of this peer: set consensus\.etcd\.cert_file/)
  const own = { certFile: file('own.pem'), keyFile: file('own.key') }
  const use = async (name: string) => {
    await copyFile(file(`${name}.pem`), own.certFile)
    await copyFile(file(`${name}.key`), own.keyFile)
  }
  await use('old')
  assert.match(await reasonFor({ ...settings, ...own }), /own\.pem has expired: replace that file, which needs no restart/)
  const refused = Promise.withResolvers<string>()
  const joining = peers.start(1, { etcd: { ...settings, ...own }, onWait: refused.resolve })
  assert.match(await refused.promise, /own\.pem has expired/)
  await use('peer')
  const { consensus } = await joining
  await consensus.readBarrier()

  const watched = new EtcdCertificates({ ...settings, ...own })
  const daysLeft = async () => {
    for (const worker of watched.workers) await worker.work(new AbortController().signal)
    return watched.deadlines.map(({ subject, until }) => [subject, Math.round((until - Date.now()) / 86_400_000)])
  }
  const ofEtcd = [
    [`the certificate of etcd at ${settings.endpoints[0]}`, 5],
    ["the issuer CN=authority of etcd's certificates", 30]
  ]
  assert.deepEqual(await daysLeft(), [...ofEtcd, [`the client certificate for etcd in ${own.certFile}`, 5]])
  await use('old')
  assert.deepEqual(await daysLeft(), [...ofEtcd, [`the client certificate for etcd in ${own.certFile}`, -1]])
})

test('an etcd without TLS is distinguished from one that is down', { skip: withoutEtcd }, async () => {
  await using servers = await EtcdServers.start()
  await using peers = await EtcdPeers.open()
  const said = async (endpoint: string) => {
    const stop = new AbortController()
    let reason = ''
    const onWait = (why: string) => {
      reason = why
      stop.abort()
    }
    await peers.start(1, { etcd: { ...servers.settings, endpoints: [endpoint] }, signal: stop.signal, onWait }).catch(() => {})
    return reason
  }
  const [endpoint = ''] = servers.endpoints
  assert.match(await said(endpoint.replace('http:', 'https:')), /does not use TLS: write http:/)
  await servers.kill(0)
  assert.match(await said(endpoint), /does not answer at http:.*start it, or correct consensus\.etcd\.endpoints/)
})
