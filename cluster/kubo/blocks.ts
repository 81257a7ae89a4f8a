/** Single blocks in Kubo, the blocks below one, and signed IPNS records. */

import { z } from 'zod'
import { carHeader } from '../../src/blocks/car.ts'
import { partsOf } from '../../src/blocks/cids.ts'
import { sectionHead } from '../../src/blocks/sections.ts'
import { hashNameOf, isEmptyBlock } from '../../src/blocks/verify.ts'
import { isFault, tryParse } from '../../src/errors.ts'
import { KuboError } from '../../src/kubo/kubo-error.ts'
import { ResponseTooLong } from '../../src/runtime/http-call.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { cidBytes, tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { blockFaultOf } from './block-faults.ts'
import type { Transport } from './transport.ts'

/** Time for a block to arrive from other nodes. */
const blockMs = 60_000
/** Pinning reads all blocks of a list. */
const importMs = 600_000
/** Time for Kubo to read the next block from its own disk. */
const refMs = 120_000
const nameMs = 60_000
/** Bytes of blocks in one call. */
const callBytes = 16 << 20
const answerBytesMax = 1 << 20
/** The `timeout` of the first and the last attempt of `presenceOf`, in microseconds. */
const probeUs = { first: 500, last: 256_000 }
const stat = z.object({ Size: z.number() })
const ref = z.object({ Ref: z.string(), Err: z.string() })
/** `Extra` is the record in base64. */
const routingValue = z.object({ Extra: z.string() })

export interface ReadOptions extends Abortable {
  /** Only if Kubo has the block already. */
  readonly isOffline?: boolean
  /** The time limit. */
  readonly ms?: number
}

type Presence = 'present' | 'absent' | 'blocked' | 'unknown'

export class Blocks {
  readonly #transport: Pick<Transport, 'bytes' | 'stream' | 'parse'>

  constructor(transport: Pick<Transport, 'bytes' | 'stream' | 'parse'>) {
    this.#transport = transport
  }

  /** @throws ClusterError `timeout`, `kubo_error`, `kubo_unreachable` */
  get(cid: Cid, { bytesMax, isOffline = false, ms = blockMs, signal }: { bytesMax: number } & ReadOptions): Promise<Uint8Array> {
    // Bitswap would never bring an empty block.
    if (!isOffline && isEmptyBlock(cid)) return Promise.resolve(new Uint8Array())
    return this.#transport.bytes(`block/get?arg=${cid}${isOffline ? '&offline=true' : ''}`, { bytesMax, signal: deadline(ms, signal) })
  }

  /**
   * Pins a stored block recursively and without a name, by storing it again. Unlike `pin/add`, this neither reads nor fetches what the
   * block links to.
   *
   * @returns `false` if the block is too large for that or has an unknown hash function, or if Kubo does not allow these commands
   */
  async pinWithoutLinks(cid: Cid, { signal }: Abortable): Promise<boolean> {
    const path = tryParse(() => putPathOf(cid))
    if (path === undefined) return false
    try {
      const bytes = await this.get(cid, { bytesMax: callBytes, isOffline: true, signal })
      await this.#transport.bytes(`${path}&pin=true`, { file: [bytes], bytesMax: answerBytesMax, signal })
      return true
    } catch (error) {
      if (error instanceof ResponseTooLong || (error instanceof KuboError && !error.hasCommandFailed)) return false
      throw error
    }
  }

  /** The bytes of a block. Fetches it like {@link get}. */
  async size(cid: Cid, { isOffline = false, ms = blockMs, signal }: ReadOptions): Promise<number> {
    if (!isOffline && isEmptyBlock(cid)) return 0
    const options = { bytesMax: answerBytesMax, signal: deadline(ms, signal) }
    const answer = await this.#transport.bytes(`block/stat?arg=${cid}${isOffline ? '&offline=true' : ''}`, options)
    return this.#transport.parse(Buffer.from(answer).toString(), stat).Size
  }

  /**
   * Whether Kubo has the block to which a path leads, or has the path on its own denylist. It never fails.
   *
   * Even with `offline`, Kubo fetches the folders on the way. A `timeout` that ends before a block can arrive prevents that: Kubo still checks
   * its denylist and reads its disk. If the time ends too early for that, Kubo says that it cannot resolve a name, and is given more.
   */
  async presenceOf(path: string, { signal }: Abortable): Promise<Presence> {
    for (let timeoutUs = probeUs.first; timeoutUs <= probeUs.last; timeoutUs *= 2) {
      const query = new URLSearchParams({ arg: path, offline: 'true', timeout: `${timeoutUs}us` })
      try {
        await this.#transport.bytes(`block/stat?${query}`, { bytesMax: answerBytesMax, signal })
        return 'present'
      } catch (error) {
        if (!(error instanceof KuboError && error.hasCommandFailed)) break
        if (error.message.endsWith('could not resolve name')) continue
        const fault = error.message.endsWith('context deadline exceeded') ? 'absent' : blockFaultOf(error)
        return fault === 'absent' || fault === 'blocked' ? fault : 'unknown'
      }
    }
    return 'unknown'
  }

  /**
   * The CIDs of all blocks below `root`, as bytes in version 1. Kubo reads each block, and fetches none.
   * @throws {@link KuboError} at the first block that is missing or cannot be decoded; ClusterError `timeout`, `kubo_unreachable`
   */
  async *below(root: Cid, { signal }: Abortable = {}): AsyncIterable<Uint8Array> {
    // Base32 is much faster to decode than the base58 of version 0.
    const path = `refs?arg=${root}&recursive=true&unique=true&offline=true&cid-base=base32`
    for await (const { Ref, Err } of this.#transport.stream(path, ref, { idleMs: refMs, signal })) {
      if (Err !== '') throw new KuboError(200, Err)
      // A CID that cannot be parsed cannot be asked for either.
      const cid = tryCid(Ref)
      if (cid !== undefined) yield cidBytes(cid)
    }
  }

  /**
   * Stores blocks, and pins the last one with all that it links to. What the blocks link to must be among them, or in Kubo. Without a block nothing is
   * pinned.
   *
   * @param options.isPinned `false` only stores the blocks
   */
  async import(
    blocks: AsyncIterable<readonly [Cid, Uint8Array]> | Iterable<readonly [Cid, Uint8Array]>,
    { isPinned = true, signal }: { readonly isPinned?: boolean } & Abortable = {}
  ): Promise<void> {
    let file: Uint8Array[] = []
    let bytes = 0
    let last: Cid | undefined
    const send = async (isEnd: boolean) => {
      if (last === undefined) return
      const options = { file: [carHeader(last), ...file], bytesMax: answerBytesMax, signal: deadline(importMs, signal) }
      file = []
      bytes = 0
      // Kubo would announce the root of each part, also one that it does not pin.
      const roots = isEnd && isPinned ? 'pin-roots=true' : 'pin-roots=false&fast-provide-root=false'
      await this.#transport.bytes(`dag/import?${roots}&silent=true&allow-big-block=${!isPinned}`, options)
    }
    for await (const [cid, block] of blocks) {
      if (bytes + block.length > callBytes) await send(false)
      file.push(sectionHead({ cid, bytes: block }), block)
      bytes += block.length
      last = cid
    }
    await send(true)
  }

  /**
   * Publishes a signed IPNS record. Kubo keeps it if the network does not take it.
   * @param options.isUnchecked Kubo does not first search the network for a later record, which takes as long as the put. That one still wins
   */
  async putName(
    ipns: string,
    record: Uint8Array,
    { isUnchecked = false, signal }: { isUnchecked?: boolean } & Abortable = {}
  ): Promise<void> {
    const options = { file: [record], bytesMax: answerBytesMax, signal: deadline(nameMs, signal) }
    try {
      await this.#transport.bytes(`name/put?arg=${ipns}&allow-offline=true&force=${isUnchecked}`, options)
    } catch (error) {
      if (!isUnknownCommand(error)) throw error
      await this.#transport.bytes(`routing/put?arg=/ipns/${ipns}&allow-offline=true`, options)
    }
  }

  /** The signed IPNS record that Kubo knows or finds. The caller has to check it. */
  async getName(ipns: string, { signal }: Abortable = {}): Promise<Uint8Array> {
    const options = { bytesMax: answerBytesMax, signal: deadline(nameMs, signal) }
    try {
      return await this.#transport.bytes(`name/get?arg=${ipns}`, options)
    } catch (error) {
      if (!isUnknownCommand(error)) throw error
      const answer = await this.#transport.bytes(`routing/get?arg=/ipns/${ipns}`, options)
      return Buffer.from(this.#transport.parse(Buffer.from(answer).toString(), routingValue).Extra, 'base64')
    }
  }
}

/** The call that stores a block under exactly this CID. @throws ClusterError `invalid` if its hash function is unknown */
export function putPathOf(cid: Cid): string {
  const { codec, hash, digest } = partsOf(cid)
  const format = cid.startsWith('Qm') ? 'format=v0' : `cid-codec=${codec}`
  return `block/put?${format}&mhtype=${hashNameOf(hash)}&mhlen=${digest.length}&allow-big-block=true`
}

/** Kubo has `name/put` and `name/get` since 0.40. Older versions answer 404, and do the same by `routing/put` and `routing/get`. */
function isUnknownCommand(error: unknown): boolean {
  return isFault(error, 'kubo_error') && error.fault.status === 404
}
