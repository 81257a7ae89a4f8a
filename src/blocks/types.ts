/**
 * Blocks, and the two ends of a walk over them (`walk.ts`). Every CID of a block here is in version 1 (`blockCid`), so its text is a key
 * by codec and hash: the same bytes have links as dag-pb, and none as raw. Roots keep the version of their pins.
 */
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid, PeerId } from '../types.ts'

/** Blocks that one call may ask for, and that it may get beyond those. */
export const wantedMax = 1_000
export const aheadMax = 4_096
/** Bytes of the blocks in one call of `writeBlocks`. */
export const writtenBytesMax = 16 << 20

export interface Block {
  readonly cid: Cid
  /** May be a view of a larger buffer. Nobody changes it. */
  readonly bytes: Uint8Array
}

export interface WantedBlock {
  readonly cid: Cid
  /** A pin that has this block, or will have it. It tells a cluster which peers to turn to. */
  readonly root: Cid
}

/** Of several reasons for one block, the last one here is reported. */
export const missingKinds = ['absent', 'damaged', 'unreachable', 'unsupported', 'denied'] as const

/** A block that could not be had, and why. */
export interface MissingBlock {
  readonly cid: Cid
  /**
   * `absent`: everybody who was asked said no. `unreachable`: somebody who may have it did not answer, or cannot read it now. `damaged`:
   * only bytes with another hash were found. `denied`: it was taken down. `unsupported`: its hash function or codec is unknown, it cannot
   * be decoded, or it is too large.
   */
  readonly kind: (typeof missingKinds)[number]
  /** A short sentence for people. */
  readonly reason: string
  /** Only from `findBlocks`: `writeBlocks` will now overwrite the bad bytes. */
  readonly isReplaceable?: boolean
}

/** A block that is stored intact. That says nothing about the blocks below it. */
export interface FoundBlock {
  readonly cid: Cid
  readonly links: readonly Cid[]
}

/** A block that a member's Kubo has, not verified. */
export interface SizedBlock {
  readonly cid: Cid
  /** In bytes. It is optional in the released type. */
  readonly size?: number
}

export interface ReadBlocksOptions extends Abortable {
  /** Up to this many blocks below the wanted ones are welcome too, each after a block that links to it. At most 4,096. Default: none. */
  readonly ahead?: number | undefined
  /** The caller verifies the blocks, and asks again without this for a damaged one. */
  readonly isUnverified?: boolean | undefined
  /** The blocks go into the Kubo of the answering peer, so none comes from a private swarm that it is not in. Not available over HTTP. */
  readonly isForKubo?: boolean | undefined
  /** The member that is asked first. Not available over HTTP. */
  readonly first?: PeerId | undefined
}

export interface KuboOfPeer extends Abortable {
  /** The member whose Kubo is meant. Default: the answering peer. */
  readonly peer?: PeerId | undefined
}

export interface FindBlocksOptions extends KuboOfPeer {
  /** The blocks have no links, so Kubo is asked only whether it has them. Not available over HTTP. */
  readonly areLeaves?: boolean | undefined
}

export interface BlockSource {
  /** For messages, without secrets. */
  readonly name: string
  /** If the source has to be dropped, the walk fails with its error. Otherwise the walk goes on without it. */
  readonly isRequired?: boolean
  /** It has several copies of a block, so after wrong bytes it is asked once more, with `wasDamaged`. */
  readonly hasCopies?: boolean
  /** It sends the blocks below a wanted one whatever `ahead` says, as a gateway does. */
  readonly sendsDags?: boolean
  /** A call that yields nothing for this long is aborted. Default: two minutes. `Infinity` for a source with its own time limits. */
  readonly silenceMs?: number
  /**
   * Yields those of the blocks that it has, in any order. The walk verifies them. It may say why it lacks one; if not, that counts as
   * `absent`. If it throws, the walk asks again for the rest. Several calls may run at once.
   *
   * @param wanted at most 1,000, each once
   * @param options.ahead as in {@link ReadBlocksOptions}
   * @param options.wasDamaged see `hasCopies`
   */
  read(
    wanted: readonly WantedBlock[],
    options: { readonly ahead: number; readonly wasDamaged?: boolean } & Abortable
  ): AsyncIterable<Block | MissingBlock>
}

/** A walk never makes two calls at once. An error of the sink ends the walk. */
export interface BlockSink {
  /**
   * Those of the blocks that the sink has, each with the links that the walk must still follow: all of them, unless the sink knows that
   * everything below is there. It should know the blocks that were `put`, flushed or not: the walk remembers only the latest.
   * A `MissingBlock` says that the sink cannot take the block.
   */
  look(wanted: readonly WantedBlock[], options: Abortable): Promise<readonly (FoundBlock | MissingBlock)[]>
  /** Takes a verified block that `look` did not have. A parent comes before its children. The walk waits, so this is the backpressure. */
  put(block: Block & WantedBlock & FoundBlock, options: Abortable): Promise<void> | void
}

export function bytesOf(blocks: readonly Block[]): number {
  return blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)
}
