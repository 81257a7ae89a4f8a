/** Restores the form of an upload from a delta, with the blocks that the members have. */
import { decode } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { isRaw } from '../../src/blocks/cids.ts'
import type { ReadBlocksOptions, WantedBlock } from '../../src/blocks/types.ts'
import { ClusterError, invalid, tryParse } from '../../src/errors.ts'
import type { DeltaPart } from '../../src/sites/delta.ts'
import type { Cid } from '../../src/types.ts'

/** Reads some blocks. Its result throws for one that could not be read. */
export type ReadBatch = (cids: readonly Cid[]) => Promise<(cid: Cid) => Uint8Array>

/** Blocks in one read, and the bytes and parts of a delta that may wait for it. */
export const batchBlocks = 32
const batchBytes = 1 << 20
const batchPartsMax = 1_000
const largeBytes = 128 << 10
/** So few blocks are read one by one. For large ones that costs Kubo less than an export, which it sends in pieces of 4 KiB. */
const largeBatchBlocks = 8

/**
 * Kubo gets each batch while the next is read.
 * @param options.isLocal the blocks are in this peer's Kubo, so a further read costs no round trip
 * @throws ClusterError `invalid`, and as `read`
 */
export async function* expandDelta(delta: AsyncIterable<DeltaPart>, read: ReadBatch, { isLocal = false } = {}): AsyncIterable<Buffer> {
  let blocksMax = batchBlocks
  const expand = async (parts: readonly DeltaPart[]): Promise<readonly Buffer[]> => {
    const bytesOf = await read(parts.filter(part => typeof part === 'string'))
    const pieces = parts.map(part => (typeof part === 'string' ? contentOf(part, bytesOf(part)) : part))
    const hasLarge = pieces.some(({ length }) => length >= largeBytes)
    blocksMax = isLocal && hasLarge ? largeBatchBlocks : batchBlocks
    // Joining small pieces saves writes, and joining large ones would only copy them.
    if (!hasLarge) return [Buffer.concat(pieces)]
    return pieces.map(({ buffer, byteOffset, length }) => Buffer.from(buffer, byteOffset, length))
  }
  let before: readonly Buffer[] | Promise<readonly Buffer[]> = []
  for await (const parts of batchesOf(delta, () => blocksMax)) {
    const next = expand(parts)
    // It is awaited in its turn.
    next.catch(() => {})
    yield* await before
    before = next
  }
  yield* await before
}

/**
 * The reasons for a failure are left out, because they describe members, and a customer may be asking.
 * @returns a function that throws ClusterError `conflict` for a block that could not be read
 */
export async function readBatch(
  blocks: Pick<ClusterApi, 'readBlocks'>,
  wanted: readonly WantedBlock[],
  options: Pick<ReadBlocksOptions, 'first' | 'signal'>
): ReturnType<ReadBatch> {
  const found = new Map<Cid, Uint8Array>()
  try {
    for await (const block of wanted.length > 0 ? blocks.readBlocks(wanted, { ...options, isForKubo: true }) : [])
      if ('bytes' in block) found.set(block.cid, block.bytes)
  } catch (error) {
    if (options.signal?.aborted || !(error instanceof ClusterError)) throw error
  }
  return cid => {
    const bytes = found.get(cid)
    if (bytes === undefined) throw unusable('some of its blocks cannot be read now')
    return bytes
  }
}

export function unusable(reason: string): ClusterError {
  return new ClusterError({ code: 'conflict' }, `the earlier version cannot be used, because ${reason}`)
}

function contentOf(cid: Cid, block: Uint8Array): Uint8Array {
  if (isRaw(cid)) return block
  const { Data, Links } = tryParse(() => decode(block)) ?? {}
  const content = Data && Links?.length === 0 ? tryParse(() => UnixFS.unmarshal(Data))?.data : undefined
  if (content === undefined) throw invalid(`the delta names ${cid}, which is no leaf of a file: send the bytes instead`)
  return content
}

async function* batchesOf(parts: AsyncIterable<DeltaPart>, blocksMax: () => number): AsyncIterable<readonly DeltaPart[]> {
  const batch: DeltaPart[] = []
  let [blocks, bytes] = [0, 0]
  for await (const part of parts) {
    batch.push(part)
    if (typeof part === 'string') blocks++
    else bytes += part.length
    if (blocks < blocksMax() && bytes < batchBytes && batch.length < batchPartsMax) continue
    yield batch.splice(0)
    blocks = bytes = 0
  }
  yield batch
}
