/** The links of a block, for every codec that Kubo can pin. An unknown codec is an error: "no links" would pass half a DAG as whole. */
import { decode as decodeDagPb } from '@ipld/dag-pb'
import { decode as decodeCbor, Tokenizer, Type } from 'cborg'
import { invalid, messageOf, tryParse } from '../errors.ts'
import { parseCid } from '../text/codec.ts'
import type { Cid } from '../types.ts'
import { blockCid, blockCidOf, partsOf, rawCodec, withCodec } from './cids.ts'
import type { Block, FoundBlock, MissingBlock } from './types.ts'
import { flawOf } from './verify.ts'

const gitCodec = 0x78
const none = () => []
const decoders = new Map<number, (bytes: Uint8Array) => readonly Cid[]>([
  [rawCodec, none],
  [0x70, bytes => decodeDagPb(bytes).Links.map(({ Hash }) => blockCidOf(Hash.bytes))],
  [0x71, cborLinks],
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

/** By tokens, so that no depth of nesting overflows the stack, and as leniently as Kubo, which pins blocks that are not canonical. */
function cborLinks(bytes: Uint8Array): readonly Cid[] {
  const tokens = new Tokenizer(bytes, { allowIndefinite: true, allowUndefined: true, allowBigInt: true })
  const links: Cid[] = []
  while (!tokens.done()) {
    const { type, value } = tokens.next()
    if (type.name !== Type.tag.name || value !== 42) continue
    const link: unknown = tokens.next().value
    if (!(link instanceof Uint8Array) || link[0] !== 0) throw new Error('a link is malformed')
    links.push(blockCidOf(link.subarray(1)))
  }
  return links
}

/** A link is a map whose only key is "/", with a text. */
function jsonLinks(bytes: Uint8Array): readonly Cid[] {
  const links: Cid[] = []
  JSON.parse(Buffer.from(bytes).toString(), (_key, value) => {
    if (typeof value?.['/'] === 'string' && Object.keys(value).length === 1) links.push(blockCid(parseCid(value['/'])))
    return value
  })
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
