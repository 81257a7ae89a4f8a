/**
 * Finds damaged copies by hashing all their blocks, and records the damage. That Kubo lists a pin proves nothing: a disk may have lost or
 * changed blocks, and a file that was added with `--nocopy` may have been moved.
 *
 * Background checks run in the queue (`check-queue.ts`). Outside it, a single copy is checked on request, and verified before another peer
 * removes its own. Such a check reads every block, whatever a pass has found.
 *
 * A verification counts only for the version of the pin at which its read began. Each move changes the version, so the evidence for one
 * removal never justifies the next.
 */

import { isFault, messageOf } from '../../../src/errors.ts'
import { nextBackoff } from '../../../src/runtime/backoff.ts'
import { type Abortable, AbortScope, type Tasks, unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, PinMode, Transfer } from '../../../src/types.ts'
import type { CheckOptions, CopyChecker } from '../../kubo/copy-checker.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { KuboPin } from '../../kubo/kubo-pin.ts'
import type { ReconcilerParts } from '../reconciler.ts'
import type { CopyRecord } from '../records.ts'
import { type CheckContext, duePollMs } from './check-queue.ts'
import { StartCheck } from './scrub-after-start.ts'
import { UpdateCheck } from './scrub-after-update.ts'
import { type ScrubOptions, ScrubPasses, type ScrubPassesParts } from './scrub-passes.ts'

export interface ScrubberParts
  extends Pick<ReconcilerParts, 'records' | 'wantedPin' | 'isBusy' | 'isReady' | 'onUnreachable' | 'emit'>,
    Omit<ScrubPassesParts, 'scrub' | 'onStart'> {
  readonly kubo: Pick<Kubo, 'sizeOf'> & { readonly checker: Pick<CopyChecker, 'verdicts'> }
  /** Called once the record of `cid` says that the copy is damaged. */
  readonly onDamaged: (cid: Cid, damage: string) => Promise<void>
  readonly tasks: Pick<Tasks, 'run' | 'runToEnd'>
  readonly log: Log
}

interface Verification {
  readonly version: number
  readonly superseded: AbortController
  readonly startMs: number
  readonly isWhole: Promise<boolean>
  /** A caller has stopped waiting for the result. */
  isLate: boolean
}

/** Until when the success of a late verification counts, on the monotonic clock. */
interface LateSuccess {
  readonly version: number
  readonly untilMs: number
  /** Applies instead while `StartCheck.starts` is as before the read, because Kubo may come back without blocks. */
  readonly extendedUntilMs: number
  readonly starts: number
}

/** A pin is postponed after this many checks in a row that got no further, because Kubo became unreachable. */
const attemptsMax = 2
/** Postponed checks that are remembered, and the backoff with which they are retried. */
const postponedMax = 1_000
const retryMs = { min: 60_000, max: 3_600_000 } as const
/** A proxy may answer with a whole web page. */
const reasonMax = 200
/** How long a caller waits for a verification. Its peer has only a few copies verified at a time, so it must not wait long. */
const verificationWaitMs = 3_000
/** Concurrent verifications. Further requests are answered with no, and repeated by their peers. */
const verificationsMax = 16
/** A late result also counts for this many times as long as its read took, because all holders must have one at the same moment. */
const validityFactor = 3
/** Larger pins are verified one at a time, and take at most half of the slots. Each holder has its own queue, so their results count longer. */
const large = { bytes: 64 << 20, max: verificationsMax / 2, validityFactor: 100, validityMsMax: 7 * 86_400_000 } as const

export class Scrubber {
  readonly passes: ScrubPasses
  readonly startCheck: StartCheck
  readonly updateCheck: UpdateCheck
  readonly #parts: ScrubberParts
  readonly #validityMs: number
  readonly #requestedChecks = new Map<Cid, Promise<PinMode | null>>()
  readonly #verifications = new Map<string, Verification>()
  readonly #disk = new Mutexes<'large'>()
  #largeVerifications = 0
  readonly #lateSuccesses = new Recent<string, LateSuccess>(2_000)
  /** Checks without a result, in the order of their retries, each with its error. That is empty if an operation was in the way. */
  readonly #postponed = new Map<Cid, string>()
  /** Whether a check of this pass did not fit into `#postponed`. It waits for the next pass. */
  #hasOverflowed = false
  /** Kubo's error if it does not authorise checks. */
  #refusal = ''

  /** @param settings.recoverIntervalMs a peer that has to keep a copy asks for its verification again within about this time */
  constructor(parts: ScrubberParts, { recoverIntervalMs }: { readonly recoverIntervalMs: number }) {
    this.#parts = parts
    this.#validityMs = 2 * recoverIntervalMs
    const onStart = () => {
      this.#hasOverflowed = false
    }
    this.passes = new ScrubPasses({ ...parts, onStart, scrub: (open, options) => this.#scrub(open, options) })
    this.updateCheck = new UpdateCheck({ ...parts, scrub: (open, options) => this.#scrub(open, options) })
    this.startCheck = new StartCheck({
      ...parts,
      requestPass: () => this.passes.request(),
      // A postponed copy may be the one at which Kubo crashes, and has its own retries.
      check: async (cid, options) => (this.#postponed.has(cid) ? undefined : this.#checkInRounds(new Set([cid]), options))
    })
  }

  /** Queues the checks that the start of a peer asks for. */
  start(): void {
    this.passes.start()
    this.startCheck.request()
    this.updateCheck.start()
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
    const { last } = this.passes
    const isComplete = last !== null && this.#postponed.size === 0 && !this.#hasOverflowed
    return isComplete ? Math.max(0, this.#parts.clock.wallMs() - last.startMs) : null
  }

  /** The progress of the running pass, and the time since the last one ended, as in the peers' reports. */
  get status(): { readonly scrubbing?: Transfer; readonly scrubEndAgeMs?: number } {
    const { records, clock } = this.#parts
    const { running, last } = this.passes
    return {
      ...(running && { scrubbing: { ...running, pinsLeft: Math.max(0, records.pinned - running.pins) } }),
      ...(last && { scrubEndAgeMs: Math.max(0, clock.wallMs() - last.endMs) })
    }
  }

  /** Whether the last check of this copy had no result. True for all copies if Kubo refuses checks, or too many failed to list them. */
  isUnchecked(cid: Cid): boolean {
    return this.#refusal !== '' || this.#hasOverflowed || this.#postponed.size >= postponedMax || this.#postponed.has(cid)
  }

  /** The copies whose damage is not recorded yet, because an operation was in the way. */
  get unrecorded(): readonly Cid[] {
    return this.#refusal === '' ? [...this.#postponed].flatMap(([cid, error]) => (error === '' ? [cid] : [])) : []
  }

  /**
   * Checks one copy now, unless it has an operation. Concurrent calls for a CID share the check, and the signal of the first.
   *
   * @returns the mode of the pin if all its blocks are intact; otherwise `null`
   * @throws ClusterError `kubo_unreachable`, or the signal's reason
   */
  async check(cid: Cid, options: Abortable): Promise<PinMode | null> {
    if (this.#parts.isBusy(cid)) return null
    return this.#requestedChecks.getOrInsertComputed(cid, () => this.#check(cid, options).finally(() => this.#requestedChecks.delete(cid)))
  }

  /** Reads copies now, and records their damage. @returns the intact ones @throws ClusterError if Kubo gives no verdict */
  async read(cids: readonly Cid[], options: CheckOptions): Promise<readonly KuboPin[]> {
    try {
      return await this.#checkAll(new Set(cids), options)
    } catch (error) {
      // Among several, it is not known which pin is the cause.
      if (cids.length === 1 && cids[0] && hasNoVerdict(error)) this.#onNoVerdict(cids[0], error)
      throw error
    }
  }

  /**
   * Whether all blocks of the pin are intact. `false` also while that is not known: a large pin takes longer than a peer waits for an
   * answer. The read then goes on, and its result is cached for the next request.
   */
  async verify(pin: KuboPin, { signal }: Abortable = {}): Promise<boolean> {
    const { clock, wantedPin } = this.#parts
    const id = `${pin.mode} ${pin.cid}`
    const version = (await wantedPin(pin.cid))?.version ?? 0
    if (this.#isVerified(id, version)) return true
    if (!this.#verifications.has(id) && this.#verifications.size >= verificationsMax) return false
    let verification = this.#verifications.get(id)
    if (verification?.version !== version) {
      verification?.superseded.abort(new Error('the pin has changed'))
      verification = this.#startVerification(id, pin, version)
    }
    using waiting = new AbortScope([signal])
    try {
      const timeout = clock.sleep(Math.max(0, verification.startMs + verificationWaitMs - clock.monotonicMs()), waiting)
      const isWhole = await unlessAborted(Promise.race([verification.isWhole, timeout]), signal)
      verification.isLate ||= isWhole === undefined
      return isWhole === true
    } finally {
      waiting.abort(undefined)
    }
  }

  /** Retries the postponed checks in turn, until none is left. One that has no result again goes to the back, and doubles the backoff. */
  #enqueueRetries(): void {
    const { checks, clock } = this.#parts
    if (checks.count('postponed checks') > 0) return
    let backoffMs: number = retryMs.min
    let dueMs = clock.monotonicMs() + backoffMs
    checks.add({
      cause: 'postponed checks',
      dueInMs: () => dueMs - clock.monotonicMs(),
      run: async context => {
        const [cid] = this.#postponed.keys()
        if (cid === undefined) return
        await this.#retry(cid, context)
        if (!this.#postponed.has(cid)) return
        backoffMs = nextBackoff(backoffMs, retryMs.max)
        dueMs = clock.monotonicMs() + backoffMs
      },
      isRepeated: () => this.#postponed.size > 0
    })
  }

  /** Readiness after a loss waits for such damage. So one retry follows the operation at once, whatever the backoff and the budget are. */
  #postponeDamage(cid: Cid): void {
    const { checks, isBusy } = this.#parts
    this.#postpone(cid, '')
    checks.add({
      cause: 'unrecorded damage',
      key: cid,
      dueInMs: () => (this.#postponed.has(cid) && isBusy(cid) ? duePollMs : 0),
      run: context => this.#retry(cid, context)
    })
  }

  async #retry(cid: Cid, { rest, signal }: CheckContext): Promise<void> {
    if ((await this.#parts.wantedPin(cid)) === undefined) this.#postponed.delete(cid)
    if (this.#postponed.has(cid)) await this.#scrub(new Set([cid]), { afterRound: ({ workedMs }) => rest(workedMs, signal), signal })
  }

  /** Checks copies in the background, and postpones those that get no verdict. */
  async #scrub(open: Set<Cid>, options: ScrubOptions): Promise<void> {
    try {
      await this.#checkWithRetries(open, options)
    } catch (error) {
      options.signal.throwIfAborted()
      // One pin may be the cause, so each gets a check of its own.
      const isSplit = open.size > 1 && !isRefusal(error)
      for (const cid of open) {
        if (isSplit) await this.#scrub(new Set([cid]), options)
        else this.#onNoVerdict(cid, error)
        open.delete(cid)
      }
    }
  }

  /** The check of a large pin takes days, so it outlasts any number of failures as long as it gets further between them. */
  async #checkWithRetries(open: Set<Cid>, options: ScrubOptions): Promise<void> {
    const { clock, isReady, onUnreachable } = this.#parts
    const { marks, signal } = options
    for (let attempts = 1; ; attempts++) {
      while (!isReady()) await clock.sleep(duePollMs, { signal })
      const marksBefore = marks?.count
      try {
        return await this.#checkInRounds(open, options)
      } catch (error) {
        signal.throwIfAborted()
        const isUnreachable = isFault(error, 'kubo_unreachable')
        if (isUnreachable) onUnreachable(error.message)
        if (marks?.count !== marksBefore) attempts = 0
        else if (!isUnreachable || attempts >= attemptsMax) throw error
      }
    }
  }

  /** The read is not shared with `check`, whose caller must not get the result of one that began earlier. */
  async #checkInRounds(open: Set<Cid>, { marks, afterRound, onDamage, signal }: ScrubOptions): Promise<void> {
    const { clock } = this.#parts
    let start = { ms: clock.monotonicMs(), bytes: 0 }
    const endRound = async (bytes: number) => {
      await afterRound({ bytes: bytes - start.bytes, workedMs: clock.monotonicMs() - start.ms })
      start = { ms: clock.monotonicMs(), bytes }
    }
    try {
      await this.#checkAll(open, { intact: marks, onProgress: ({ bytes }) => endRound(bytes), onDamage, signal })
    } catch (error) {
      if (isFault(error, 'kubo_error')) await endRound(start.bytes)
      throw error
    }
  }

  async #check(cid: Cid, { signal }: Abortable): Promise<PinMode | null> {
    try {
      const [intact] = await this.read([cid], { signal })
      return intact?.mode ?? null
    } catch (error) {
      if (!hasNoVerdict(error)) throw error
      return null
    }
  }

  /** Deletes each CID from `open` once it has a verdict, or needs none. @returns the intact copies */
  async #checkAll(open: Set<Cid>, options: CheckOptions & Pick<ScrubOptions, 'onDamage'>): Promise<readonly KuboPin[]> {
    const { kubo, records, isBusy } = this.#parts
    const close = (cid: Cid) => {
      open.delete(cid)
      this.#postponed.delete(cid)
    }
    const copies = new Map<Cid, CopyRecord>()
    for (const [cid, record] of await Promise.all([...open].map(async cid => [cid, await records.get(cid)] as const))) {
      // A copy that is being fetched or repaired needs no check.
      if (!record?.isPinned || (record.isDamaged && isBusy(cid))) close(cid)
      else copies.set(cid, record)
    }
    const pins = [...copies].map(([cid, { mode }]) => ({ cid, mode }))
    const intact: KuboPin[] = []
    for await (const { pin, damage } of kubo.checker.verdicts(pins, options)) {
      this.#refusal = ''
      close(pin.cid)
      if (damage !== null) options.onDamage?.()
      const record = copies.get(pin.cid)
      if (damage !== null) await this.#recordDamage(pin.cid, { error: damage.text, errorCode: damage.code })
      else if (record?.isDamaged) await this.#recordDamage(pin.cid, record)
      else intact.push(pin)
    }
    return intact
  }

  async #recordDamage(cid: Cid, { error, errorCode }: Pick<CopyRecord, 'error' | 'errorCode'>): Promise<void> {
    const { records, isBusy, onDamaged, log } = this.#parts
    let isRecorded = false
    await records.updateAll([cid], (_, now) => {
      // Only its operation may write a record, and the pin may have been removed during the check.
      if (isBusy(cid)) this.#postponeDamage(cid)
      isRecorded = now?.isPinned === true && !isBusy(cid)
      return now && isRecorded ? { ...now, isDamaged: true, error, errorCode } : undefined
    })
    if (!isRecorded) return
    log.warn({ cid, damage: error }, 'pin is damaged')
    this.#parts.emit('pins damaged', `${cid} is damaged, and is being repaired: ${error}`)
    await onDamaged(cid, error)
  }

  #onNoVerdict(cid: Cid, error: unknown): void {
    const reason = messageOf(error)
    this.#refusal = isRefusal(error) ? reason : ''
    this.#postpone(cid, isRefusal(error) ? '' : reason)
    this.#parts.log.warn({ cid, reason }, 'kubo does not say whether a pin is whole')
  }

  #postpone(cid: Cid, error: string): void {
    this.#postponed.delete(cid)
    if (this.#postponed.size < postponedMax) this.#postponed.set(cid, error.slice(0, reasonMax))
    else this.#hasOverflowed = true
    this.#enqueueRetries()
  }

  #isVerified(id: string, version: number): boolean {
    const success = this.#lateSuccesses.get(id)
    if (success?.version !== version) return false
    return this.#parts.clock.monotonicMs() < (success.starts === this.startCheck.starts ? success.extendedUntilMs : success.untilMs)
  }

  /** Unlike {@link check}, it joins no running read, which may have begun before the pin changed. */
  async #checkAnew(cid: Cid, options: Abortable): Promise<PinMode | null> {
    return this.#parts.isBusy(cid) ? null : this.#check(cid, options)
  }

  async #checkLarge(cid: Cid, options: Abortable): Promise<{ readonly mode: PinMode | null; readonly readMs: number }> {
    const { clock } = this.#parts
    if (this.#largeVerifications >= large.max) return { mode: null, readMs: 0 }
    this.#largeVerifications++
    try {
      using _turn = await this.#disk.lock('large', options)
      const startMs = clock.monotonicMs()
      return { mode: await this.#checkAnew(cid, options), readMs: clock.monotonicMs() - startMs }
    } finally {
      this.#largeVerifications--
    }
  }

  #startVerification(id: string, { cid, mode }: KuboPin, version: number): Verification {
    const { kubo, tasks, clock, onUnreachable } = this.#parts
    let readMode: PinMode | null = null
    let largeReadMs = 0
    const superseded = new AbortController()
    const ended = tasks.runToEnd('verification', async stop => {
      using limit = new AbortScope([stop, superseded.signal])
      const { signal } = limit
      try {
        // Only files and folders state a size.
        const size = mode === 'direct' ? 0 : await kubo.sizeOf(cid, { isOffline: true, signal }).catch(() => 0)
        if (size <= large.bytes) readMode = await this.#checkAnew(cid, { signal })
        else ({ mode: readMode, readMs: largeReadMs } = await this.#checkLarge(cid, { signal }))
      } catch (error) {
        if (superseded.signal.aborted) return
        if (!isFault(error, 'kubo_unreachable')) throw error
        onUnreachable(error.message)
      }
    })
    const startMs = clock.monotonicMs()
    const { starts } = this.startCheck
    const finish = () => {
      if (superseded.signal.aborted) return false
      this.#verifications.delete(id)
      const isWhole = readMode === 'recursive' || readMode === mode
      const nowMs = clock.monotonicMs()
      const untilMs = nowMs + this.#validityMs + validityFactor * (nowMs - startMs)
      const extendedUntilMs = untilMs + Math.min(large.validityMsMax, large.validityFactor * largeReadMs)
      if (isWhole && verification.isLate) this.#lateSuccesses.set(id, { version, untilMs, extendedUntilMs, starts })
      return isWhole
    }
    const verification: Verification = { version, superseded, startMs, isLate: false, isWhole: ended.then(finish) }
    this.#verifications.set(id, verification)
    return verification
  }
}

/** Whether Kubo runs, but has not said if a copy is intact. */
export function hasNoVerdict(error: unknown): boolean {
  return isFault(error, 'kubo_error') || isFault(error, 'timeout')
}

function isRefusal(error: unknown): boolean {
  return isFault(error, 'kubo_error') && (error.fault.status === 401 || error.fault.status === 403)
}
