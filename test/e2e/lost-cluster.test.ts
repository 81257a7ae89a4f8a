/** All peers and Kubos of a cluster are destroyed, and a new one goes on from the backup: on S3 and with etcd, where these are installed. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { get, type IncomingMessage } from 'node:http'
import { type AddressInfo, connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { text as textOf } from 'node:stream/consumers'
import { test } from 'node:test'
import { fetchState, openState } from '../../cli/backup/saved-state.ts'
import { verifiedRecord } from '../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../cluster/features/ipns/keys.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import type { Cid, IpfsPath } from '../../src/types.ts'
import { testCid } from '../support/cids.ts'
import { start } from '../support/command.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { EtcdServers, withoutEtcd } from '../support/etcd.ts'
import { TestFollower } from '../support/follower.ts'
import { TestKubo } from '../support/kubo.ts'
import { Seaweed, withoutSeaweed } from '../support/seaweed.ts'
import { settled } from '../support/settled.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cli/backup, cli/commands/backup, cluster/features/backup

const login = 'boss:hunter2'
const slowMs = 90_000

/** Two peers with one copy of each pin, and a login. */
async function startCluster(variables: Readonly<Record<string, string>>) {
  await using opened = new AsyncDisposableStack()
  const kubos = (await Promise.all([0, 1].map(() => TestKubo.start()))).map(kubo => opened.use(kubo))
  const all = opened.use(await Daemons.open({ peers: 2 }))
  const peers: Daemon[] = []
  for (const [number, kubo] of kubos.entries()) {
    const own = {
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address,
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: login,
      CLUSTER_REPLICATIONFACTORMIN: '1',
      CLUSTER_REPLICATIONFACTORMAX: '1',
      CLUSTER_FLOTILLA_FOLLOWERINTERVAL: '2s'
    }
    peers.push(await all.start(number, { ...own, ...variables }, { gateway: `/ip4/127.0.0.1/tcp/${kubo.gateway}` }))
    await peers.at(-1)?.process.logs('ready')
  }
  const [first] = peers as [Daemon]
  const clientOf = (token?: string, peer = first) => new FlotillaClient({ address: peer.rest, basicAuth: login, token })
  const admin = opened.use(clientOf())
  await settled(peers.map(peer => ({ client: () => clientOf(undefined, peer) })))
  const owned = opened.move()
  return { kubos, peers, first, admin, as: (...caller: Parameters<typeof clientOf>) => owned.use(clientOf(...caller)), owned }
}

/** The text of a site, and the sequence number of its name, at a gateway. */
async function siteAt({ gateway }: Daemon, id: string): Promise<{ readonly text: string; readonly sequence: number }> {
  const [page] = (await once(get(`http://${gateway}/`, { headers: { host: 'books.example' } }), 'response')) as [IncomingMessage]
  const text = await textOf(page)
  assert.equal(await (await fetch(`http://${gateway}/ipns/${id}/`)).text(), text)
  const record = await fetch(`http://${gateway}/routing/v1/ipns/${id}`, { headers: { accept: 'application/vnd.ipfs.ipns-record' } })
  return { text, sequence: verifiedRecord(id, await record.bytes()).sequence }
}

test('after the loss of all machines, a restore brings back files, tokens, a site, a deny rule and the list of a follower', {
  timeout: 280_000
}, async t => {
  await using opened = new AsyncDisposableStack()
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-lost-'))
  opened.defer(() => rm(folder, { recursive: true, force: true }))
  const s3 = withoutSeaweed ? undefined : opened.use(await Seaweed.start())
  const etcd = withoutEtcd ? undefined : opened.use(await EtcdServers.start())
  t.diagnostic(`target: ${s3 ? 'S3' : `a folder (${withoutSeaweed})`}; restored on ${etcd ? 'etcd' : `Raft (${withoutEtcd})`}`)
  const target = s3 ? `s3://${s3.bucket}/cluster` : join(folder, 'backup')
  const follower = opened.use(await TestFollower.open())
  const old = await startCluster({})
  opened.use(old.owned)
  let current = old
  // As a DNS name that moves to the new machines.
  const front = createServer(socket =>
    pipeline(socket, connect(Number(current.first.gateway.split(':')[1]), '127.0.0.1'), socket, () => {})
  ).listen(0, '127.0.0.1')
  await once(front, 'listening')
  opened.defer(() => void front.close())
  const flotilla = (words: readonly string[], variables: Readonly<Record<string, string>> = {}) =>
    start([...words, '--host', current.first.rest], {
      FLOTILLA_BASIC_AUTH: login,
      XDG_CACHE_HOME: join(folder, current === old ? 'lost cache' : 'cache'),
      FLOTILLA_BACKUP_PASSPHRASE: 'correct horse battery',
      ...s3?.variables,
      ...variables
    })
  const succeeds = async (...command: Parameters<typeof flotilla>) => {
    const { code, out, err } = await flotilla(...command)
    assert.equal(code, 0, out + err)
    return out + err
  }
  const deploy = async (text: string) => {
    await mkdir(join(folder, 'site'), { recursive: true })
    await writeFile(join(folder, 'site/index.html'), text)
    await succeeds(['deploy', join(folder, 'site'), '--name', 'books', '--domain', 'books.example', '--message', text])
  }
  const upload = async (client: FlotillaClient, name: string, bytes: Uint8Array<ArrayBuffer>) => {
    const cid = (await client.upload([{ path: name, content: new Blob([bytes]) }], { name })).at(-1)?.cid ?? assert.fail()
    await collect(client.follow(cid))
    return cid
  }

  const secrets = {
    ann: (await old.admin.addToken('ann', { prefix: 'ann/', pinsMax: 10 })).token.reveal(),
    bob: (await old.admin.addToken('bob', { prefix: 'bob/', bytesMax: 1e8, forMs: 86_400_000 })).token.reveal()
  }
  const files = new Map<Cid, Buffer<ArrayBuffer>>()
  for (const [number, peer] of old.peers.entries())
    for (const [owner, secret] of Object.entries(secrets)) {
      const bytes = randomBytes(owner === 'bob' ? 700_000 : 5_000)
      files.set(await upload(old.as(secret, peer), `file-${number}`, bytes), bytes)
    }
  const [shared] = files.keys().toArray() as [Cid]
  await old.as(secrets.bob).pin(shared, { name: 'also mine' })
  await deploy('first')
  await deploy('second')
  const source = `/ipns/${new SigningKey(SigningKey.newSeed()).ipnsName}` as IpfsPath
  await old.admin.trackName('mirror', source, { bytesMax: 1_000 })
  await old.admin.deny(testCid('phishing'), { reason: 'case 7' })
  const address = `http://127.0.0.1:${(front.address() as AddressInfo).port}`
  const { link } = await old.admin.publish('library', { prefix: 'ann/', addresses: [address] })
  const following = follower.follow(link, '--space', '10MB')
  await until('the follower holds the list', async () => (await follower.status())?.pins === 2, slowMs)

  const seenBy = async ({ admin, as }: typeof old) => {
    const owners = await Array.fromAsync(Object.values(secrets), async secret => {
      const { name, prefix, pinsMax, bytesMax, expireAt } = await as(secret).caller()
      return {
        name,
        prefix,
        pinsMax,
        bytesMax,
        expireAt,
        pins: (await collect(as(secret).allocations())).map(({ cid, name }) => cid + name)
      }
    })
    const { sequence: _, validUntil: __, ...name } = (await admin.name('books')) ?? assert.fail('the name is missing')
    const rules = (await collect(admin.denyRules())).map(({ cid, reason, createdAt, createdBy }) => ({ cid, reason, createdAt, createdBy }))
    return { owners, name, mirror: await admin.name('mirror'), rules, links: (await admin.publications()).map(({ link }) => link) }
  }
  const saved = await seenBy(old)
  const id = saved.name.id ?? assert.fail()
  const key = Buffer.from((await old.admin.exportName('books')).reveal()).subarray(4, 36)
  const created = await succeeds(['backup', 'create', target])
  assert.match((await flotilla(['health'])).err, /The last complete backup is \d+. old/)

  // The cluster goes on publishing after its last backup.
  await deploy('lost')
  await upload(old.as(secrets.ann), 'lost', randomBytes(100))
  await until('the follower has the later list', async () => (await follower.status())?.pins === 3, slowMs)
  const last = await siteAt(old.first, id)
  await old.owned.disposeAsync()
  let shortest = 3
  const watcher = setInterval(async () => (shortest = Math.min(shortest, (await follower.status())?.listPins ?? shortest)), 100)
  opened.defer(() => clearInterval(watcher))

  const next = await startCluster(etcd ? { CLUSTER_ETCD_ENDPOINTS: etcd.endpoints.join() } : {})
  opened.use(next.owned)
  current = next
  const refused = await flotilla(['backup', 'restore', target], { FLOTILLA_BACKUP_PASSPHRASE: 'wrong horse battery' })
  assert.match(refused.err, /passphrase does not open the keys/)
  assert.deepEqual([refused.code, await next.admin.tokens(), (await next.admin.overview()).pins], [2, [], 0])
  const restored = await succeeds(['backup', 'restore', target, '--yes'])
  t.diagnostic(restored)

  assert.deepEqual(await seenBy(next), saved)
  assert.equal((await fetchState(next.admin, {})).continues.length, 1, 'the cluster knows that the restore has ended')
  for (const [cid, bytes] of files) {
    const copies = await Array.fromAsync(next.kubos, async ({ url }) => {
      const call = (command: string) => fetch(`${url}/api/v0/${command}?arg=${cid}&offline=true`, { method: 'POST' })
      return (await call('pin/ls')).ok ? [bytes.equals(await (await call('cat')).bytes())] : []
    })
    assert.deepEqual(copies.flat(), [true], cid)
  }
  await assert.rejects(next.admin.pin(testCid('phishing')), /taken down/)
  for (const peer of next.peers) {
    const site = await until('the peer has the name', () => siteAt(peer, id).catch(() => undefined))
    assert.deepEqual([last.text, site.text, site.sequence > last.sequence], ['lost', 'second', true])
  }
  await next.admin.rollBackName('books')
  assert.equal((await siteAt(next.first, id)).text, 'first')

  const fresh = await upload(next.as(secrets.ann), 'fresh', randomBytes(100))
  await until('the follower takes a new pin by its old link', async () => (await follower.pins()).has(fresh), slowMs)
  assert.ok(shortest >= 2, `the follower was given a list of ${shortest} pins`)

  // A second restore, into what is now a running cluster.
  await next.admin.removeToken('bob')
  await next.admin.removeName('books')
  assert.match(await succeeds(['backup', 'restore', target]), /token bob was left out.*name books was left out/s)
  assert.deepEqual(
    [(await next.admin.tokens()).map(({ name }) => name), (await collect(next.admin.names())).map(({ label }) => label)],
    [['ann'], ['mirror']]
  )
  await collect(next.admin.setName('other', shared, { domains: ['books.example'] }))
  const again = await flotilla(['backup', 'restore', target, '--bring-back-removed'])
  assert.match(again.out + again.err, /name books comes without books\.example, which another name has here/)
  assert.deepEqual([again.code !== 0, (await next.admin.name('books'))?.id, (await seenBy(next)).owners[1]], [true, id, saved.owners[1]])

  // The passphrase is lost.
  for (const label of ['books', 'other']) await next.admin.removeName(label, { forgetsKey: true })
  const keyless = await succeeds(['backup', 'restore', target, '--without-keys', '--bring-back-removed'], {
    FLOTILLA_BACKUP_PASSPHRASE: ''
  })
  const newId = /name books gets a new key, so its IPNS name changes to (\w+)/.exec(keyless)?.[1] ?? assert.fail(keyless)
  assert.deepEqual([newId === id, (await siteAt(next.first, newId)).text], [false, 'second'])

  // The content of a site is not in the backup.
  const state = await openState((await fetchState(next.admin, {})).document, { bringBackRemoved: true })
  await next.admin.removeName('books')
  const { lines, isWhole } = await state.restoreAfter(next.admin, { isRestored: async () => false })
  assert.match(lines.join(), /name books serves nothing, because \w+ is not restored/)
  const bare = await next.admin.name('books')
  assert.deepEqual([isWhole, bare?.id, bare?.domains, bare?.current], [false, newId, ['books.example'], null])
  assert.ok((await state.restoreAfter(next.admin, { isRestored: async () => true })).isWhole)
  assert.equal((await siteAt(next.first, newId)).text, 'second')

  const logs = [...old.peers, ...next.peers].map(({ process }) => process.output)
  for (const text of [created, restored, following.output, ...logs])
    for (const secret of [key.toString('base64').slice(0, 40), key.toString('hex'), secrets.ann]) assert.ok(!text.includes(secret))
})
