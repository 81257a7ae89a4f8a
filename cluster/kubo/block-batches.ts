/**
 * Reads, stores and fetches many blocks in one call. Only `fetch` makes Kubo ask other nodes.
 *
 * Kubo has no command that reads many blocks, so a list of them is stored as a block, and exported. Lists stay until the next garbage
 * collection, 41 bytes for each block: `block/rm` would wait for running pins.
 */
import { hash } from 'node:crypto'
import { encode } from 'cborg'
import { carHeader, cborLink, readCar } from '../../src/blocks/car.ts'
import { blockCidOf, rawCid, withCodec } from '../../src/blocks/cids.ts'
import { sectionBytesMax, sectionHead } from '../../src/blocks/sections.ts'
import type { Block, SizedBlock } from '../../src/blocks/types.ts'
import { isFault } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import { blockBuffer } from '../../src/runtime/chunks.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import { isAbsent } from './local-blocks.ts'
import { badResponse, KuboError, type Transport } from './transport.ts'

/** Calls of `block/get` at a time. So few blocks are not worth a list. */
const getsMax = 8
const answerBytesMax = 1 << 20
/** What a block with SHA-256 adds to a list. */
const linkBytes = 41

export class BlockBatches {
  readonly #transport: Pick<Transport, 'bytes' | 'chunks'>

  constructor(transport: Pick<Transport, 'bytes' | 'chunks'>) {
    this.#transport = transport
  }

  /**
   * Those of the blocks that Kubo has, not verified, and up to `ahead` below them. The caller sets the time limit, and may `recycle` the bytes.
   * @param cids in version 1
   * @throws ClusterError unless Kubo has said of each block whether it has it
   */
  async *read(
    cids: readonly Cid[],
    { ahead = 0, signal }: { readonly ahead?: number } & Abortable
  ): AsyncGenerator<Block, void, undefined> {
    // The same bytes may be wanted under several codecs.
    const left = Map.groupBy(cids, rawCid)
    const take = ({ cid, bytes }: Block): readonly Block[] => {
      const raw = rawCid(cid)
      const names = left.get(raw) ?? []
      left.delete(raw)
      return names.map((cid, at) => ({ cid, bytes: at === 0 ? bytes : Buffer.from(bytes) }))
    }
    try {
      let extra = 0
      // This export ends at the first missing block. It reads each block once, and one with `local-only` three times.
      const listed = ahead > 0 ? cids : [...left.keys()]
      for await (const block of ahead > 0 || left.size > getsMax ? this.#export(listed, 'offline=true', signal) : []) {
        const wanted = take(block)
        if (wanted.length > 0) yield* wanted
        else if (extra++ < ahead) yield block
        else break
      }
    } catch (error) {
      if (!isRefusal(error)) throw error
    }
    if (left.size > getsMax) {
      try {
        // `local-only` passes over missing blocks. It must see no links, because it follows every path to a shared block.
        for await (const block of this.#export([...left.keys()], 'offline=true&local-only=true', signal)) yield* take(block)
        return
      } catch (error) {
        // Kubo is too old for `local-only`, its disk is full, or a collection has taken the list.
        if (!isRefusal(error)) throw error
      }
    }
    for await (const some of batches([...left.keys()], getsMax))
      for (const block of await Promise.all(some.map(cid => this.#get(cid, signal)))) if (block !== undefined) yield* take(block)
  }

  /** Those of the blocks that Kubo can read, of any size. It stores no list, so asking again and again leaves no garbage. */
  async *sizes(cids: readonly Cid[], { signal }: Abortable): AsyncGenerator<SizedBlock, void, undefined> {
    for await (const some of batches(cids, getsMax))
      for (const block of await Promise.all(some.map(cid => this.#stat(cid, signal)))) if (block !== undefined) yield block
  }

  /** Kubo verifies the blocks. It keeps a damaged block that it has already, and pins nothing. */
  async write(blocks: readonly Block[], { signal }: Abortable): Promise<void> {
    // As raw, because Kubo refuses codecs that it does not know. It stores by the hash alone.
    const file = [carHeader(), ...blocks.flatMap(({ cid, bytes }) => [sectionHead({ cid: rawCid(cid), bytes }), bytes])]
    const path = 'dag/import?pin-roots=false&fast-provide-root=false&allow-big-block=true&silent=true'
    await this.#transport.bytes(path, { file, bytesMax: answerBytesMax, signal })
  }

  /**
   * Has Bitswap ask for all these blocks at once, without their children, and returns when Kubo has them. The caller sets the time limit.
   * Bitswap tells blocks apart by CID, so one that a running pin wants under another version or codec is sent twice.
   * @throws ClusterError, also if a block is not valid in the codec of its CID
   */
  async fetch(cids: readonly Cid[], { signal }: Abortable): Promise<void> {
    const list = await this.#putList(cids, signal)
    const answer = await this.#transport.bytes(`refs?arg=${list}`, { bytesMax: answerBytesMax, signal })
    // Kubo reports a failure as one of the lines.
    const [, error] = /"Err":"((?:[^"\\]|\\.)+)"/.exec(Buffer.from(answer).toString()) ?? []
    if (error !== undefined) throw badResponse(error)
  }

  /** About the bytes of these blocks, without their children. @param cids in version 1 @throws ClusterError, also if one is missing */
  async sizeOf(cids: readonly Cid[], { signal }: Abortable): Promise<number> {
    const list = await this.#putList(cids.map(rawCid), signal)
    const answer = await this.#transport.bytes(`dag/stat?arg=${list}&progress=false&offline=true`, { bytesMax: answerBytesMax, signal })
    const [, bytes] = /"TotalSize":(\d+)/.exec(Buffer.from(answer).toString()) ?? []
    if (bytes === undefined) throw badResponse('Kubo has not said how large the blocks are')
    return Number(bytes) - linkBytes * cids.length
  }

  async #putList(cids: readonly Cid[], signal: AbortSignal | undefined): Promise<Cid> {
    const bytes = encode(cids.map(cborLink))
    await this.#transport.bytes('block/put?mhtype=sha2-256&offline=true', { file: [bytes], bytesMax: answerBytesMax, signal })
    return blockCidOf(withCodec(0x71, Uint8Array.of(0x12, 32, ...hash('sha256', bytes, 'buffer'))))
  }

  async *#export(cids: readonly Cid[], options: string, signal: AbortSignal | undefined): AsyncGenerator<Block, void, undefined> {
    const list = await this.#putList(cids, signal)
    let hasList = false
    for await (const block of readCar(this.#transport.chunks(`dag/export?arg=${list}&${options}`, { signal }), blockBuffer)) {
      if (block.cid === list) hasList = true
      else yield block
    }
    if (!hasList) throw badResponse('a garbage collection has taken the list of blocks')
  }

  async #stat(cid: Cid, signal: AbortSignal | undefined): Promise<SizedBlock | undefined> {
    try {
      const answer = await this.#transport.bytes(`block/stat?arg=${rawCid(cid)}&offline=true`, { bytesMax: answerBytesMax, signal })
      const [, size] = /"Size":(\d+)/.exec(Buffer.from(answer).toString()) ?? []
      if (size === undefined) throw badResponse('Kubo has not said how large the block is')
      return { cid, size: Number(size) }
    } catch (error) {
      // A block that is missing or unreadable must not hide the others.
      if (error instanceof KuboError && error.hasCommandFailed) return undefined
      throw error
    }
  }

  async #get(cid: Cid, signal: AbortSignal | undefined): Promise<Block | undefined> {
    try {
      return { cid, bytes: await this.#transport.bytes(`block/get?arg=${cid}&offline=true`, { bytesMax: sectionBytesMax, signal }) }
    } catch (error) {
      if (isAbsent(error)) return undefined
      throw error
    }
  }
}

/** Kubo runs, but this way of asking has failed. */
function isRefusal(error: unknown): boolean {
  return isFault(error, 'kubo_error') || isFault(error, 'invalid')
}
