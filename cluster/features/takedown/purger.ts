/**
 * Removes each denied block from this peer's Kubo, and knows how far that is. It checks again every hour and after an outage of Kubo,
 * because any reader can have Kubo fetch the block again.
 */
import { type DenyRule, type Keeper, keepersMax, type PeerDenyState } from '../../../src/api/takedown.ts'
import { ClusterError, messageOf, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { multihashOf } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import type { LocalBlockIndex } from '../block-index/block-index.ts'
import { type BlockRemover, describeBlocked, mendingOf, partlyIndexed, presenceOf } from './block-remover.ts'
import { blockKey, denyTable } from './deny-table.ts'
import type { Keepers } from './keepers.ts'
import type { Leftovers } from './leftovers.ts'
import type { PinTakedown } from './pin-takedown.ts'
import type { Remainders } from './remainders.ts'
import type { TakedownProgress } from './takedown-problems.ts'

export interface PurgerParts {
  readonly pinset: Pick<Pinset, 'table'>
  readonly blocks: Pick<LocalBlocks, 'stat' | 'mfsRoot' | 'mfsCid'>
  readonly tracker: Pick<KuboTracker, 'kuboError' | 'kuboBackMs' | 'recover' | 'operations'>
  readonly index: Pick<LocalBlockIndex, 'status' | 'copiesWith' | 'partlyIndexed'>
  readonly takedown: Pick<PinTakedown, 'request' | 'takeDown' | 'spares' | 'error'>
  readonly remainders: Pick<Remainders, 'detailOf'>
  readonly keepers: Keepers
  readonly remover: Pick<BlockRemover, 'begin' | 'awaitIndex' | 'obstacle'>
  readonly leftovers: Pick<Leftovers, 'record' | 'wake' | 'remainIn' | 'errorOf'>
  /** Called when {@link Purger.reportSection} has changed. */
  readonly onChange: () => void
  readonly clock: Clock
}

export type LocalDenyState = Omit<PeerDenyState, 'peer' | 'peerName'>

interface Progress extends LocalDenyState {
  /** When the state began, in Unix milliseconds. */
  readonly since: number
  /** The time of the next check, on the monotonic clock. */
  readonly dueMs: number
  /** With `kept`: the CIDs that its paths in MFS had. */
  readonly mfsCids?: ReadonlyMap<string, Cid> | undefined
  /** With `kept`: its pins are recursive copies of direct pins, see `PinTakedown.spares`. */
  readonly isSpared?: boolean
}

const recheckMs = { removed: 3_600_000, kept: 60_000 }
/** A fetch or an upload that was just stopped may still store the block, so a requested check is repeated once. */
const confirmMs = 10_000
/** A pending rule is checked again after a tenth of the time for which it has been pending, within these limits. */
const pendingMs = { min: 200, max: 30_000 }
/** With many rules, the upper limit of `pendingMs` is this time per rule, because one damaged pin can keep them all pending. */
const pendingMsPerRule = 50
/** While there are rules, the worker looks this often whether Kubo was away. */
const lookMs = 10_000
const checksMax = 200
const idleMs = 86_400_000
const examplesMax = 3
const searchAgain = 'what kept the block has changed, so it searches again'
const pinsRemain = 'pins that contain the block are not removed yet'
const leftoversRemain = 'the block is gone, but not yet all blocks below it'
const indexing = 'it is indexing its pins'

export class Purger {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = {
    name: 'denied blocks',
    intervalMs: idleMs,
    dutyCycle: 0.8,
    wakeup: this.#wakeup,
    work: signal => this.#work(signal)
  }
  readonly #parts: PurgerParts
  /** The progress of each rule, by `blockKey`. A rule without an entry has not been checked. */
  readonly #progress = new Map<string, Progress>()
  /** Keys of the rules that are checked before all others. */
  readonly #urgent = new Set<string>()
  readonly #unconfirmed = new Set<string>()
  #kuboBackMs = Number.NEGATIVE_INFINITY
  /** No search or removal begins before this time of the monotonic clock, so that repeated uploads of a block cannot keep Kubo busy. */
  #restsUntilMs = Number.NEGATIVE_INFINITY
  #report: TakedownProgress | undefined

  constructor(parts: PurgerParts) {
    this.#parts = parts
  }

  /** The section for this peer's report; `undefined` if there are no rules. */
  get reportSection(): TakedownProgress | undefined {
    return this.#report
  }

  /** Has a rule checked soon, or forgotten if it was removed. Without a key: all rules. Returns at once. */
  request(key?: string): void {
    if (key === undefined) this.#progress.clear()
    else if (this.#parts.pinset.table(denyTable).has(key)) for (const keys of [this.#urgent, this.#unconfirmed]) keys.add(key)
    else for (const keys of [this.#progress, this.#unconfirmed]) keys.delete(key)
    this.#wakeup.wake()
  }

  /** @param options.isFresh asks Kubo now whether a removed block is still gone, or a kept one still kept */
  async stateOf(key: string, { isFresh, signal }: { readonly isFresh: boolean } & Abortable): Promise<LocalDenyState> {
    const { pinset, tracker, blocks, leftovers, clock } = this.#parts
    const rule = pinset.table(denyTable).get(key)
    const last = this.#progress.get(key)
    const other = (state: 'pending' | 'unknown', detail: string) => ({ state, detail, keptBy: [], checkedAt: last?.checkedAt ?? null })
    if (tracker.kuboError !== '') return other('unknown', 'its Kubo does not answer')
    if (rule === undefined) return other('pending', 'it does not know the rule yet')
    const isOutdated = tracker.kuboBackMs !== this.#kuboBackMs
    if (isOutdated) this.request(key)
    if (last === undefined || isOutdated) return other('pending', 'it has not asked its Kubo yet')
    // Another member's list may have come since the last check.
    if (last.state === 'removed' && (await leftovers.remainIn(key))) return other('pending', leftoversRemain)
    if (!isFresh || (last.state !== 'removed' && last.state !== 'kept')) return last
    try {
      const isTrue =
        last.state === 'kept'
          ? await this.#isStillKept(rule, last, { signal })
          : (await presenceOf(blocks, rule.cid, { signal })) !== 'stored'
      if (isTrue) return { ...last, checkedAt: clock.wallMs() }
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
      return other('unknown', messageOf(error))
    }
    this.request(key)
    return this.#set(rule, 'pending', { detail: last.state === 'kept' ? searchAgain : 'its Kubo has got the block again' })
  }

  async #work(signal: AbortSignal): Promise<number | undefined> {
    const { pinset, tracker, remover } = this.#parts
    if (tracker.kuboBackMs !== this.#kuboBackMs) this.#progress.clear()
    this.#kuboBackMs = tracker.kuboBackMs
    if (tracker.kuboError === '') {
      const present: DenyRule[] = []
      const due = this.#due()
      const isIndexed = due.length > 0 && (await remover.awaitIndex({ signal }))
      for (const rule of due) {
        try {
          if (await this.#check(rule, isIndexed, { signal })) present.push(rule)
        } catch (error) {
          this.#failed([rule], error)
        }
      }
      if (present.length > 0) await this.#purge(present, { signal })
    }
    const pauseMs = this.#summarize()
    return pinset.table(denyTable).size === 0 ? undefined : tracker.kuboError === '' ? pauseMs : 1_000
  }

  #due(): readonly DenyRule[] {
    const { pinset, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    const due = new Set(this.#urgent.values().take(checksMax))
    for (const key of due) this.#urgent.delete(key)
    for (const key of pinset.table(denyTable).keys())
      if (due.size < checksMax && (this.#progress.get(key)?.dueMs ?? nowMs) <= nowMs) due.add(key)
    return [...due].flatMap(key => pinset.table(denyTable).get(key) ?? [])
  }

  /** @throws `error` unless it is an operating fault */
  #failed(rules: readonly DenyRule[], error: unknown): void {
    if (!(error instanceof ClusterError)) throw error
    for (const rule of rules) this.#set(rule, error.code === 'kubo_unreachable' ? 'unknown' : 'pending', { detail: messageOf(error) })
  }

  /**
   * @param isIndexed the index has the copies that were recorded before this round of checks
   * @returns whether Kubo has the block, and it is time to remove it
   */
  async #check(rule: DenyRule, isIndexed: boolean, options: Abortable): Promise<boolean> {
    const { blocks, index, remover, leftovers, clock } = this.#parts
    const pending = (detail: string, error = '') => {
      this.#set(rule, 'pending', { detail: error === '' ? detail : `${detail}: ${error}` })
      return false
    }
    const { status } = index
    const unindexed = () => pending(`${indexing}${status?.waiting ? `, and ${status.waiting} are left` : ''}`, status?.error)
    const presence = await presenceOf(blocks, rule.cid, options)
    const isInCopies = await this.#isInCopies(rule, options)
    if (presence === 'blocked') return pending(describeBlocked(rule.cid))
    if (isInCopies) return false
    const last = this.#progress.get(blockKey(rule.cid))
    if (presence === 'absent') {
      if (await leftovers.remainIn(blockKey(rule.cid))) return pending(leftoversRemain, leftovers.errorOf(rule))
      // A pin that lacks the block is indexed only up to it, and its repair would fetch it again.
      if (last?.state !== 'removed') {
        if (!isIndexed) return unindexed()
        if (partlyIndexed(index) > 0)
          return pending(`the block is gone, but pins that are damaged or cannot be read may contain it${mendingOf(index)}`)
      }
      this.#set(rule, 'removed')
      return false
    }
    if (last?.state === 'kept' && (await this.#isStillKept(rule, last, options))) {
      this.#set(rule, 'kept', last)
      return false
    }
    if (!isIndexed) return unindexed()
    if (remover.obstacle !== '') return pending(remover.obstacle)
    const wasKept = last?.state === 'kept' || last?.detail === describeBlocked(rule.cid)
    const detail = wasKept ? searchAgain : last?.detail || 'it lets Kubo go on with its pins for a moment'
    return clock.monotonicMs() >= this.#restsUntilMs || pending(detail)
  }

  /** Whether an indexed copy has the block. If so, it sets the state, and has the pins taken down. */
  async #isInCopies(rule: DenyRule, options: Abortable): Promise<boolean> {
    const { index, takedown, remainders, keepers, tracker } = this.#parts
    const keptBy: Keeper[] = []
    for await (const root of index.copiesWith(multihashOf(rule.cid), options)) {
      if (!(await takedown.spares(root, rule))) takedown.request(blockKey(rule.cid), 'urgent')
      // The recursive pin was removed as advised, and the tracker has not made the direct one yet.
      else if (!(await keepers.isPinnedRecursively(root, options))) await tracker.recover({ cid: root })
      else {
        if (keptBy.length < keepersMax) keptBy.push({ kind: 'pin', name: root })
        continue
      }
      const unpinError = Iterator.from(tracker.operations()).find(([cid]) => cid === root)?.[1].error
      const cause = takedown.error || remainders.detailOf(root) || (unpinError && `${root}: ${unpinError}`)
      this.#set(rule, 'pending', { detail: cause ? `${pinsRemain}: ${cause}` : pinsRemain })
      return true
    }
    if (keptBy.length > 0) this.#set(rule, 'kept', { keptBy, isSpared: true })
    return keptBy.length > 0
  }

  /** Checks whether the known keepers still keep the block, which is much cheaper than a new search. */
  async #isStillKept(rule: DenyRule, { keptBy, mfsCids, isSpared }: Progress, options: Abortable): Promise<boolean> {
    const { blocks, keepers, takedown } = this.#parts
    const isPinned = async (root: Cid) =>
      isSpared ? (await takedown.spares(root, rule)) && keepers.isPinnedRecursively(root, options) : keepers.isManuallyPinned(root, options)
    for (const { kind, name } of keptBy) {
      const isKept = kind === 'mfs' ? (await blocks.mfsCid(name, options)) === mfsCids?.get(name) : await isPinned(name as Cid) // the name of a pin is its CID
      if (!isKept) return false
    }
    return true
  }

  async #purge(rules: readonly DenyRule[], options: Abortable): Promise<void> {
    const { leftovers, clock } = this.#parts
    const startMs = clock.monotonicMs()
    let open = rules
    try {
      const found = await this.#search(rules, options)
      open = found?.unkept ?? []
      if (found !== undefined) await this.#remove(open, found.mfsRoot, options)
    } catch (error) {
      this.#failed(open, error)
    }
    const endMs = clock.monotonicMs()
    this.#restsUntilMs = Math.max(this.#restsUntilMs, endMs + 2 * (endMs - startMs))
    leftovers.wake()
  }

  /** Records which blocks a manual pin or MFS keeps. @returns the other rules, and the root of MFS that was searched */
  async #search(rules: readonly DenyRule[], options: Abortable): Promise<{ unkept: readonly DenyRule[]; mfsRoot: Cid } | undefined> {
    const { blocks, keepers } = this.#parts
    const found = new Map(rules.map(({ cid }): [string, Keeper[]] => [blockKey(cid), []]))
    const add = (key: string, keeper: Keeper) => (found.get(key)?.length ?? 0) < keepersMax && found.get(key)?.push(keeper)
    for (const rule of rules)
      if ((this.#progress.get(blockKey(rule.cid))?.state ?? 'removed') === 'removed')
        this.#set(rule, 'pending', { detail: 'it is searching manual pins and MFS' })
    for await (const { root, keys } of keepers.inManualPins(found, options)) for (const key of keys) add(key, { kind: 'pin', name: root })
    const mfsRoot = await blocks.mfsRoot(options)
    const inMfs = new Map<string, ReadonlyMap<string, Cid>>()
    for (const key of await keepers.below(mfsRoot, found, options)) inMfs.set(key, await keepers.mfsPaths(mfsRoot, key, options))
    for (const [key, paths] of inMfs) for (const name of paths.keys()) add(key, { kind: 'mfs', name })
    const unkept: DenyRule[] = []
    for (const rule of rules) {
      const keptBy = found.get(blockKey(rule.cid)) ?? []
      if (keptBy.length > 0) this.#set(rule, 'kept', { keptBy, mfsCids: inMfs.get(blockKey(rule.cid)) })
      else unkept.push(rule)
    }
    return unkept.length === 0 ? undefined : { unkept, mfsRoot }
  }

  async #remove(rules: readonly DenyRule[], mfsRoot: Cid, options: Abortable): Promise<void> {
    const { pinset, keepers, remover, takedown, leftovers, clock } = this.#parts
    for (const rule of rules) await leftovers.record(rule, options)
    // Kubo would remove the block from under a new pin that has it under another CID.
    if (!(await remover.awaitIndex(options))) throw refused(indexing)
    using slice = await remover.begin({ ...options, isUrgent: true })
    using ending = new DisposableStack()
    ending.defer(() => {
      this.#restsUntilMs = clock.monotonicMs() + slice.restMs
    })
    if (!(await remover.awaitIndex(options))) throw refused(indexing)
    for (const rule of rules) {
      const key = blockKey(rule.cid)
      if (await this.#isInCopies(rule, options)) continue
      const outcome = slice.isOver || !pinset.table(denyTable).has(key) ? 'later' : await slice.remove(rule.cid, mfsRoot)
      if (typeof outcome === 'string') {
        this.#set(rule, 'pending', { detail: outcome === 'mfs changed' ? 'MFS has changed during the search' : 'it is removing blocks' })
        if (outcome === 'removed') this.request(key)
      } else if (await keepers.isOurs(outcome.pinnedBy)) {
        // The index does not have this copy yet.
        await takedown.takeDown([[outcome.pinnedBy]], rule, options)
        if (await takedown.spares(outcome.pinnedBy, rule))
          this.#set(rule, 'kept', { keptBy: [{ kind: 'pin', name: outcome.pinnedBy }], isSpared: true })
        else this.#set(rule, 'pending', { detail: pinsRemain })
      } else this.#set(rule, 'kept', { keptBy: [{ kind: 'pin', name: outcome.pinnedBy }] })
    }
  }

  #set(
    rule: DenyRule,
    state: Progress['state'],
    { detail = '', keptBy = [], mfsCids, isSpared = false }: Partial<Progress> = {}
  ): Progress {
    const { pinset, clock } = this.#parts
    const key = blockKey(rule.cid)
    const last = this.#progress.get(key)
    const checkedAt = clock.wallMs()
    const isOpen = (one: Progress['state'] | undefined) => one === 'pending' || one === 'unknown'
    const since = last !== undefined && (last.state === state || (isOpen(last.state) && isOpen(state))) ? last.since : checkedAt
    const pauseMs =
      state === 'removed' || state === 'kept'
        ? recheckMs[state]
        : Math.min(
            Math.max(pendingMs.max, pendingMsPerRule * pinset.table(denyTable).size),
            Math.max(pendingMs.min, (checkedAt - since) / 10)
          )
    const dueMs = clock.monotonicMs() + (state === 'removed' && this.#unconfirmed.delete(key) ? confirmMs : pauseMs)
    const progress = { state, detail, keptBy, mfsCids, isSpared, checkedAt, since, dueMs }
    if (pinset.table(denyTable).has(key)) this.#progress.set(key, progress)
    return progress
  }

  /** Renews the section of the report. @returns the time until the next check */
  #summarize(): number {
    const { pinset, clock, onChange } = this.#parts
    const nowMs = clock.monotonicMs()
    const report: TakedownProgress = { pending: 0, pendingSince: null, kept: 0, examples: [] }
    let dueMs = nowMs + (this.#urgent.size > 0 ? 0 : lookMs)
    let oldest = Number.POSITIVE_INFINITY
    for (const [key, { cid }] of pinset.table(denyTable)) {
      const progress = this.#progress.get(key)
      dueMs = Math.min(dueMs, progress?.dueMs ?? nowMs)
      if (progress?.state === 'kept') {
        if (++report.kept <= examplesMax) report.examples.push({ cid, keptBy: progress.keptBy.slice(0, examplesMax) })
      } else if (progress?.state !== 'removed') {
        report.pending++
        oldest = Math.min(oldest, progress?.since ?? this.#report?.pendingSince ?? clock.wallMs())
      }
    }
    const before = JSON.stringify(this.#report)
    this.#report = pinset.table(denyTable).size === 0 ? undefined : { ...report, pendingSince: report.pending > 0 ? oldest : null }
    if (JSON.stringify(this.#report) !== before) onChange()
    return Math.max(0, dueMs - nowMs)
  }
}
