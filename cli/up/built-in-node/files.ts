/** Reads files and folders, and finds what a path names, such as `/ipfs/<cid>/folder/file`. */
import { code as dagPbCode, decode, type PBLink } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { cidBytes } from '../../../src/text/codec.ts'
import { tryPath } from '../../../src/text/ipfs-path.ts'
import type { NodeBlocks, ReadOptions } from './blocks.ts'
import { rawCode } from './hashes.ts'
import { RpcError, unsupported } from './rpc-error.ts'

export interface Entry {
  readonly cid: CID
  readonly isFolder: boolean
  /** Bytes of the content. 0 for a folder. */
  readonly size: number
  /** This size includes all blocks below the entry. */
  readonly cumulativeSize: number
  /** The parts of a file, or the entries of a folder. */
  readonly links: readonly PBLink[]
  /** Content that is in this block itself. */
  readonly data: Uint8Array
  /** Bytes of each part of a file. */
  readonly partSizes: readonly number[]
}

export async function entryOf(blocks: NodeBlocks, cid: CID, options: ReadOptions): Promise<Entry> {
  const bytes = await blocks.read(cid, options)
  const common = { cid, cumulativeSize: bytes.length, partSizes: [] }
  if (cid.code === rawCode) return { ...common, isFolder: false, size: bytes.length, links: [], data: bytes }
  if (cid.code !== dagPbCode) throw unsupported('content that is no file or folder')
  const { Data = new Uint8Array(), Links: links } = decode(bytes)
  const { type, data = new Uint8Array(), blockSizes } = UnixFS.unmarshal(Data)
  if (!['file', 'raw', 'directory'].includes(type)) throw unsupported(`a ${type}`)
  const partSizes = blockSizes.map(Number)
  return {
    cid,
    isFolder: type === 'directory',
    size: partSizes.reduce((sum, size) => sum + size, data.length),
    cumulativeSize: links.reduce((sum, { Tsize = 0 }) => sum + Tsize, bytes.length),
    links,
    data,
    partSizes
  }
}

/** The bytes of a file from `start` up to `end`. */
export async function* fileContentOf(
  blocks: NodeBlocks,
  { data, links, partSizes }: Entry,
  { start = 0, end = Number.POSITIVE_INFINITY, ...options }: ReadOptions & { readonly start?: number; readonly end?: number }
): AsyncGenerator<Uint8Array> {
  if (start < data.length && end > 0) yield data.subarray(start, Math.min(end, data.length))
  let at = data.length
  for (const [number, { Hash }] of links.entries()) {
    const from = at
    at += partSizes[number] ?? 0
    if (at > start && from < end)
      yield* fileContentOf(blocks, await entryOf(blocks, Hash, options), { ...options, start: Math.max(0, start - from), end: end - from })
  }
}

/** Fetches only the blocks on the way. */
export async function resolve(blocks: NodeBlocks, path: string, options: ReadOptions): Promise<CID> {
  const parsed = tryPath(path)
  if (parsed === undefined) throw new RpcError(`invalid path "${path}": invalid cid`)
  if (parsed.namespace === 'ipns') throw unsupported('IPNS')
  let cid = CID.decode(cidBytes(parsed.root))
  for (const name of parsed.segments) {
    const child = childOf(await entryOf(blocks, cid, options), name)
    if (child === undefined) throw new RpcError(`no link named "${name}" under ${cid}`)
    cid = child
  }
  return cid
}

export function childOf({ isFolder, links }: Entry, name: string): CID | undefined {
  return isFolder ? links.find(({ Name }) => Name === name)?.Hash : undefined
}
