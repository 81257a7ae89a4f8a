/**
 * Sends the blocks of small uploads to their holders while their pins are being agreed, in one offer for each holder of a set. By Bitswap
 * they would set out only after that, and take two more round trips, behind whatever large pins are being copied.
 * Between near members this also serves files of up to 1 MiB, for which Bitswap spends most of its time waiting between its messages.
 *
 * This is only a hint. No call waits for the transfer, its answer counts for nothing, and each holder proves its copy with `pin/add` as always.
 */

import { decode as decodeDagPb } from '@ipld/dag-pb'
import { blockCid, dagPbCodec, inlineBytes, partsOf } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import { type Block, bytesOf } from '../../src/blocks/types.ts'
import { messageOf } from '../../src/errors.ts'
import { Counts } from '../../src/runtime/counts.ts'
import { type Abortable, AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { afterMicrotasks } from '../../src/runtime/shared-step.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { KuboBlocks, OfferedContent } from '../content/kubo-blocks.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import { type Candidate, canTake, holds } from '../placement/allocator.ts'

export interface SmallUploadsParts {
  readonly self: PeerId
  readonly batches: Pick<BlockBatches, 'get'>
  readonly kubos: Pick<KuboBlocks, 'offer'>
  readonly candidates: () => readonly Candidate[]
  /** Whether the member has reported that it takes offers. */
  readonly takesOffers: (peer: PeerId) => boolean
  readonly areMembersNear: () => boolean
  readonly tasks: Pick<Tasks, 'run'>
  readonly log: Log
}

/** The reading of an upload's blocks before its pin is checked. Dispose of it once the pin is agreed or refused. */
export interface ReadAhead extends Disposable {
  /** Never rejects. `null` if the content is too large for an offer, or not all here. */
  readonly content: Promise<OfferedContent | null>
}

interface Upload {
  readonly pin: Pin
  readonly before: Pin | undefined
  /** The blocks of the upload, if they were read ahead. */
  readonly content: OfferedContent | undefined
}

interface ReservedRoot {
  readonly root: Cid
  readonly bytes: number
}

type Readings = ReadonlyMap<Cid, Promise<OfferedContent | null>>

/** More would not arrive within the time of the agreement on a slow link, and Bitswap would send it a second time. */
const small = { bytesMax: 256 << 10, blocksMax: 16 } as const
/** The limit for near members: a file of 1 MiB with its framing. Bitswap is as quick at 2 MiB, and quicker above that. */
const nearBytesMax = (1 << 20) + (4 << 10)
/** Uploads that are read ahead at a time. Under more load Bitswap is better, because it needs less processor time. */
const readAheadsMax = 4
/** The most bytes of one upload for all its holders together. At 100 Mbit/s they arrive before the holders stop waiting for them. */
const copiedBytesMax = 9 << 20
/** Bytes on their way to one member. Further uploads are copied by Bitswap, so a member that hangs holds little memory here. */
const offeredBytesMax = 2 << 20
/** Blocks of one upload that are read from Kubo at a time. */
const readsMax = 4
/** By this time Bitswap has brought the blocks. */
const offerMs = 10_000
const pageBytes = 4_096
/** Half of this is more than an upload can be ahead of Kubo's answer. */
const expectedBytesMax = 32 << 20

const uploadEnded = new Error('the upload has ended')

export class SmallUploads {
  readonly #parts: SmallUploadsParts
  readonly #offeredBytes = new Counts<PeerId>()
  readonly #expected = new Recent<Cid, Block>(expectedBytesMax / pageBytes)
  readonly #waiting: Upload[] = []
  #readAheads = 0

  constructor(parts: SmallUploadsParts) {
    this.#parts = parts
  }

  /** See `UploadApi.expectRoot`. */
  expectRoot(block: Block): void {
    this.#expected.set(block.cid, block, Math.ceil(block.bytes.length / pageBytes))
  }

  /** Whether the content is known to be one small block. */
  isSmall(root: Cid): boolean {
    return this.#expected.get(blockCid(root)) !== undefined
  }

  /**
   * Reads an upload while this Kubo pins it, so that its offer reaches the holders before its pin does.
   * @returns `undefined` if the block is in memory already, several uploads are being read, or no near member takes offers
   */
  readAhead(root: Cid, { signal }: Abortable): ReadAhead | undefined {
    const isWorthIt = !this.isSmall(root) && this.#readAheads < readAheadsMax && this.#parts.areMembersNear() && this.#able().length > 0
    if (!isWorthIt) return undefined
    const limit = new AbortScope([signal], { ms: offerMs })
    const reading = new DisposableStack()
    reading.use(limit)
    // If the pin fails first, a call to a hanging Kubo would otherwise stay open without a time limit.
    reading.defer(() => limit.abort(uploadEnded))
    this.#readAheads++
    reading.defer(() => this.#readAheads--)
    return Object.assign(reading, { content: this.#read(root, nearBytesMax, limit) })
  }

  /**
   * Call it once all checks of the pin have passed, right before it is proposed. Returns at once.
   * @param content the result of {@link readAhead}
   */
  offer(pin: Pin, before: Pin | undefined, content?: OfferedContent | null): void {
    if (pin.mode === 'recursive' && content !== null && this.#waiting.push({ pin, before, content }) === 1)
      afterMicrotasks(() => this.#offerAll(this.#waiting.splice(0)))
  }

  /** The other members that take offers now. */
  #able(): readonly PeerId[] {
    const { self, candidates, takesOffers } = this.#parts
    return candidates().flatMap(candidate => (candidate.id !== self && canTake(candidate) && takesOffers(candidate.id) ? candidate.id : []))
  }

  #offerAll(uploads: readonly Upload[]): void {
    const able = this.#able()
    const isNewAt = (peer: PeerId, { pin, before }: Upload): boolean => holds(peer, pin) && !(before && holds(peer, before))
    const affordable = uploads.filter(upload => {
      const bytes = bytesOf(upload.content?.blocks ?? [])
      return bytes <= small.bytesMax || bytes * able.filter(peer => isNewAt(peer, upload)).length <= copiedBytesMax
    })
    const uploadsFor = (peer: PeerId): readonly Upload[] => affordable.filter(upload => isNewAt(peer, upload))
    const offers = able.map(peer => ({ peer, roots: this.#withinLimit(peer, uploadsFor(peer)) })).filter(({ roots }) => roots.length > 0)
    if (offers.length === 0) return
    this.#parts.tasks.run('small uploads', async stop => {
      using limit = new AbortScope([stop], { ms: offerMs })
      const roots = new Set(offers.flatMap(({ roots }) => roots.map(({ root }) => root)))
      const contents = new Map<Cid, Promise<OfferedContent | null>>()
      for (const { pin, content } of affordable)
        if (roots.delete(pin.cid)) contents.set(pin.cid, content ? Promise.resolve(content) : this.#read(pin.cid, small.bytesMax, limit))
      await Promise.all(offers.map(({ peer, roots }) => this.#send(peer, roots, contents, limit)))
    })
  }

  /** Reserves the most that each root can take, and leaves out those that do not fit. */
  #withinLimit(peer: PeerId, uploads: readonly Upload[]): readonly ReservedRoot[] {
    return uploads.flatMap(({ pin: { cid: root }, content }) => {
      const knownBytes = content ? bytesOf(content.blocks) : this.#expected.get(blockCid(root))?.bytes.length
      const bytes = Math.max(pageBytes, knownBytes ?? small.bytesMax)
      if (this.#offeredBytes.of(peer) + bytes > offeredBytesMax) return []
      this.#offeredBytes.add(peer, bytes)
      return { root, bytes }
    })
  }

  /** Never rejects. */
  async #send(
    peer: PeerId,
    roots: readonly ReservedRoot[],
    reading: Readings,
    { signal }: { readonly signal: AbortSignal }
  ): Promise<void> {
    try {
      const contents = (await Promise.all(roots.map(({ root }) => reading.get(root)))).filter(content => !!content)
      if (contents.length > 0) await this.#parts.kubos.offer(peer, contents, { signal })
    } catch (error) {
      this.#parts.log.debug({ cid: roots[0]?.root, peer, reason: messageOf(error) }, 'blocks of small uploads not sent')
    } finally {
      for (const { bytes } of roots) this.#offeredBytes.add(peer, -bytes)
    }
  }

  /** Never rejects. @returns `null` if the content is beyond the limits, or not all here */
  async #read(root: Cid, bytesMax: number, options: Abortable): Promise<OfferedContent | null> {
    if (inlineBytes(root) !== undefined) return null
    const cids = new Set([blockCid(root)])
    const blocks: Block[] = []
    try {
      while (blocks.length < cids.size) {
        const next = [...cids].slice(blocks.length, blocks.length + readsMax)
        for (const block of await Promise.all(next.map(cid => this.#expected.get(cid) ?? this.#parts.batches.get(cid, options)))) {
          this.#expected.delete(block.cid)
          if ('fault' in block) return null
          const links = linksOf(block)
          if (links.length > 0 && statedBytesBelow(block) > bytesMax) return null
          blocks.push(block)
          for (const link of links) if (inlineBytes(link) === undefined) cids.add(link)
        }
        if (bytesOf(blocks) > bytesMax || cids.size > small.blocksMax) return null
      }
    } catch (error) {
      this.#parts.log.debug({ cid: root, reason: messageOf(error) }, 'blocks of a small upload not read')
      return null
    }
    return { root, blocks }
  }
}

/** The bytes that the links of a block claim to lead to, so that a large file is recognised by its root. Only dag-pb states them. */
function statedBytesBelow({ cid, bytes }: Block): number {
  return partsOf(cid).codec === dagPbCodec ? decodeDagPb(bytes).Links.reduce((sum, { Tsize = 0 }) => sum + Tsize, 0) : 0
}
