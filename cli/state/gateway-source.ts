/**
 * An HTTP gateway as the source of a walk. It is asked for the whole DAG below a block as a CAR, and for the block alone if that does not
 * bring it. What a CAR leaves out, the walk asks for in its next round.
 *
 * @see https://specs.ipfs.tech/http-gateways/trustless-gateway/
 */
import { readCar } from '../../src/blocks/car.ts'
import { blockCid, partsOf, rawCodec } from '../../src/blocks/cids.ts'
import { sectionBytesMax } from '../../src/blocks/sections.ts'
import type { Block, BlockSource, MissingBlock, WantedBlock } from '../../src/blocks/types.ts'
import { flawOf } from '../../src/blocks/verify.ts'
import { isFault, messageOf } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { merged } from '../../src/runtime/merged.ts'
import type { Cid } from '../../src/types.ts'
import type { GatewayAnswer, GatewayClient } from './gateway-client.ts'
import { statusText } from './retries.ts'

/** Requests at a time, in one call of the walk. */
const requestsMax = 4
/** Attempts at one block that bring it no further, and all attempts: an answer that is cut off is continued. */
const failuresMax = 3
const attemptsMax = 100
const retryMs = 500
/** After a useless CAR this many blocks are asked for alone, and twice as many after each further one. */
const singleBlocksMin = 8

export class GatewaySource implements BlockSource {
  readonly name: string
  readonly sendsDags = true
  readonly silenceMs = Number.POSITIVE_INFINITY
  readonly #gateway: GatewayClient
  #singleBlocks = { left: 0, next: singleBlocksMin }

  constructor(gateway: GatewayClient) {
    this.name = gateway.name
    this.#gateway = gateway
  }

  async *read(wanted: readonly WantedBlock[], { signal }: Abortable): AsyncIterable<Block | MissingBlock> {
    const queue = wanted.values()
    const fetchOne = this.#fetch.bind(this)
    async function* worker() {
      for (const block of queue) yield* fetchOne(block, { signal })
    }
    let isComplete = false
    try {
      // Requests that are left early end by their signal.
      yield* merged(Array.from({ length: requestsMax }), worker, { awaitsEnd: false })
      isComplete = true
    } finally {
      // The walk has cut it off, because the cluster has most of these DAGs: they are versions of earlier ones.
      if (!isComplete) this.#avoidCars()
    }
  }

  async *#fetch({ cid, root }: WantedBlock, options: Abortable): AsyncGenerator<Block | MissingBlock, void, undefined> {
    // A gateway that serves only its own pins may compare the text.
    const path = blockCid(root) === cid ? root : cid
    const triesCar = partsOf(cid).codec !== rawCodec && --this.#singleBlocks.left < 0
    if (triesCar && (yield* this.#dag(cid, path, options))) return
    const result = await this.#block(cid, path, options)
    if (triesCar && 'bytes' in result) this.#avoidCars()
    yield result
  }

  /** @returns whether the block itself has come */
  async *#dag(cid: Cid, path: Cid, { signal }: Abortable): AsyncGenerator<Block, boolean, undefined> {
    let blocks = 0
    try {
      using answer = await this.#gateway.get(path, { format: 'car', signal })
      if (answer.statusCode !== 200 || !/car|octet-stream/.test(String(answer.headers['content-type'] ?? 'car'))) return false
      for await (const block of readCar(answer.chunks)) {
        if (blocks === 0 && (block.cid !== cid || flawOf(block) !== undefined)) return false
        blocks++
        yield block
      }
      if (blocks > 1) this.#singleBlocks.next = singleBlocksMin
    } catch {
      // It is cut off, or ends with a line of text, as when Kubo lacks a block. Either way the walk knows what is still open.
      signal?.throwIfAborted()
    }
    return blocks > 0
  }

  async #block(cid: Cid, path: Cid, { signal }: Abortable): Promise<Block | MissingBlock> {
    const gateway = this.#gateway
    const missing = (kind: MissingBlock['kind'], reason: string): MissingBlock => ({ cid, kind, reason: `${this.name}: ${reason}` })
    let bytes: Uint8Array = Buffer.of()
    let last = missing('unreachable', 'its answers are cut off')
    for (let attempts = 0, failures = 0; failures < failuresMax && attempts < attemptsMax && gateway.givenUp === undefined; attempts++) {
      const had = bytes.length
      try {
        using answer = await gateway.get(path, { format: 'raw', from: had, signal })
        const { statusCode: status } = answer
        if (status >= 500) throw new Error(`it answers ${statusText(status)}`)
        if (status >= 300 && status !== 416) return missing(status === 401 ? 'unreachable' : 'absent', `it answers ${statusText(status)}`)
        const body = await bodyOf(answer, bytes)
        const flaw = flawOf({ cid, bytes: body.bytes })
        if (flaw === undefined) return { cid, bytes: body.bytes }
        if (flaw.kind === 'unsupported') return flaw
        signal?.throwIfAborted()
        if (body.isWhole && isWebPage(answer, cid)) return missing('absent', 'it answers with a page, and not with the block')
        if (body.isWhole) last = missing('damaged', 'it sends bytes that do not match the hash')
        bytes = body.isWhole ? Buffer.of() : body.bytes
        if (bytes.length <= had) failures++
      } catch (error) {
        signal?.throwIfAborted()
        last = missing('unreachable', messageOf(error))
        await gateway.check()
        // It has searched the network in vain.
        if (isFault(error, 'timeout')) break
        if (++failures < failuresMax && gateway.givenUp === undefined) await gateway.sleep(failures * retryMs, { signal })
      }
    }
    return gateway.givenUp === undefined ? last : { cid, kind: 'unreachable', reason: gateway.givenUp }
  }

  #avoidCars(): void {
    const { left, next } = this.#singleBlocks
    if (left <= 0) this.#singleBlocks = { left: next, next: 2 * next }
  }
}

/**
 * Returns the block as far as it has arrived. It is whole if the answer says so, or if no block is longer.
 * @param before its start, after which the request has asked for the rest
 */
async function bodyOf(
  { chunks, headers, statusCode }: GatewayAnswer,
  before: Uint8Array
): Promise<{ bytes: Uint8Array; isWhole: boolean }> {
  if (statusCode === 416) return { bytes: before, isWhole: true }
  const start = statusCode === 206 ? before : Buffer.of()
  const total = Number(statusCode === 206 ? /\/(\d+)$/.exec(String(headers['content-range']))?.[1] : headers['content-length'])
  const parts = [start]
  let { length } = start
  try {
    for await (const chunk of chunks) {
      parts.push(chunk)
      if ((length += chunk.length) > sectionBytesMax) break
    }
  } catch (error) {
    if (isFault(error, 'timeout')) throw error
  }
  return { bytes: Buffer.concat(parts), isWhole: length >= total || length > sectionBytesMax }
}

/** Whether the gateway has sent a page instead of the block. A raw block may be HTML itself. */
function isWebPage({ headers }: GatewayAnswer, cid: Cid): boolean {
  return /^text\/html/.test(String(headers['content-type'])) && partsOf(cid).codec !== rawCodec
}
