/**
 * Notices pins that somebody else has removed from Kubo, at less cost than a sweep. Every few seconds it looks up one pin, which is enough
 * to notice an emptied repository. About once a minute it lists all pins of Kubo. It writes nothing if no pin is missing.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Holding, Records } from './records.ts'

export interface RemovalsParts {
  readonly kubo: Pick<Kubo, 'hasPin' | 'pins'>
  readonly holdings: Pick<Records, 'all'>
  /** Whether Kubo answers, and there is a row for each of its pins. */
  readonly isReady: () => boolean
  readonly isOwned: (cid: Cid) => boolean
  readonly onUnreachable: (reason: string) => void
  readonly onRemoved: (cid: Cid) => Promise<void>
  /** Called if many pins may be missing: a sweep is then cheaper than one question for each. */
  readonly onManyRemoved: () => void
  readonly clock: Clock
  readonly log: Log
}

/** Time between two pins that are looked up. */
const spotMs = 5_000
const spotAnswerMs = 10_000
/** Time between the end of one list and the next. So a missing pin is noticed within a minute. */
const listMs = 45_000
/** After a list Kubo rests this many times as long as the list took. With more than about 100,000 pins, lists therefore come less often. */
const restFactor = 20
/**
 * The most time that listing one pin is taken to need. If a list takes longer, Kubo hung meanwhile, and the rest is not made longer for it.
 */
const pinMaxMs = 0.1
const removedMax = 100
/** Rows read in one step while looking for a pin of the cluster. Kubo may have many other pins. */
const rowsMax = 1_000

export class Removals {
  readonly #parts: RemovalsParts
  readonly #listMs: number
  /** The row that was read last. */
  #cursor: Uint8Array | undefined
  #listedMs = Number.NEGATIVE_INFINITY

  constructor(parts: RemovalsParts, { listIntervalMs = listMs }: { readonly listIntervalMs?: number | undefined } = {}) {
    this.#parts = parts
    this.#listMs = listIntervalMs
  }

  /** When the last complete list was requested, on the monotonic clock. */
  get listedMs(): number {
    return this.#listedMs
  }

  async run(stop: AbortSignal): Promise<void> {
    const { clock, log, isReady, onUnreachable } = this.#parts
    let dueMs = clock.monotonicMs() + this.#listMs
    for (;;) {
      await clock.sleep(spotMs, { signal: stop })
      if (!isReady()) continue
      const beganMs = clock.monotonicMs()
      try {
        if (beganMs < dueMs) await this.#spot(stop)
        else {
          const pins = await this.#list(stop)
          this.#listedMs = beganMs
          const endedMs = clock.monotonicMs()
          const workedMs = Math.min(endedMs - beganMs, pins * pinMaxMs)
          dueMs = endedMs + Math.max(this.#listMs, restFactor * workedMs)
        }
      } catch (error) {
        stop.throwIfAborted()
        if (isFault(error, 'kubo_unreachable') || isFault(error, 'timeout')) onUnreachable(error.message)
        else log.warn({ reason: messageOf(error) }, 'looking for removed pins failed')
      }
    }
  }

  /** Looks up the next pin. If it is missing, others may be missing too. */
  async #spot(stop: AbortSignal): Promise<void> {
    const { holdings, onManyRemoved } = this.#parts
    let rows = 0
    for await (const [name, row] of holdings.all({ after: this.#cursor })) {
      this.#cursor = name
      if (++rows === rowsMax) return
      if (!isOurConcern(row)) continue
      if (await this.#isGone(name, row, { signal: stop })) onManyRemoved()
      return
    }
    this.#cursor = undefined
  }

  /** Lists all pins of Kubo, and looks up those that are not in the list. @returns how many pins Kubo has */
  async #list(stop: AbortSignal): Promise<number> {
    const { kubo, holdings, clock, onRemoved, onManyRemoved } = this.#parts
    const beganMs = clock.wallMs()
    const listed = new Names()
    let pins = 0
    for (const mode of ['recursive', 'direct'] as const)
      for await (const cid of kubo.pins(mode, { signal: stop })) {
        listed.add(cidBytes(cid))
        pins++
      }
    let removed = 0
    for await (const [name, row] of holdings.all()) {
      // Skip rows that have changed since the list was requested.
      if (!isOurConcern(row) || row.timestamp >= beganMs || listed.has(name)) continue
      if (!(await this.#isGone(name, row, { signal: stop }))) continue
      if (++removed > removedMax) {
        onManyRemoved()
        break
      }
      await onRemoved(cidFromBytes(name))
    }
    return pins
  }

  async #isGone(name: Uint8Array, { mode }: Holding, { signal }: Abortable): Promise<boolean> {
    const { kubo, isOwned } = this.#parts
    const cid = cidFromBytes(name)
    if (isOwned(cid)) return false
    return !(await kubo.hasPin({ cid, mode }, { signal: deadline(spotAnswerMs, signal) })) && !isOwned(cid)
  }
}

/** Whether the pin is wanted, and Kubo had it. */
function isOurConcern({ isPinned, version }: Holding): boolean {
  return isPinned && version > 0
}

const filterBits = 2 ** 24

/**
 * A set of CIDs that always needs 2 MiB (a Bloom filter). It may wrongly contain a CID: one in 7,000 if it has 100,000 CIDs, one in 80 if
 * it has a million. Each set is wrong about other CIDs, so the next list finds what this one has missed.
 */
class Names {
  readonly #bits = new Uint8Array(filterBits / 8)
  readonly #seed = Math.floor(Math.random() * 2 ** 32)

  add(name: Uint8Array): void {
    for (const bit of this.#bitsOf(name)) this.#bits[bit >>> 3] = (this.#bits[bit >>> 3] ?? 0) | (1 << (bit & 7))
  }

  has(name: Uint8Array): boolean {
    return this.#bitsOf(name).every(bit => ((this.#bits[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0)
  }

  /** The two bit positions of a CID: its FNV-1a hash, and a second hash made from that. */
  #bitsOf(name: Uint8Array): readonly [number, number] {
    let hash = this.#seed
    for (const byte of name) hash = Math.imul(hash ^ byte, 0x01000193)
    const mixed = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d)
    return [hash >>> 8, (mixed ^ (mixed >>> 13)) >>> 8]
  }
}
