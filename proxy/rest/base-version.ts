/** The version of a name with which a deploy is compared. It reads only the blocks to which a pinned version of the caller's name leads. */
import { decode } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { blockCid, blockCidOf, isRaw } from '../../src/blocks/cids.ts'
import { hamtPrefixLength } from '../../src/blocks/hamt.ts'
import { type ClusterError, invalid, tryParse } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { DeltaPart, VersionFile } from '../../src/sites/delta.ts'
import type { Cid } from '../../src/types.ts'
import { batchBlocks, expandDelta, type ReadBatch, readBatch, unusable } from './delta-form.ts'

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
    yield* expandDelta(delta, cids => {
      if (!cids.every(cid => own.has(cid))) throw invalid('the delta names a block that its base version lacks: send the bytes instead')
      return this.#read(cids)
    })
  }

  #read(cids: readonly Cid[]): ReturnType<ReadBatch> {
    const wanted = cids.map(cid => ({ cid, root: this.#root }))
    return readBatch(this.#blocks, wanted, { signal: this.#signal })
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

function notDeployed(): ClusterError {
  return unusable('it was not made by a deploy')
}
