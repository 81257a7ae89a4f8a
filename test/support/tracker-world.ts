/** The tracker of one peer with a real store, a fake Kubo, wanted pins in memory, and a fast clock. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Kubo, KuboSettings } from '../../cluster/kubo/kubo.ts'
import { openStore } from '../../cluster/state/open-store.ts'
import type { Store } from '../../cluster/state/store.ts'
import { Records } from '../../cluster/tracker/records.ts'
import { KuboTracker, type TrackerParts, type TrackerSettings } from '../../cluster/tracker/tracker.ts'
import type { LocalStatus, Wanted } from '../../cluster/tracker/tracker-api.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Log, openLog } from '../../src/runtime/log.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { FakeKubo } from './fake-kubo.ts'
import { until } from './until.ts'

/** A clock on which a second lasts 5 ms, so that tests do not wait for long intervals. */
export function fastClock(factor = 200): Clock {
  return {
    wallMs: () => Date.now(),
    monotonicMs: () => performance.now() * factor,
    sleep: async (ms, { signal } = {}) => {
      try {
        await sleep(Math.min(2 ** 31 - 1, ms / factor), undefined, { ref: false, ...(signal && { signal }) })
      } catch (error) {
        throw signal?.aborted ? signal.reason : error
      }
    },
    every: (ms, run) => {
      const timer = setInterval(run, ms / factor)
      return { [Symbol.dispose]: () => clearInterval(timer) }
    }
  }
}

export interface WorldOptions extends Pick<TrackerParts, 'room' | 'onNoRoom' | 'onIdle'> {
  readonly kubo?: Partial<KuboSettings>
  readonly tracker?: Partial<TrackerSettings>
  /**
   * Speed of the clock. At the default, 200, a shared call to Kubo is given up after 5 ms, so tests that count calls need a slower clock.
   */
  readonly pace?: number
}

const daysMs = 86_400_000

export class TrackerWorld implements AsyncDisposable {
  readonly fake: FakeKubo
  readonly store: Store
  readonly wishes = new Map<Cid, Wanted>()
  readonly log: Log = openLog({ level: 'silent', name: 'test' })
  /** Pins that other peers should hold and do not have yet. */
  readonly missingElsewhere = new Set<Cid>()
  /** Called before the tracker learns whether it may remove a copy. */
  onSpared: (() => Promise<void> | void) | undefined
  /** Called before each wanted pin of a list. */
  onWished: (() => Promise<void> | void) | undefined
  tracker: KuboTracker
  readonly #folder: string
  readonly #options: WorldOptions
  #client: Kubo
  #version = 0
  /** CIDs in the order of their bytes; `undefined` after a change, until the next list. */
  #names: readonly (readonly [Cid, Uint8Array])[] | undefined

  private constructor(folder: string, fake: FakeKubo, store: Store, options: WorldOptions) {
    this.#folder = folder
    this.fake = fake
    this.store = store
    this.#options = options
    this.#client = fake.client(options.kubo)
    this.tracker = this.#make()
  }

  static async open(options: WorldOptions = {}): Promise<TrackerWorld> {
    const folder = await mkdtemp(join(tmpdir(), 'flotilla-tracker-'))
    const store = await openStore(folder, { engine: 'leveldb' })
    return new TrackerWorld(folder, await FakeKubo.start(), store, options)
  }

  /** Adds a wanted pin, and tells the tracker, as the log does. */
  want(cid: Cid, options: Partial<Wanted> = {}): Wanted {
    const pin = this.agree(cid, options)
    this.tracker.want(pin)
    return pin
  }

  /** Adds a wanted pin without telling the tracker, as if the peer was down. */
  agree(cid: Cid, options: Partial<Wanted> = {}): Wanted {
    const pin: Wanted = {
      cid,
      mode: 'recursive',
      name: '',
      origins: [],
      timestamp: Date.now(),
      version: ++this.#version,
      ...options
    }
    if (!this.wishes.has(cid)) this.#names = undefined
    this.wishes.set(cid, pin)
    return pin
  }

  release(cid: Cid): void {
    this.disagree(cid)
    this.tracker.release(cid, this.#version)
  }

  disagree(cid: Cid): void {
    this.wishes.delete(cid)
    this.#names = undefined
    this.#version++
  }

  status(cid: Cid): Promise<LocalStatus> {
    return this.tracker.status(cid, this.wishes.get(cid) ?? null)
  }

  async untilStatus(cid: Cid, status: LocalStatus['status']): Promise<LocalStatus> {
    return until(`${cid} to become ${status}`, async () => {
      const now = await this.status(cid)
      return now.status === status ? now : undefined
    })
  }

  /** Waits until nothing is queued, running or failed. */
  idle(): Promise<unknown> {
    return until(
      'the tracker to be idle',
      () => {
        const { queued, pinning, unpinning, failed } = this.tracker.counts()
        return queued + pinning + unpinning + failed === 0 && !this.tracker.isPartial
      },
      60_000
    )
  }

  /** The rows in the store. */
  holdings(): Records {
    return new Records(this.store)
  }

  /** Stops the tracker, calls `before`, and starts a new one. */
  async restart(before: () => Promise<void> | void = () => {}): Promise<void> {
    await this.tracker[Symbol.asyncDispose]()
    await this.#client[Symbol.asyncDispose]()
    await before()
    this.#client = this.fake.client(this.#options.kubo)
    this.tracker = this.#make()
    this.tracker.start()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.tracker[Symbol.asyncDispose]()
    await this.#client[Symbol.asyncDispose]()
    await this.fake[Symbol.asyncDispose]()
    await this.store[Symbol.asyncDispose]()
    await rm(this.#folder, { recursive: true, force: true })
  }

  #make(): KuboTracker {
    // Only comparisons list Kubo's pins, so that tests can count them.
    const settings = {
      concurrentPins: 4,
      recoverIntervalMs: 300_000,
      listIntervalMs: 1e12,
      priorityMaxAgeMs: daysMs,
      priorityMaxRetries: 5
    }
    return new KuboTracker(
      {
        kubo: this.#client,
        store: this.store,
        wanted: options => this.#wanted(options),
        wish: async cid => this.wishes.get(cid),
        isSpare: async cid => {
          await this.onSpared?.()
          return !this.wishes.has(cid) && !this.missingElsewhere.has(cid)
        },
        clock: fastClock(this.#options.pace),
        log: this.log,
        ...(this.#options.room && { room: this.#options.room }),
        ...(this.#options.onNoRoom && { onNoRoom: this.#options.onNoRoom }),
        ...(this.#options.onIdle && { onIdle: this.#options.onIdle })
      },
      { ...settings, ...this.#options.tracker }
    )
  }

  /** A snapshot as of the first step, like an iterator of the store. */
  async *#wanted({ after }: { after?: Cid | undefined }): AsyncIterable<Wanted> {
    this.#names ??= [...this.wishes.keys()].map(cid => [cid, cidBytes(cid)] as const).sort(([, a], [, b]) => Buffer.compare(a, b))
    const start = after === undefined ? undefined : cidBytes(after)
    const listed = this.#names
      .filter(([, name]) => start === undefined || Buffer.compare(name, start) > 0)
      .flatMap(([cid]) => this.wishes.get(cid) ?? [])
    for (const pin of listed) {
      await this.onWished?.()
      yield pin
    }
  }
}
