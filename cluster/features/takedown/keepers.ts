/**
 * Finds what keeps blocks in Kubo besides the copies in the block index: manual pins, MFS and unfinished fetches. It compares multihashes,
 * and so finds what Kubo's `block/rm` overlooks.
 */
import { keepersMax } from '../../../src/api/takedown.ts'
import { messageOf, refused } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import { blockFaultOf } from '../../kubo/block-faults.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import type { Records } from '../../tracker/records.ts'
import { blockKey } from './deny-table.ts'

export interface KeepersParts {
  readonly kubo: Pick<Kubo, 'pins' | 'hasPin'>
  readonly blocks: Pick<LocalBlocks, 'walk' | 'mfsEntries'>
  readonly records: Pick<Records, 'get'>
}

/** Keys of multihashes, see `blockKey`. */
type Sought = Pick<ReadonlySet<string>, 'has'>

/** Manual pins in memory. If there are more, Kubo's pins are listed several times: its list cannot wait while they are walked. */
const pageMax = 100_000

export class Keepers {
  readonly #parts: KeepersParts

  constructor(parts: KeepersParts) {
    this.#parts = parts
  }

  /**
   * The sought blocks that each manual pin has. Reads all manual pins.
   * @param options.searched recursive pins that are skipped; those that are read are added
   * @throws ClusterError if one cannot be read
   */
  async *inManualPins(
    sought: Sought,
    { searched, ...options }: { readonly searched?: Recent<Cid, true> } & Abortable
  ): AsyncIterable<{ readonly root: Cid; readonly keys: ReadonlySet<string> }> {
    for (const mode of ['direct', 'recursive'] as const)
      for await (const root of this.#manualPins(mode, options)) {
        if (mode === 'recursive' && searched?.get(root)) continue
        const keys =
          mode === 'direct' ? new Set([blockKey(root)].filter(key => sought.has(key))) : await this.#inManualPin(root, sought, options)
        if (keys.size > 0) yield { root, keys }
        if (mode === 'recursive') searched?.set(root, true)
      }
  }

  async #inManualPin(root: Cid, sought: Sought, options: Abortable): Promise<ReadonlySet<string>> {
    try {
      return await this.below(root, sought, options)
    } catch (error) {
      if (blockFaultOf(error) === undefined) throw error
      throw refused(`its Kubo cannot read the manual pin ${root} (${messageOf(error)}): repair it, or run "ipfs pin rm ${root}" there`)
    }
  }

  /** The sought blocks among `root` and those below it. */
  async below(root: Cid, sought: Sought, options: { readonly isStrict?: boolean } & Abortable): Promise<ReadonlySet<string>> {
    const keys = new Set<string>()
    for await (const cid of this.#parts.blocks.walk(root, { isStrict: true, ...options })) {
      const key = blockKey(cid)
      if (sought.has(key)) keys.add(key)
    }
    return keys
  }

  /** The paths in MFS that have the block, see `Keeper.name`, with their CIDs. `root` is known to contain it. */
  async mfsPaths(root: Cid, key: string, options: Abortable): Promise<ReadonlyMap<string, Cid>> {
    const paths = new Map<string, Cid>()
    const descend = async (path: string, cid: Cid) => {
      const before = paths.size
      const entries = blockKey(cid) === key ? [] : await this.#parts.blocks.mfsEntries(path || '/', options)
      const isWhole = blockKey(cid) === key || entries.some(entry => blockKey(entry.cid) === blockKey(cid))
      for (const entry of isWhole ? [] : entries)
        if (paths.size < keepersMax && (await this.below(entry.cid, new Set([key]), options)).size > 0)
          await descend(`${path}/${entry.name}`, entry.cid)
      if (paths.size === before) paths.set(isWhole && path !== '' ? path : `${path}/`, cid)
    }
    await descend('', root)
    return paths
  }

  /** Whether the pin that Kubo has of `root` was made for the cluster. */
  async isOurs(root: Cid): Promise<boolean> {
    const record = await this.#parts.records.get(root)
    return record?.isOurs === true && record.isPinned
  }

  isPinnedRecursively(cid: Cid, options: Abortable): Promise<boolean> {
    return this.#parts.kubo.hasPin({ cid, mode: 'recursive' }, options)
  }

  async isManuallyPinned(cid: Cid, options: Abortable): Promise<boolean> {
    const { kubo } = this.#parts
    if (await this.isOurs(cid)) return false
    return (await this.isPinnedRecursively(cid, options)) || kubo.hasPin({ cid, mode: 'direct' }, options)
  }

  async *#manualPins(mode: PinMode, options: Abortable): AsyncIterable<Cid> {
    for (let after = ''; ;) {
      let page: Cid[] = []
      for await (const cid of this.#parts.kubo.pins(mode, options))
        if (cid > after && !(await this.isOurs(cid)) && page.push(cid) === 2 * pageMax) page = page.sort().slice(0, pageMax)
      page = page.sort().slice(0, pageMax)
      yield* page
      if (page.length < pageMax) return
      after = page.at(-1) ?? after
    }
  }
}
