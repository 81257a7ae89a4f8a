/**
 * The blocks of a pin or a backup as UnixFS files and folders. `ipfs-unixfs-exporter` resolves paths, but the links below are followed here:
 * its `content()` buffers without limit for a slow disk, and its `entries()` ends at the first bad shard and alters names that are not UTF-8.
 */

import { decode } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { type ReadableStorage, walkPath } from 'ipfs-unixfs-exporter'
import { blockCidOf, dagPbCodec, isRaw, partsOf } from '../blocks/cids.ts'
import { hamtPrefixLength } from '../blocks/hamt.ts'
import { ClusterError } from '../errors.ts'
import { decodeFields, readFields } from '../runtime/protobuf.ts'
import { cidFromBytes, otherVersionOf } from '../text/codec.ts'
import type { Cid } from '../types.ts'
import { BlockReader, EntryError, type ReaderOptions, type SizedLink, type TreeSource } from './block-reader.ts'
import type { ListedFile } from './listed-file.ts'

export interface Link extends SizedLink {
  /** The folder has `cid` in version 0, whose text is too slow to make for every block. See {@link shownCid}. */
  readonly isV0?: boolean
  /** Any bytes that the author of the content chose. */
  readonly name: Buffer
  /** The link leads to more entries of the same folder. */
  readonly isShard?: boolean
}

export interface Entry extends Link {
  readonly type: 'file' | 'folder' | 'symlink'
  readonly size: number
  readonly links: readonly Link[]
  /** The first bytes of a file, or the target of a symlink. A raw block may have none, because it is read with the content. */
  readonly data?: Uint8Array
  readonly mode?: number | undefined
  readonly modifiedSeconds?: number | undefined
}

export interface UnreadableEntry extends Link {
  readonly type: 'unreadable'
  readonly reason: string
}

/** It bounds the depth of a list, whose folders stay in memory. No file system takes a longer path. */
const pathLengthMax = 4_096
const nothing = Buffer.alloc(0)
const types: Readonly<Record<string, Entry['type']>> = {
  file: 'file',
  raw: 'file',
  directory: 'folder',
  'hamt-sharded-directory': 'folder',
  symlink: 'symlink'
}

/** Reads only the blocks on the way, and follows no symlink. @throws EntryError */
export async function resolveEntry(
  source: TreeSource,
  root: Cid,
  names: readonly string[],
  { signal }: Pick<ReaderOptions, 'signal'>
): Promise<Link> {
  const reader = new BlockReader(source, { ahead: 'entries', signal })
  let [cid, rest] = [root, names]
  try {
    for await (const step of walkPath([root, ...names].join('/'), storageOf(reader)))
      [cid, rest] = [cidFromBytes(step.cid.bytes), step.remainder]
  } catch (error) {
    signal?.throwIfAborted()
    // The exporter's own errors all mean that the next name cannot be followed.
    if (error instanceof ClusterError) throw error
  }
  if (rest.length === 0) return { cid, name: Buffer.from(names.at(-1) ?? root) }
  throw new EntryError(`${[root, ...names.slice(0, -rest.length)].join('/')} has no entry "${rest[0]}": ${source.advice.missingEntry}`)
}

/** The root of a pin has no name of its own. It gets the last part of the pin's name, unless that cannot be the name of a file. */
export function withPinName(
  link: Link,
  { segments, name = '' }: { readonly segments: readonly string[]; readonly name?: string | undefined }
): Link {
  const last = name.slice(name.lastIndexOf('/') + 1)
  return segments.length > 0 || /^\.{0,2}$|\p{Cc}/u.test(last) ? link : { ...link, name: Buffer.from(last) }
}

/** One depth-first traversal: finish or leave an inner loop before the outer one goes on. */
export class FileTree {
  readonly #reader: BlockReader<Link>
  readonly #source: TreeSource
  readonly #isListing: boolean

  constructor(source: TreeSource, options: ReaderOptions) {
    this.#reader = new BlockReader(source, options)
    this.#source = source
    this.#isListing = options.ahead === 'entries'
  }

  /** @throws EntryError */
  async open(link: Link): Promise<Entry> {
    const { cid } = link
    // Without an index, a list trusts the link, because it would otherwise read all small files.
    const isTrusted = this.#isListing && this.#source.indexed === undefined
    const size = isRaw(cid) && (isTrusted ? link.bytes : this.#reader.sizeOf(cid))
    if (size) return { ...link, type: 'file', links: [], size }
    const bytes = await this.#reader.get(cid)
    if (isRaw(cid)) return { ...link, type: 'file', links: [], size: bytes.length, data: bytes }
    try {
      return entryOf(link, bytes)
    } catch (error) {
      throw new EntryError(`${cid} is not a UnixFS file or folder: ${this.#source.advice.otherFormat}`, error)
    }
  }

  /** In their stored order. A shard that cannot be read is one unreadable entry without a name. */
  async *entries(folder: Entry): AsyncGenerator<Entry | UnreadableEntry> {
    for (const link of this.#reader.visit(folder.links)) {
      try {
        const entry = await this.open(link)
        if (!link.isShard) yield entry
        else if (entry.type === 'folder') this.#reader.descend(entry.links)
        else throw new EntryError(`${link.cid} is not a part of a folder`)
      } catch (error) {
        if (!(error instanceof EntryError)) throw error
        yield { ...link, type: 'unreadable', reason: `${link.isShard ? 'some of its entries are unknown, because ' : ''}${error.message}` }
      }
    }
  }

  /** The entries of a folder, or a file itself. @throws EntryError */
  async *list(link: Link, { recursive }: { readonly recursive: boolean }): AsyncGenerator<ListedFile> {
    const top = await this.open(link)
    yield* top.type === 'folder' ? this.#listed(top, '', recursive) : [listedFileOf(top, String(top.name))]
  }

  async *#listed(folder: Entry, above: string, isRecursive: boolean): AsyncGenerator<ListedFile> {
    for await (const entry of this.entries(folder)) {
      const path = `${above}${entry.name}`
      yield listedFileOf(entry, path)
      if (!isRecursive || entry.type !== 'folder') continue
      if (path.length > pathLengthMax)
        throw new EntryError(`the folders are nested too deeply: a path has over ${pathLengthMax} characters`)
      yield* this.#listed(entry, `${path}/`, isRecursive)
    }
  }

  /** The verified bytes of a file. @throws EntryError, possibly after some bytes */
  async *content(file: Entry): AsyncGenerator<Uint8Array> {
    let size = 0
    for (const link of this.#reader.visit([file])) {
      const part = link === file ? file : await this.open(link)
      if (part.type !== 'file') throw new EntryError(`${link.cid} is not a part of a file`)
      const bytes = part.data ?? (await this.#reader.get(part.cid))
      size += bytes.length
      if (size > file.size) break
      if (bytes.length > 0) yield bytes
      this.#reader.descend(part.links)
    }
    if (size !== file.size) throw new EntryError(`it is malformed: its blocks do not add up to the ${file.size} bytes that it declares`)
  }
}

/** The CID as `ipfs ls` prints it. */
export function shownCid({ cid, isV0 }: Link): Cid {
  return (isV0 && otherVersionOf(cid)) || cid
}

function listedFileOf(entry: Entry | UnreadableEntry, path: string): ListedFile {
  const { type } = entry
  const target = type === 'symlink' ? new TextDecoder().decode(entry.data) : undefined
  const reason = type === 'unreadable' ? entry.reason : undefined
  return { path, type, cid: shownCid(entry), size: type === 'file' ? entry.size : null, target, reason }
}

function entryOf(link: Link, block: Uint8Array): Entry {
  if (partsOf(link.cid).codec !== dagPbCodec) throw new Error('the codec is not dag-pb')
  const node = decode(block)
  if (node.Data === undefined) throw new Error('the node has no data')
  const unixfs = UnixFS.unmarshal(node.Data)
  const { data = nothing, mode, mtime, fanout } = unixfs
  const type = types[unixfs.type]
  const isSharded = unixfs.type === 'hamt-sharded-directory'
  if (type === undefined || (isSharded && !fanout)) throw new Error('the type of the node is unknown')
  const digits = hamtPrefixLength(unixfs)
  const names = type === 'folder' ? linkNamesIn(block) : []
  const links = node.Links.map(({ Hash, Tsize: bytes }, at) => {
    const name = (names[at] ?? nothing).subarray(digits)
    return { cid: blockCidOf(Hash.bytes), isV0: Hash.version === 0, name, bytes, isShard: isSharded && name.length === 0 }
  })
  const modifiedSeconds = mtime && Number(mtime.secs) + (mtime.nsecs ?? 0) / 1e9
  return { ...link, type, size: Number(unixfs.fileSize()), links, data, mode, modifiedSeconds }
}

/** @see https://ipld.io/specs/codecs/dag-pb/spec/#serial-format */
function linkNamesIn(block: Uint8Array): readonly Buffer[] {
  const [linksField, nameField] = [2, 2]
  const names: Buffer[] = []
  readFields(block, (field, _, link) => {
    if (field !== linksField) return
    const name = decodeFields(link)?.get(nameField)
    names.push(name instanceof Uint8Array ? Buffer.from(name) : nothing)
  })
  return names
}

function storageOf(reader: Pick<BlockReader<Link>, 'get'>): ReadableStorage {
  return {
    async *get(cid) {
      yield await reader.get(cidFromBytes(cid.bytes))
    }
  }
}
