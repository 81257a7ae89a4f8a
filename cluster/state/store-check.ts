/** Checks this peer's store after a start, after a snapshot, daily and on demand, and keeps the verdict. One check runs at a time. */
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import { StateTally } from './checksum.ts'
import type { Pinset } from './pinset.ts'
import { damageOf, recordDamage, StoreDamage } from './store/damage.ts'
import type { KeySpaces } from './store/key-spaces.ts'
import type { Store } from './store/store.ts'
import { hashKey } from './summary.ts'

export interface StoreCheckParts {
  readonly store: Store
  readonly state: KeySpaces
  /** The folder of the store. */
  readonly folder: string
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log?: Log
  /** Called once. The owner must stop the peer. */
  readonly onDamage: (damage: StoreDamage) => void
}

const dayMs = 86_400_000
/** A check counts as recent for this many times its own duration, so checks on demand take at most a twentieth of the time. */
const recentFactor = 20
/** A state with at most so many pins and removals is checked before the peer starts, which takes a fraction of a second. */
const smallStateRows = 5_000

export class StoreCheck implements AsyncDisposable {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = {
    name: 'store check',
    intervalMs: dayMs,
    wakeup: this.#wakeup,
    work: signal => unlessAborted(this.passedRecently(), signal)
  }
  readonly #parts: StoreCheckParts
  #groups: Pinset['groups'] | undefined
  #running: Promise<void> | undefined
  #hasPassed = false
  #recentUntilMs = Number.NEGATIVE_INFINITY
  #replacements = 0
  #damage: StoreDamage | undefined
  #recorded: Promise<void> | undefined

  constructor(parts: StoreCheckParts) {
    this.#parts = parts
  }

  /** Whether a check has passed since the start, and no damage was found after it. */
  get hasPassed(): boolean {
    return this.#hasPassed && this.#damage === undefined
  }

  /** Starts `pinset`. A small state is checked and indexed at once. @throws StoreDamage */
  async load(pinset: Pick<Pinset, 'start' | 'count' | 'trashCounts' | 'onReplaced' | 'groups'>): Promise<void> {
    try {
      await pinset.start()
    } catch (error) {
      // A row that cannot be read is either damaged or from a later version. Only the check can tell.
      await this.passed()
      throw error
    }
    pinset.onReplaced(() => {
      this.#replacements++
      this.#recentUntilMs = Number.NEGATIVE_INFINITY
      this.#wakeup.wake()
    })
    await pinset.groups.load()
    this.#groups = pinset.groups
    if (pinset.count + pinset.trashCounts.rows > smallStateRows) return
    await this.passed()
    await pinset.groups.build()
  }

  /** Returns once {@link hasPassed}. @throws StoreDamage, or the error of a read */
  async passed(): Promise<void> {
    if (!this.hasPassed) await this.passedRecently()
  }

  /** As {@link passed}, but checks again unless the last check is recent. */
  async passedRecently(): Promise<void> {
    if (this.#damage === undefined && this.#parts.clock.monotonicMs() > this.#recentUntilMs) {
      this.#running ??= this.#run().finally(() => (this.#running = undefined))
      await this.#running
    }
    if (this.#damage) throw this.#damage
  }

  /** Takes an error that was met anywhere. @returns whether it proves damage, which is then recorded and reported */
  noteError(error: unknown): boolean {
    const { folder, log, onDamage } = this.#parts
    const damage = damageOf(error)
    if (damage !== undefined && this.#damage === undefined) {
      this.#damage = damage
      this.#recorded = recordDamage(folder, damage).catch(failure => log?.warn({ reason: messageOf(failure) }, 'damage not recorded'))
      onDamage(damage)
    }
    return damage !== undefined
  }

  /** A running check ends when the store closes. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#recorded
  }

  async #run(): Promise<void> {
    const { store, clock, log } = this.#parts
    const startMs = clock.monotonicMs()
    try {
      await store.verifyFiles?.()
      await this.#scan()
      await this.#groups?.verify()
    } catch (error) {
      if (this.noteError(error)) return
      throw error
    }
    const tookMs = clock.monotonicMs() - startMs
    log?.[this.#hasPassed ? 'debug' : 'info']({ tookMs: Math.round(tookMs) }, 'store checked')
    this.#hasPassed = true
    this.#recentUntilMs = startMs + recentFactor * tookMs
  }

  /** Each page is awaited, so the scan never holds the event loop for more than some milliseconds. */
  async #scan(): Promise<void> {
    const { store, state } = this.#parts
    const replacements = this.#replacements
    const hasSummary = (await state.get(hashKey)) !== undefined
    const tally = new StateTally()
    for await (const page of state.current.everything()) tally.add(page)
    if (replacements !== this.#replacements) return this.#scan()
    // A damaged key can end a scan before its first row, and no rows add up to no sums.
    const flaw = hasSummary && tally.isEmpty ? 'its rows cannot be listed' : tally.flaw()
    if (flaw !== undefined) throw new StoreDamage(flaw)
    const baseline = tally.baselineWrite()
    if (baseline !== undefined) await store.write(state.current.writes([baseline]), { sync: false })
  }
}
