/** The index of one pack: where each block lies in it, and its links. With the links, a DAG can be walked without reading a pack. */
import { createHash } from 'node:crypto'
import { varint } from 'multiformats'
import { blockCidOf, cidLength } from '../../../src/blocks/cids.ts'
import { tryParse } from '../../../src/errors.ts'
import { GrowingBytes } from '../../../src/runtime/growing-bytes.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { ByteRange } from './target.ts'

export interface Entry {
  readonly cid: Cid
  /** Of the bytes of the block, after the head of its section. */
  readonly offset: number
  readonly size: number
  /** Binary CIDs, one after the other. */
  readonly links: Uint8Array
}

const magic = Buffer.from('flotilla-index-1')
const numbersBytes = 12
const checksumBytes = 32
const noLinks = new Uint8Array()

/** @param entries in the order of the pack */
export function indexBytes(pack: string, entries: Iterable<Entry>): Buffer {
  const file = new GrowingBytes()
  const numbers = Buffer.alloc(numbersBytes)
  file.add(magic)
  for (const { cid, offset, size, links } of entries) {
    numbers.writeUInt32BE(offset, 0)
    numbers.writeUInt32BE(size, 4)
    numbers.writeUInt32BE(links.length, 8)
    file.add(numbers)
    file.add(cidBytes(cid))
    file.add(links)
  }
  const body = file.take()
  return Buffer.concat([body, checksumOf(pack, body)])
}

/** @returns `undefined` if the file is damaged, or belongs to another pack. The links are views of `file` */
export function parseIndex(pack: { readonly name: string; readonly bytes: number }, file: Buffer): readonly Entry[] | undefined {
  const body = file.subarray(0, -checksumBytes)
  if (!body.subarray(0, magic.length).equals(magic) || !checksumOf(pack.name, body).equals(file.subarray(body.length))) return undefined
  // Reading beyond the end and malformed CIDs throw.
  return tryParse(() => {
    const entries: Entry[] = []
    for (let [at, packAt] = [magic.length, 0]; at < body.length;) {
      const [offset, size, linksBytes] = [body.readUInt32BE(at), body.readUInt32BE(at + 4), body.readUInt32BE(at + 8)]
      const cidAt = at + numbersBytes
      const linksAt = cidAt + cidLength(body.subarray(cidAt))
      at = linksAt + linksBytes
      if (at > body.length || body[cidAt] !== 1) return undefined
      const links = linksBytes === 0 ? noLinks : body.subarray(linksAt, at)
      const entry = { cid: blockCidOf(body.subarray(cidAt, linksAt)), offset, size, links }
      const [from, to] = sectionOf(entry)
      if (from < packAt || to > pack.bytes) return undefined
      unpackLinks(links)
      packAt = to
      entries.push(entry)
    }
    return entries
  })
}

/** The bytes of a block in its pack, with the length and the CID before them. */
export function sectionOf({ cid, offset, size }: Omit<Entry, 'links'>): ByteRange {
  // The text is one letter that names the base, and then five bits for each digit.
  const cidSize = ((cid.length - 1) * 5) >> 3
  return [offset - cidSize - varint.encodingLength(cidSize + size), offset + size]
}

export function packLinks(links: readonly Cid[]): Uint8Array {
  return links.length === 0 ? noLinks : Buffer.concat(links.map(cidBytes))
}

/** @throws Error if they are malformed */
export function unpackLinks(bytes: Uint8Array): Cid[] {
  const links: Cid[] = []
  for (let at = 0; at < bytes.length;) links.push(blockCidOf(bytes.subarray(at, (at += cidLength(bytes.subarray(at))))))
  return links
}

function checksumOf(pack: string, body: Uint8Array): Buffer {
  return createHash('sha256').update(pack).update(body).digest()
}
