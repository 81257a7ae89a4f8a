/**
 * A delta is the multipart form of an upload, in which bytes that the cluster has already are replaced by the CID of their block.
 * The peer restores the form, so Kubo, quotas and deny rules see a full upload. It is framed as a CAR is, and a section begins with its kind.
 */
import { component } from '../api/descriptions.ts'
import { field, object } from '../api/json/fields.ts'
import { choice, cid, count, list, text } from '../api/json/values.ts'
import { blockCidOf } from '../blocks/cids.ts'
import type { LeafFormat } from '../blocks/leaves.ts'
import { framed, SectionReader } from '../blocks/sections.ts'
import { invalid, isFault, tryParse } from '../errors.ts'
import { cidBytes } from '../text/codec.ts'
import type { Cid } from '../types.ts'

/** It takes the `boundary` of the form. A peer that knows no deltas refuses this type. */
export const deltaType = 'application/vnd.flotilla.delta'
/** `POST /add` cuts files into blocks of this size by default. */
export const fileBlockBytes = 262_144

/** Bytes of the form, or the leaf of a file that has them. */
export type DeltaPart = Uint8Array | Cid

export interface VersionFile {
  readonly path: string
  readonly blocks: readonly Cid[]
}

export const versionFileJson = object<VersionFile>({ path: field('path', text), blocks: field('blocks', list(cid)) })
component(versionFileJson, 'VersionFile', 'A file of a version of a name.', {
  path: 'below the top of the site; empty if the version is a single file',
  blocks: 'the raw blocks of its content'
})

export const leafFormatJson = object<Omit<LeafFormat, 'hasMetadata'>>({
  chunkBytes: field('chunk_bytes', count),
  kind: field('kind', choice(['raw', 'balanced', 'trickle'], 'raw'))
})
component(leafFormatJson, 'LeafFormat', 'How Kubo cuts files into blocks.', {
  chunk_bytes: 'bytes of a file in each block but the last',
  kind: '`raw`: the bare bytes; otherwise a UnixFS node of that layout'
})

const kinds = { bytes: 0, block: 1 }
/** Small sections are sent together. */
const chunkBytes = 64 << 10
/** The peer can read these blocks while the client hashes the next ones. */
const chunkPartsMax = 256

export async function* encodeDelta(parts: AsyncIterable<DeltaPart> | Iterable<DeltaPart>): AsyncIterable<Uint8Array> {
  const pending: Uint8Array[] = []
  let [pendingBytes, pendingParts] = [0, 0]
  for await (const part of parts) {
    const [kind, bytes] = typeof part === 'string' ? [kinds.block, cidBytes(part)] : [kinds.bytes, part]
    pending.push(framed(Uint8Array.of(kind), bytes.length), bytes)
    pendingBytes += bytes.length
    if (pendingBytes < chunkBytes && ++pendingParts < chunkPartsMax) continue
    yield Buffer.concat(pending.splice(0))
    pendingBytes = pendingParts = 0
  }
  if (pending.length > 0) yield Buffer.concat(pending)
}

/** @throws ClusterError `invalid` */
export async function* decodeDelta(chunks: AsyncIterable<Uint8Array>): AsyncIterable<DeltaPart> {
  const malformed = () => invalid('the delta is malformed or cut off: expected sections of up to 8 MiB, with bytes or a CID')
  const reader = new SectionReader()
  try {
    for await (const chunk of chunks)
      for (const section of reader.push(chunk)) {
        const [kind, bytes] = [section[0], section.subarray(1)]
        const part = kind === kinds.bytes ? bytes : kind === kinds.block ? tryParse(() => blockCidOf(bytes)) : undefined
        if (part === undefined) throw malformed()
        yield part
      }
  } catch (error) {
    // The messages of the reader speak of a CAR.
    throw isFault(error, 'invalid') ? malformed() : error
  }
  if (!reader.isBetweenSections) throw malformed()
}
