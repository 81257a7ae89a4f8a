/**
 * The blocks of a backup as UnixFS files and folders. `ipfs-unixfs-exporter` resolves paths, but the links below are followed here:
 * its `content()` buffers without limit for a slow disk, and its `entries()` ends at the first bad shard and alters names that are not UTF-8.
 */

import { decode } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { type ReadableStorage, walkPath } from 'ipfs-unixfs-exporter'
import { blockCidOf, dagPbCodec, isRaw, partsOf } from '../../../src/blocks/cids.ts'
import { hamtPrefixLength } from '../../../src/blocks/hamt.ts'
import { ClusterError } from '../../../src/errors.ts'
import { decodeFields, readFields } from '../../../src/runtime/protobuf.ts'
import { cidFromBytes, otherVersionOf } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { StoredBlocks } from '../repository/stored-blocks.ts'
import { BlockReader, EntryError, type ReaderOptions } from './block-reader.ts'

export interface Link {
  readonly cid: Cid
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
  /** The first bytes of a file, or the target of a symlink. A raw block has none, because it is read only with the content. */
  readonly data?: Uint8Array
  readonly mode?: number | undefined
  readonly modifiedSeconds?: number | undefined
}

export interface UnreadableEntry extends Link {
  readonly type: 'unreadable'
  readonly reason: string
}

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
  blocks: StoredBlocks,
  root: Cid,
  names: readonly string[],
  { signal }: Pick<ReaderOptions, 'signal'>
): Promise<Link> {
  const reader = new BlockReader(blocks, { ahead: 'entries', signal })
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
  throw new EntryError(`${[root, ...names.slice(0, -rest.length)].join('/')} has no entry "${rest[0]}": see flotilla backup ls`)
}

/** One depth-first traversal: finish or leave an inner loop before the outer one goes on. */
export class FileTree {
  readonly #reader: BlockReader<Link>

  constructor(blocks: StoredBlocks, options: ReaderOptions) {
    this.#reader = new BlockReader(blocks, options)
  }

  /** @throws EntryError */
  async open(link: Link): Promise<Entry> {
    const { cid } = link
    if (isRaw(cid)) return { ...link, type: 'file', links: [], size: this.#reader.sizeOf(cid) ?? (await this.#reader.get(cid)).length }
    const bytes = await this.#reader.get(cid)
    try {
      return entryOf(link, bytes)
    } catch (error) {
      throw new EntryError(`${cid} is not a UnixFS file or folder: flotilla backup get --car writes its blocks`, error)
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
  const links = node.Links.map(({ Hash }, at) => {
    const name = (names[at] ?? nothing).subarray(digits)
    return { cid: blockCidOf(Hash.bytes), isV0: Hash.version === 0, name, isShard: isSharded && name.length === 0 }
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
