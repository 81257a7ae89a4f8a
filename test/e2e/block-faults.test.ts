/** One real Kubo with blocks that it does not give, that make its export panic, or that are oddly encoded. */

import assert from 'node:assert/strict'
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { BlockBatches } from '../../cluster/kubo/block-batches.ts'
import { openGate } from '../../cluster/kubo/block-gate.ts'
import { Transport } from '../../cluster/kubo/transport.ts'
import { linksOf } from '../../src/blocks/links.ts'
import { sectionBytesMax } from '../../src/blocks/sections.ts'
import { messageOf } from '../../src/errors.ts'
import { cidBytes, parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { blockOf, Dags } from '../support/dags.ts'
import { TestKubo } from '../support/kubo.ts'

// Covers: cluster/kubo, cluster/content, src/blocks, src/kubo

const owned = new AsyncDisposableStack()
const dags = new Dags()
const blocked = blockOf(Buffer.from('on the denylist'))
let kubo: TestKubo
let transport: Transport

before(async () => {
  kubo = owned.use(await TestKubo.prepare())
  await mkdir(join(kubo.folder, 'denylists'))
  await writeFile(join(kubo.folder, 'denylists/own.deny'), `/ipfs/${blocked.cid}\n`)
  await kubo.run()
  transport = owned.use(new Transport({ api: kubo.address, authorization: null, requestTimeoutMs: 60_000 }))
})
after(() => owned.disposeAsync())

async function put(bytes: Uint8Array, options = ''): Promise<Cid> {
  const answer = await transport.bytes(`block/put?allow-big-block=true&${options}`, { file: [bytes], bytesMax: 1_000 })
  return parseCid(JSON.parse(Buffer.from(answer).toString()).Key)
}

async function corruptBlock(): Promise<Cid> {
  const cid = await put(Buffer.from('sound'))
  const folder = join(kubo.folder, 'blocks')
  for (const name of await readdir(folder, { recursive: true }))
    if (name.endsWith('.data') && (await readFile(join(folder, name), 'utf8')) === 'sound') await writeFile(join(folder, name), 'round')
  return cid
}

test('each bad block gets its verdict, and the others are read, in small and large batches', async () => {
  const batches = new BlockBatches(transport, openGate, async () => false)
  const faults = new Map([
    [await corruptBlock(), 'corrupt'],
    [blocked.cid, 'blocked'],
    [dags.leaf(), 'absent'],
    [await put(Buffer.alloc(sectionBytesMax)), 'oversized'],
    [await put(Buffer.alloc(sectionBytesMax + 1)), 'oversized']
  ])
  const good = await Promise.all(Array.from({ length: 20 }, (_, at) => put(Buffer.of(at))))
  for (const [bad, fault] of faults)
    for (const others of [good.slice(0, 3), good]) {
      const items = await Array.fromAsync(batches.readEach([bad, ...others], {}))
      const verdicts = items.map(item => `${item.cid} ${'fault' in item ? item.fault : 'read'}`)
      assert.deepEqual(verdicts.sort(), [`${bad} ${fault}`, ...others.map(cid => `${cid} read`)].sort())
    }
})

test('a write stores its other blocks beside one that is on the denylist, and one that Kubo cannot decode', async () => {
  const batches = new BlockBatches(transport, openGate, async () => false)
  const others = [blockOf(Buffer.from('f97e00', 'hex'), 0x71), blockOf(Buffer.from('beside them'))]

  await batches.write([blocked, ...others], { purpose: 'restore' })

  for (const block of others) assert.deepEqual(await batches.get(block.cid, {}), block)
})

test('no export of an older Kubo meets a long BLAKE3 digest, neither in a list nor by reading ahead', async () => {
  const failedExports: string[] = []
  const watched: ConstructorParameters<typeof BlockBatches>[0] = {
    bytes: transport.bytes.bind(transport),
    stream: transport.stream.bind(transport),
    async *chunks(path, options) {
      try {
        yield* transport.chunks(path, options)
      } catch (error) {
        failedExports.push(messageOf(error))
        throw error
      }
    }
  }
  const [older, current] = [new BlockBatches(watched, openGate, async () => true), new BlockBatches(watched, openGate, async () => false)]
  const long = await put(Buffer.from('hello'), 'mhtype=blake3&mhlen=64')
  const chain: Cid[] = []
  while (chain.length < 12) chain.unshift(await put(Buffer.from(`{"next":{"/":"${chain[0] ?? long}"}}`), 'cid-codec=dag-json'))
  const read = (batches: BlockBatches, cids: readonly Cid[], ahead: number) =>
    Array.fromAsync(batches.read(cids, { ahead }), ({ cid }) => cid)

  assert.deepEqual(await read(older, [long, ...chain], 0), [long, ...chain])
  assert.deepEqual(await read(older, chain.slice(0, 1), 100), chain)
  assert.deepEqual(await read(older, chain.slice(0, 1), 3), chain.slice(0, 4))
  assert.equal(failedExports.join(), '')
  await read(current, chain.slice(0, 1), 100)
  assert.equal(failedExports.length, 1, 'an export that follows the links does meet the block')
})

test('an oddly encoded block has the links that Kubo finds in it', async () => {
  const leaf = await put(Buffer.from('leaf'))
  const link = `d82a582500${Buffer.from(cidBytes(leaf)).toString('hex')}`
  const json = [
    `[{"/":"${leaf}"},]`,
    `{"a":{ "\\u002f" : "${leaf}" , },}`,
    `[{"/":"${leaf}"}]\0`,
    `{"/":"${leaf}","b":1}`,
    `["{\\"/\\":\\"${leaf}\\"}",{"/":{"bytes":"AA"}}]`,
    `["\\\\",{"\\/":"${leaf}"}]`
  ]
  const cbor = [`82d82a6161${link}`, `d82a81${link}`, `5829${link}`, `82fb3ff8000000000000${link}`]
  const blocks = [
    ...json.map(text => ['dag-json', Buffer.from(text)] as const),
    ...cbor.map(hex => ['dag-cbor', Buffer.from(hex, 'hex')] as const)
  ]
  for (const [codec, bytes] of blocks) {
    const cid = await put(bytes, `cid-codec=${codec}`)
    const expected = linksOf({ cid, bytes }).map(Ref => `${JSON.stringify({ Ref, Err: '' })}\n`)
    assert.equal((await kubo.call(`refs?arg=${cid}&offline=true`)).text, expected.join(''), bytes.toString('latin1'))
  }
})
