/** The content of a simulation: real UnixFS files with real CIDs, so that the contract test can put the same blocks into a real Kubo. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import * as dagPb from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { spareBlockOf, tinySpareBlocksOf } from '../../cluster/space/spare-block.ts'
import { cidOf } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'
import { type Block, blocksOf, keyOf } from '../support/kubo-model/blocks.ts'
import type { ModelKuboParts } from '../support/kubo-model/model-kubo.ts'

const rawCodec = 0x55
const sha256Code = 0x12

/** Files of three blocks. Each pair of files shares one leaf. */
export const files: readonly Block[] = Array.from({ length: 8 }, (_, number) =>
  file(`file-${number}`, [raw(`leaf-${number}`), raw(`shared-leaf-${number >> 1}`)])
)
/** Files of one raw block. There are enough of them for a peer to pin several in one call. */
export const smallFiles: readonly Block[] = Array.from({ length: 20 }, (_, number) => raw(`small-${number}`))

/** Content for each way of prefetching. */
export const prefetched = {
  tree: file(
    'tree',
    Array.from({ length: 3 }, (_, branch) =>
      file(
        `branch-${branch}`,
        Array.from({ length: 40 }, (_, number) => raw(`twig-${branch}-${number}`))
      )
    )
  ),
  chain: Array.from({ length: 150 }).reduce<Block>((tail, _, number) => file(`link-${number}`, [tail]), raw('anchor')),
  largeBlocks: file(
    'large',
    Array.from({ length: 60 }, (_, number) => raw(`chunk-${number}`, 100_000))
  ),
  backlog: Array.from({ length: 60 }, (_, number) => file(`queued-${number}`, [raw(`queued-leaf-${number}`)]))
} as const

/** Files that are first pinned while a member is sick. */
export const lateFiles: readonly Block[] = Array.from({ length: 18 }, (_, number) => file(`late-${number}`, [raw(`late-leaf-${number}`)]))

/** Files for small disks. Their roots are padded, so that they state about what they take in a repository. */
export const sizedFiles: readonly Block[] = Array.from({ length: 70 }, (_, number) => {
  const leaves = Array.from({ length: 1 + (number % 2) }, (_, leaf) => raw(`sized-leaf-${number}-${leaf}`))
  return file(`sized-${number}`, leaves, new Uint8Array(920))
})

/** The file whose bytes change on disk. */
export const rottingFile: Block = file(
  'rotting',
  [0, 1].map(part => file(`rotting-${part}`, [raw(`rotting-${part}-a`), raw(`rotting-${part}-b`)]))
)

const unchangedLeaf = raw('unchanged-leaf')
/** Three versions of a file, which share one leaf. */
export const versions = [version(1), version(2), version(3)] as const

export const contents: readonly Block[] = [
  ...files,
  ...smallFiles,
  ...lateFiles,
  ...sizedFiles,
  rottingFile,
  ...versions,
  ...Object.values(prefetched).flat()
]
export const blocksByCid: ReadonlyMap<string, Block> = new Map(contents.flatMap(blocksOf).map(block => [block.cid, block]))
/** By {@link keyOf}. */
const blocksByKey: ReadonlyMap<string, Block> = new Map(blocksByCid.values().map(block => [keyOf(block.cid), block]))

/** The blocks that are made during a run, by their CIDs and by {@link keyOf}. */
const laterBlocks = new Map<string, Block>()

/** A peer whose disk is full looks for its spare block before it collects. */
export function addSpareBlock(peer: PeerId): void {
  for (const block of [spareBlockOf(peer), ...tinySpareBlocksOf(peer)])
    laterBlocks.set(block.cid, { ...block, name: `spare block of ${peer}`, links: [] })
}

/** Makes a leaf, or a node that is padded like the roots of {@link sizedFiles}. */
export function newBlock(name: string, links: readonly Block[] = []): Block {
  const made = links.length === 0 ? raw(name) : file(name, links, Buffer.from(name.padEnd(600, '.')))
  const known = laterBlocks.get(made.cid) ?? made
  laterBlocks.set(known.cid, known).set(keyOf(known.cid), known)
  return known
}

/** The parts of a Kubo that knows only this content. Each block counts as 1,000 bytes of its repository. */
export const simulatedContent: Pick<ModelKuboParts, 'blockOf' | 'repoBytes'> = {
  blockOf: cid =>
    blocksByCid.get(cid) ?? blocksByKey.get(cid) ?? laterBlocks.get(cid) ?? assert.fail(`the simulation has no content ${cid}`),
  repoBytes: ({ blocks }) => 1_000 * blocks.size
}

/** Replaces the CIDs in `text` by the names of their blocks. */
export function withNames(text: string): string {
  return text.replace(/baf[a-z2-7]{56}/g, cid => (blocksByCid.get(cid) ?? laterBlocks.get(cid))?.name ?? cid)
}

function version(number: number): Block {
  return file(`version-${number}`, [unchangedLeaf, raw(`changed-leaf-${number}`)])
}

function raw(name: string, bytes = 1_000): Block {
  return block(name, rawCodec, Buffer.from(name.padEnd(bytes, '.')), [])
}

function file(name: string, links: readonly Block[], data?: Uint8Array): Block {
  const Data = new UnixFS({ type: 'file', ...(data && { data }), blockSizes: links.map(({ bytes }) => BigInt(bytes.length)) }).marshal()
  const Links = links.map(({ cid, bytes }) => ({ Hash: CID.parse(cid), Name: '', Tsize: bytes.length }))
  return block(name, dagPb.code, dagPb.encode(dagPb.prepare({ Data, Links })), links)
}

export function block(name: string, codec: number, bytes: Uint8Array, links: readonly Block[]): Block {
  return { cid: cidOf(CID.createV1(codec, create(sha256Code, createHash('sha256').update(bytes).digest()))), name, bytes, links }
}
