/**
 * Sends the blocks of small uploads to their holders while their pins are being agreed, in one offer for each holder of a set. By Bitswap
 * they would set out only after that, and take two more round trips, behind whatever large pins are being copied.
 *
 * This is only a hint. Nothing waits for it, its answer counts for nothing, and each holder proves its copy with `pin/add` as always.
 */
import { blockCid, inlineBytes } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import type { Block } from '../../src/blocks/types.ts'
import { messageOf } from '../../src/errors.ts'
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
  readonly tasks: Pick<Tasks, 'run'>
  readonly log: Log
}

interface Upload {
  readonly pin: Pin
  readonly before: Pin | undefined
}

interface ReservedRoot {
  readonly root: Cid
  readonly bytes: number
}

type Readings = ReadonlyMap<Cid, Promise<OfferedContent | undefined>>

/** More would not arrive within the time of the agreement on a slow link, and Bitswap would send it a second time. */
const small = { bytesMax: 256 << 10, blocksMax: 16 } as const
/** Bytes on their way to one member. Further uploads are copied by Bitswap, so a member that hangs holds little memory here. */
const offeredBytesMax = 2 << 20
/** By this time Bitswap has brought the blocks. */
const offerMs = 10_000
const pageBytes = 4_096
/** Half of this is more than an upload can be ahead of Kubo's answer. */
const expectedBytesMax = 32 << 20

export class SmallUploads {
  readonly #parts: SmallUploadsParts
  readonly #offeredBytes = new Map<PeerId, number>()
  readonly #expected = new Recent<Cid, Block>(expectedBytesMax / pageBytes)
  readonly #waiting: Upload[] = []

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

  /** Call it once all checks of the pin have passed, right before it is proposed. Returns at once. */
  offer(pin: Pin, before: Pin | undefined): void {
    if (pin.mode === 'recursive' && this.#waiting.push({ pin, before }) === 1)
      afterMicrotasks(() => this.#offerAll(this.#waiting.splice(0)))
  }

  #offerAll(uploads: readonly Upload[]): void {
    const { self, candidates, takesOffers, tasks } = this.#parts
    const able = candidates().filter(candidate => candidate.id !== self && canTake(candidate) && takesOffers(candidate.id))
    const rootsFor = (peer: PeerId): readonly Cid[] =>
      uploads.flatMap(({ pin, before }) => (holds(peer, pin) && !(before && holds(peer, before)) ? pin.cid : []))
    const offers = able.map(({ id }) => ({ peer: id, roots: this.#withinLimit(id, rootsFor(id)) })).filter(({ roots }) => roots.length > 0)
    if (offers.length === 0) return
    tasks.run('small uploads', async stop => {
      using limit = new AbortScope([stop], { ms: offerMs })
      const roots = new Set(offers.flatMap(({ roots }) => roots.map(({ root }) => root)))
      const contents = new Map(roots.values().map(root => [root, this.#read(root, limit)] as const))
      await Promise.all(offers.map(({ peer, roots }) => this.#send(peer, roots, contents, limit)))
    })
  }

  /** Reserves the most that each root can take, and leaves out those that do not fit. */
  #withinLimit(peer: PeerId, roots: readonly Cid[]): readonly ReservedRoot[] {
    return roots.flatMap(root => {
      const bytes = Math.max(pageBytes, this.#expected.get(blockCid(root))?.bytes.length ?? small.bytesMax)
      if ((this.#offeredBytes.get(peer) ?? 0) + bytes > offeredBytesMax) return []
      this.#count(peer, bytes)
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
      const contents = (await Promise.all(roots.map(({ root }) => reading.get(root)))).filter(content => content !== undefined)
      if (contents.length > 0) await this.#parts.kubos.offer(peer, contents, { signal })
    } catch (error) {
      this.#parts.log.debug({ cid: roots[0]?.root, peer, reason: messageOf(error) }, 'blocks of small uploads not sent')
    } finally {
      for (const { bytes } of roots) this.#count(peer, -bytes)
    }
  }

  #count(peer: PeerId, bytes: number): void {
    const sum = (this.#offeredBytes.get(peer) ?? 0) + bytes
    if (sum === 0) this.#offeredBytes.delete(peer)
    else this.#offeredBytes.set(peer, sum)
  }

  /** Never rejects. @returns `undefined` if the content is not small, or not all here */
  async #read(root: Cid, options: Abortable): Promise<OfferedContent | undefined> {
    if (inlineBytes(root) !== undefined) return undefined
    const cids = new Set([blockCid(root)])
    const blocks: Block[] = []
    let bytes = 0
    try {
      for (const cid of cids) {
        const block = this.#expected.get(cid) ?? (await this.#parts.batches.get(cid, options))
        this.#expected.delete(cid)
        if ('fault' in block) return undefined
        blocks.push(block)
        bytes += block.bytes.length
        for (const link of linksOf(block)) if (inlineBytes(link) === undefined) cids.add(link)
        if (bytes > small.bytesMax || cids.size > small.blocksMax) return undefined
      }
    } catch (error) {
      this.#parts.log.debug({ cid: root, reason: messageOf(error) }, 'blocks of a small upload not read')
      return undefined
    }
    return { root, blocks }
  }
}
