/** Finds, walks and removes the blocks in Kubo's own store, and reads MFS. Nothing here makes Kubo fetch a block. */

import { randomBytes } from 'node:crypto'
import { z } from 'zod'
import { blockCidOf, isRaw, rawCodec, withCodec } from '../../src/blocks/cids.ts'
import { isFault } from '../../src/errors.ts'
import { KuboError } from '../../src/kubo/kubo-error.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { parseCid, tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { blockFaultOf, type FaultyBlock, faultyBlock } from './block-faults.ts'
import type { Transport } from './transport.ts'

interface WalkOptions extends Abortable {
  /** A block that Kubo has, and cannot decode, is an error. Otherwise it has no links. */
  readonly isStrict?: boolean
  /** Called for each block whose links Kubo has failed to read, mostly because it lacks the block. */
  readonly onGap?: ((cid: Cid) => void) | undefined
}

/** What one block says of the blocks that it links to. */
export interface Node {
  readonly links: readonly Cid[]
  /** The links have no names, like those from a UnixFS file to its chunks. */
  readonly isFile: boolean
  /** For each link of a UnixFS node, the bytes below it. The node may state any figure. Empty for other nodes. */
  readonly statedSizes: readonly (number | undefined)[]
}

const cidText = z.string().transform(parseCid)
const schemas = {
  ref: z.object({ Ref: z.string(), Err: z.string().nullish() }),
  removed: z.object({ Error: z.string().nullish() }),
  block: z.object({ Size: z.number().default(0) }),
  broken: z.object({ Cid: cidText }),
  stat: z.object({ Hash: cidText }),
  unixFs: z.object({ Links: z.array(z.object({ Name: z.string().optional(), Tsize: z.number().optional() })) }),
  entries: z.object({ Entries: z.array(z.object({ Name: z.string(), Hash: cidText })).nullish() })
}
/** Subgraphs that a walk remembers, so that it does not enter a shared one again and again. */
const visitedMax = 100_000

export class LocalBlocks {
  readonly #transport: Pick<Transport, 'call' | 'json' | 'stream'>

  constructor(transport: Pick<Transport, 'call' | 'json' | 'stream'>) {
    this.#transport = transport
  }

  /** @throws ClusterError unless Kubo says yes or no */
  async has(cid: Cid, options: Abortable = {}): Promise<boolean> {
    return (await this.sizeOf(cid, options)) !== null
  }

  /** The bytes of a block. `null` if Kubo lacks it. @throws as {@link has} */
  async sizeOf(cid: Cid, options: Abortable = {}): Promise<number | null> {
    try {
      return (await this.#transport.json(`block/stat?arg=${cid}&offline=true`, schemas.block, options)).Size
    } catch (error) {
      if (isAbsent(error)) return null
      throw error
    }
  }

  /** The bytes of a block, or why Kubo does not give it. @throws ClusterError if Kubo as a whole fails */
  async stat(cid: Cid, options: Abortable = {}): Promise<{ readonly cid: Cid; readonly size: number } | FaultyBlock> {
    try {
      return { cid, size: (await this.#transport.json(`block/stat?arg=${cid}&offline=true`, schemas.block, options)).Size }
    } catch (error) {
      return faultyBlock(cid, error)
    }
  }

  /** `root`, and every CID that is linked from a block below it that Kubo has, also if the target is missing. A CID may come several times. */
  async *walk(root: Cid, options: WalkOptions = {}): AsyncIterable<Cid> {
    const visited = new Recent<Cid, true>(visitedMax)
    const waiting = [root]
    for (let cid = waiting.pop(); cid !== undefined; cid = waiting.pop()) {
      if (visited.get(cid)) continue
      visited.set(cid, true)
      yield cid
      // `refs` is fast, but ends at the first missing block. Then each link is tried by itself.
      if (!isRaw(cid) && !(yield* this.#refs([cid], options))) for (const link of await this.links(cid, options)) waiting.push(link)
    }
  }

  /**
   * Passes each CID below the roots to `onBlock`, with one call for all of them.
   * @returns whether Kubo has read all their blocks. Otherwise it is unknown which CIDs were left out
   */
  async walkTogether(roots: readonly Cid[], onBlock: (cid: Cid) => Promise<void>, options: Abortable): Promise<boolean> {
    await using below = this.#refs(roots, options)
    for (;;) {
      const step = await below.next()
      if (step.done) return step.value
      await onBlock(step.value)
    }
  }

  /** @returns whether Kubo has read the whole graphs */
  async *#refs(roots: readonly Cid[], { signal }: Abortable): AsyncGenerator<Cid, boolean> {
    try {
      const path = `refs?${roots.map(root => `arg=${root}&`).join('')}recursive=true&unique=true&offline=true`
      for await (const { Ref, Err } of this.#transport.stream(path, schemas.ref, { signal })) {
        if (Err) return false
        yield parseCid(Ref)
      }
      return true
    } catch (error) {
      if (error instanceof KuboError && error.hasCommandFailed) return false
      throw error
    }
  }

  /** Whether Kubo can read the block in the codec of its CID. A newer Kubo refuses some blocks that an older one has pinned. */
  async canDecode(cid: Cid, { signal }: Abortable): Promise<boolean> {
    try {
      await this.links(cid, { isStrict: true, signal })
      return true
    } catch (error) {
      if (blockFaultOf(error) === undefined) throw error
      return false
    }
  }

  /** The links of one block, as Kubo decodes it. A block that Kubo lacks has none. */
  async links(cid: Cid, options: WalkOptions): Promise<readonly Cid[]> {
    return (await this.node(cid, options)).links
  }

  /** As {@link links}, with what the block says of them. */
  async node(cid: Cid, options: WalkOptions): Promise<Node> {
    const { isStrict = false, onGap, signal } = options
    try {
      const node = await this.#transport.json(`dag/get?arg=${cid}&offline=true`, z.unknown(), { signal })
      const entries = schemas.unixFs.safeParse(node).data?.Links
      const isFile = entries?.every(({ Name }) => !Name) ?? false
      return { links: linksIn(node), isFile, statedSizes: entries?.map(({ Tsize }) => Tsize) ?? [] }
    } catch (error) {
      if (!isAbsent(error) && (isStrict || !(error instanceof KuboError && error.hasCommandFailed))) throw error
      onGap?.(cid)
      return { links: [], isFile: false, statedSizes: [] }
    }
  }

  /**
   * Removes a block, if Kubo has it and has not pinned it. Kubo ignores MFS, and pins that have the block under another version of its CID.
   * It waits for running pins and uploads, and then blocks all others while it walks every pin (kubo, blockstoreutil.RmBlocks).
   *
   * @returns the root of a pin that keeps the block; `null` if the block is gone
   */
  async remove(cid: Cid, { signal }: Abortable = {}): Promise<Cid | null> {
    let refusal = ''
    const onLine = (line: unknown) => {
      refusal ||= schemas.removed.parse(line).Error ?? ''
      return true
    }
    await this.#transport.call({ path: `block/rm?arg=${cid}&force=true`, onLine, signal, mayTakeLong: true })
    if (refusal === '') return null
    const root = /^pinned: (recursive|direct)/.test(refusal) ? cid : tryCid(/^pinned via (\w+)/.exec(refusal)?.[1] ?? '')
    if (root === undefined) throw new KuboError(200, refusal)
    return root
  }

  /** Removes blocks that have no pin, with one walk of the pins. Those that are absent or pinned are skipped. */
  async removeUnpinned(cids: readonly Cid[], { signal }: Abortable): Promise<void> {
    const path = `block/rm?${cids.map(cid => `arg=${cid}&`).join('')}force=true`
    await this.#transport.call({ path, onLine: () => true, signal, mayTakeLong: true })
  }

  /** Whether the walk of all pins that {@link remove} needs ends in this time. It searches them for a block that does not exist. */
  async walksPinsWithin(ms: number, { signal }: Abortable): Promise<boolean> {
    const unknown = blockCidOf(withCodec(rawCodec, Uint8Array.of(0x12, 32, ...randomBytes(32))))
    try {
      await this.#transport.json(`pin/ls?arg=${unknown}&type=indirect`, z.unknown(), { ms, signal })
      return true
    } catch (error) {
      if (isFault(error, 'timeout') || isFault(error, 'kubo_error')) return error.message.endsWith('is not pinned')
      throw error
    }
  }

  /** The first recursive pin whose links Kubo cannot follow. Kubo walks all pins up to that one. */
  async brokenPin({ signal }: Abortable): Promise<Cid | undefined> {
    for await (const { Cid } of this.#transport.stream('pin/verify?quiet=true', schemas.broken, { signal })) return Cid
    return undefined
  }

  async mfsRoot(options: Abortable = {}): Promise<Cid> {
    return (await this.#transport.json('files/stat?arg=/&offline=true', schemas.stat, options)).Hash
  }

  /** The CID of a file or folder in MFS. `undefined` if there is none. */
  async mfsCid(path: string, options: Abortable = {}): Promise<Cid | undefined> {
    try {
      return (await this.#transport.json(`files/stat?arg=${encodeURIComponent(path)}&offline=true`, schemas.stat, options)).Hash
    } catch (error) {
      if (error instanceof KuboError && error.hasCommandFailed) return undefined
      throw error
    }
  }

  /** The entries of a folder in MFS. A file lists itself. None if Kubo cannot list them. */
  async mfsEntries(path: string, options: Abortable = {}): Promise<readonly { readonly name: string; readonly cid: Cid }[]> {
    try {
      const query = `files/ls?arg=${encodeURIComponent(path)}&long=true&offline=true`
      const { Entries } = await this.#transport.json(query, schemas.entries, { ...options, ms: 10_000 })
      return (Entries ?? []).map(({ Name: name, Hash: cid }) => ({ name, cid }))
    } catch (error) {
      if (isFault(error, 'kubo_error') || isFault(error, 'timeout')) return []
      throw error
    }
  }
}

/** The links in a node that is encoded as DAG-JSON. */
export function linksIn(node: unknown): readonly Cid[] {
  if (typeof node !== 'object' || node === null) return []
  const { '/': link } = node as { readonly '/'?: unknown }
  return typeof link === 'string' ? [tryCid(link) ?? []].flat() : Object.values(node).flatMap(linksIn)
}

export function isAbsent(error: unknown): boolean {
  return blockFaultOf(error) === 'absent'
}
