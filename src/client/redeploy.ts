/** Compares a site with a version of its name, and uploads only the blocks that this version lacks. It needs Node.js. */
import { isUtf8 } from 'node:buffer'
import { hash, randomUUID } from 'node:crypto'
import { type AddedFile, type AddOptions, addedFileJson, writeAddOptions } from '../api/json/add.ts'
import { currentVersion, type Name } from '../api/names.ts'
import { blockCidOf, rawCodec, withCodec } from '../blocks/cids.ts'
import { ClusterError, type Fault } from '../errors.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { type DeltaPart, deltaType, encodeDelta, fileBlockBytes, type VersionFile, versionFileJson } from '../sites/delta.ts'
import type { Cid } from '../types.ts'
import type { HttpCalls } from './calls.ts'
import { changedMeanwhile } from './site-files.ts'

export interface SiteFile {
  /** The path in the upload, which need not be UTF-8. */
  readonly name: Buffer
  /** The content type of its part of the form. */
  readonly type?: string
  /** The content in pieces of {@link fileBlockBytes}. Pieces of other sizes are uploaded correctly, but match no block. */
  pieces(): AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

export interface Base {
  readonly number: number
  readonly files: readonly VersionFile[]
  readonly blocks: ReadonlySet<Cid>
}

interface BaseOptions extends Abortable {
  /** Says why all files have to be sent, although the name has a version. */
  readonly onFallback?: ((reason: string) => void) | undefined
}

interface DeltaOptions extends AddOptions, BaseOptions {
  /** Bytes of content that were compared so far, and those of them that had to be sent. */
  readonly onProgress: (progress: { readonly readBytes: number; readonly newBytes: number }) => void
}

export interface SiteChanges {
  readonly added: readonly string[]
  readonly changed: readonly string[]
  readonly removed: readonly string[]
  /** Bytes of content that a deploy would send. */
  readonly newBytes: number
}

/** A full upload may succeed after these. A refusal in the middle of a body can arrive as a broken connection. */
const deltaFaults: readonly Fault['code'][] = ['conflict', 'invalid', 'outcome_unknown', 'peer_unreachable', 'timeout']
const sha256Prefix = Uint8Array.of(0x12, 0x20)

/** The current version, or after its takedown the newest that is pinned. @returns `undefined` if there is none that can be used */
export async function baseOf(calls: HttpCalls, name: Name | null, { onFallback, signal }: BaseOptions): Promise<Base | undefined> {
  const version = name && [currentVersion(name), ...name.versions].find(one => one?.state === 'pinned')
  if (!name || !version) return undefined
  const query = new URLSearchParams({ name: name.label, version: `${version.number}` })
  try {
    const files = await Array.fromAsync(calls.lines('/names/files', { query, signal }, versionFileJson))
    return { number: version.number, files, blocks: new Set(files.flatMap(({ blocks }) => blocks)) }
  } catch (error) {
    if (signal?.aborted || !(error instanceof ClusterError)) throw error
    onFallback?.(error.message)
    return undefined
  }
}

/** @returns the root, or `undefined` if the caller has to upload all files @throws ClusterError as an upload */
export async function uploadDelta(
  calls: HttpCalls,
  base: Base,
  files: readonly SiteFile[],
  { onProgress, onFallback, signal, ...options }: DeltaOptions
): Promise<AddedFile | undefined> {
  const boundary = randomUUID()
  const query = writeAddOptions(options)
  query.set('staging-base', `${base.number}`)
  // The only line of a staged upload is its root.
  const call = { query, type: `${deltaType}; boundary=${boundary}`, isLong: true, mayPause: true, isLast: () => true, signal }
  try {
    const delta = encodeDelta(deltaOf(base, files, { boundary, onProgress }))
    return (await Array.fromAsync(calls.send('/add', delta, call, addedFileJson))).at(-1)
  } catch (error) {
    if (signal?.aborted || !(error instanceof ClusterError) || !deltaFaults.includes(error.fault.code)) throw error
    onFallback?.(error.message)
    return undefined
  }
}

/** @param site.isFolder otherwise it is one file, whose name is not stored */
export async function changesSince(
  base: Base | undefined,
  site: { readonly files: readonly SiteFile[]; readonly isFolder: boolean },
  onProgress: (readBytes: number) => void
): Promise<SiteChanges> {
  const left = new Map(base?.files.map(({ path, blocks }) => [path, blocks]))
  const added: string[] = []
  const changed: string[] = []
  let [readBytes, newBytes] = [0, 0]
  for (const file of site.files) {
    const blocks: Cid[] = []
    for await (const piece of file.pieces()) {
      const cid = cidOf(piece)
      blocks.push(cid)
      if (!base?.blocks.has(cid)) newBytes += piece.length
      readBytes += piece.length
      onProgress(readBytes)
    }
    if (blocks.length === 0) blocks.push(cidOf(new Uint8Array()))
    const path = site.isFolder ? file.name.toString() : ''
    const before = left.get(path)
    left.delete(path)
    if (before === undefined) added.push(file.name.toString())
    else if (before.join() !== blocks.join()) changed.push(file.name.toString())
  }
  return { added, changed, removed: [...left.keys()].map(path => path || '/').sort(), newBytes }
}

export function siteFileOf(path: string, content: Blob): SiteFile {
  return {
    name: Buffer.from(path),
    type: content.type,
    async *pieces() {
      // A blob of a file cannot be read once the file has changed or gone.
      const explain = (error: Error) => Promise.reject(error.name === 'NotReadableError' ? changedMeanwhile(`"${path}"`) : error)
      for (let at = 0; at < content.size; at += fileBlockBytes)
        yield new Uint8Array(
          await content
            .slice(at, at + fileBlockBytes)
            .arrayBuffer()
            .catch(explain)
        )
    }
  }
}

/** What precedes the content of a file in a multipart form. */
export function partHead(boundary: string, { name, type }: Pick<SiteFile, 'name' | 'type'>): Buffer {
  const disposition = `Content-Disposition: form-data; name="file"; filename="${escapedName(name)}"`
  return Buffer.from(`--${boundary}\r\n${disposition}\r\nContent-Type: ${type || 'application/octet-stream'}\r\n\r\n`)
}

/** As `encodeURIComponent`, also for names that are no UTF-8. */
function escapedName(name: Buffer): string {
  if (isUtf8(name)) return encodeURIComponent(name.toString())
  return [...name].map(byte => `%${byte.toString(16).padStart(2, '0')}`).join('')
}

/** Each piece is read once, so a file that changes meanwhile cannot differ from its hash. */
async function* deltaOf(
  base: Base,
  files: readonly SiteFile[],
  { boundary, onProgress }: { readonly boundary: string } & Pick<DeltaOptions, 'onProgress'>
): AsyncIterable<DeltaPart> {
  let [readBytes, newBytes] = [0, 0]
  for (const file of files) {
    yield partHead(boundary, file)
    for await (const piece of file.pieces()) {
      const cid = cidOf(piece)
      const isKnown = piece.length > 0 && base.blocks.has(cid)
      yield isKnown ? cid : piece
      readBytes += piece.length
      if (!isKnown) newBytes += piece.length
      onProgress({ readBytes, newBytes })
    }
    yield Buffer.from('\r\n')
  }
  yield Buffer.from(`--${boundary}--\r\n`)
}

function cidOf(piece: Uint8Array): Cid {
  return blockCidOf(withCodec(rawCodec, Buffer.concat([sha256Prefix, hash('sha256', piece, 'buffer')])))
}
