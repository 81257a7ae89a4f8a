/**
 * The version of a name with which a deploy is compared. Blocks are read with the peer's own rights, so this class reads only those to which
 * a pinned version of the caller's name leads. Any other CID gets the same answer, whether the cluster has it or not.
 */
import { decode } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { blockCid, blockCidOf, isRaw } from '../../src/blocks/cids.ts'
import { hamtPrefixLength } from '../../src/blocks/hamt.ts'
import { ClusterError, invalid, tryParse } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { DeltaPart, VersionFile } from '../../src/sites/delta.ts'
import type { Cid } from '../../src/types.ts'

export interface BaseVersionParts {
  /** The cluster as the caller sees it. */
  readonly api: Pick<ClusterApi, 'name'>
  readonly blocks: Pick<ClusterApi, 'readBlocks'>
}

/** A block, and the file or folder of which it is a part. */
interface Link {
  readonly cid: Cid
  readonly path: string
}

/** A version may be any DAG, so the links are limited, and the bytes of its paths and inner nodes. */
const linksMax = 200_000
const treeBytesMax = 32 << 20
/** Blocks in one read, and the bytes and parts of a delta that may wait for it. */
const batchBlocks = 32
const batchBytes = 1 << 20
const batchPartsMax = 1_000

/** Its calls throw ClusterError `conflict` if the version cannot be used. The client then sends all files. */
export class BaseVersion {
  readonly #blocks: BaseVersionParts['blocks']
  readonly #root: Cid
  readonly #signal: AbortSignal | undefined

  private constructor(blocks: BaseVersionParts['blocks'], root: Cid, { signal }: Abortable) {
    this.#blocks = blocks
    this.#root = root
    this.#signal = signal
  }

  static async open({ api, blocks }: BaseVersionParts, label: string, number: number, { signal }: Abortable): Promise<BaseVersion> {
    const version = (await api.name(label, { signal }))?.versions.find(one => one.number === number)
    if (version?.state !== 'pinned') throw unusable('the name does not keep it')
    if (version.path !== '') throw notDeployed()
    return new BaseVersion(blocks, version.cid, { signal })
  }

  /** Reads folders and the inner nodes of files, but no content. Breadth first, the blocks of a balanced file come in their order. */
  async files(): Promise<readonly VersionFile[]> {
    const top: Link = { cid: blockCid(this.#root), path: '' }
    const [leaves, nodes]: [Link[], Link[]] = isRaw(top.cid) ? [[top], []] : [[], [top]]
    let [links, bytes] = [0, 0]
    while (nodes.length > 0) {
      const batch = nodes.splice(0, batchBlocks)
      const bytesOf = await this.#read(batch.map(({ cid }) => cid))
      for (const { cid, path } of batch) {
        bytes += bytesOf(cid).length
        for (const link of linksOf(bytesOf(cid), path)) {
          links++
          bytes += link.path.length
          if (isRaw(link.cid)) leaves.push(link)
          else nodes.push(link)
        }
        if (links > linksMax || bytes > treeBytesMax) throw unusable('it has too many files or blocks')
      }
    }
    return [...Map.groupBy(leaves, ({ path }) => path)].map(([path, parts]) => ({ path, blocks: parts.map(({ cid }) => cid) }))
  }

  /** The form that a delta stands for. @throws ClusterError also `invalid` */
  async *expand(delta: AsyncIterable<DeltaPart>): AsyncIterable<Buffer> {
    const own = new Set((await this.files()).flatMap(({ blocks }) => blocks))
    for await (const parts of batchesOf(delta)) {
      const cids = parts.filter(part => typeof part === 'string')
      if (!cids.every(cid => own.has(cid))) throw invalid('the delta names a block that its base version lacks: send the bytes instead')
      const bytesOf = await this.#read(cids)
      yield Buffer.concat(parts.map(part => (typeof part === 'string' ? bytesOf(part) : part)))
    }
  }

  /** The reasons for a failure are left out, because they describe members, and a customer may be asking. */
  async #read(cids: readonly Cid[]): Promise<(cid: Cid) => Uint8Array> {
    const found = new Map<Cid, Uint8Array>()
    const wanted = cids.map(cid => ({ cid, root: this.#root }))
    try {
      for await (const block of wanted.length > 0 ? this.#blocks.readBlocks(wanted, { isForKubo: true, signal: this.#signal }) : [])
        if ('bytes' in block) found.set(block.cid, block.bytes)
    } catch (error) {
      if (this.#signal?.aborted || !(error instanceof ClusterError)) throw error
    }
    return cid => {
      const bytes = found.get(cid)
      if (bytes === undefined) throw unusable('some of its blocks cannot be read now')
      return bytes
    }
  }
}

function linksOf(block: Uint8Array, path: string): readonly Link[] {
  const { Data, Links = [] } = tryParse(() => decode(block)) ?? {}
  const node = Data && tryParse(() => UnixFS.unmarshal(Data))
  if (node?.type === 'file' && !node.data?.length) return Links.map(({ Hash }) => ({ cid: blockCidOf(Hash.bytes), path }))
  if (!node?.isDirectory()) throw notDeployed()
  const digits = hamtPrefixLength(node)
  return Links.map(({ Hash, Name = '' }) => {
    const name = Name.slice(digits)
    return { cid: blockCidOf(Hash.bytes), path: path && name ? `${path}/${name}` : path + name }
  })
}

async function* batchesOf(parts: AsyncIterable<DeltaPart>): AsyncIterable<readonly DeltaPart[]> {
  const batch: DeltaPart[] = []
  let [blocks, bytes] = [0, 0]
  for await (const part of parts) {
    batch.push(part)
    if (typeof part === 'string') blocks++
    else bytes += part.length
    if (blocks < batchBlocks && bytes < batchBytes && batch.length < batchPartsMax) continue
    yield batch.splice(0)
    blocks = bytes = 0
  }
  yield batch
}

function notDeployed(): ClusterError {
  return unusable('it was not made by a deploy')
}

function unusable(reason: string): ClusterError {
  return new ClusterError({ code: 'conflict' }, `the earlier version cannot be used, because ${reason}`)
}
