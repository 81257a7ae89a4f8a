/** CARs, streams of blocks, and the decoding of blocks: everything here reads data from outside. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CarBufferReader } from '@ipld/car/buffer-reader'
import { missingBlockJson } from '../../../src/api/json/blocks.ts'
import { carHeader, readCar } from '../../../src/blocks/car.ts'
import { blockCidOf, withCodec } from '../../../src/blocks/cids.ts'
import { examine } from '../../../src/blocks/links.ts'
import { sectionHead } from '../../../src/blocks/sections.ts'
import type { Block } from '../../../src/blocks/types.ts'
import { flawOf } from '../../../src/blocks/verify.ts'
import { decodeBlocks, encodeBlocks } from '../../../src/client/block-stream.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { cidBytes, multihashOf, otherVersionOf } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { blockOf } from '../../support/dags.ts'
import fc from '../../support/fast-check.ts'

const blocks = fc.array(
  fc.uint8Array({ maxLength: 400, size: 'max' }).map(bytes => blockOf(bytes)),
  { maxLength: 6 }
)
const carOf = (all: readonly Block[]) => Buffer.concat([carHeader(), ...all.flatMap(block => [sectionHead(block), block.bytes])])
const plain = ({ cid, bytes }: { cid: unknown; bytes: Uint8Array }) => `${cid} ${Buffer.from(bytes).toString('hex')}`
const isInvalid = (error: unknown) => isFault(error, 'invalid')

function* chunksOf(bytes: Uint8Array, size: number): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

test('a CAR is read in chunks of any size, with the offsets of its blocks, and @ipld/car reads the same', async () => {
  const check = fc.property(blocks, fc.integer({ min: 1, max: 900 }), async (written, size) => {
    const car = carOf(written)
    const read = await Array.fromAsync(readCar(chunksOf(car, size)))
    assert.deepEqual(read.map(plain), written.map(plain))
    assert.deepEqual(CarBufferReader.fromBytes(car).blocks().map(plain), written.map(plain))
    for (const { offset, bytes } of read) assert.ok(car.subarray(offset, offset + bytes.length).equals(bytes))
  })
  await fc.assert(check)
})

test('a CID of version 0 is read as version 1', async () => {
  const block = blockOf(Buffer.of(), 0x70)
  const [read] = await Array.fromAsync(readCar([carOf([{ ...block, cid: otherVersionOf(block.cid) as Cid }])]))
  assert.equal(read?.cid, block.cid)
})

test('a CAR that is changed, cut or followed by text gives a clear error, and no changed block passes', async () => {
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 })
  const check = fc.property(blocks, edits, fc.nat(3_000), fc.string(), async (written, changes, length, text) => {
    const car = Buffer.concat([carOf(written).subarray(0, length), Buffer.from(text)])
    for (const [at, byte] of changes) car[at % car.length] = byte
    const contents = written.map(({ bytes }) => Buffer.from(bytes).toString('hex'))
    try {
      for await (const block of readCar(chunksOf(car, 50)))
        if ('links' in examine(block) && multihashOf(block.cid)[0] !== 0)
          assert.ok(contents.includes(Buffer.from(block.bytes).toString('hex')))
    } catch (error) {
      if (!isInvalid(error)) throw error
    }
  })
  await fc.assert(check, { numRuns: 2_000 })
})

test('a section of more than 8 MiB is refused at its length, also the header', async () => {
  for (const start of [[], [carHeader()]])
    for (const length of [Buffer.of(0x81, 0x80, 0x80, 0x04), Buffer.alloc(9, 0x80)])
      await assert.rejects(Array.fromAsync(readCar([...start, length])), /larger than 8 MiB/)
})

test('any bytes in any codec have links or are unsupported', async () => {
  const codecs = fc.constantFrom([0x70], [0x71], [0x78], [0x85, 1], [0xa9, 2])
  const check = fc.property(codecs, fc.uint8Array({ maxLength: 60 }), (codec, bytes) => {
    const found = examine({ cid: blockCidOf(Uint8Array.of(1, ...codec, ...multihashOf(blockOf(bytes).cid))), bytes })
    assert.ok('links' in found || found.kind === 'unsupported')
  })
  await fc.assert(check, { numRuns: 2_000 })
})

test('an unknown hash function, or a digest that is too short, is never verified', () => {
  const { cid, bytes } = blockOf(Buffer.of(1))
  const digest = multihashOf(cid).subarray(2)
  const kindOf = (code: number, length: number) =>
    flawOf({ cid: blockCidOf(withCodec(0x55, Uint8Array.of(code, length, ...digest.subarray(0, length)))), bytes })?.kind
  const kinds = [kindOf(0x12, 20), kindOf(0x12, 4), kindOf(0x12, 0), kindOf(0x22, 32), kindOf(0x13, 32), kindOf(0, 32)]
  assert.deepEqual(kinds, [undefined, 'unsupported', 'unsupported', 'unsupported', 'damaged', 'damaged'])
})

test('a stream of blocks carries notes and a late error, and does not pass if it is cut off anywhere', async () => {
  const [small, large] = [blockOf(Buffer.of(1)), blockOf(Buffer.alloc(70_000))]
  const note = { cid: small.cid, kind: 'absent', reason: 'no peer has it' } as const
  const bytesOf = async (items: Iterable<Block | typeof note>) =>
    Buffer.concat(await Array.fromAsync(encodeBlocks(items, missingBlockJson)))
  const decoded = (bytes: Uint8Array) => Array.fromAsync(decodeBlocks([bytes], missingBlockJson))
  assert.deepEqual(await decoded(await bytesOf([small, large, note])), [small, large, note])
  const short = await bytesOf([small, note])
  for (let length = 0; length < short.length; length++) await assert.rejects(decoded(short.subarray(0, length)), isInvalid)
  function* failing() {
    yield small
    throw new ClusterError({ code: 'timeout' }, 'too late')
  }
  await assert.rejects(decoded(await bytesOf(failing())), error => isFault(error, 'timeout') && error.message === 'too late')
})

test('dag-cbor that only older Kubos pin has its links: NaN, and an array and a link of indefinite length', () => {
  const { cid } = blockOf(Buffer.of(1))
  const block = blockOf(Buffer.concat([Buffer.from('9ff97e00d82a5f41005824', 'hex'), cidBytes(cid), Buffer.of(0xff, 0xff)]), 0x71)
  assert.deepEqual(examine(block), { cid: block.cid, links: [cid] })
})
