/**
 * Reads, stores and fetches many blocks in one call. Only `fetch` makes Kubo ask other nodes.
 *
 * Kubo has no command that reads many blocks, so a list of them is stored as a block, and exported. Lists stay until the next garbage
 * collection, 41 bytes for each block: `block/rm` would wait for running pins.
 */
import { hash } from 'node:crypto'
import { encode } from 'cborg'
import { z } from 'zod'
import { carHeader, cborLink, readCar } from '../../src/blocks/car.ts'
import { blockCid, blockCidOf, dagCborCodec, partsOf, rawCid, rawCodec, withCodec } from '../../src/blocks/cids.ts'
import { sectionBytesMax, sectionHead } from '../../src/blocks/sections.ts'
import type { Block, SizedBlock } from '../../src/blocks/types.ts'
import { isFault, messageOf } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import { blockBuffer } from '../../src/runtime/chunks.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { cidBytes, tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { blockFaultOf, type FaultyBlock, faultyBlock } from './block-faults.ts'
import type { BlockGate, GateOptions } from './block-gate.ts'
import { badResponse, type Transport } from './transport.ts'

/** Calls of `block/get` at a time. So few blocks are not worth a list. */
const getsMax = 8
const answerBytesMax = 1 << 20
const oversizedBytesMax = 32 << 20
/** What a block with SHA-256 adds to a list. */
const linkBytes = 41
const blake3 = 0x1e
const refLine = z.object({ Ref: z.string() })

interface ReadOptions extends Abortable {
  /** Up to this many readable blocks below the wanted ones are welcome too. */
  readonly ahead?: number
}

interface ReadEachOptions extends ReadOptions {
  /** If an export passes over most of the blocks, they count as `absent`. Otherwise each of them costs a call that asks for the reason. */
  readonly expectsAbsence?: boolean
}

export class BlockBatches {
  readonly #transport: Pick<Transport, 'bytes' | 'chunks' | 'stream'>
  readonly #gate: BlockGate
  readonly #mayCrash: (options: Abortable) => Promise<boolean>
  readonly #pinnedLists = new Set<Cid>()

  /** @param mayCrash whether a panic in `dag/export` would end this Kubo */
  constructor(
    transport: Pick<Transport, 'bytes' | 'chunks' | 'stream'>,
    gate: BlockGate,
    mayCrash: (options: Abortable) => Promise<boolean>
  ) {
    this.#transport = transport
    this.#gate = gate
    this.#mayCrash = mayCrash
  }

  /** Like {@link readEach}, but only the blocks that Kubo gives. */
  async *read(cids: readonly Cid[], options: ReadOptions): AsyncGenerator<Block, void, undefined> {
    for await (const item of this.readEach(cids, { ...options, expectsAbsence: true })) if ('bytes' in item) yield item
  }

  /**
   * For each block its bytes, not verified, or why Kubo does not give them. The caller sets the time limit, and may `recycle` the bytes.
   * @param cids in version 1
   * @throws ClusterError if Kubo as a whole fails
   */
  async *readEach(cids: readonly Cid[], options: ReadEachOptions): AsyncGenerator<Block | FaultyBlock, void, undefined> {
    const { ahead = 0, signal } = options
    if (ahead === 0 || !(await this.#mayCrash({ signal }))) return yield* this.#read(cids, options)
    // An export that follows links could meet any block, so this Kubo is first asked which blocks lie below.
    const below = await this.#below(cids, ahead, signal)
    for await (const item of this.#read([...cids, ...below], { ...options, ahead: 0 }))
      if ('bytes' in item || !below.has(item.cid)) yield item
  }

  /** Like {@link readEach} for one block. It stores no list. */
  async get(cid: Cid, { signal }: Abortable): Promise<Block | FaultyBlock> {
    const item = await this.#get(cid, sectionBytesMax, signal)
    return 'bytes' in item ? unlessOversized(item) : item
  }

  /** Like {@link get} for a block that fits into no CAR. It is `oversized` only above {@link oversizedBytesMax}. */
  getOversized(cid: Cid, { signal }: Abortable): Promise<Block | FaultyBlock> {
    return this.#get(cid, oversizedBytesMax, signal)
  }

  /** Those of the blocks that Kubo can read, of any size. It stores no list, so asking again and again leaves no garbage. */
  async *sizes(cids: readonly Cid[], { signal }: Abortable): AsyncGenerator<SizedBlock, void, undefined> {
    for await (const block of this.statEach(cids, { signal })) if (!('fault' in block)) yield block
  }

  /** Like {@link sizes}, but also says why Kubo does not give the others. */
  async *statEach(cids: readonly Cid[], { signal }: Abortable): AsyncGenerator<SizedBlock | FaultyBlock, void, undefined> {
    for await (const some of batches(cids, getsMax)) yield* await Promise.all(some.map(cid => this.#stat(cid, signal)))
  }

  /** Stores those of the blocks that the gate admits. Kubo verifies them. It keeps a damaged block that it has already, and pins nothing. */
  async write(blocks: readonly Block[], { purpose, signal }: GateOptions): Promise<void> {
    using admitted = await this.#gate.admit(blocks, { purpose, signal })
    if (admitted.blocks.length === 0) return
    // As raw, because Kubo refuses codecs that it does not know. It stores by the hash alone.
    const file = [carHeader(), ...admitted.blocks.flatMap(({ cid, bytes }) => [sectionHead({ cid: rawCid(cid), bytes }), bytes])]
    const path = 'dag/import?pin-roots=false&fast-provide-root=false&allow-big-block=true&silent=true'
    await this.#transport.bytes(path, { file, bytesMax: answerBytesMax, signal })
  }

  /**
   * Has Bitswap ask for all admitted blocks at once, without their children, and returns when Kubo has them. The caller sets the time limit.
   * Bitswap tells blocks apart by CID, so one that a running pin wants under another version or codec is sent twice.
   * @throws ClusterError, also if a block is not valid in the codec of its CID
   */
  async fetch(cids: readonly Cid[], { purpose, signal }: GateOptions): Promise<void> {
    const offered = cids.map(cid => ({ cid }))
    using admitted = await this.#gate.admit(offered, { purpose, signal })
    const wanted = admitted.blocks.map(({ cid }) => cid)
    const list = await this.#putList(wanted, signal)
    const answer = await this.#transport.bytes(`refs?arg=${list}`, { bytesMax: answerBytesMax, signal })
    // Kubo reports a failure as one of the lines.
    const [, error] = /"Err":"((?:[^"\\]|\\.)+)"/.exec(Buffer.from(answer).toString()) ?? []
    if (error !== undefined) throw badResponse(error)
  }

  /** Has Kubo look in its own store for a range of keys that no block has, and then for each again. */
  async lookUpUnusedKeys({ first, length }: { readonly first: number; readonly length: number }, { signal }: Abortable): Promise<void> {
    // Each key is a number within a digest of zeros. To make a CID of each would take as long as Kubo needs for the lookups.
    const link = encode(cborLink(blockCidOf(withCodec(rawCodec, Uint8Array.of(0x12, 32, ...new Uint8Array(32))))))
    const links = Buffer.alloc(length * linkBytes, link)
    for (let at = 0; at < length; at++) links.writeUInt32BE(first + at, (at + 1) * linkBytes - 8)
    const arrayHead = encode(new Array(length).fill(0)).subarray(0, -length)
    const list = await this.#putCbor(Buffer.concat([arrayHead, links]), signal)
    await this.#transport.bytes(`refs?arg=${list}&arg=${list}&offline=true`, { bytesMax: answerBytesMax, signal })
  }

  /**
   * Stores a small block that Kubo cannot have yet, because it skips the write of a known one. This takes none of Kubo's locks.
   * @returns Kubo's error; empty if it has stored the block; `undefined` if it is down or slow, or has refused the call
   */
  async probeWrite({ signal }: Abortable): Promise<string | undefined> {
    try {
      await this.#putCbor(encode(['flotilla write probe', Math.random()]), signal)
      return ''
    } catch (error) {
      return blockFaultOf(error) === undefined ? undefined : messageOf(error)
    }
  }

  /**
   * Pins a list of blocks. Unlike `pin/add`, this neither reads nor fetches them.
   * @param options.beforePin gets the CID of the list
   */
  async pinList(
    cids: readonly Cid[],
    { beforePin, signal }: { readonly beforePin: (list: Cid) => Promise<void> } & Abortable
  ): Promise<void> {
    const bytes = encode(cids.map(cborLink))
    const list = cborCid(bytes)
    await beforePin(list)
    this.#pinnedLists.add(list)
    const path = 'block/put?cid-codec=dag-cbor&mhtype=sha2-256&pin=true&offline=true'
    await this.#transport.bytes(path, { file: [bytes], bytesMax: answerBytesMax, signal })
  }

  /** Succeeds if the list has no pin. */
  async unpinList(list: Cid, { signal }: Abortable): Promise<void> {
    // It may be left over from before a restart.
    this.#pinnedLists.add(list)
    try {
      await this.#transport.bytes(`pin/rm?arg=${list}&offline=true`, { bytesMax: answerBytesMax, signal })
    } catch (error) {
      if (!isFault(error, 'kubo_error') || !/not pinned( or pinned indirectly)?$/.test(error.message)) throw error
    }
    this.#pinnedLists.delete(list)
  }

  /** Whether a pin of `cid` in Kubo is that of {@link pinList}. The tracker has no record of it, so it looks like a manual pin. */
  isPinnedList(cid: Cid): boolean {
    return this.#pinnedLists.has(cid)
  }

  /** About the bytes of these blocks, without their children. @param cids in version 1 @throws ClusterError, also if one is missing */
  async sizeOf(cids: readonly Cid[], { signal }: Abortable): Promise<number> {
    const list = await this.#putList(cids.map(rawCid), signal)
    const answer = await this.#transport.bytes(`dag/stat?arg=${list}&progress=false&offline=true`, { bytesMax: answerBytesMax, signal })
    const [, bytes] = /"TotalSize":(\d+)/.exec(Buffer.from(answer).toString()) ?? []
    if (bytes === undefined) throw badResponse('Kubo has not said how large the blocks are')
    return Number(bytes) - linkBytes * cids.length
  }

  async *#read(
    cids: readonly Cid[],
    { ahead = 0, expectsAbsence = false, signal }: ReadEachOptions
  ): AsyncGenerator<Block | FaultyBlock, void, undefined> {
    const left = new Unanswered(cids)
    const unexportable = left.rawCids().filter(cid => !isExportable(cid))
    for await (const item of this.#getEach(unexportable, signal)) yield* left.take(item)
    try {
      let extra = 0
      // This export ends at the first missing block. It reads each block once, and one with `local-only` three times.
      const listed = ahead > 0 ? cids.filter(isExportable) : left.rawCids()
      for await (const block of left.size > (ahead > 0 ? 0 : getsMax) ? this.#export(listed, 'offline=true', signal) : []) {
        const wanted = left.take(block)
        if (wanted.length > 0) yield* wanted
        else if (extra++ < ahead) yield block
        else break
      }
    } catch (error) {
      if (!isRefusal(error)) throw error
    }
    if (left.size > getsMax) {
      try {
        // `local-only` passes over missing and unreadable blocks alike. It must see no links, because it follows every path to a shared block.
        for await (const block of this.#export(left.rawCids(), 'offline=true&local-only=true', signal)) yield* left.take(block)
        if (expectsAbsence && left.size > cids.length / 2 && (await this.#isFirstAbsent(left.rawCids(), signal)))
          for (const cid of left.rawCids()) yield* left.take({ cid, fault: 'absent', message: '' })
      } catch (error) {
        // Kubo is too old for `local-only`, its disk is full, a collection has taken the list, or a block is oversized.
        if (!isRefusal(error)) throw error
      }
    }
    for await (const item of this.#getEach(left.rawCids(), signal)) yield* left.take(item)
  }

  /** One sample tells new content from a copy in which most blocks are corrupt. */
  async #isFirstAbsent(cids: readonly Cid[], signal: AbortSignal | undefined): Promise<boolean> {
    const [first] = await Array.fromAsync(this.#getEach(cids.slice(0, 1), signal))
    return first !== undefined && 'fault' in first && first.fault === 'absent'
  }

  async #get(cid: Cid, bytesMax: number, signal: AbortSignal | undefined): Promise<Block | FaultyBlock> {
    try {
      return { cid, bytes: await this.#transport.bytes(`block/get?arg=${rawCid(cid)}&offline=true`, { bytesMax, signal }) }
    } catch (error) {
      return faultyBlock(cid, error)
    }
  }

  async *#getEach(cids: readonly Cid[], signal: AbortSignal | undefined): AsyncGenerator<Block | FaultyBlock, void, undefined> {
    for await (const some of batches(cids, getsMax)) yield* await Promise.all(some.map(cid => this.get(cid, { signal })))
  }

  /** Up to `count` blocks below these, each after one that links to it, as far as Kubo can read and export them. */
  async #below(cids: readonly Cid[], count: number, signal: AbortSignal | undefined): Promise<ReadonlySet<Cid>> {
    const [wanted, below] = [new Set(cids), new Set<Cid>()]
    try {
      const path = `refs?arg=${await this.#putList(cids, signal)}&recursive=true&unique=true&offline=true`
      for await (const { Ref } of this.#transport.stream(path, refLine, { signal })) {
        const link = tryCid(Ref)
        if (link === undefined || !isExportable(link) || below.size === count) break
        const cid = blockCid(link)
        if (!wanted.has(cid)) below.add(cid)
      }
    } catch (error) {
      if (!isRefusal(error)) throw error
    }
    return below
  }

  #putList(cids: readonly Cid[], signal: AbortSignal | undefined): Promise<Cid> {
    return this.#putCbor(encode(cids.map(cborLink)), signal)
  }

  async #putCbor(bytes: Uint8Array, signal: AbortSignal | undefined): Promise<Cid> {
    await this.#transport.bytes('block/put?mhtype=sha2-256&offline=true', { file: [bytes], bytesMax: answerBytesMax, signal })
    return cborCid(bytes)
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

  async #stat(cid: Cid, signal: AbortSignal | undefined): Promise<SizedBlock | FaultyBlock> {
    try {
      const answer = await this.#transport.bytes(`block/stat?arg=${rawCid(cid)}&offline=true`, { bytesMax: answerBytesMax, signal })
      const [, size] = /"Size":(\d+)/.exec(Buffer.from(answer).toString()) ?? []
      if (size === undefined) throw badResponse('Kubo has not said how large the block is')
      return { cid, size: Number(size) }
    } catch (error) {
      // A block that is missing or unreadable must not hide the others.
      return faultyBlock(cid, error)
    }
  }
}

/** The blocks of a call that have no answer yet, by their raw CIDs: the same bytes may be wanted under several codecs. */
class Unanswered {
  readonly #names: Map<Cid, Cid[]>

  constructor(cids: readonly Cid[]) {
    this.#names = Map.groupBy(cids, rawCid)
  }

  get size(): number {
    return this.#names.size
  }

  rawCids(): readonly Cid[] {
    return [...this.#names.keys()]
  }

  /** @returns the answer under each CID by which the block is still wanted */
  take(item: Block | FaultyBlock): readonly (Block | FaultyBlock)[] {
    const raw = rawCid(item.cid)
    const names = this.#names.get(raw) ?? []
    this.#names.delete(raw)
    if ('fault' in item) return names.map(cid => ({ ...item, cid }))
    return names.map((cid, at) => unlessOversized({ cid, bytes: at === 0 ? item.bytes : Buffer.from(item.bytes) }))
  }
}

function cborCid(bytes: Uint8Array): Cid {
  return blockCidOf(withCodec(dagCborCodec, Uint8Array.of(0x12, 32, ...hash('sha256', bytes, 'buffer'))))
}

/** A section of a CAR holds the CID too. The text of a CID is longer than its bytes, so few CIDs have to be decoded. */
function unlessOversized(block: Block): Block | FaultyBlock {
  const { cid, bytes } = block
  const spareBytes = sectionBytesMax - bytes.length
  return cid.length <= spareBytes || cidBytes(cid).length <= spareBytes ? block : { cid, fault: 'oversized', message: '' }
}

/** `dag/export` panics at a digest that is longer than the default of its hash function. */
function isExportable(cid: Cid): boolean {
  if (cid.startsWith('bafkrei')) return true
  const { hash, digest } = partsOf(cid)
  return digest.length <= (hash === blake3 ? 32 : 64)
}

/** Kubo runs, but this way of asking has failed. */
function isRefusal(error: unknown): boolean {
  return isFault(error, 'kubo_error') || isFault(error, 'invalid')
}
