/** Blocks through the REST API, and `state import --content-from`, on real Kubos. The old host's Kubo is connected to no other. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { globSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { encode } from 'cborg'
import { base32upper } from 'multiformats/bases/base32'
import { linksIn } from '../../cluster/kubo/local-blocks.ts'
import { blockCid } from '../../src/blocks/cids.ts'
import { ClusterSink, clusterSource } from '../../src/blocks/cluster-ends.ts'
import { examine } from '../../src/blocks/links.ts'
import { walk } from '../../src/blocks/walk.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { isFault } from '../../src/errors.ts'
import { cidBytes, multihashOf, parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { blockFile, damageBlock } from '../support/block-files.ts'
import { start } from '../support/command.ts'
import { blockOf, Dags, MemorySink } from '../support/dags.ts'
import { FaultyGateway, survivableFaults } from '../support/faulty-gateway.ts'
import { TestKubo } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { until } from '../support/until.ts'

// Covers: cli/state, cluster/content

function formOf(...files: readonly (string | Uint8Array)[]): FormData {
  const form = new FormData()
  for (const [at, file] of files.entries()) form.append('file', new Blob([Buffer.from(file)]), `${at}`)
  return form
}

async function lastOf(kubo: TestKubo, path: string, form?: FormData) {
  const { status, text } = await kubo.call(path, form)
  assert.equal(status, 200, `${path}: ${text}`)
  return JSON.parse(text.trim().split('\n').at(-1) ?? '')
}

async function refsOf(kubo: TestKubo, cid: Cid, query = ''): Promise<readonly Cid[]> {
  const { text } = await kubo.call(`refs?arg=${cid}&unique=true&offline=true${query}`)
  return text.split('\n').flatMap(line => (line === '' ? [] : blockCid(parseCid(JSON.parse(line).Ref))))
}

describe('three Kubos, and the gateway of an old host', () => {
  const owned = new AsyncDisposableStack()
  let world: KuboWorld
  let host: TestKubo
  const client = () => world.peer(0).client
  const upstream = () => `http://127.0.0.1:${host.gateway}`

  /** A folder of small files and a large one, in version 0. */
  async function addTree(kubo: TestKubo): Promise<{ cid: Cid; bytes: number }> {
    const files = [...Array.from({ length: 12 }, () => randomBytes(3_000)), randomBytes(1_500_000)]
    const { Hash, Size } = await lastOf(kubo, 'add?pin=false&wrap-with-directory=true&cid-version=0&chunker=size-65536', formOf(...files))
    return { cid: parseCid(Hash), bytes: Number(Size) }
  }

  async function rescue(cids: readonly Cid[], ...words: readonly string[]) {
    const file = join(host.folder, 'pins.txt')
    await writeFile(file, cids.map(cid => `${cid}\n`).join(''))
    return start(['state', 'import', '--file', file, '--rmin', '1', '--rmax', '1', '--host', world.peer(0).rest, ...words])
  }

  async function assertWhole(cid: Cid): Promise<void> {
    const [holder = -1] = await world.holders(cid)
    assert.deepEqual(await refsOf(world.kubo(holder), cid, '&recursive=true'), await refsOf(host, cid, '&recursive=true'))
  }

  async function missingOf(cid: Cid, sink = new MemorySink()) {
    const [outcome] = await Array.fromAsync(walk([{ cid }], { sources: [clusterSource(client())], sink }))
    return outcome?.missing
  }

  async function store(dags: Dags, root: Cid, number: number): Promise<void> {
    const sink = new ClusterSink(client(), { peer: await world.idOf(number) })
    await Array.fromAsync(walk([{ cid: root }], { sources: [dags], sink }))
    await sink.flush()
  }

  before(async () => {
    const starting = TestKubo.start({ flags: ['--offline'] })
    world = owned.use(await KuboWorld.open({ peers: 3 }).finally(async () => (host = owned.use(await starting))))
  })
  after(() => owned.disposeAsync())

  test('every hash function and codec of Kubo is verified, and has the links that Kubo finds', async () => {
    const bytes = randomBytes(3_000)
    const hashes =
      'sha1 sha2-256 sha2-512 sha3-224 sha3-256 sha3-384 sha3-512 shake-256 keccak-256 keccak-512 blake3 blake2b-256 blake2b-512 blake2s-256 dbl-sha2-256'
    for (const name of hashes.split(' ')) {
      const cid = parseCid((await lastOf(host, `block/put?mhtype=${name}`, formOf(bytes))).Key)
      assert.deepEqual(examine({ cid, bytes }), { cid, links: [] }, name)
      assert.ok('kind' in examine({ cid, bytes: bytes.subarray(1) }), name)
    }
    const { cid: tree } = await addTree(host)
    const json = JSON.stringify({ a: [{ '/': tree }, { '/': { bytes: 'AA' } }], b: { c: { '/': blockOf(bytes).cid } } })
    const git = (type: string, body: string) => Buffer.from(`${type} ${body.length}\0${body}`, 'latin1')
    const [one, other, person] = ['1'.repeat(40), '2'.repeat(40), 'A <a@example.org> 1 +0000']
    const signed = encode({ payload: cidBytes(blockCid(tree)), signatures: [{ protected: Buffer.from('{}'), signature: bytes }] })
    const cids = [tree]
    for (const codec of ['dag-cbor', 'dag-json']) cids.push((await lastOf(host, `dag/put?store-codec=${codec}`, formOf(json))).Cid['/'])
    for (const object of [
      git('tree', `100644 a\0${'x'.repeat(20)}40000 b\0${'\0\n'.repeat(10)}`),
      git('commit', `tree ${one}\nparent ${other}\nauthor ${person}\ncommitter ${person}\n\nparent ${'3'.repeat(40)}\n`),
      git('tag', `object ${one}\ntype commit\ntag v1\ntagger ${person}\n\nfirst\n`)
    ])
      cids.push((await lastOf(host, 'block/put?cid-codec=git-raw&mhtype=sha1', formOf(object))).Key)
    cids.push((await lastOf(host, 'block/put?cid-codec=dag-jose', formOf(signed))).Key)
    for (const cid of cids) {
      const block = await fetch(`${host.url}/api/v0/block/get?arg=${cid}`, { method: 'POST' })
      const found = examine({ cid, bytes: await block.bytes() })
      const links = linksIn(await lastOf(host, `dag/get?arg=${cid}`)).map(blockCid)
      assert.ok(links.length > 0)
      assert.deepEqual('links' in found ? found.links.toSorted() : found, links.toSorted(), cid)
    }
  })

  test('blocks are stored in the named Kubo, and read from there by another peer, without a fetch', async () => {
    const [dags, sink] = [new Dags(), new MemorySink()]
    const root = dags.node([dags.tree(12, 2), dags.chain(300), dags.leaf(3 << 20)])
    await store(dags, root, 2)
    assert.deepEqual(await missingOf(root, sink), [])
    assert.equal(sink.stored.size, dags.blocks.size)
    const counts = [0, 1, 2].map(
      async at => (await Array.fromAsync(client().findBlocks([...dags.blocks.keys()], { peer: await world.idOf(at) }))).length
    )
    assert.deepEqual(await Promise.all(counts), [0, 0, dags.blocks.size])
    await assert.rejects(client().writeBlocks([{ cid: blockOf(Buffer.of(1)).cid, bytes: Buffer.of(2) }]), error =>
      isFault(error, 'kubo_error')
    )
  })

  test('a rotten copy is named, and does not hide a good one; a denied block is neither read nor stored', async () => {
    const dags = new Dags()
    const leaves = Array.from({ length: 20 }, () => dags.add(blockOf(randomBytes(50))))
    const [root, rotten, denied] = [dags.node(leaves), leaves[3] as Cid, leaves[4] as Cid]
    await store(dags, root, 0)
    const [file = ''] = globSync(join(world.kubo(0).folder, 'blocks/*', `${base32upper.baseEncode(multihashOf(rotten))}.data`))
    await writeFile(file, (await readFile(file)).reverse())
    assert.deepEqual(await missingOf(root), [{ cid: rotten, kind: 'damaged', reason: 'the copy of peer peer-0 is damaged' }])
    await store(dags, root, 1)
    assert.deepEqual(await missingOf(root), [])

    await client().deny(denied, { reason: 'a test' })
    const refusal = [{ cid: denied, kind: 'denied', reason: 'it was taken down' }]
    assert.deepEqual(await missingOf(root), refusal)
    assert.deepEqual(await client().writeBlocks([...dags.below(denied)], { peer: await world.idOf(2) }), refusal)
    assert.notEqual((await world.kubo(2).call(`block/stat?arg=${denied}&offline=true`)).status, 200)
    await client().removeDenyRule(denied)
  })

  test('a corrupt block that no pin keeps does not stop a new pin of it', async () => {
    const dags = new Dags()
    const rotten = dags.add(blockOf(Buffer.from('left over, and corrupt')))
    const root = dags.node([rotten])
    for (const at of [0, 1]) await store(dags, root, at)
    await damageBlock(world.kubo(0), rotten, 'flip')
    await client().pin(root, { replicationMin: 1, replicationMax: 1, userAllocations: [await world.idOf(0)] })
    await until('the pin is made', async () => (await world.holders(root)).includes(0), 60_000)
    assert.equal(await readFile(blockFile(world.kubo(0), rotten), 'utf8'), 'left over, and corrupt')
    await client().unpin(root)
  })

  test('a customer reads no blocks without a pin of its own and stores none, and a token that may pin cannot store them', async () => {
    const block = blockOf(Buffer.from('of another customer'))
    const open = async (name: string, options: object) =>
      owned.use(new FlotillaClient({ address: world.peer(0).rest, token: (await client().addToken(name, options)).token.reveal() }))
    const [customer, pinner] = [await open('ann', { prefix: 'ann/' }), await open('script', { may: 'pin' })]
    const calls = [
      () => Array.fromAsync(customer.findBlocks([block.cid])),
      () => customer.writeBlocks([block]),
      () => pinner.writeBlocks([block])
    ]
    for (const call of calls) await assert.rejects(call, error => isFault(error, 'unauthorized'))
    await assert.rejects(Array.fromAsync(customer.readBlocks([{ cid: block.cid, root: block.cid }])), error => isFault(error, 'not_pinned'))
  })

  for (const [name, faults] of Object.entries(survivableFaults(400_000)))
    test(`a gateway that ${name} gives the content whole, for less than twice its bytes`, async t => {
      await using gateway = await FaultyGateway.start(upstream(), faults)
      const { cid, bytes } = await addTree(host)
      const { code, out, err } = await rescue([cid], '--content-from', gateway.url)
      assert.equal(code, 0, out + err)
      assert.match(out, /^1 pin: 1 whole, 0 not whole; 1\.[56] MB in 37 blocks fetched$/m)
      await assertWhole(cid)
      t.diagnostic(`${gateway.requests} requests, ${(gateway.sentBytes / bytes).toFixed(2)} times the bytes`)
      assert.ok(gateway.sentBytes < 2 * bytes, `${gateway.sentBytes} of ${bytes} bytes`)
    })

  test('a block that the gateway lacks is listed, and a second run fetches only that; the login is never shown', async () => {
    await using gateway = await FaultyGateway.start(upstream(), { authorization: `Basic ${btoa('ann:hunter2')}` })
    const from = ['--content-from', `${gateway.url.replace('//', '//ann:hunter2@')}/ipfs/?key=hunter3`]
    const [{ cid: whole }, { cid: holed }] = [await addTree(host), await addTree(host)]
    const lost = (await refsOf(host, holed))[2] as Cid
    const bytes = await (await fetch(`${upstream()}/ipfs/${lost}?format=raw`)).bytes()
    await host.call(`block/rm?arg=${lost}`)

    const first = await rescue([whole, holed], ...from)
    assert.equal(first.code, 3, first.out + first.err)
    assert.equal(first.out.split('\n')[0], `${holed}  # block ${lost}: ${gateway.url}: it answers 404 Not Found`)
    assert.match(first.out, /^# 2 pins: 1 whole, 1 not whole/m)
    assert.doesNotMatch(first.out + first.err + world.peer(0).process.output, /hunter/)
    await assertWhole(whole)

    await host.call('block/put', formOf(bytes))
    gateway.sentBytes = 0
    const second = await rescue([whole, holed], ...from, '--json')
    assert.equal(second.code, 0, second.out + second.err)
    assert.deepEqual(JSON.parse(second.out), { pins: 2, whole: 2, incomplete: 0, expired: 0, blocks: 1, bytes: bytes.length, done: true })
    assert.ok(gateway.sentBytes < 2 * bytes.length)
    await assertWhole(holed)

    const refused = await rescue([whole], '--content-from', gateway.url)
    assert.match(refused.err, /cannot be used: it answers 401 Unauthorized: .*nothing was imported/)
  })

  test('while a Kubo is down, another copy is read, and a block without one is not called absent', async () => {
    const dags = new Dags()
    const [twice, once, never] = [dags.tree(20, 1, 100), dags.leaf(100), blockOf(Buffer.of(3)).cid]
    for (const number of [1, 2]) await store(dags, twice, number)
    await store(dags, once, 1)
    assert.deepEqual(await missingOf(never), [{ cid: never, kind: 'absent', reason: 'no peer has it' }])
    await world.kubo(1).kill()
    assert.deepEqual([await missingOf(twice), await missingOf(twice)], [[], []])
    const [missing] = (await missingOf(once)) ?? []
    assert.equal(missing?.kind, 'unreachable')
    assert.match(missing.reason, /^peer peer-1 may have it, but cannot be asked: Kubo does not answer/)
  })
})
