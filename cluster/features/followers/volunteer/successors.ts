/**
 * Finds the new version of a delisted pin. A list does not say which pin replaces which, so pins of similar size are compared with the old
 * one, block by block. Two versions share most blocks, so both fit where two unrelated pins would not, and the old one need not go first.
 */
import { messageOf } from '../../../../src/errors.ts'
import type { Clock } from '../../../../src/runtime/clock.ts'
import type { Abortable } from '../../../../src/runtime/lifetime.ts'
import type { Log } from '../../../../src/runtime/log.ts'
import { keyOfCid } from '../format/list-format.ts'
import type { PinList, ReadBlock } from '../format/pin-list.ts'
import type { ChosenPin } from './chosen-pins.ts'
import { DagDiff, type DiffKubo } from './dag-diff.ts'
import { hasSuccessor, type Pins } from './usage.ts'

export interface SuccessorsParts {
  readonly kubo: DiffKubo
  readonly block: ReadBlock
  readonly pins: () => Pins
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>
  readonly log: Log
}

export interface Search extends Abortable {
  readonly list: PinList
  /** Bytes of the space that no chosen pin uses. */
  readonly freeBytes: number
  readonly isRefused: (position: number) => boolean
}

interface Comparison {
  readonly oldKey: number
  readonly newKey: number
  readonly candidate: Pick<ChosenPin, 'cid' | 'size'>
  readonly diff: DagDiff
}

/** A pin counts as a version of an old one if it contains at least this share of it. */
const sharedShare = 0.5
/** Only the largest delisted pins are considered: each costs a pass over the list. */
const oldPinsMax = 20
/** Pins that are compared with one old pin. */
const candidatesMax = 3
/** A comparison is suspended after this time, so that the follower can report in between. */
const sliceMs = 20_000
/** A comparison that failed is tried again after this time. */
const retryMs = 600_000

export class Successors {
  readonly #parts: SuccessorsParts
  /** By the old pin's key, then the candidate's: the free bytes and the time from which another attempt may succeed. */
  readonly #tried = new Map<number, Map<number, { readonly freeBytes: number; readonly atMs: number }>>()
  #running: Comparison | undefined
  /** The last search that found nothing to compare. It reads the whole list, so it is not repeated while little has changed. */
  #emptySearch: { readonly state: string; readonly freeBytes: number; readonly untilMs: number } | undefined

  constructor(parts: SuccessorsParts) {
    this.#parts = parts
  }

  /** The key of the pin that is being compared with an old one, if there is one. Its blocks may have to be fetched. */
  get candidate(): number | undefined {
    return this.#running?.newKey
  }

  /** Begins a comparison if none runs, and if there is anything to compare. */
  async begin(search: Search): Promise<void> {
    const { kubo, block, clock } = this.#parts
    const { list, freeBytes, signal } = search
    const pins = this.#parts.pins()
    for (const key of this.#tried.keys()) if (!pins.has(key)) this.#tried.delete(key)
    if (this.#running !== undefined) return
    const olds = [...pins.values()].filter(pin => pin.isComplete && pin.goneAt !== null && !hasSuccessor(pin, pins))
    if (olds.length === 0) return
    const [state, last] = [`${list.root} ${pins.size} ${olds.length}`, this.#emptySearch]
    if (last?.state === state && freeBytes <= last.freeBytes && clock.monotonicMs() < last.untilMs) return
    const goneAt = olds.reduce((first, old) => Math.min(first, old.goneAt ?? first), Number.POSITIVE_INFINITY)
    const recent = [...pins].flatMap(([key, pin]) => (pin.goneAt === null && pin.chosenAt >= goneAt ? [list.positionOf(key)] : []))
    const all = { sizes: list.sizes(), recent }
    for (const old of olds.sort((one, other) => other.size - one.size).slice(0, oldPinsMax)) {
      const position = this.#candidateFor(old, all, search)
      if (position === undefined) continue
      for await (const { cid, size } of list.pinsAt([position], { block, signal })) {
        const diff = new DagDiff(kubo, { old: old.cid, new: cid })
        this.#running = { oldKey: keyOfCid(old.cid), newKey: keyOfCid(cid), candidate: { cid, size }, diff }
      }
      return
    }
    this.#emptySearch = { state, freeBytes, untilMs: clock.monotonicMs() + retryMs }
  }

  /** Continues the comparison. @returns the new version and the old pin, to be stored, if they match; otherwise an empty array */
  async advance({ list, freeBytes, isRefused, signal }: Search): Promise<readonly ChosenPin[]> {
    const { clock, log } = this.#parts
    const running = this.#running
    if (running === undefined) return []
    const { oldKey, newKey, candidate, diff } = running
    const position = list.positionOf(newKey)
    for (const endMs = clock.monotonicMs() + sliceMs; clock.monotonicMs() < endMs;) {
      // Both pins are read again at each step, because they may be dropped meanwhile.
      const [old, chosen] = [this.#parts.pins().get(oldKey), this.#parts.pins().get(newKey)]
      if (old === undefined || old.goneAt === null || position < 0 || isRefused(position)) return this.#end(running)
      const { removedBytes, addedBytes } = diff.difference
      const sharedBytes = old.size - removedBytes
      if (sharedBytes < old.size * sharedShare || diff.isTooLarge) return this.#end(running, { freeBytes: Number.POSITIVE_INFINITY })
      const neededBytes = Math.max(addedBytes, candidate.size - sharedBytes)
      if (chosen === undefined && neededBytes > freeBytes) return this.#end(running, { freeBytes: neededBytes })
      if (diff.isDone) {
        this.#end(running)
        log.info({ old: old.cid, new: candidate.cid, addedBytes }, 'new version found')
        const fresh = { ...candidate, isComplete: false, chosenAt: clock.wallMs(), goneAt: null }
        // The new version has no successor, so the references form no cycle.
        return [
          { ...(chosen ?? fresh), successor: undefined },
          { ...old, successor: { key: newKey, sharedBytes: Math.min(sharedBytes, candidate.size) } }
        ]
      }
      try {
        await diff.step({ signal })
      } catch (error) {
        signal?.throwIfAborted()
        log.info({ old: old.cid, new: candidate.cid, reason: messageOf(error) }, 'two pins cannot be compared now')
        return this.#end(running, { freeBytes: 0, atMs: clock.monotonicMs() + retryMs })
      }
    }
    return []
  }

  /** @param retry when the same pair may be compared again */
  #end({ oldKey, newKey }: Comparison, retry?: { readonly freeBytes: number; readonly atMs?: number }): readonly ChosenPin[] {
    this.#running = undefined
    if (retry !== undefined) this.#tried.set(oldKey, (this.#tried.get(oldKey) ?? new Map()).set(newKey, { atMs: 0, ...retry }))
    return []
  }

  /**
   * The position of the pin that is nearest in size. A pin that fits into the free space is left to the usual choice, and compared only
   * once it is chosen.
   *
   * @param all.recent positions of the recently chosen pins
   */
  #candidateFor(
    old: ChosenPin,
    { sizes, recent }: { readonly sizes: Float64Array; readonly recent: readonly number[] },
    { list, freeBytes, isRefused }: Search
  ): number | undefined {
    const pins = this.#parts.pins()
    const tried = this.#tried.get(keyOfCid(old.cid))
    const nowMs = this.#parts.clock.monotonicMs()
    // A delisted candidate no longer counts against `candidatesMax`.
    for (const key of tried?.keys() ?? []) if (list.positionOf(key) < 0) tried?.delete(key)
    let best: number | undefined
    let bestDistance = Number.POSITIVE_INFINITY
    const consider = (at: number) => {
      const size = sizes[at] ?? -1
      const distance = Math.abs(size - old.size)
      if (distance >= bestDistance || size < old.size * sharedShare || isRefused(at)) return
      const key = list.keyAt(at)
      const [chosen, retry] = [pins.get(key), tried?.get(key)]
      const isPossible = chosen ? chosen.chosenAt >= (old.goneAt ?? 0) : needsSharing(size)
      if (isPossible && (!retry || (freeBytes >= retry.freeBytes && nowMs >= retry.atMs))) [best, bestDistance] = [at, distance]
    }
    const needsSharing = (size: number) => size > freeBytes && size - old.size <= freeBytes
    if (tried !== undefined && tried.size >= candidatesMax) for (const key of tried.keys()) consider(list.positionOf(key))
    else {
      for (const at of recent) consider(at)
      for (let at = 0; at < sizes.length; at++) if (needsSharing(sizes[at] ?? 0)) consider(at)
    }
    return best
  }
}
