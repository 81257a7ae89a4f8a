/**
 * Finds out at once whether Kubo has come back without its content. A sweep of a million pins takes minutes, and Kubo lists its pins even
 * if the disk of its blocks is not mounted. So after each start, a few recorded copies are looked up, each with its root block.
 *
 * After a loss the records prove nothing, until a sweep has found the missing pins, and a scrub the missing blocks.
 */

import { ClusterError, isFault } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { covers, type Kubo } from '../../kubo/kubo.ts'
import type { KuboPin } from '../../kubo/kubo-pin.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import { key } from '../../state/store/keys.ts'
import type { Store } from '../../state/store/store.ts'
import type { Records } from '../records.ts'
import type { ScrubPasses } from './scrub-passes.ts'

export interface LossCheckParts {
  readonly kubo: Pick<Kubo, 'hasPin'>
  readonly localBlocks: Pick<LocalBlocks, 'sizeOf'>
  readonly records: Pick<Records, 'all'>
  readonly store: Pick<Store, 'get' | 'write'>
  readonly isKuboUp: () => boolean
  readonly isUnpinning: (cid: Cid) => boolean
  /** Whether the operation of a CID has failed. It may then stay for good, and its status shows that the copy is missing. */
  readonly hasFailed: (cid: Cid) => boolean
  /** Has the records compared with the pins of Kubo again. */
  readonly onPinsLost: () => void
  readonly scrubber: { readonly passes: Pick<ScrubPasses, 'restart' | 'isRequested'>; readonly unrecorded: readonly Cid[] }
  /** Called when {@link LossCheck.vouchesSince} may have changed. */
  readonly onKuboChange: () => void
  readonly tasks: Pick<Tasks, 'signal'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
}

/** A Kubo that lacks this share of its copies has lost its content. Less than that is ordinary damage. */
export const lostShareMin = 0.1
const sampleCopies = 16
/** Records that are read in search of a sample, because Kubo may have many manual pins. */
const recordsMax = 10_000
const lookupsMs = 10_000
const retryMs = 1_000
/** Some datastores end Kubo when it reads a bad block, and each restart asks for a new check. So no block is read after this many failures. */
const failedReadsMax = 2
const unscrubbedKey = key('p/unscrubbed')

export class LossCheck {
  /** How often a loss was found since this peer started. */
  losses = 0
  readonly #parts: LossCheckParts
  readonly #wakeup = new Wakeup()
  #isDue = true
  #running: Promise<void> | undefined
  #checkedMs: number | undefined
  #failedReads = 0
  #awaitsScrub = false

  constructor(parts: LossCheckParts) {
    this.#parts = parts
  }

  /** Call it when Kubo may have stopped or started. */
  request(): void {
    this.#isDue = true
    this.#wakeup.wake()
  }

  /** Whether a check has begun at or after `ms`, on the monotonic clock, and no lost blocks remain to be found. */
  vouchesSince(ms: number): boolean {
    return this.#checkedMs !== undefined && this.#checkedMs >= ms && !this.#awaitsScrub
  }

  /** Runs the check if it is due. Concurrent calls share it. @returns whether {@link losses} covers the last start of Kubo */
  async ensureChecked(): Promise<boolean> {
    if (this.#isDue && this.#parts.isKuboUp()) this.#running ??= this.#check().finally(() => (this.#running = undefined))
    await this.#running
    return !this.#isDue
  }

  readonly worker: Worker = {
    name: 'loss check',
    intervalMs: 3_600_000,
    // A reverse proxy that keeps closing connections looks like a Kubo that keeps starting.
    dutyCycle: 0.5,
    wakeup: this.#wakeup,
    setUp: async () => {
      if ((await this.#parts.store.get(unscrubbedKey)) === undefined) return
      this.losses++
      await this.#scrubAll()
    },
    work: () => this.#work()
  }

  async #work(): Promise<Pause | undefined> {
    const { scrubber, hasFailed, store, onKuboChange } = this.#parts
    const isChecked = await this.ensureChecked()
    if (this.#awaitsScrub && !scrubber.passes.isRequested && scrubber.unrecorded.every(hasFailed)) {
      this.#awaitsScrub = false
      await store.write([{ type: 'delete', key: unscrubbedKey }], { sync: false })
      onKuboChange()
    }
    return isChecked && !this.#awaitsScrub ? undefined : retryMs
  }

  async #check(): Promise<void> {
    const { onPinsLost, onKuboChange, tasks, clock, log } = this.#parts
    const startMs = clock.monotonicMs()
    this.#isDue = false
    using limit = new AbortScope([tasks.signal], { ms: lookupsMs })
    try {
      const sample = await this.#chooseSample()
      const listed = await this.#listedAmong(sample, limit.signal)
      const missing = { pins: sample.length - listed.length, roots: await this.#countMissingRoots(listed, limit.signal) }
      if (missing.pins + missing.roots >= Math.max(1, sample.length * lostShareMin)) {
        log.warn({ sampled: sample.length, missing }, 'kubo has lost content')
        this.losses++
        if (missing.pins > 0) onPinsLost()
        if (missing.roots > 0) await this.#scrubAll()
      }
      this.#checkedMs = startMs
      onKuboChange()
    } catch (error) {
      this.#isDue = true
      if (!limit.signal.aborted && !(error instanceof ClusterError)) throw error
    }
  }

  /** The first copies by CID, which is a random choice. */
  async #chooseSample(): Promise<readonly KuboPin[]> {
    const sample: KuboPin[] = []
    let read = 0
    for await (const [cid, { isPinned, isDamaged, version, mode }] of this.#parts.records.all()) {
      if (isPinned && !isDamaged && version > 0) sample.push({ cid: cidFromBytes(cid), mode })
      if (sample.length === sampleCopies || ++read === recordsMax) break
    }
    return sample
  }

  async #listedAmong(sample: readonly KuboPin[], signal: AbortSignal): Promise<readonly KuboPin[]> {
    const { kubo, isUnpinning } = this.#parts
    const answers = await Promise.all(sample.map(pin => covers(kubo, pin, { signal }).catch(ignoreRefusal)))
    return sample.filter(({ cid }, at) => answers[at] !== false || isUnpinning(cid))
  }

  async #countMissingRoots(pins: readonly KuboPin[], signal: AbortSignal): Promise<number> {
    if (this.#failedReads >= failedReadsMax) return 0
    this.#failedReads++
    const sizes = await Promise.all(pins.map(({ cid }) => this.#parts.localBlocks.sizeOf(cid, { signal }).catch(ignoreRefusal)))
    this.#failedReads = 0
    return sizes.filter(size => size === null).length
  }

  /** The need is stored, because the sampled copies are the first to be repaired, and a check after a restart would find them intact. */
  async #scrubAll(): Promise<void> {
    this.#awaitsScrub = true
    this.#parts.scrubber.passes.restart()
    this.#wakeup.wake()
    await this.#parts.store.write([{ type: 'put', key: unscrubbedKey, value: Uint8Array.of(1) }], { sync: true })
  }
}

/** An error that Kubo answers with is no evidence of a loss, and may never end. The scrub reports such errors. */
function ignoreRefusal(error: unknown): undefined {
  if (isFault(error, 'kubo_unreachable') || isFault(error, 'timeout') || !(error instanceof ClusterError)) throw error
  return undefined
}
