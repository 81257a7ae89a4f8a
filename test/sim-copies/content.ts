/** The content of a simulation: real UnixFS files with real CIDs, so that the contract test can put the same blocks into a real Kubo. */
import { createHash } from 'node:crypto'
import * as dagPb from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { cidOf } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'

export interface Block {
  readonly cid: Cid
  /** Stands for the CID in traces. */
  readonly name: string
  readonly bytes: Uint8Array
  /** Raw blocks. Empty if this block is raw itself. */
  readonly links: readonly Block[]
}

const rawCodec = 0x55
const sha256Code = 0x12

/** Files of three blocks. Each pair of files shares one leaf. */
export const files: readonly Block[] = Array.from({ length: 8 }, (_, number) =>
  file(`file-${number}`, [raw(`leaf-${number}`), raw(`shared-leaf-${number >> 1}`)])
)
/** Files of one raw block. There are enough of them for a peer to pin several in one call. */
export const smallFiles: readonly Block[] = Array.from({ length: 20 }, (_, number) => raw(`small-${number}`))

export const blocksByCid: ReadonlyMap<string, Block> = new Map([...files, ...smallFiles].flatMap(blocksOf).map(block => [block.cid, block]))

/** The root first. */
export function blocksOf(root: Block): readonly Block[] {
  return [root, ...root.links]
}

/** The CID under which Kubo's store knows a block, whatever its codec is. */
export function keyOf(cid: Cid): string {
  return CID.createV1(rawCodec, CID.parse(cid).multihash).toString()
}

/** Replaces the CIDs in `text` by the names of their blocks. */
export function withNames(text: string): string {
  return text.replace(/baf[a-z2-7]{56}/g, cid => blocksByCid.get(cid)?.name ?? cid)
}

function raw(name: string): Block {
  return block(name, rawCodec, Buffer.from(name.padEnd(1_000, '.')), [])
}

function file(name: string, links: readonly Block[]): Block {
  const Data = new UnixFS({ type: 'file', blockSizes: links.map(({ bytes }) => BigInt(bytes.length)) }).marshal()
  const Links = links.map(({ cid, bytes }) => ({ Hash: CID.parse(cid), Name: '', Tsize: bytes.length }))
  return block(name, dagPb.code, dagPb.encode(dagPb.prepare({ Data, Links })), links)
}

function block(name: string, codec: number, bytes: Uint8Array, links: readonly Block[]): Block {
  return { cid: cidOf(CID.createV1(codec, create(sha256Code, createHash('sha256').update(bytes).digest()))), name, bytes, links }
}
