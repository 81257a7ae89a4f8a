/** The links of a block, for every codec that Kubo can pin. An unknown codec is an error: "no links" would pass half a DAG as whole. */
import { decode as decodeDagPb } from '@ipld/dag-pb'
import { decode as decodeCbor } from 'cborg'
import { invalid, messageOf, tryParse } from '../errors.ts'
import { parseCid } from '../text/codec.ts'
import type { Cid } from '../types.ts'
import { blockCid, blockCidOf, dagCborCodec, dagPbCodec, partsOf, rawCodec, withCodec } from './cids.ts'
import type { Block, FoundBlock, MissingBlock } from './types.ts'
import { flawOf } from './verify.ts'

const gitCodec = 0x78
const cborMajor = { bytes: 2, text: 3, tag: 6 } as const
/** Other texts are matched too, so that nothing inside them is. One without an end matches at once, which keeps the search linear. */
const jsonLinkOrText = /\{\s*"(?:\\?\/|\\u002[fF])"\s*:\s*("[^"\\]*(?:\\.[^"\\]*)*")\s*(?:,\s*)?\}|"[^"\\]*(?:\\.[^"\\]*)*"?/gs
const none = () => []
const decoders = new Map<number, (bytes: Uint8Array) => readonly Cid[]>([
  [rawCodec, none],
  [dagPbCodec, bytes => decodeDagPb(bytes).Links.map(({ Hash }) => blockCidOf(Hash.bytes))],
  [dagCborCodec, cborLinks],
  [0x0129, jsonLinks],
  [0x85, joseLinks],
  [gitCodec, gitLinks],
  // Plain CBOR and JSON, and a public key.
  [0x51, none],
  [0x0200, none],
  [0x72, none]
])

/** Verifies a block, and reads its links. */
export function examine(block: Block): FoundBlock | MissingBlock {
  const { cid } = block
  try {
    return flawOf(block) ?? { cid, links: linksOf(block) }
  } catch (error) {
    return { cid, kind: 'unsupported', reason: messageOf(error) }
  }
}

/** The CIDs that a block links to, in version 1, in their order, each once. @throws ClusterError `invalid` */
export function linksOf({ cid, bytes }: Block): readonly Cid[] {
  const { codec } = partsOf(cid)
  const decoder = decoders.get(codec)
  if (decoder === undefined) throw invalid(`its codec 0x${codec.toString(16)} is unknown, so its links cannot be read`)
  try {
    const links = decoder(bytes)
    return links.length < 2 ? links : [...new Set(links)]
  } catch (error) {
    throw invalid(`it is not valid in its codec 0x${codec.toString(16)}`, error)
  }
}

/**
 * Reads only the heads of the items (RFC 8949, 3), so that no depth of nesting overflows the stack. It is as lenient as any supported Kubo,
 * which pins blocks that are not canonical, and ignores a tag on anything but bytes.
 */
function cborLinks(bytes: Uint8Array): readonly Cid[] {
  const links: Cid[] = []
  for (let at = 0, isLink = false; at < bytes.length;) {
    const { major, argument, start, end } = cborItemAt(bytes, at)
    at = end
    if (isLink && major === cborMajor.bytes) {
      const link = argument === undefined ? cborChunksAt(bytes, start) : bytes.subarray(start, end)
      if (link[0] !== 0) throw new Error('a link is malformed')
      links.push(blockCidOf(link.subarray(1)))
    }
    isLink = major === cborMajor.tag && argument === 42
  }
  return links
}

/** Bytes or a text lie from `start` to `end`, where the next head follows. An item of indefinite length has no `argument`. */
function cborItemAt(bytes: Uint8Array, at: number): { major: number; argument: number | undefined; start: number; end: number } {
  const first = bytes[at] ?? 0
  const [major, info] = [first >> 5, first & 31]
  if (info === 31) return { major, argument: undefined, start: at + 1, end: at + 1 }
  const start = at + 1 + (info < 24 ? 0 : 2 ** (info - 24))
  const argument = info < 24 ? info : bytes.subarray(at + 1, start).reduce((sum, byte) => 256 * sum + byte, 0)
  const end = major === cborMajor.bytes || major === cborMajor.text ? start + argument : start
  if (info > 27 || end > bytes.length) throw new Error('an item is malformed')
  return { major, argument, start, end }
}

/** Joins the chunks of bytes of indefinite length. */
function cborChunksAt(bytes: Uint8Array, at: number): Uint8Array {
  const chunks: Uint8Array[] = []
  for (let item = cborItemAt(bytes, at); item.major === cborMajor.bytes; item = cborItemAt(bytes, item.end))
    if (item.end > item.start) chunks.push(bytes.subarray(item.start, item.end))
  return Buffer.concat(chunks)
}

/** A link is a map whose only key is "/", with a text. Kubo pins what `JSON.parse` refuses, such as a trailing comma, so the rest is skipped. */
function jsonLinks(bytes: Uint8Array): readonly Cid[] {
  const links: Cid[] = []
  for (const [, link] of Buffer.from(bytes).toString().matchAll(jsonLinkOrText))
    if (link !== undefined) links.push(blockCid(parseCid(JSON.parse(link))))
  return links
}

/** The payload of a signed object is a CID without the tag of a link. @see https://ipld.io/specs/codecs/dag-jose/spec/ */
function joseLinks(bytes: Uint8Array): readonly Cid[] {
  const { payload } = decodeCbor(bytes, { tags: { 42: (read: () => unknown) => read() } }) as { readonly payload?: unknown }
  const link = payload instanceof Uint8Array ? tryParse(() => blockCidOf(payload)) : undefined
  return [...cborLinks(bytes), ...(link === undefined ? [] : [link])]
}

/** An object of git begins with its type and length. Entries of a tree end with a SHA-1; commits and tags have them in their heads. */
function gitLinks(bytes: Uint8Array): readonly Cid[] {
  const text = Buffer.from(bytes).toString('latin1')
  const [head, type] = /^(blob|tree|commit|tag) \d+\0/.exec(text) ?? []
  if (head === undefined) throw new Error('no object of git')
  const link = (digest: Uint8Array) => blockCidOf(withCodec(gitCodec, Uint8Array.of(0x11, 20, ...digest)))
  const body = text.slice(head.length)
  if (type === 'blob') return []
  if (type === 'tree') return [...body.matchAll(/[^\0]+\0(.{20})/gsy)].map(([, digest = '']) => link(Buffer.from(digest, 'latin1')))
  const fields = (body.split('\n\n', 1)[0] ?? '').matchAll(/^(?:tree|parent|object|mergetag object) ([0-9a-f]{40})$/gm)
  return [...fields].map(([, digest = '']) => link(Buffer.from(digest, 'hex')))
}
