/**
 * Checks a few copies after this peer or its Kubo has started. A power cut harms the latest copies, and a disk that is not mounted harms
 * all, but Kubo lists their pins as before. The reads are bounded, so a success proves nothing and is not recorded.
 */
import { crc32 } from 'node:zlib'
import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { Records } from '../records.ts'
import { type Check, type CheckContext, type CheckQueue, duePollMs } from './check-queue.ts'
import type { ScrubOptions } from './scrub-passes.ts'

export interface StartCheckParts {
  readonly records: Pick<Records, 'all' | 'areNew'>
  readonly isReady: () => boolean
  /** Reads a copy, and records its damage. @throws ClusterError without a verdict */
  readonly check: (cid: Cid, options: ScrubOptions) => Promise<void>
  readonly requestPass: () => void
  readonly checks: Pick<CheckQueue, 'add'>
  readonly clock: Clock
  readonly log: Log
}

const sampleCopies = { latest: 64, sinceStart: 16, any: 16 } as const
/** The check of a copy ends after the round that reaches one of these. In a large file, the walk begins near the end, which was written last. */
const copyBudget = { bytes: 32 << 20, rounds: 8 } as const
/** Time for the failure detector to notice a Kubo that has stopped, and for the tracker to rewrite records that a power cut has lost. */
const settleMs = 6_000
/** Some datastores end Kubo when it reads a bad block, and each restart asks for a new check. So these pause after a few failures in a row. */
const failuresMax = 2
const failurePauseMs = 86_400_000
const budgetSpent = new Error('the check has read enough')

export class StartCheck {
  readonly #parts: StartCheckParts
  /** The earliest start that has had no check, in Unix milliseconds. */
  #startMs: number | undefined
  /** The check does not begin before this time, on the monotonic clock. */
  #dueMs = 0
  #failures = 0
  #starts = 0

  constructor(parts: StartCheckParts) {
    this.#parts = parts
  }

  /** How often Kubo may have stopped or started. */
  get starts(): number {
    return this.#starts
  }

  /** Call it when Kubo may have stopped or started. */
  request(): void {
    const { checks, clock } = this.#parts
    this.#starts++
    if (this.#startMs !== undefined) return
    this.#startMs = clock.wallMs()
    this.#delay(settleMs)
    checks.add(this.#check)
  }

  readonly #check: Check = {
    cause: 'check after a start',
    dueInMs: () => this.#dueInMs(),
    run: context => this.#run(context),
    isRepeated: () => this.#startMs !== undefined
  }

  #dueInMs(): number {
    const { isReady, clock } = this.#parts
    if (isReady()) return this.#dueMs - clock.monotonicMs()
    // The time to settle counts from the moment at which Kubo is ready.
    this.#delay(duePollMs + settleMs)
    return duePollMs
  }

  #delay(ms: number): void {
    this.#dueMs = Math.max(this.#dueMs, this.#parts.clock.monotonicMs() + ms)
  }

  async #run(context: CheckContext): Promise<void> {
    const { clock, log } = this.#parts
    const { rest, signal } = context
    const startMs = this.#startMs ?? clock.wallMs()
    this.#startMs = undefined
    try {
      const scanStartMs = clock.monotonicMs()
      // A new peer has counted no copy before this start.
      const isFirstStart = this.#parts.records.areNew && this.#starts === 1
      const cids = isFirstStart ? new Set<Cid>() : await this.#choose(startMs, signal)
      const scanMs = clock.monotonicMs() - scanStartMs
      await this.#checkAll(cids, context)
      log.info({ copies: cids.size }, 'copies were checked after a start')
      this.#failures = 0
      // A reverse proxy that keeps closing connections looks like a Kubo that keeps starting.
      await rest(scanMs, signal)
    } catch (error) {
      this.#startMs = startMs
      if (signal.aborted || !(error instanceof ClusterError)) throw error
      log.warn({ reason: error.message }, 'check after a start failed')
      this.#delay(++this.#failures >= failuresMax ? failurePauseMs : settleMs)
    }
  }

  /** One scan of the records, in constant memory. Those written since the start have their own share, or they would displace the latest. */
  async #choose(startMs: number, signal: AbortSignal): Promise<ReadonlySet<Cid>> {
    const latest = new TopCids(sampleCopies.latest)
    const sinceStart = new TopCids(sampleCopies.sinceStart)
    const any = new TopCids(sampleCopies.any)
    for await (const [cid, { isPinned, isDamaged, version, timestamp }] of this.#parts.records.all()) {
      signal.throwIfAborted()
      if (!isPinned || isDamaged || version === 0) continue
      const randomRank = crc32(cid, startMs >>> 0)
      any.offer(cid, randomRank)
      if (timestamp <= startMs) latest.offer(cid, timestamp)
      else sinceStart.offer(cid, randomRank)
    }
    return new Set([...latest.cids, ...sinceStart.cids, ...any.cids])
  }

  /** Goes on after a damaged copy, because a pass may take days to reach the other latest ones. */
  async #checkAll(cids: ReadonlySet<Cid>, context: CheckContext): Promise<void> {
    let isPassRequested = false
    for (const cid of cids) {
      if (!(await this.#findsDamage(cid, context)) || isPassRequested) continue
      this.#parts.log.warn({ cid }, 'a copy is damaged after a start, so all are scrubbed')
      this.#parts.requestPass()
      isPassRequested = true
    }
  }

  async #findsDamage(cid: Cid, { rest, signal }: CheckContext): Promise<boolean> {
    const { check } = this.#parts
    const spent = { bytes: 0, rounds: 0 }
    let isDamaged = false
    const afterRound: ScrubOptions['afterRound'] = async ({ bytes, workedMs }) => {
      await rest(workedMs, signal)
      spent.bytes += bytes
      if (++spent.rounds >= copyBudget.rounds || spent.bytes >= copyBudget.bytes) throw budgetSpent
    }
    try {
      await check(cid, { afterRound, onDamage: () => (isDamaged = true), signal })
    } catch (error) {
      if (error !== budgetSpent) throw error
    }
    return isDamaged
  }
}

/** Keeps the CIDs with the highest ranks, the highest first. */
class TopCids {
  readonly #max: number
  readonly #entries: { readonly cid: Cid; readonly rank: number }[] = []

  constructor(max: number) {
    this.#max = max
  }

  get cids(): readonly Cid[] {
    return this.#entries.map(({ cid }) => cid)
  }

  offer(cid: Uint8Array, rank: number): void {
    const lowest = this.#entries[this.#max - 1]
    if (lowest !== undefined && rank <= lowest.rank) return
    this.#entries.push({ cid: cidFromBytes(cid), rank })
    this.#entries.sort((a, b) => b.rank - a.rank).splice(this.#max)
  }
}
