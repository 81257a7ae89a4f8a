/** Makes blocks of files and folders, with the same CIDs as Kubo's `add`. */
import { code as dagPbCode, encode, type PBLink, prepare } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { importByteStream } from 'ipfs-unixfs-importer'
import type { CID } from 'multiformats/cid'
import { cidFor } from './hashes.ts'
import { RpcError, unsupported } from './rpc-error.ts'

export interface AddSettings {
  readonly version: 0 | 1
  /** Whether the pieces of files are raw blocks. */
  readonly hasRawLeaves: boolean
  readonly put: (cid: CID, bytes: Uint8Array) => Promise<void>
}

/** A node that is stored. */
export interface Added {
  readonly cid: CID
  /** This size includes all blocks below the node. */
  readonly cumulativeSize: number
}

export interface AddedFile extends Added {
  /** Bytes of the content. */
  readonly size: number
}

/** Entries by name. */
export type Folder = Map<string, Folder | Added>

/** Kubo splits larger folders over several blocks. */
const folderBytesMax = 256 << 10

export async function addFile(body: AsyncIterable<Uint8Array>, { version, hasRawLeaves, put }: AddSettings): Promise<AddedFile> {
  // The importer passes each block as one array.
  const blockstore = { put: (cid: CID, bytes: unknown) => put(cid, bytes as Uint8Array).then(() => cid) }
  // The profile has Kubo's defaults: chunks of 256 KiB, and at most 174 links in a node.
  const options = { profile: 'unixfs-v0-2015', cidVersion: version, rawLeaves: hasRawLeaves, blockWriteConcurrency: 16 } as const
  const { cid, size, unixfs } = await importByteStream(body, blockstore, options)
  return { cid, size: Number(unixfs?.fileSize() ?? size), cumulativeSize: Number(size) }
}

/** Stores a folder after everything in it. Yields each folder, the outermost last, with its path below `path`. */
export async function* addFolder(
  folder: Folder,
  path: string,
  settings: AddSettings
): AsyncGenerator<Added & { readonly path: string }, Added> {
  const links: PBLink[] = []
  for (const [name, entry] of [...folder].sort(([one], [other]) => Buffer.compare(Buffer.from(one), Buffer.from(other)))) {
    const { cid, cumulativeSize } = entry instanceof Map ? yield* addFolder(entry, path ? `${path}/${name}` : name, settings) : entry
    links.push({ Name: name, Hash: cid, Tsize: cumulativeSize })
  }
  const listBytes = links.reduce((sum, { Name = '', Hash }) => sum + Buffer.byteLength(Name) + Hash.bytes.length, 0)
  if (listBytes >= folderBytesMax) throw unsupported(`a folder with as many entries as "${path}"`)
  const bytes = encode(prepare({ Data: new UnixFS({ type: 'directory' }).marshal(), Links: links }))
  const cid = cidFor(bytes, { codec: dagPbCode, version: settings.version })
  await settings.put(cid, bytes)
  const added = { cid, cumulativeSize: links.reduce((sum, { Tsize = 0 }) => sum + Tsize, bytes.length) }
  yield { ...added, path }
  return added
}

/** @throws RpcError if another entry has the name */
export function insertEntry(root: Folder, path: string, entry: Folder | Added): void {
  const names = path.split('/')
  const last = names.pop() ?? ''
  let folder = root
  for (const name of names) {
    const inner = folder.getOrInsert(name, new Map())
    if (!(inner instanceof Map)) throw new RpcError(`"${name}" in "${path}" is a file`)
    folder = inner
  }
  const present = folder.get(last)
  // A folder may be named after its entries.
  if (present instanceof Map && entry instanceof Map) return
  if (present !== undefined) throw new RpcError(`directory already has entry by that name: "${path}"`)
  folder.set(last, entry)
}
