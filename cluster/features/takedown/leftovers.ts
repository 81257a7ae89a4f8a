/**
 * Removes the blocks below a denied one, unless something else keeps them. They are listed on disk before the denied block goes, because
 * nothing leads to them afterwards. The lists of other members, and the fragments of pipelines, go the same way.
 */

import type { DenyRule } from '../../../src/api/takedown.ts'
import { isRaw } from '../../../src/blocks/cids.ts'
import { ClusterError, messageOf, refused } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { asDagPb, multihashOf } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import type { LocalBlockIndex } from '../block-index/block-index.ts'
import { BlockLists, type ListedBlock, type ListStore } from './block-lists.ts'
import { type BlockRemover, describeBlocked, mendingOf, partlyIndexed, presenceOf, type Slice } from './block-remover.ts'
import { blockKey, denyTable } from './deny-table.ts'
import type { Keepers } from './keepers.ts'
import type { SavedBlock } from './saved-block.ts'

export interface LeftoversParts {
  readonly store: ListStore
  readonly pinset: Pick<Pinset, 'table'>
  readonly blocks: Pick<LocalBlocks, 'stat' | 'walk' | 'mfsRoot'>
  readonly index: Pick<LocalBlockIndex, 'status' | 'copiesWith' | 'partlyIndexed'>
  readonly tracker: Pick<KuboTracker, 'operations'>
  readonly keepers: Pick<Keepers, 'below' | 'inManualPins'>
  readonly remover: Pick<BlockRemover, 'begin' | 'awaitIndex' | 'obstacle'>
  readonly saved: Pick<SavedBlock, 'save' | 'putBack' | 'discard'>
  /** Pins the content here that other holders still have to fetch, see `GarbageCollector.keepAwaited`. */
  readonly keepAwaited: (options: Abortable) => Promise<void>
  /** Resolves once this peer has applied everything that was committed before the call. */
  readonly readBarrier: (options: Abortable) => Promise<void>
  /** Passes the blocks below a denied one on to the other members. */
  readonly share: (rule: string, cids: readonly Cid[]) => Promise<void>
  /** Called with the key of a rule whose list has become shorter. */
  readonly onProgress: (rule: string) => void
  readonly clock: Clock
}

interface Leftover {
  readonly cid: Cid
  /** Its entries in the lists. */
  readonly rows: ListedBlock[]
}

/** Blocks that no manual pin had when they were searched. */
interface Plan {
  /** The blocks to remove, by `blockKey`. */
  readonly blocks: Map<string, Leftover>
  /** After this time of the monotonic clock, the search is too old. */
  readonly untilMs: number
  /** The root of MFS that was searched last. */
  mfsRoot: Cid | undefined
  /** Unfinished pins that were searched, with the number of nodes that they had. */
  readonly searched: Recent<Cid, number>
  /** Manual pins that were searched. */
  readonly searchedManual: Recent<Cid, true>
}

/** The other lists have the keys of their rules. This key is no multihash, and comes after them all. */
export const fragmentsList = '\xff\x00'

const planMax = 50_000
const planMsMin = 600_000
const retryMs = 5_000
const blockedRetryMs = 30_000
const idleMs = 86_400_000

export class Leftovers {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = {
    name: 'blocks below denied ones',
    intervalMs: idleMs,
    dutyCycle: 0.5,
    wakeup: this.#wakeup,
    work: signal => this.#work(signal)
  }
  readonly #parts: LeftoversParts
  readonly #lists: BlockLists
  /** Keys of the rules whose lists have become shorter in this run. */
  readonly #advanced = new Set<string>()
  /** By the key of a rule, one of its blocks that the last plan has passed over, because it is on Kubo's denylist. */
  readonly #blocked = new Map<string, Cid>()
  #plan: Plan | undefined
  /** No slice begins before this time of the monotonic clock, also if the worker is woken. */
  #restsUntilMs = Number.NEGATIVE_INFINITY
  /** How often pins were agreed, and how often that had happened when the last complete `keepAwaited` began. */
  #pinnings = 0
  #keptPinnings = 0
  #hasNewRule = false
  #error = ''

  constructor(parts: LeftoversParts) {
    this.#parts = parts
    this.#lists = new BlockLists(parts.store, 'p/denied/')
  }

  /** Why the blocks of a rule cannot be removed now. Empty if they can. */
  errorOf({ cid }: DenyRule): string {
    const blocked = this.#blocked.get(blockKey(cid))
    return blocked === undefined ? this.#error : describeBlocked(blocked)
  }

  /** Lists the blocks below that of `rule` on disk. Call {@link wake} when that block is gone. */
  async record(rule: DenyRule, options: Abortable): Promise<void> {
    const { blocks, share } = this.#parts
    // The raw CID of a file or a folder names the same block, and hides its links.
    const root = isRaw(rule.cid) ? asDagPb(rule.cid) : rule.cid
    for await (const batch of batches(blocks.walk(root, options), 1_000)) {
      const below = batch.filter(cid => cid !== root && multihashOf(cid)[0] !== 0)
      if (below.length === 0) continue
      await this.add(blockKey(rule.cid), below)
      await share(blockKey(rule.cid), below)
    }
  }

  /** Call {@link wake} afterwards. */
  async add(list: string, cids: readonly Cid[]): Promise<void> {
    await this.#lists.add(list, cids)
    this.#hasNewRule ||= list !== fragmentsList
  }

  wake(): void {
    this.#wakeup.wake()
  }

  /** Call it when pins were added or changed. Their content may be here only, without a pin in Kubo. */
  onPinned(): void {
    this.#pinnings++
  }

  async remainIn(list: string): Promise<boolean> {
    return !(await this.#lists.isEmpty(list))
  }

  /** Removes blocks for one slice. @returns the pause after it */
  async #work(signal: AbortSignal): Promise<number | undefined> {
    const { clock } = this.#parts
    const restLeftMs = () => Math.max(0, this.#restsUntilMs - clock.monotonicMs())
    if (restLeftMs() > 0) return restLeftMs()
    try {
      // Fragments may wait long for a quiet moment, and a takedown must not wait with them.
      if (this.#hasNewRule && this.#plan?.blocks.values().every(isOnlyFragment)) this.#plan = undefined
      this.#hasNewRule = false
      if (this.#plan === undefined || clock.monotonicMs() > this.#plan.untilMs) this.#plan = await this.#newPlan({ signal })
      const plan = this.#plan
      if (plan !== undefined) await this.#removeSome(plan, { signal })
      if (plan?.blocks.size === 0) this.#plan = undefined
      this.#error = ''
      if (plan === undefined) return this.#blocked.size > 0 ? blockedRetryMs : undefined
      return restLeftMs()
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
      this.#error = messageOf(error)
      return Math.max(retryMs, restLeftMs())
    } finally {
      for (const rule of this.#advanced) this.#parts.onProgress(rule)
      this.#advanced.clear()
    }
  }

  /** Plans the next removals. @returns `undefined` if no block is left that can be removed */
  async #newPlan(options: Abortable): Promise<Plan | undefined> {
    const { keepers, saved, clock } = this.#parts
    const startMs = clock.monotonicMs()
    const blocks = new Map<string, Leftover>()
    for await (const row of this.#lists.read({ limit: planMax })) {
      const { cid } = row
      blocks.getOrInsert(blockKey(cid), { cid, rows: [] }).rows.push(row)
    }
    this.#blocked.clear()
    if (blocks.size === 0) return undefined
    await saved.putBack(options)
    // A garbage collection may have removed some of the blocks already.
    for (const [block, leftover] of blocks) await this.#confirm(blocks, block, leftover, options)
    if (blocks.size === 0 && this.#blocked.size > 0) return undefined
    const searchedManual = new Recent<Cid, true>(100_000)
    if (blocks.size > 0) {
      await this.#keepAwaited(options)
      for await (const { keys } of keepers.inManualPins(blocks, { searched: searchedManual, ...options })) await this.#drop(blocks, keys)
    }
    const nowMs = clock.monotonicMs()
    const untilMs = nowMs + Math.max(planMsMin, 10 * (nowMs - startMs))
    return { blocks, untilMs, mfsRoot: undefined, searched: new Recent(20_000), searchedManual }
  }

  /** Takes a block out of the plan unless it is still unwanted, and Kubo can remove it. @returns whether it stays in the plan */
  async #confirm(blocks: Plan['blocks'], block: string, leftover: Leftover, options: Abortable): Promise<boolean> {
    const presence = this.#isUnwanted(leftover) ? await presenceOf(this.#parts.blocks, leftover.cid, options) : 'absent'
    if (presence === 'absent') await this.#drop(blocks, [block])
    if (presence === 'blocked') {
      blocks.delete(block)
      for (const { list } of leftover.rows) this.#blocked.set(list, leftover.cid)
    }
    return presence === 'stored'
  }

  async #keepAwaited(options: Abortable): Promise<void> {
    const pinnings = this.#pinnings
    await this.#parts.keepAwaited(options)
    this.#keptPinnings = pinnings
  }

  async #removeSome(plan: Plan, options: Abortable): Promise<void> {
    const { remover, saved, readBarrier, clock } = this.#parts
    if (plan.blocks.size === 0) return
    await saved.putBack(options)
    if (remover.obstacle !== '') throw refused(remover.obstacle)
    await readBarrier(options)
    if (this.#keptPinnings !== this.#pinnings) await this.#keepAwaited(options)
    const mfsRoot = await this.#searchAgain(plan, options)
    if (plan.blocks.size === 0) return
    await this.#requireIndex(options)
    await this.#dropSharedBlocks(plan, options)
    if (plan.blocks.size === 0) return
    const isUrgent = !plan.blocks.values().every(isOnlyFragment)
    using slice = await remover.begin({ ...options, isUrgent })
    using ending = new DisposableStack()
    ending.defer(() => {
      if (plan.blocks.size > 0) this.#restsUntilMs = clock.monotonicMs() + slice.restMs
    })
    await this.#requireIndex(options)
    for (const [block, leftover] of plan.blocks) {
      if (slice.isOver) break
      // An upload may have been pinned meanwhile.
      if (!this.#parts.index.status?.isCurrent) break
      const isGarbage = !(await this.#isInCopy(leftover.cid, options))
      if (isGarbage && !(await this.#confirm(plan.blocks, block, leftover, options))) continue
      if (isGarbage && (await this.#remove(leftover.cid, { plan, slice, mfsRoot }, options)) === 'mfs changed') break
      await this.#drop(plan.blocks, [block])
    }
  }

  /** Goes up to the first block that no copy has, so that no slice interrupts fetches with nothing to remove. */
  async #dropSharedBlocks({ blocks }: Plan, options: Abortable): Promise<void> {
    for (const [block, { cid }] of blocks) {
      if (!(await this.#isInCopy(cid, options))) return
      await this.#drop(blocks, [block])
    }
  }

  /** Removes a block, and puts it back unless it is known afterwards that nothing needs it. */
  async #remove(
    cid: Cid,
    { plan, slice, mfsRoot }: { readonly plan: Plan; readonly slice: Slice; readonly mfsRoot: Cid },
    options: Abortable
  ): Promise<'done' | 'mfs changed'> {
    const { blocks, saved } = this.#parts
    await saved.save(cid, options)
    let isNeeded = true
    try {
      const outcome = await slice.remove(cid, mfsRoot)
      if (outcome === 'mfs changed' || (await blocks.mfsRoot(options)) !== mfsRoot) return 'mfs changed'
      // A raw block has one CID, so Kubo's own check holds.
      isNeeded = outcome === 'removed' && !isRaw(cid) && (await this.#isInNewPin(cid, plan, options))
      return 'done'
    } finally {
      await (isNeeded ? saved.putBack(options) : saved.discard())
    }
  }

  /**
   * Whether a pin has a block that was just removed. Kubo has pinned every upload that began before the removal, and a later one stores the
   * block again. An upload is a manual pin before it is a copy, so in this order it is found as one of them.
   */
  async #isInNewPin(cid: Cid, plan: Plan, options: Abortable): Promise<boolean> {
    for await (const { keys } of this.#parts.keepers.inManualPins(plan.blocks, { searched: plan.searchedManual, ...options })) {
      // The row of the removed block stays until it is back.
      const others = [...keys].filter(key => key !== blockKey(cid))
      await this.#drop(plan.blocks, others)
      if (keys.has(blockKey(cid))) return true
    }
    await this.#requireIndex(options)
    return this.#isInCopy(cid, options)
  }

  /** Takes out of the plan what MFS and unfinished pins have now. @returns the root of MFS */
  async #searchAgain(plan: Plan, options: Abortable): Promise<Cid> {
    const { blocks, keepers, tracker } = this.#parts
    for (const [cid, { status, progress, errorCode }] of [...tracker.operations()]) {
      const nodes = progress?.nodes ?? 0
      if (status.startsWith('unpin') || plan.searched.get(cid) === nodes) continue
      const found = [...(await keepers.below(cid, plan.blocks, { ...options, isStrict: false }))]
      // A pin that does not fit has no claim to fragments. They are copies of what another member has had.
      const isFragment = (block: string) => plan.blocks.get(block)?.rows.some(({ list }) => list === fragmentsList)
      await this.#drop(plan.blocks, errorCode === 'disk_full' ? found.filter(block => !isFragment(block)) : found)
      plan.searched.set(cid, nodes)
    }
    const mfsRoot = await blocks.mfsRoot(options)
    if (mfsRoot !== plan.mfsRoot) await this.#drop(plan.blocks, await keepers.below(mfsRoot, plan.blocks, options))
    plan.mfsRoot = mfsRoot
    return mfsRoot
  }

  /** @throws ClusterError `refused` unless the index knows the blocks of all copies */
  async #requireIndex(options: Abortable): Promise<void> {
    const { index, remover } = this.#parts
    if (!(await remover.awaitIndex(options))) throw refused('its pins are not all indexed yet')
    if (partlyIndexed(index) > 0) throw refused(`they may be needed by pins that are damaged or cannot be read${mendingOf(index)}`)
  }

  #isUnwanted({ rows }: Leftover): boolean {
    return rows.some(({ list }) => list === fragmentsList || this.#parts.pinset.table(denyTable).has(list))
  }

  async #isInCopy(cid: Cid, options: Abortable): Promise<boolean> {
    for await (const _ of this.#parts.index.copiesWith(multihashOf(cid), options)) return true
    return false
  }

  /** Forgets blocks, because they are gone or have to stay. */
  async #drop(blocks: Plan['blocks'], keys: Iterable<string>): Promise<void> {
    const rows = [...keys].flatMap(block => {
      const found = blocks.get(block)?.rows ?? []
      blocks.delete(block)
      return found
    })
    if (rows.length === 0) return
    await this.#lists.delete(rows)
    for (const { list } of rows) this.#advanced.add(list)
  }
}

function isOnlyFragment({ rows }: Leftover): boolean {
  return rows.every(({ list }) => list === fragmentsList)
}
