/** The blocks in the Kubo of any member: this peer's directly, another's over the carrier, so that content shares no queue with consensus. */

import { addAbortListener, once } from 'node:events'
import type { Duplex } from 'node:stream'
import { blockFindingJson } from '../../src/api/json/blocks.ts'
import { type Codec, field, type Json, object, objectOf, optional } from '../../src/api/json/fields.ts'
import { choice, cid, count, flag, list } from '../../src/api/json/values.ts'
import { blockCid } from '../../src/blocks/cids.ts'
import { examine } from '../../src/blocks/links.ts'
import type { Block, FoundBlock, MissingBlock, SizedBlock } from '../../src/blocks/types.ts'
import { decodeBlocks, decodeSeries, EndOfBlocks, encodeBlocks } from '../../src/client/block-stream.ts'
import { ClusterError, invalid } from '../../src/errors.ts'
import { blockBuffer, recycle, recycled } from '../../src/runtime/chunks.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { Watchdog } from '../../src/runtime/watchdog.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { SwarmGuard } from '../admission/swarm-guard.ts'
import type { Bitswap } from '../kubo/bitswap.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import type { FaultyBlock } from '../kubo/block-faults.ts'
import type { GateOptions, Purpose } from '../kubo/block-gate.ts'
import type { BlockReplacer } from '../kubo/block-replacer.ts'
import type { Carrier } from '../net/carrier.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import type { BlockCache } from './block-cache.ts'
import { SharedStreams } from './shared-streams.ts'

export interface KuboBlocksParts {
  readonly self: PeerId
  readonly kubo: Pick<BlockBatches, 'readEach' | 'statEach' | 'write'>
  readonly bitswap: Pick<Bitswap, 'supply'>
  readonly replacer: Pick<BlockReplacer, 'replace' | 'obstacle'>
  readonly cache: Pick<BlockCache, 'get'>
  readonly guard: Pick<SwarmGuard, 'requireSource'>
  readonly tracker: Pick<KuboTracker, 'expectBlocks'>
  readonly carrier: Pick<Carrier, 'open' | 'serve'>
  /** @throws ClusterError `not_ready` while this peer cannot know the deny rules */
  readonly requireState: () => void
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'every' | 'sleep'>
}

export interface BlockRequest {
  readonly action: (typeof actions)[number]
  /** To read or to find, in version 1. With `offer`: the roots, as their pins name them. */
  readonly cids: readonly Cid[]
  readonly ahead: number
  /** With `find`: only the sizes are wanted. */
  readonly isSizeOnly?: boolean
  /** With `read`: blocks may come from the peer's memory, which does not show that its Kubo has them. */
  readonly usesCache?: boolean
}

export interface OfferedContent {
  readonly root: Cid
  /** The root first. */
  readonly blocks: readonly Block[]
}

export interface TransferOptions extends Abortable {
  /** The blocks that are read go to a client. Otherwise they are for this peer's Kubo, and must stay in their private swarm. */
  readonly isForClient?: boolean | undefined
}

interface AskOptions extends TransferOptions {
  readonly blocks?: readonly Block[]
  /** Of a write into this peer's Kubo. Only restores write into another, so a member applies their rules to each write that it is sent. */
  readonly purpose?: Purpose
  /** Reads from another member that have the same key share a stream, and fail together. */
  readonly streamKey?: string
}

type Arriving = ReturnType<KuboTracker['expectBlocks']>

/** A request of another member. */
interface Served {
  readonly from: PeerId
  /** The pins that wait for the blocks of an offer. It is `undefined` for any other request. */
  readonly arriving: Arriving | undefined
  readonly signal: AbortSignal
}

type Note = FoundBlock | MissingBlock | SizedBlock
type Item = Block | Note

const service = 'blocks'
const actions = ['read', 'find', 'write', 'offer'] as const
const requestJson = object<BlockRequest>({
  action: field('action', choice(actions, 'read')),
  cids: field('cids', list(cid)),
  ahead: field('ahead', count),
  isSizeOnly: optional('size_only', flag),
  usesCache: optional('cached', flag)
})
const sizedJson = object<SizedBlock>({ cid: field('cid', cid), size: optional('size', count) })
const noteJson: Pick<Codec<Note, Json>, 'read' | 'write'> = {
  read: (json, name) => ('size' in objectOf(json, name) ? sizedJson : blockFindingJson).read(json, name),
  write: note => ('links' in note || 'kind' in note ? blockFindingJson.write(note) : sizedJson.write(note))
}
/** Time for the next item. A write has only one, after Kubo has synced thousands of files. */
export const silenceMs = { read: 25_000, find: 25_000, write: 240_000, offer: 25_000 } as const

/** Opening a stream takes three round trips, which is all that an offer can save. So its stream stays open between rare uploads. */
const offerStreams = { idleMs: 3_600_000, pendingMax: Number.POSITIVE_INFINITY } as const

export class KuboBlocks {
  /** Those that other members have offered and Kubo has stored, since the peer started. */
  offeredBytes = 0
  readonly #parts: KuboBlocksParts
  /** Bad blocks that `find` has called replaceable. An import would leave them as they are. */
  readonly #toReplace = new Recent<Cid, true>(100_000)
  readonly #shared: SharedStreams<Item>
  readonly #offers: SharedStreams<Item>

  constructor(parts: KuboBlocksParts) {
    const { carrier, tasks, clock } = parts
    this.#parts = parts
    const decode = (stream: Duplex) => decodeSeries(chunksOf(stream), noteJson, blockBuffer)
    const streams = { open: (peer: PeerId) => carrier.open(peer, service), decode, tasks, clock }
    this.#shared = new SharedStreams(streams)
    this.#offers = new SharedStreams(streams, offerStreams)
  }

  /** Serves the other members until the result is disposed of. What may be read is decided by the member that has the client. */
  start(): Disposable {
    const { carrier, tasks } = this.#parts
    return carrier.serve(service, (stream, { from }) => tasks.run('blocks for a member', signal => this.#serve(stream, from, signal)))
  }

  /**
   * `read` yields the blocks that the Kubo has, not verified. `find` yields what they are: intact with their links, or not usable.
   * Both yield a `MissingBlock` for a block that the Kubo may have but does not give, and nothing for one that it lacks.
   * `write` overwrites the bad blocks that `find` has met, and yields those that are still bad.
   * @throws ClusterError if the member or its Kubo fails; `timeout` if they are silent. The time that the caller takes does not count.
   *   `refused` if blocks would leave their private swarm
   */
  async *ask(peer: PeerId, request: BlockRequest, options: AskOptions): AsyncGenerator<Item> {
    const { blocks = [], purpose = 'restore', isForClient = false, streamKey: key, signal } = options
    const { self, guard, clock } = this.#parts
    if (peer !== self && !isForClient && request.action === 'read') await guard.requireSource(peer, { signal })
    // The time in which earlier answers arrive is not silence.
    using answer = key === undefined ? undefined : await this.#shared.send(peer, await encoded(request), { key, signal })
    const ms = silenceMs[request.action]
    using limit = new AbortScope([signal])
    using watchdog = new Watchdog(clock, ms, () => limit.abort(new ClusterError({ code: 'timeout' }, `no answer for ${ms / 1_000} s`)))
    try {
      if (peer === self) yield* watchdog.watch(this.#local(request, blocks, { purpose, signal: limit.signal }))
      else yield* watchdog.watch(answer?.read(limit.signal) ?? this.#remote(peer, [request, ...blocks], limit.signal))
    } catch (error) {
      throw limit.signal.aborted ? limit.signal.reason : error
    }
  }

  /**
   * Has the Kubo of another member store all blocks of pins that it is about to get, if its admission allows that.
   * @throws ClusterError as {@link ask}
   */
  async offer(peer: PeerId, contents: readonly OfferedContent[], { signal }: { readonly signal: AbortSignal }): Promise<void> {
    const blocks = contents.flatMap(({ blocks }) => blocks)
    const request = await encoded({ action: 'offer', cids: contents.map(({ root }) => root), ahead: 0 }, blocks)
    using answer = await this.#offers.send(peer, request, { key: 'offer', signal })
    await Array.fromAsync(answer.read(signal))
  }

  async #takeOffer(roots: readonly Cid[], blocks: readonly Block[], arriving: Arriving, { from, signal }: Served): Promise<void> {
    using _waiting = arriving
    const { kubo, bitswap, guard, requireState } = this.#parts
    const left = new Map(blocks.map(block => [block.cid, block]))
    if (roots.length === 0 || roots.some(root => !left.has(blockCid(root)))) throw invalid('the offer lacks one of its roots')
    requireState()
    // Only `supply` wakes a `pin/add` that waits already, so such a root goes last, and by itself. For one root that is also the cheaper call.
    const supplied = (roots.length === 1 ? roots : arriving.fetching).flatMap(cid => {
      const block = left.get(blockCid(cid))
      return block && left.delete(block.cid) ? { cid, bytes: block.bytes } : []
    })
    await guard.requireSource(from, { signal })
    if (left.size > 0) await kubo.write([...left.values()], { purpose: 'pipeline', signal })
    await inParallel(supplied, root => bitswap.supply(root, { purpose: 'pipeline', signal }))
    arriving.onStored()
    for (const { bytes } of blocks) this.offeredBytes += bytes.length
  }

  async *#local(
    { action, cids, ahead, isSizeOnly, usesCache }: BlockRequest,
    blocks: readonly Block[],
    { purpose, signal }: { readonly purpose: Purpose; readonly signal: AbortSignal }
  ): AsyncGenerator<Item> {
    const { kubo, cache } = this.#parts
    if (action === 'write') return yield* this.#write(blocks, { purpose, signal })
    if (isSizeOnly) return yield* this.#sizes(cids, signal)
    if (action === 'find') return yield* this.#find(cids, signal)
    const uncached: Cid[] = []
    for (const cid of cids) {
      const block = usesCache ? cache.get(cid) : undefined
      if (block) yield block
      else uncached.push(cid)
    }
    for await (const item of kubo.readEach(uncached, { ahead, signal })) {
      if ('bytes' in item) yield item
      else if (item.fault !== 'absent') yield noteOf(item)
    }
  }

  /** A corrupt block is named too, so that the other member tries to read it, and reports the damage with its pin. */
  async *#sizes(cids: readonly Cid[], signal: AbortSignal): AsyncGenerator<Note> {
    for await (const item of this.#parts.kubo.statEach(cids, { signal })) {
      if (!('fault' in item)) yield item
      else if (item.fault === 'corrupt') yield noteOf(item)
    }
  }

  async *#find(cids: readonly Cid[], signal: AbortSignal): AsyncGenerator<Note> {
    const { kubo, replacer } = this.#parts
    const bad: MissingBlock[] = []
    for await (const item of kubo.readEach(cids, { expectsAbsence: true, signal })) {
      if ('fault' in item && item.fault === 'absent') continue
      const note = 'bytes' in item ? examine(item) : noteOf(item)
      if ('kind' in note && (note.kind === 'damaged' || ('fault' in item && item.fault === 'unreadable'))) bad.push(note)
      else yield note
    }
    const obstacle = bad.length === 0 ? undefined : await replacer.obstacle({ signal })
    for (const note of bad) {
      if (obstacle === undefined) this.#toReplace.set(note.cid, true)
      yield obstacle === undefined ? { ...note, isReplaceable: true } : { ...note, reason: `${note.reason}, and ${obstacle}` }
    }
  }

  async *#write(blocks: readonly Block[], { purpose, signal }: GateOptions): AsyncGenerator<Note> {
    const { kubo, replacer } = this.#parts
    const { bad = [], fresh = [] } = Object.groupBy(blocks, ({ cid }) => (this.#toReplace.get(cid) ? 'bad' : 'fresh'))
    // Even without fresh blocks this applies the rules of the purpose, which are stricter than those of a repair.
    await kubo.write(fresh, { purpose, signal })
    for (const [cid, reason] of await replacer.replace(bad, { signal })) yield { cid, kind: 'damaged', reason }
  }

  async *#remote(peer: PeerId, sent: readonly (BlockRequest | Block)[], signal: AbortSignal): AsyncGenerator<Item> {
    const stream = await this.#parts.carrier.open(peer, service, { signal })
    using _closing = closedOnAbort(stream, signal)
    await send(stream, encodeBlocks(sent, requestJson), signal)
    yield* decodeBlocks(chunksOf(stream), noteJson, blockBuffer)
  }

  async #serve(stream: Duplex, from: PeerId, stop: AbortSignal): Promise<void> {
    using limit = new AbortScope([stop])
    const { signal } = limit
    using _closing = closedOnAbort(stream, signal)
    const closed = once(stream, 'close').catch(() => {})
    stream.once('close', () => limit.abort(new Error('the member has left')))
    // If the stream breaks, the member that has asked reports it.
    await send(stream, this.#answerEach(stream, from, signal), signal, { isRecycled: true }).then(
      () => closed,
      () => {}
    )
  }

  async *#answerEach(stream: Duplex, from: PeerId, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const received: (BlockRequest | Block)[] = []
    let arriving: Arriving | undefined
    try {
      for await (const item of decodeSeries(chunksOf(stream), requestJson)) {
        if (item instanceof EndOfBlocks) {
          yield* encodeBlocks(this.#answer(received.splice(0), { from, arriving, signal }), noteJson, { isErrorNoted: true })
          arriving = undefined
          continue
        }
        // The pins of an offer may be agreed before its last block is here. They wait from now on, or they would fetch the blocks too.
        const beginsOffer = received.length === 0 && 'action' in item && item.action === 'offer'
        if (beginsOffer) arriving = this.#parts.tracker.expectBlocks(item.cids)
        received.push(item)
      }
    } finally {
      // The stream may have broken off within an offer.
      arriving?.[Symbol.dispose]()
    }
  }

  async *#answer([request, ...blocks]: readonly (BlockRequest | Block)[], served: Served): AsyncGenerator<Item> {
    const { arriving, signal } = served
    if (request === undefined || 'bytes' in request) throw invalid('the stream of blocks begins without a request')
    if (arriving) return await this.#takeOffer(request.cids, blocks as Block[], arriving, served) // only blocks follow a request
    yield* this.#local(request, blocks as Block[], { purpose: 'restore', signal }) // only blocks follow a request
  }
}

async function encoded(request: BlockRequest, blocks: readonly Block[] = []): Promise<Uint8Array> {
  return Buffer.concat(await Array.fromAsync(encodeBlocks([request, ...blocks], requestJson)))
}

function noteOf({ cid, fault, message }: FaultyBlock): MissingBlock {
  if (fault === 'corrupt') return { cid, kind: 'damaged', reason: 'its bytes do not match its hash' }
  if (fault === 'oversized') return { cid, kind: 'unsupported', reason: 'it is too large for a CAR, which takes blocks below 8 MiB' }
  return { cid, kind: 'unreachable', reason: fault === 'blocked' ? "it is on Kubo's own denylist" : `Kubo cannot read it: ${message}` }
}

/** Writes with backpressure, and ends this direction. */
async function send(stream: Duplex, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal, { isRecycled = false } = {}): Promise<void> {
  for await (const chunk of chunks) {
    if (stream.destroyed) throw stream.errored ?? signal.reason
    if (!stream.write(chunk, () => isRecycled && recycle(chunk))) await once(stream, 'drain', { signal })
  }
  stream.end()
}

/** Each chunk is valid until the next one is read. The stream stays open at its end, because its other direction may go on. */
function chunksOf(stream: Duplex): AsyncIterable<Buffer> {
  return recycled(stream.iterator({ destroyOnReturn: false }))
}

function closedOnAbort(stream: Duplex, signal: AbortSignal): Disposable {
  const closing = new DisposableStack()
  closing.defer(() => stream.destroy())
  closing.use(addAbortListener(signal, () => closing.dispose()))
  return closing
}
