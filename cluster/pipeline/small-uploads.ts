/**
 * Sends the blocks of a small upload to its holders while its pin is being agreed. By Bitswap they would set out only after that, and take
 * two more round trips, behind whatever large pins are being copied.
 *
 * This is only a hint. Nothing waits for it, its answer counts for nothing, and each holder proves its copy with `pin/add` as always.
 */
import { blockCid, inlineBytes } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import type { Block } from '../../src/blocks/types.ts'
import { messageOf } from '../../src/errors.ts'
import { type Abortable, AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { KuboBlocks } from '../content/kubo-blocks.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import { type Candidate, canTake, holds } from '../placement/allocator.ts'

export interface SmallUploadsParts {
  readonly self: PeerId
  readonly batches: Pick<BlockBatches, 'get'>
  readonly kubos: Pick<KuboBlocks, 'offer'>
  readonly candidates: () => readonly Candidate[]
  /** Whether the member has a version that takes offers. */
  readonly takesOffers: (peer: PeerId) => boolean
  readonly tasks: Pick<Tasks, 'run'>
  readonly log: Log
}

/** More would not arrive within the time of the agreement on a slow link, and Bitswap would send it a second time. */
const small = { bytesMax: 256 << 10, blocksMax: 16 } as const
/** Offers to one member at a time. Further uploads are copied by Bitswap, so a member that hangs holds little memory here. */
const offersMax = 8
/** By this time Bitswap has brought the blocks. */
const offerMs = 10_000

export class SmallUploads {
  readonly #parts: SmallUploadsParts
  readonly #offers = new Map<PeerId, number>()

  constructor(parts: SmallUploadsParts) {
    this.#parts = parts
  }

  /** Call it once all checks of the pin have passed, right before it is proposed. Returns at once. */
  offer(pin: Pin, before: Pin | undefined): void {
    const { self, candidates, takesOffers, tasks, log } = this.#parts
    const isNewHolder = (id: PeerId): boolean => id !== self && holds(id, pin) && !(before && holds(id, before))
    const hasRoom = (id: PeerId): boolean => (this.#offers.get(id) ?? 0) < offersMax
    const able = candidates().filter(canTake)
    const receivers = able.map(({ id }) => id).filter(id => isNewHolder(id) && takesOffers(id) && hasRoom(id))
    if (receivers.length === 0 || pin.mode !== 'recursive') return
    for (const id of receivers) this.#count(id, 1)
    tasks.run('small upload', async stop => {
      using limit = new AbortScope([stop], { ms: offerMs })
      const reading = this.#read(pin.cid, limit)
      const send = (peer: PeerId) =>
        reading
          .then(blocks => blocks && this.#parts.kubos.offer(peer, { root: pin.cid, blocks }, limit))
          .catch(error => log.debug({ cid: pin.cid, peer, reason: messageOf(error) }, 'blocks of a small upload not sent'))
          .finally(() => this.#count(peer, -1))
      await Promise.all(receivers.map(send))
    })
  }

  #count(peer: PeerId, change: 1 | -1): void {
    const count = (this.#offers.get(peer) ?? 0) + change
    if (count === 0) this.#offers.delete(peer)
    else this.#offers.set(peer, count)
  }

  /** @returns the blocks, the root first; `undefined` if the content is not small, or not all here */
  async #read(root: Cid, options: Abortable): Promise<readonly Block[] | undefined> {
    if (inlineBytes(root) !== undefined) return undefined
    const cids = new Set([blockCid(root)])
    const blocks: Block[] = []
    let bytes = 0
    for (const cid of cids) {
      const block = await this.#parts.batches.get(cid, options)
      if ('fault' in block) return undefined
      blocks.push(block)
      bytes += block.bytes.length
      for (const link of linksOf(block)) if (inlineBytes(link) === undefined) cids.add(link)
      if (bytes > small.bytesMax || cids.size > small.blocksMax) return undefined
    }
    return blocks
  }
}
