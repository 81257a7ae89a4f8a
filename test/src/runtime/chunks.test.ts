import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { ChunkWriter, chunkBytes, recycle } from '../../../src/runtime/chunks.ts'

function chunksOf(...pieces: readonly Buffer[]): Buffer[] {
  const chunks: Buffer[] = []
  const writer = new ChunkWriter(chunk => chunks.push(chunk))
  for (const piece of pieces) writer.write(piece)
  writer.flush()
  writer.flush()
  return chunks
}

test('pieces of any size become full chunks and a rest, which stay valid while nobody recycles them', () => {
  const pieces = [1, 0, chunkBytes, 70_000, 3 * chunkBytes + 5, 17].map(bytes => randomBytes(bytes))
  const chunks = chunksOf(...pieces)
  chunksOf(randomBytes(10 * chunkBytes))
  assert.ok(Buffer.concat(chunks).equals(Buffer.concat(pieces)))
  assert.ok(chunks.slice(0, -1).every(({ length }) => length === chunkBytes))
})

test('a recycled chunk is used again, once, and a small chunk does not hold a large buffer', () => {
  const [first = Buffer.alloc(0)] = chunksOf(randomBytes(chunkBytes))
  recycle(first.subarray(10))
  recycle(first)
  recycle(Buffer.alloc(chunkBytes))
  const reused = chunksOf(randomBytes(3 * chunkBytes)).map(({ buffer }) => buffer === first.buffer)
  assert.deepEqual(reused, [true, false, false])
  assert.ok((chunksOf(randomBytes(100))[0]?.buffer.byteLength ?? 0) < chunkBytes)
})
