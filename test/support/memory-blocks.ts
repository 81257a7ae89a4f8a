/** The blocks in the Kubos of a `ContentCluster`. */
import { blockCid } from '../../src/blocks/cids.ts'
import { examine } from '../../src/blocks/links.ts'
import type { Block, FoundBlock, MissingBlock, WantedBlock } from '../../src/blocks/types.ts'
import type { Cid, PeerId } from '../../src/types.ts'

export class MemoryBlocks {
  readonly #kubos = new Map<PeerId, Map<Cid, Uint8Array>>()
  readonly #isDenied: (cid: Cid) => boolean

  constructor(isDenied: (cid: Cid) => boolean) {
    this.#isDenied = isDenied
  }

  /** By CIDs in version 1. A test may change it. */
  of(peer: PeerId): Map<Cid, Uint8Array> {
    if (!this.#kubos.has(peer)) this.#kubos.set(peer, new Map())
    return this.#kubos.get(peer) as Map<Cid, Uint8Array>
  }

  read(wanted: readonly WantedBlock[]): readonly (Block | MissingBlock)[] {
    return wanted.map(({ cid: given }) => {
      const cid = blockCid(given)
      const bytes = [...this.#kubos.values()].find(kubo => kubo.has(cid))?.get(cid)
      return this.#refusals(cid)[0] ?? (bytes ? { cid, bytes } : { cid, kind: 'absent', reason: 'no peer has it' })
    })
  }

  find(peer: PeerId, cids: readonly Cid[]): readonly (FoundBlock | MissingBlock)[] {
    return cids.map(blockCid).flatMap(cid => {
      const bytes = this.of(peer).get(cid)
      return this.#refusals(cid)[0] ?? (bytes ? examine({ cid, bytes }) : [])
    })
  }

  write(peer: PeerId, blocks: readonly Block[]): readonly MissingBlock[] {
    for (const { cid, bytes } of blocks) if (!this.#isDenied(cid)) this.of(peer).set(blockCid(cid), bytes)
    return blocks.flatMap(({ cid }) => this.#refusals(cid))
  }

  #refusals(cid: Cid): readonly MissingBlock[] {
    return this.#isDenied(cid) ? [{ cid, kind: 'denied', reason: 'it was taken down' }] : []
  }
}
