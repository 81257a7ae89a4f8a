/**
 * The remainder of a DAG: a new DAG without some blocks, which shares all that is not above them. It is deterministic, so every peer and
 * every backup arrives at the same CID.
 *
 * A folder loses the entry. A file that loses a chunk is left out whole, because it would be a wrong file. Any other node cannot be edited
 * without knowing its schema, so it becomes a dag-cbor map with its original bytes and its remaining links.
 */
import { hash } from 'node:crypto'
import * as dagPb from '@ipld/dag-pb'
import { encode } from 'cborg'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { refused, tryParse } from '../errors.ts'
import { Recent } from '../runtime/recent.ts'
import type { Cid } from '../types.ts'
import { cborLink } from './car.ts'
import { blockCid, blockCidOf, dagCborCodec, dagPbCodec, partsOf, rawCid, withCodec } from './cids.ts'
import { hamtPrefixLength } from './hamt.ts'
import type { Block } from './types.ts'

/** Every CID here is in version 1. */
export interface RemainderStore {
  /** `keep` and `drop` apply to the block with all that is below it. @param depth 0 for the root */
  inspect(cid: Cid, depth: number): Promise<'keep' | 'drop' | OpenedNode>
  /** Stores a new block. Children come before their parents. */
  put(block: Block): Promise<void>
  /** Is called for each opened node that the remainder does not share. `null`: it is left out. */
  onReplaced?(cid: Cid, replacement: Cid | null): void
}

/** A block below which something may have to be dropped. */
export interface OpenedNode {
  /** `undefined` if the block is damaged, and only its links are known. */
  readonly bytes: Uint8Array | undefined
  readonly links: readonly Cid[]
  /** The store cannot pin the block under its codec, so it is replaced even if all its links stay. */
  readonly isUndecodable?: boolean
}

interface Replacement {
  readonly cid: Cid
  /** The cumulative size, for the link to it. `undefined` keeps the former one. */
  readonly size?: number
  /** A shard of a folder has only this entry left, whose name lacks the prefix of its bucket. */
  readonly onlyEntry?: dagPb.PBLink | undefined
}

type Outcome = 'keep' | 'drop' | Replacement

/** The only hash function of sharded folders. `UnixFS.unmarshal` does not return the field. */
const murmur3 = 0x22n
/** Bounds the memory for the nodes between the root and the present block. Each counts with its bytes and with `nodeBytes`. */
const pathBytesMax = 64 << 20
const nodeBytes = 512

export class RemainderBuilder {
  readonly #store: RemainderStore
  readonly #outcomes = new Recent<Cid, Outcome>(100_000)

  constructor(store: RemainderStore) {
    this.#store = store
  }

  /**
   * @returns `root` itself if nothing is dropped, and `null` if nothing remains. The CID has the version of `root` where it can
   * @throws ClusterError `refused` if the DAG is too deep
   */
  async build(root: Cid): Promise<Cid | null> {
    const outcome = await this.#visit(blockCid(root), 0, 0)
    if (typeof outcome === 'string') return outcome === 'keep' ? root : null
    return inVersionOf(root, outcome.cid)
  }

  async #visit(cid: Cid, depth: number, pathBytes: number): Promise<Outcome> {
    const known = this.#outcomes.get(cid)
    if (known !== undefined) return known
    if (pathBytes > pathBytesMax) throw refused(`the DAG above ${cid} is too deep to be rewritten`)
    const node = await this.#store.inspect(cid, depth)
    if (typeof node === 'string') return node
    const changes = new Map<Cid, 'drop' | Replacement>()
    for (const link of node.links) {
      const outcome = await this.#visit(link, depth + 1, pathBytes + nodeBytes + (node.bytes?.length ?? 0))
      if (outcome !== 'keep') changes.set(link, outcome)
    }
    const outcome = changes.size === 0 && !node.isUndecodable ? 'keep' : await this.#rewrite(cid, node, changes)
    if (outcome !== 'keep') this.#store.onReplaced?.(cid, outcome === 'drop' ? null : outcome.cid)
    this.#outcomes.set(cid, outcome)
    return outcome
  }

  async #rewrite(cid: Cid, { bytes, links }: OpenedNode, changes: Changes): Promise<Outcome> {
    const parsed = bytes && partsOf(cid).codec === dagPbCodec ? tryParse(() => parseUnixFs(bytes)) : undefined
    if (parsed && (!parsed.unixFs.isDirectory() || links.every(link => changes.get(link) === 'drop'))) return 'drop'
    // The encoder refuses some folders that Kubo pins, such as one with an absurd size in a link.
    const folder = parsed && tryParse(() => editedFolder(parsed, changes))
    if (folder) return { cid: await this.#put(dagPbCodec, folder.bytes), size: folder.size, onlyEntry: folder.onlyEntry }
    const remaining = links.flatMap(link => {
      const change = changes.get(link)
      return change === 'drop' ? [] : cborLink(change?.cid ?? link)
    })
    if (bytes) await this.#store.put({ cid: rawCid(cid), bytes })
    return { cid: await this.#put(dagCborCodec, encode({ links: remaining, ...(bytes && { original: cborLink(rawCid(cid)) }) })) }
  }

  async #put(codec: number, bytes: Uint8Array): Promise<Cid> {
    const cid = blockCidOf(withCodec(codec, Uint8Array.of(0x12, 32, ...hash('sha256', bytes, 'buffer'))))
    await this.#store.put({ cid, bytes })
    return cid
  }
}

/** `replacement` in version 0 if `original` is, and if its codec allows that. */
export function inVersionOf(original: string, replacement: Cid): Cid {
  const isV0 = original.startsWith('Q') && partsOf(replacement).codec === dagPbCodec
  return isV0 ? (CID.parse(replacement).toV0().toString() as Cid) : replacement // canonical text
}

type Changes = ReadonlyMap<Cid, 'drop' | Replacement>

interface UnixFsNode {
  readonly node: dagPb.PBNode
  readonly unixFs: UnixFS
}

function parseUnixFs(bytes: Uint8Array): UnixFsNode | undefined {
  const node = dagPb.decode(bytes)
  return node.Data && { node, unixFs: UnixFS.unmarshal(node.Data) }
}

/** @see https://specs.ipfs.tech/unixfs/#dag-pb-hamtdirectory */
function editedFolder({ node, unixFs }: UnixFsNode, changes: Changes) {
  const isSharded = unixFs.type === 'hamt-sharded-directory'
  const prefixLength = hamtPrefixLength(unixFs)
  const isShardLink = ({ Name = '' }: dagPb.PBLink) => isSharded && Name.length === prefixLength
  const Links = node.Links.flatMap((link): dagPb.PBLink[] => {
    const change = changes.get(blockCidOf(link.Hash.bytes))
    if (change === undefined) return [link]
    if (change === 'drop') return []
    if (change.onlyEntry && isShardLink(link)) return [{ ...change.onlyEntry, Name: `${link.Name}${change.onlyEntry.Name}` }]
    return [{ ...link, Hash: CID.parse(inVersionOf(link.Hash.toString(), change.cid)), Tsize: change.size ?? link.Tsize ?? 0 }]
  })
  const Data = isSharded ? shardData(unixFs, Links, prefixLength) : node.Data
  const bytes = dagPb.encode(dagPb.prepare({ Data, Links }))
  const only = isSharded && Links.length === 1 ? Links.find(link => !isShardLink(link)) : undefined
  return {
    bytes,
    size: Links.reduce((sum, { Tsize = 0 }) => sum + Tsize, bytes.length),
    onlyEntry: only && { ...only, Name: only.Name?.slice(prefixLength) ?? '' }
  }
}

/** The data of a shard has one bit for each bucket in use, as a big-endian number. @throws Error if the shard is malformed */
function shardData(unixFs: UnixFS, links: readonly dagPb.PBLink[], prefixLength: number): Uint8Array {
  if (prefixLength > 3) throw new Error('the fanout is too large')
  const hex = links.reduce((bits, { Name = '' }) => bits | (1n << BigInt(`0x${Name.slice(0, prefixLength)}`)), 0n).toString(16)
  unixFs.data = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex')
  unixFs.hashType = murmur3
  return unixFs.marshal()
}
