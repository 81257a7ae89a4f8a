import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { carFilter } from '../../../proxy/gateway/takedown.ts'
import { cidBytes, parseCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { inline, testCid } from '../../support/cids.ts'

function section(...parts: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(parts)
  return Buffer.concat([body.length < 128 ? Buffer.of(body.length) : Buffer.of(0x80 | (body.length & 0x7f), body.length >> 7), body])
}

const cids = [testCid(1), parseCid('QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'), inline('x'.repeat(100)), testCid(2)]
const sections = [section(Buffer.alloc(58, 1)), ...cids.map((cid, at) => section(cidBytes(cid), Buffer.alloc([700, 4, 0, 1][at] ?? 0, at)))]
const car = Buffer.concat(sections)

async function filtered(bytes: Buffer, chunkBytes: number, denied?: Cid): Promise<{ passed: Buffer; isWhole: boolean }> {
  const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, at) =>
    bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes)
  )
  const passed: Buffer[] = []
  const filter = Readable.from(chunks).pipe(carFilter(cid => cid === denied))
  const isWhole = await new Promise<boolean>(resolve =>
    filter
      .on('data', chunk => passed.push(chunk))
      .on('end', () => resolve(true))
      .on('error', () => resolve(false))
  )
  return { passed: Buffer.concat(passed), isWhole }
}

test('a CAR passes unchanged, and ends before a denied block, wherever its chunks end', async () => {
  for (const chunkBytes of [1, 2, 3, 7, 36, 37, 59, 60, 255, 256, 797, car.length]) {
    assert.deepEqual(await filtered(car, chunkBytes), { passed: car, isWhole: true })
    for (const [at, cid] of cids.entries())
      assert.deepEqual(await filtered(car, chunkBytes, cid), { passed: Buffer.concat(sections.slice(0, at + 1)), isWhole: false })
  }
})

test('what is no block does not pass', async () => {
  for (const rest of [Buffer.from('\n\n[Gateway Error: CAR stream truncated]'), Buffer.alloc(5_000, 0xff)])
    assert.deepEqual(await filtered(Buffer.concat([car, rest]), 100), { passed: car, isWhole: false })
  assert.equal((await filtered(car.subarray(0, 300), 100)).isWhole, false)
})
