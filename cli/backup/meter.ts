/** Counts the blocks that a backup or a restore moves, limits their rate, and estimates the time that is left. */
import { decode } from '@ipld/dag-pb'
import { blockCid, dagPbCodec, partsOf } from '../../src/blocks/cids.ts'
import type { Block, FoundBlock, WantedBlock } from '../../src/blocks/types.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { estimateAfterMs, timeLeftMs } from '../../src/runtime/estimates.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import { estimateTexts, sizeOrDash } from '../output.ts'

/** What a pause saves up for a burst, and what may be owed without a wait. */
const burstMs = 100

export class Meter {
  blocks = 0
  bytes = 0
  readonly #clock: Pick<Clock, 'sleep' | 'monotonicMs'>
  readonly #bytesPerSecond: number | undefined
  #pins = { total: 0, done: 0, startMs: 0 }
  /** By root: what its first block says is still to come. */
  readonly #open = new Map<Cid, { left: number }>()
  /** When the bytes so far have been paid for, at the limited rate. */
  #paidMs = 0

  constructor(clock: Pick<Clock, 'sleep' | 'monotonicMs'>, { bytesPerSecond }: { readonly bytesPerSecond?: number | undefined } = {}) {
    this.#clock = clock
    this.#bytesPerSecond = bytesPerSecond
  }

  start(pins: number): void {
    this.#pins = { total: pins, done: 0, startMs: this.#clock.monotonicMs() }
  }

  /** @returns a promise if the caller has to wait for the limit */
  add({ cid, bytes, links, root }: Block & FoundBlock & WantedBlock, options: Abortable = {}): Promise<void> | undefined {
    this.blocks++
    this.bytes += bytes.length
    const open = this.#open.get(root)
    if (open !== undefined) open.left = Math.max(0, open.left - bytes.length)
    else if (links.length > 0 && cid === blockCid(root) && partsOf(cid).codec === dagPbCodec) {
      const size = decode(bytes).Links.reduce((sum, { Tsize = 0 }) => sum + Tsize, 0)
      this.#open.set(root, { left: size })
    }
    if (this.#bytesPerSecond === undefined) return undefined
    const nowMs = this.#clock.monotonicMs()
    this.#paidMs = Math.max(this.#paidMs, nowMs - burstMs) + (1_000 * bytes.length) / this.#bytesPerSecond
    return this.#paidMs - nowMs > burstMs ? this.#clock.sleep(this.#paidMs - nowMs, options) : undefined
  }

  end(root: Cid): void {
    this.#pins.done++
    this.#open.delete(root)
  }

  /** `120 of 500 pins, 1.2 GiB, 48.0 MiB/s, about 3m left` */
  describe(): string {
    const { total, done, startMs } = this.#pins
    const elapsedMs = Math.max(1, this.#clock.monotonicMs() - startMs)
    const bytesPerSecond = (1_000 * this.bytes) / elapsedMs
    const sized = this.#open.size
    const missingBytes = this.#open.values().reduce((sum, { left }) => sum + left, 0)
    const left = { queued: Math.max(0, total - done - sized), sized, missingBytes, unsized: 0 }
    const pinsPerSecond = this.bytes === 0 ? (1_000 * done) / elapsedMs : undefined
    const leftMs =
      elapsedMs < estimateAfterMs ? undefined : timeLeftMs({ pins: done, bytes: this.bytes }, left, { bytesPerSecond, pinsPerSecond })
    return [`${done} of ${total} pins`, sizeOrDash(this.bytes), ...estimateTexts({ bytesPerSecond, leftMs })].join(', ')
  }
}
