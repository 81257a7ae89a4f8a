/** Names in a private DHT: the Kubos of three peers, and one outside. The `ipfs` program and kubo-rpc-client use the IPFS proxies. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { peerIdFromString } from '@libp2p/peer-id'
import { multihashToIPNSRoutingKey, unmarshalIPNSRecord } from 'ipns'
import { ipnsValidator } from 'ipns/validator'
import { create } from 'kubo-rpc-client'
import { parseCid } from '../../src/text/codec.ts'
import type { IpfsPath } from '../../src/types.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { type KuboConfig, kuboProgram, TestKubo } from '../support/kubo.ts'
import { untilEnded } from '../support/remedies.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/ipns, cluster/features/names

interface Peer extends Daemon {
  readonly kubo: TestKubo
  readonly proxy: string
  readonly url: string
}

const owned = new AsyncDisposableStack()
const nothing = '/ipfs/bafkqaaa'
let peers: readonly [Peer, Peer, Peer]
let outsider: TestKubo

before(async () => {
  const configure = (config: KuboConfig) => (config.Routing = { ...config.Routing, Type: 'dhtserver' })
  const start = async () => owned.use(await TestKubo.start({ configure }))
  const daemons = owned.use(await Daemons.open({ peers: 3 }))
  const startPeer = async (number: number): Promise<Peer> => {
    const kubo = await start()
    const daemon = await daemons.start(number, { CLUSTER_MDNSINTERVAL: '0s', CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address })
    const port = Number(daemon.rest.split('/').at(-1)) + 1
    return { ...daemon, kubo, proxy: `/ip4/127.0.0.1/tcp/${port}`, url: `http://127.0.0.1:${port}` }
  }
  ;[outsider, ...peers] = await Promise.all([start(), startPeer(0), startPeer(1), startPeer(2)])
  for (const { kubo } of peers) await outsider.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${kubo.swarm}/p2p/${kubo.id}`)
  await settled(peers, { timeoutMs: 90_000 })
})
after(() => owned.disposeAsync())

/** Runs the `ipfs` program, with the repository of the outside Kubo. */
async function ipfs(api: string | null, ...words: string[]): Promise<string> {
  const env = { ...process.env, IPFS_PATH: outsider.folder }
  return (await promisify(execFile)(await kuboProgram(), [...(api === null ? [] : ['--api', api]), ...words], { env })).stdout.trim()
}

async function added({ url }: Peer, content: string): Promise<string> {
  const { cid } = await create({ url }).add({ path: 'index.html', content }, { wrapWithDirectory: true, cidVersion: 1, pin: false })
  return String(cid)
}

async function post({ url }: { readonly url: string }, path: string) {
  const answer = await fetch(`${url}/api/v0/${path}`, { method: 'POST' })
  const headers = ['content-type', 'x-chunked-output', 'server'].map(name => answer.headers.get(name))
  return { status: answer.status, headers, text: await answer.text() }
}

/** Waits until the outside Kubo resolves the name to `path`. @returns the record that it finds, which the `ipns` package has validated */
async function resolved(id: string, path: string) {
  const resolves = async () => (await outsider.call(`name/resolve?arg=${id}&nocache=true&dht-timeout=5s`)).text.includes(`"${path}"`)
  await until(`${id} leads to ${path}`, resolves, 90_000)
  const bytes = await (await fetch(`${outsider.url}/api/v0/name/get?arg=${id}`, { method: 'POST' })).bytes()
  await ipnsValidator(multihashToIPNSRoutingKey(peerIdFromString(id).toMultihash() as never), bytes)
  return unmarshalIPNSRecord(bytes)
}

for (const [type, format] of [
  ['ed25519', 'pem-pkcs8-cleartext'],
  ['rsa', 'libp2p-protobuf-cleartext'],
  ['secp256k1', 'pem-pkcs8-cleartext']
] as const) {
  test(`a name with a key of ${type} moves in at sequence 5,000 and goes on at 5,001, also after its old Kubo has published again`, async () => {
    const [first, second] = peers
    const { Id: id } = JSON.parse((await outsider.call(`key/gen?arg=${type}&type=${type}`)).text)
    const publishOutside = (sequence: number) => outsider.call(`name/publish?arg=${nothing}&key=${type}&sequence=${sequence}`)
    await publishOutside(5_000)
    const file = join(outsider.folder, `${type}.exported`)
    await ipfs(null, 'key', 'export', type, '--format', format, '--output', file)
    assert.equal((await first.client.importName(type, await readFile(file))).id, id)

    const path = `/ipfs/${await added(second, type)}/index.html`
    await until('the other peer has the name', () => second.client.name(type))
    assert.equal(await ipfs(second.proxy, 'name', 'publish', `--key=${type}`, path), `Published to ${id}: ${path}`)
    // The record names the file by its own CID, and so does not reveal the folder.
    const target = await ipfs(second.proxy, 'resolve', path)
    assert.equal((await resolved(id, target)).sequence, 5_001n)
    assert.equal(JSON.parse((await post(second, `name/resolve?arg=${id}`)).text).Path, target)
    assert.equal((await post(second, `ls?arg=/ipns/${id}/..`)).status, 500)

    await publishOutside(6_000)
    assert.equal((await create({ url: first.url }).name.publish(path, { key: id, ttl: '7s' })).name, id)
    const { sequence, ttl } = await resolved(id, target)
    assert.deepEqual([sequence, ttl], [6_001n, 7_000_000_000n])

    const form = new FormData()
    form.append('file', new Blob([Uint8Array.from((await first.client.exportName(type)).reveal())]))
    assert.equal(JSON.parse((await outsider.call(`key/import?arg=${type}-again`, form)).text).Id, id)
  })
}

test('every proxy answers for a name as a Kubo does for its own key', async () => {
  const [first, , third] = peers
  const cid = await added(first, 'books')
  for await (const _ of first.client.setName('books', parseCid(cid)));
  const { id } = await until('the other peer has the name', () => third.client.name('books'))
  const { Id: ofKubo } = JSON.parse((await third.kubo.call('key/gen?arg=own')).text)
  const calls = [
    ...['json', 'text', 'xml'].flatMap(encoding => [
      `name/publish?key=KEY&arg=${cid}/index.html&encoding=${encoding}`,
      `name/publish?k=ID&arg=ipfs://${cid}&Q&lifetime=1000h&ttl=0s&v1compat=false&resolve=false&ipns-base=b58mh&encoding=${encoding}`,
      `name/resolve?arg=ID&encoding=${encoding}`,
      `name/resolve?arg=/ipns/ID/index.html&stream=true&nocache=true&encoding=${encoding}`
    ]),
    ...['lifetime=soon', 'lifetime=0s', 'ttl=-1s', 'ttl=2h&lifetime=1h', 'allow-offline&allow-delegated'].map(
      options => `name/publish?key=KEY&arg=${cid}&${options}`
    ),
    ...['resolve?arg=/ipns/ID/index.html', 'cat?arg=/ipns/ID/index.html', 'pin/add?arg=/ipns/ID']
  ]
  for (const call of calls) {
    const expected = await post(third.kubo, call.replace('KEY', 'own').replace('ID', ofKubo))
    const answer = await post(third, call.replace('KEY', 'books').replace('ID', `${id}`))
    assert.deepEqual(answer, { ...expected, text: expected.text.replace(ofKubo, `${id}`) }, call)
  }
  assert.match((await post(third, `name/publish?key=books&arg=${cid}&sequence=1`)).text, /is at sequence number \d+: give a higher one/)
  assert.equal(await ipfs(third.proxy, 'name', 'resolve', 'books'), `/ipfs/${cid}`)
  assert.deepEqual(await Array.fromAsync(create({ url: third.url }).name.resolve(`${id}`)), [`/ipfs/${cid}`])

  const keys = await create({ url: third.url }).key.list()
  assert.deepEqual(
    keys.map(({ name }) => name),
    ['self', 'own', 'books', 'ed25519', 'rsa', 'secp256k1']
  )
  // A Kubo that has all these keys lists them alike, in another order.
  const sorted = (text: string) => text.split(/(?<=\n)|(?=<\/?Key(?:s|OutputList)>)|(?<=})|(?<=\[)/).map(part => part.replace(/^,/, ''))
  for (const label of ['books', 'ed25519', 'rsa', 'secp256k1']) {
    const form = new FormData()
    form.append('file', new Blob([Uint8Array.from((await first.client.exportName(label)).reveal())]))
    await third.kubo.call(`key/import?arg=${label}`, form)
  }
  for (const call of [
    'key/ls?l&enc=text',
    'key/list?enc=text',
    'key/ls?ipns-base=b58mh&enc=xml',
    'key/list?ipns-base=b',
    'key/ls?ipns-base=none'
  ]) {
    const [answer, expected] = [await post(third, call), await post(third.kubo, call)]
    assert.deepEqual({ ...answer, text: sorted(answer.text).sort() }, { ...expected, text: sorted(expected.text).sort() }, call)
  }

  assert.equal(await ipfs(third.proxy, 'key', 'rm', 'books', 'rsa'), 'books\nrsa')
  await assert.rejects(ipfs(third.proxy, 'key', 'rm', 'books'), /books is a name of the cluster, so "flotilla name rm books" removes it/)
  await assert.rejects(ipfs(third.proxy, 'key', 'import', 'books', join(outsider.folder, 'rsa.exported')), /already exists/)
  assert.match(await ipfs(third.proxy, 'name', 'publish', '--key=own', cid), new RegExp(`^Published to ${ofKubo}`))
  assert.equal(JSON.parse((await post(third, `name/publish?arg=${cid}`)).text).Name, keys[0]?.id)
})

test('a tracked name follows its source, but not to a version whose root understates its size', async () => {
  const [{ client }] = peers
  const { Id: id } = JSON.parse((await outsider.call('key/gen?arg=theirs')).text)
  const kubo = create({ url: outsider.url })
  const track = async (cid: unknown, bytesMax: number) => {
    await outsider.call(`name/publish?arg=${cid}&key=theirs&ttl=0s`)
    await client.trackName('mirror', `/ipns/${id}` as IpfsPath, { bytesMax })
  }
  const versions = async () => (await client.name('mirror'))?.versions.map(({ cid, state }) => `${cid} ${state}`) ?? []
  const { cid: small } = await kubo.add('small')
  await track(small, 1_000)
  await until('the first version is pinned', async () => (await versions()).length === 1, 90_000)

  const { cid: large } = await kubo.add(randomBytes(5_000))
  const root = await kubo.dag.put(
    { Data: Uint8Array.of(8, 1), Links: [{ Name: 'large', Hash: large, Tsize: 1 }] },
    { storeCodec: 'dag-pb' }
  )
  // Each change of the limit has the source resolved at once.
  await track(root, 2_000)
  const isReported = async () => /mirror cannot follow its source: .* more than the 2\.0 kB/.test((await client.overview()).problems.join())
  await until('health names the version', isReported, 90_000)
  assert.deepEqual(await versions(), [`${small} pinned`])
  await assert.rejects(client.allocation(parseCid(String(root))), /not (part of|pinned)/)

  await track(root, 10_000)
  await until('the second version is pinned', async () => (await versions()).length === 2, 90_000)
  assert.deepEqual(await versions(), [`${root} pinned`, `${small} pinned`])
  await untilEnded(client, 'name-behind-source')
  await client.removeName('mirror')
})

test('a name resolves after its first record has expired, although the leader that published it and its Kubo are gone', async () => {
  const { leader } = await peers[0].client.overview()
  const ids = await Promise.all(peers.map(async ({ client }) => (await client.id()).id))
  const doomed = peers[ids.indexOf(leader ?? assert.fail())] ?? assert.fail()
  const survivor = peers.find(peer => peer !== doomed) ?? assert.fail()
  const path = `/ipfs/${await added(doomed, 'the last version')}`
  const id = await ipfs(doomed.proxy, 'name', 'publish', '--key=books', '--lifetime=10s', '-Q', path)
  const first = await doomed.client.name('books')
  await Promise.all([doomed.process.kill(), doomed.kubo[Symbol.asyncDispose]()])

  const expiresAt = Math.min(first?.validUntil ?? assert.fail(), Date.now() + 10_000)
  await until('the first record has expired', () => Date.now() > expiresAt)
  const { validity } = await resolved(id, path)
  assert.ok(Date.parse(validity) > expiresAt + 29 * 86_400_000)
  assert.equal((await outsider.call(`cat?arg=/ipns/${id}/index.html`)).text, 'the last version')
  const { problems } = await survivor.client.overview()
  assert.doesNotMatch(JSON.stringify(problems), /IPNS|publishes with/)
})
