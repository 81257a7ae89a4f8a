/**
 * Finds damaged copies by having Kubo read all their blocks. That Kubo lists a pin proves nothing: a disk may have lost blocks, and a file
 * that was added with `--nocopy` may have been moved.
 *
 * The daily scrub checks one pin at a time, in the order of CID bytes, and Kubo rests much longer than it works. Its cursor is stored, so a
 * restart continues there. A single copy is also checked on request, and before another peer removes its own.
 */
import { isFault, messageOf } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { type Abortable, Limit, type Tasks, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { type Pause, Wakeup, type Worker } from '../../src/runtime/worker.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { isUnreadable, type KuboPin } from '../kubo/kubo-pin.ts'
import { key } from '../state/keys.ts'
import type { Store } from '../state/store.ts'
import type { ReconcilerParts } from './reconciler.ts'

export interface ScrubberParts
  extends Pick<ReconcilerParts, 'records' | 'wanted' | 'wantedPin' | 'isOwned' | 'isReady' | 'onUnreachable' | 'emit'> {
  readonly kubo: Pick<Kubo, 'missing'>
  readonly store: Store
  /** Time between the starts of two passes. It may change at any time. */
  readonly scrubIntervalMs: () => number
  /** Called once the record of `cid` says that the copy is damaged. */
  readonly onDamaged: (cid: Cid, damage: string) => Promise<void>
  readonly tasks: Pick<Tasks, 'runToEnd'>
  readonly clock: Clock
  readonly log: Log
}

/** The stored position of the scrub. */
interface Progress {
  /** The last pin that was checked. `null` at the start of a pass. */
  readonly cursor: Cid | null
  /** When this pass began, in Unix milliseconds. */
  readonly startMs: number
  /** When the last complete pass began; 0 if there is none. Between two passes it equals `startMs`. */
  readonly lastPassMs: number
}

interface Verification {
  readonly startMs: number
  readonly isWhole: Promise<boolean>
  /** A caller has stopped waiting for the result. */
  isLate: boolean
}

const progressKey = key('p/inspection')
/** After each check, Kubo rests this many times as long as it worked. */
const restFactor = 9
/** CIDs read at a time. An iterator that stays open for days would keep deleted keys on disk. */
const pageMax = 100
/** Time between two polls whether Kubo is ready. */
const readyPollMs = 1_000
/** A pin is postponed after this many checks during which Kubo became unreachable. */
const attemptsMax = 2
/** Postponed checks that are remembered, and the backoff with which they are retried. */
const postponedMax = 1_000
const retryMs = { min: 60_000, max: 3_600_000 } as const
/** A proxy may answer with a whole web page. */
const reasonMax = 200
/** How long a caller waits for a verification. Its peer runs only a few unpins at a time, so it must not wait long. */
const verificationWaitMs = 3_000
/** Concurrent verifications. Further requests are answered with no, and repeated by their peers. */
const verificationsMax = 16
/** A late result also counts for this many times as long as its read took, because all holders must have one at the same moment. */
const validityFactor = 3

export class Scrubber {
  readonly #parts: ScrubberParts
  readonly #validityMs: number
  readonly #wakeup = new Wakeup()
  readonly #checks = new Map<Cid, Promise<PinMode | null>>()
  readonly #verifications = new Map<string, Verification>()
  /** Until when the successes of late verifications count, on the monotonic clock. */
  readonly #verifiedUntilMs = new Recent<string, number>(2_000)
  /** Checks without a result, in the order of their retries, each with its error. That is empty if an operation was in the way. */
  readonly #postponed = new Map<Cid, string>()
  /** Whether a check of this pass did not fit into `#postponed`. It waits for the next pass. */
  #hasOverflowed = false
  /** Kubo's error if it does not authorise checks. */
  #refusal = ''
  #progress: Progress = { cursor: null, startMs: 0, lastPassMs: 0 }
  #isPassRequested = false
  /** Whether this pass was requested, and so runs without rests. */
  #isUnthrottled = false

  /** @param settings.recoverIntervalMs a peer that has to keep a copy asks for its verification again within about this time */
  constructor(parts: ScrubberParts, { recoverIntervalMs }: { readonly recoverIntervalMs: number }) {
    this.#parts = parts
    this.#validityMs = 2 * recoverIntervalMs
  }

  /** Why some or all copies cannot be checked. Empty if they can. */
  get error(): string {
    if (this.#refusal !== '') return this.#refusal
    for (const [cid, error] of this.#postponed)
      if (error !== '') return `the check of ${cid} got no answer, and will be repeated (${error})`
    return ''
  }

  /** Within this time every pin was checked or fetched. `null` before the end of the first pass, and while some could not be checked. */
  get ageMs(): number | null {
    const { lastPassMs } = this.#progress
    const isComplete = lastPassMs > 0 && this.#postponed.size === 0 && !this.#hasOverflowed
    return isComplete ? Math.max(0, this.#parts.clock.wallMs() - lastPassMs) : null
  }

  /** Whether the last check of this copy had no result. True for all copies if Kubo refuses checks, or too many failed to list them. */
  isUnchecked(cid: Cid): boolean {
    return this.#refusal !== '' || this.#hasOverflowed || this.#postponed.size >= postponedMax || this.#postponed.has(cid)
  }

  /** Starts a pass at once that runs without rests. */
  requestPass(): void {
    if (this.#isUnthrottled) return
    this.#isPassRequested = true
    this.#wakeup.wake()
  }

  /**
   * Checks one copy now, unless it has an operation. Concurrent calls for a CID share the check, and the signal of the first.
   *
   * @returns the mode of the pin if Kubo has read all its blocks; otherwise `null`
   * @throws ClusterError `kubo_unreachable`, or the signal's reason
   */
  async check(cid: Cid, options: Abortable): Promise<PinMode | null> {
    if (this.#parts.isOwned(cid)) return null
    const check = this.#checks.get(cid) ?? this.#check(cid, options).finally(() => this.#checks.delete(cid))
    this.#checks.set(cid, check)
    return check
  }

  /**
   * Whether Kubo has read all blocks of the pin. `false` also while that is not known: a large pin takes longer than a peer waits for an
   * answer. The read then goes on, and its result is cached for the next request.
   */
  async verify(pin: KuboPin, { signal }: Abortable = {}): Promise<boolean> {
    const { clock } = this.#parts
    const id = `${pin.mode} ${pin.cid}`
    if (clock.monotonicMs() < (this.#verifiedUntilMs.get(id) ?? Number.NEGATIVE_INFINITY)) return true
    if (!this.#verifications.has(id) && this.#verifications.size >= verificationsMax) return false
    const verification = this.#verifications.get(id) ?? this.#startVerification(id, pin)
    using waiting = new Limit([signal])
    try {
      const timeout = clock.sleep(Math.max(0, verification.startMs + verificationWaitMs - clock.monotonicMs()), waiting)
      const isWhole = await unlessAborted(Promise.race([verification.isWhole, timeout]), signal)
      verification.isLate ||= isWhole === undefined
      return isWhole === true
    } finally {
      waiting.abort(undefined)
    }
  }

  /** The daily scrub. It has no pause between its runs, because it rests before each pass and after each pin. */
  readonly worker: Worker = {
    name: 'scrubber',
    intervalMs: 0,
    setUp: async () => {
      const stored = await this.#parts.store.get(progressKey)
      if (stored !== undefined) this.#progress = decode(stored)
    },
    work: signal => this.#scrubPage(signal)
  }

  async #scrubPage(signal: AbortSignal): Promise<Pause> {
    const { wanted, clock } = this.#parts
    const { startMs, lastPassMs } = this.#progress
    if (this.#isPassRequested || startMs === lastPassMs) {
      const passIntervalMs = this.#parts.scrubIntervalMs()
      await this.#rest(Math.min(passIntervalMs, startMs + passIntervalMs - clock.wallMs()), signal)
      this.#isUnthrottled = this.#isPassRequested
      this.#isPassRequested = false
      this.#hasOverflowed = false
      await this.#save({ cursor: null, startMs: Math.max(clock.wallMs(), lastPassMs + 1) })
    }
    const cids: Cid[] = []
    for await (const { cid } of wanted({ after: this.#progress.cursor ?? undefined })) if (cids.push(cid) >= pageMax) break
    for (const cid of cids) {
      const workedMs = await this.#scrub(cid, signal)
      await this.#save({ cursor: cid })
      if (!this.#isUnthrottled) await this.#rest(workedMs * restFactor, signal)
      if (this.#isPassRequested) break
    }
    if (this.#isPassRequested || cids.length > 0) return 'none'
    this.#isUnthrottled = false
    await this.#save({ cursor: null, lastPassMs: this.#progress.startMs })
    return 'none'
  }

  readonly retryWorker: Worker<{ ms: number }> = {
    name: 'postponed checks',
    intervalMs: retryMs.min,
    dutyCycle: 1 / (1 + restFactor),
    setUp: () => ({ ms: retryMs.min }),
    work: (signal, backoff) => this.#retryPostponed(backoff, signal)
  }

  /** Retries postponed checks. It backs off at the first one that has no result again, which goes to the back. */
  async #retryPostponed(backoff: { ms: number }, signal: AbortSignal): Promise<Pause> {
    for (const cid of [...this.#postponed.keys()]) {
      if (await this.#parts.wantedPin(cid)) await this.#scrub(cid, signal)
      else this.#postponed.delete(cid)
      if (this.#postponed.has(cid)) return (backoff.ms = Math.min(retryMs.max, 2 * backoff.ms))
    }
    return (backoff.ms = retryMs.min)
  }

  /** Checks one copy in the background. @returns how long Kubo worked, in milliseconds */
  async #scrub(cid: Cid, signal: AbortSignal): Promise<number> {
    const { clock, isReady, onUnreachable, log } = this.#parts
    for (let attempts = 1; ; attempts++) {
      while (!isReady()) await clock.sleep(readyPollMs, { signal })
      const startMs = clock.monotonicMs()
      try {
        // Not shared with `check`, whose caller must not get the result of a read that began earlier.
        await this.#check(cid, { signal })
      } catch (error) {
        signal.throwIfAborted()
        if (isFault(error, 'kubo_unreachable')) onUnreachable(error.message)
        if (isFault(error, 'kubo_unreachable') && attempts < attemptsMax) continue
        this.#postpone(cid, messageOf(error))
        log.warn({ cid, reason: messageOf(error) }, 'scrub of a pin failed')
      }
      return clock.monotonicMs() - startMs
    }
  }

  async #check(cid: Cid, { signal }: Abortable): Promise<PinMode | null> {
    const { kubo, records, isOwned, onDamaged, log } = this.#parts
    const record = await records.get(cid)
    // A copy that is being fetched or repaired needs no check.
    if (!record?.isPinned || (record.isDamaged && isOwned(cid))) {
      this.#postponed.delete(cid)
      return null
    }
    let damage: string | null
    try {
      damage = await kubo.missing({ cid, mode: record.mode }, { signal })
    } catch (error) {
      if (!isFault(error, 'kubo_error')) throw error
      const { status } = error.fault
      const isRefused = status === 401 || status === 403
      this.#refusal = isRefused ? error.message : ''
      this.#postpone(cid, isRefused ? '' : error.message)
      log.warn({ cid, status, reason: error.message }, 'kubo does not say whether a pin is whole')
      return null
    }
    this.#refusal = ''
    this.#postponed.delete(cid)
    if (damage === null && !record.isDamaged) return record.mode
    const error = damage ?? record.error
    let isRecorded = false
    await records.updateAll([cid], (_, now) => {
      // Only its operation may write a record, and the pin may have been removed during the check.
      if (isOwned(cid)) this.#postpone(cid, '')
      isRecorded = now?.isPinned === true && !isOwned(cid)
      return now && isRecorded ? { ...now, isDamaged: true, error } : undefined
    })
    if (!isRecorded) return null
    log.warn({ cid, damage: error }, 'pin is damaged')
    this.#parts.emit('pins damaged', `${cid} is damaged${isUnreadable(error) ? '' : ', and is being repaired'}: ${error}`)
    await onDamaged(cid, error)
    return null
  }

  #postpone(cid: Cid, error: string): void {
    this.#postponed.delete(cid)
    if (this.#postponed.size < postponedMax) this.#postponed.set(cid, error.slice(0, reasonMax))
    else this.#hasOverflowed = true
  }

  #startVerification(id: string, { cid, mode }: KuboPin): Verification {
    const { tasks, clock, onUnreachable } = this.#parts
    let readMode: PinMode | null = null
    const ended = tasks.runToEnd('verification', async signal => {
      try {
        readMode = await this.check(cid, { signal })
      } catch (error) {
        if (!isFault(error, 'kubo_unreachable')) throw error
        onUnreachable(error.message)
      }
    })
    const startMs = clock.monotonicMs()
    const finish = () => {
      this.#verifications.delete(id)
      const isWhole = readMode === 'recursive' || readMode === mode
      const nowMs = clock.monotonicMs()
      if (isWhole && verification.isLate) this.#verifiedUntilMs.set(id, nowMs + this.#validityMs + validityFactor * (nowMs - startMs))
      return isWhole
    }
    const verification: Verification = { startMs, isLate: false, isWhole: ended.then(finish) }
    this.#verifications.set(id, verification)
    return verification
  }

  async #rest(ms: number, signal: AbortSignal): Promise<void> {
    if (!this.#isPassRequested && ms > 0) await sleepUnlessWoken(this.#parts.clock, ms, { woken: this.#wakeup.reset(), signal })
  }

  async #save(change: Partial<Progress>): Promise<void> {
    this.#progress = { ...this.#progress, ...change }
    await this.#parts.store.write([{ type: 'put', key: progressKey, value: encode(this.#progress) }], { sync: false, canWait: true })
  }
}

const headerBytes = 16

function encode({ cursor, startMs, lastPassMs }: Progress): Uint8Array {
  const header = Buffer.allocUnsafe(headerBytes)
  header.writeDoubleBE(startMs, 0)
  header.writeDoubleBE(lastPassMs, 8)
  return cursor === null ? header : Buffer.concat([header, cidBytes(cursor)])
}

function decode(value: Uint8Array): Progress {
  const bytes = Buffer.from(value)
  const cursor = bytes.length > headerBytes ? cidFromBytes(bytes.subarray(headerBytes)) : null
  return { cursor, startMs: bytes.readDoubleBE(0), lastPassMs: bytes.readDoubleBE(8) }
}
