/** Makes files, folders and nodes, with the CIDs that Kubo gives them, and the bodies that upload them. */
import { createHash } from 'node:crypto'
import * as dagPb from '@ipld/dag-pb'
import { encode } from 'cborg'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { cborLink } from '../../src/blocks/car.ts'
import { framed } from '../../src/blocks/sections.ts'
import type { Block } from '../../src/blocks/types.ts'
import type { Cid } from '../../src/types.ts'
import { blockOf } from '../support/dags.ts'

/** A file with all its blocks, or the one block of a folder or of a dag-cbor node. */
export interface Content {
  readonly cid: Cid
  readonly kind: 'file' | 'folder' | 'node'
  /** Unique. It is the name in a folder, and the bytes of a file follow from it. */
  readonly name: string
  /** With all that it links to, as in a link of dag-pb. */
  readonly treeBytes: number
  /** 0 unless it is a file. */
  readonly fileBytes: number
  readonly links: readonly Content[]
}

/** Content with its own blocks, which are not kept after the upload. */
export interface Built {
  readonly content: Content
  readonly blocks: readonly Block[]
}

export const chunkBytes = 32_768
const cborCodec = 0x71

export function bytesOf(name: string, length: number): Buffer<ArrayBuffer> {
  return Buffer.from(createHash('shake128', { outputLength: length }).update(name).digest())
}

/** As `add` makes it with CIDs of version 1, and chunks of {@link chunkBytes}. */
export function buildFile(name: string, fileBytes: number): Built {
  const bytes = bytesOf(name, fileBytes)
  const leaves = Array.from({ length: Math.ceil(fileBytes / chunkBytes) }, (_, at) =>
    blockOf(bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes))
  )
  const Data = new UnixFS({ type: 'file', blockSizes: leaves.map(leaf => BigInt(leaf.bytes.length)) }).marshal()
  const Links = leaves.map(leaf => ({ Name: '', Hash: CID.parse(leaf.cid), Tsize: leaf.bytes.length }))
  const blocks = leaves.length === 1 ? leaves : [blockOf(dagPb.encode({ Data, Links }), dagPb.code), ...leaves]
  const [{ cid }] = blocks as [Block] // No file is empty.
  const treeBytes = blocks.reduce((sum, block) => sum + block.bytes.length, 0)
  return { content: { cid, kind: 'file', name, treeBytes, fileBytes, links: [] }, blocks }
}

export function buildParent(kind: 'folder' | 'node', name: string, links: readonly Content[]): Built {
  const block =
    kind === 'node' ? blockOf(encode([name, ...links.map(({ cid }) => cborLink(cid))]), cborCodec) : blockOf(folderOf(links), dagPb.code)
  return {
    content: { cid: block.cid, kind, name, treeBytes: block.bytes.length + treeBytesOf(links), fileBytes: 0, links },
    blocks: [block]
  }
}

export function treeBytesOf(contents: readonly Content[]): number {
  return contents.reduce((sum, { treeBytes }) => sum + treeBytes, 0)
}

/** The root and all that it links to. @param isFollowed leaves out the other parts, with all that only they link to */
export function partsOf(root: Content, isFollowed: (part: Content) => boolean = () => true): readonly Content[] {
  return isFollowed(root) ? [...new Set([root, ...root.links.flatMap(link => partsOf(link, isFollowed))])] : []
}

export function carOf(roots: readonly Cid[], built: readonly Built[]): Buffer<ArrayBuffer> {
  const sections = built.flatMap(({ blocks }) => blocks.map(({ cid, bytes }) => Buffer.concat([CID.parse(cid).bytes, bytes])))
  return Buffer.concat([encode({ roots: roots.map(cborLink), version: 1 }), ...sections].map(section => framed(section)))
}

export function formOf(bytes: Uint8Array, name = 'file', form = new FormData()): FormData {
  form.append('file', new Blob([Buffer.from(bytes)]), name)
  return form
}

function folderOf(links: readonly Content[]): Uint8Array {
  const Links = links.map(({ name, cid, treeBytes }) => ({ Name: name, Hash: CID.parse(cid), Tsize: treeBytes }))
  return dagPb.encode(dagPb.prepare({ Data: new UnixFS({ type: 'directory' }).marshal(), Links }))
}
