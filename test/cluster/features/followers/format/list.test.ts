import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  decodeRoot,
  decodeShard,
  encodeRoot,
  encodeShard,
  hashOfCid,
  linkOf
} from '../../../../../cluster/features/followers/format/list-format.ts'
import { PinList } from '../../../../../cluster/features/followers/format/pin-list.ts'
import { readRecord, signedRecord } from '../../../../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../../../../cluster/features/ipns/keys.ts'
import { TimeSlicer } from '../../../../../src/runtime/time-slicer.ts'
import { cidBytes } from '../../../../../src/text/codec.ts'
import type { Cid } from '../../../../../src/types.ts'
import { testCid } from '../../../../support/cids.ts'
import fc from '../../../../support/fast-check.ts'

const slicer = new TimeSlicer()

/** Blocks of a list with `count` pins of 2 ** bits parts. `change` may damage a part before the root is made. */
function listOf(count: number, { bits = 2, change = (pins: Pin[], _index: number): Pin[] => pins } = {}) {
  const groups = Array.from({ length: 2 ** bits }, (): Pin[] => [])
  for (let number = 0; number < count; number++) {
    const cid = testCid(number)
    const cidHash = hashOfCid(cidBytes(cid))
    groups[bits === 0 ? 0 : cidHash.readUInt32BE(0) >>> (32 - bits)]?.push({ cid, size: number + 1, name: `pin ${number}`, cidHash })
  }
  const blocks = new Map<Cid, Uint8Array>()
  const put = (block: Uint8Array) => {
    const link = linkOf(block)
    blocks.set(link, block)
    return link
  }
  const shards = groups.map((group, index) => {
    const pins = change(
      group.sort((a, b) => Buffer.compare(a.cidHash, b.cidHash)),
      index
    )
    const bytes = pins.reduce((sum, { size }) => sum + size, 0)
    return { link: pins.length === 0 ? null : put(encodeShard(pins)), pins: pins.length, bytes }
  })
  const root = put(encodeRoot({ title: 'books', addresses: [], bits, shards }))
  const read: Cid[] = []
  const block = async (cid: Cid) => {
    read.push(cid)
    const found = blocks.get(cid)
    if (found === undefined) throw new Error('no such block')
    return found
  }
  return { root, blocks, block, read }
}
type Pin = { cid: Cid; size: number; name: string; cidHash: Buffer }

test('a list orders its pins by hash, and a changed list is read in part', async () => {
  const made = listOf(500)
  const list = await PinList.read(made.root, { block: made.block, slicer })
  assert.deepEqual([list.count, list.bytes, list.fetched], [500, (500 * 501) / 2, 5])
  const keys = list.keys()
  for (const at of [0, 1, 250, 499]) assert.equal(list.positionOf(keys[at] ?? 0), at)
  assert.equal(list.positionOf(12345), -1)
  const found = await Array.fromAsync(list.pinsAt([499, 3], made))
  assert.deepEqual(
    found.map(({ at }) => at),
    [3, 499]
  )
  assert.equal(found[0]?.size, list.sizes()[3])
  const more = listOf(501)
  const next = await PinList.read(more.root, { block: more.block, slicer, before: list })
  assert.deepEqual([next.count, next.fetched], [501, 2])
})

test('a list that lies is refused with the reason', async () => {
  const read = ({ root, block }: ReturnType<typeof listOf>) => PinList.read(root, { block, slicer })
  await assert.rejects(read(listOf(50, { change: pins => [...pins, ...pins.slice(-1)] })), /comes twice/)
  await assert.rejects(read(listOf(50, { change: pins => pins.toReversed() })), /wrong order/)
  const elsewhere =
    Array.from({ length: 50 }, (_, number) => testCid(number)).find(cid => (hashOfCid(cidBytes(cid))[0] ?? 0) >= 64) ?? testCid(0)
  const moved = (pins: Pin[], index: number) => (index === 0 ? [{ cid: elsewhere, size: 1, name: '', cidHash: Buffer.alloc(32) }] : pins)
  await assert.rejects(read(listOf(50, { change: moved })), /wrong part/)
  const wrong = listOf(50)
  const { shards, ...root } = decodeRoot(wrong.blocks.get(wrong.root) ?? new Uint8Array())
  const lying = encodeRoot({ ...root, shards: shards.map(shard => ({ ...shard, bytes: shard.bytes + 1 })) })
  wrong.blocks.set(linkOf(lying), lying)
  await assert.rejects(read({ ...wrong, root: linkOf(lying) }), /figures of the list are wrong/)
  const many = encodeRoot({ ...root, shards: shards.map(shard => ({ ...shard, pins: 2 ** 40 })) })
  wrong.blocks.set(linkOf(many), many)
  await assert.rejects(read({ ...wrong, root: linkOf(many) }), /more than/)
  const content = encodeRoot({ ...root, shards: shards.map(shard => ({ ...shard, link: testCid('content') })) })
  assert.throws(() => decodeRoot(content), /leads to no shard/)
})

test('damaged blocks end as an error, and never as another list', async () => {
  const { root, blocks } = listOf(40, { bits: 0 })
  const rootBlock = blocks.get(root) ?? new Uint8Array()
  const shard = blocks.get(decodeRoot(rootBlock).shards[0]?.link ?? root) ?? new Uint8Array()
  const damage = fc.array(fc.tuple(fc.nat(), fc.nat({ max: 255 })), { minLength: 1, maxLength: 3 })
  const check = (changes: readonly (readonly [number, number])[]) => {
    for (const block of [rootBlock, shard]) {
      const bytes = Uint8Array.from(block)
      for (const [at, byte] of changes) bytes[at % bytes.length] = byte
      try {
        if (block === rootBlock) decodeRoot(bytes)
        else for (const { cidHash, cid } of decodeShard(bytes, { index: 0, bits: 0 })) assert.deepEqual(cidHash, hashOfCid(cidBytes(cid)))
      } catch (error) {
        assert.ok(error instanceof Error && error.name !== 'AssertionError', String(error))
      }
    }
  }
  await fc.assert(fc.property(damage, check), { seed: 5, numRuns: 300 })
  assert.throws(() => decodeShard(new Uint8Array(1 << 20).fill(0x81), { index: 0, bits: 0 }))
})

test('an IPNS record is taken only with the signature of the key in the name', () => {
  const [key, other] = [new SigningKey(SigningKey.newSeed()), new SigningKey(SigningKey.newSeed())]
  const record = { root: linkOf(new Uint8Array()), sequence: 7, validUntil: 1_800_000_000_000 }
  const bytes = signedRecord(key, record, { ttlMs: 60_000 })
  assert.match(key.ipnsName, /^k51[0-9a-z]{59}$/)
  assert.deepEqual(readRecord(key.ipnsName, bytes), record)
  assert.throws(() => readRecord(other.ipnsName, bytes), /signature of the record is wrong/)
  for (let at = 0; at < bytes.length; at += 7) {
    const damaged = Uint8Array.from(bytes)
    damaged[at] = (damaged[at] ?? 0) ^ 1
    assert.throws(() => readRecord(key.ipnsName, damaged))
  }
})
