/** The tracker of one peer on virtual time, with the real Kubo client, a fake Kubo, and the store and the wanted pins in memory. */
import type { Kubo, KuboSettings } from '../../cluster/kubo/kubo.ts'
import type { Store } from '../../cluster/state/store/store.ts'
import { Records } from '../../cluster/tracker/records.ts'
import { KuboTracker, type TrackerParts, type TrackerSettings } from '../../cluster/tracker/tracker.ts'
import type { LocalStatus, Wanted } from '../../cluster/tracker/tracker-api.ts'
import { type Log, openLog } from '../../src/runtime/log.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { MemoryDisk } from './memory-store.ts'
import { streamOf } from './stream.ts'
import { idleTrackerParts } from './tracker-parts.ts'
import { VirtualKubo } from './virtual-kubo.ts'
import { VirtualTime } from './virtual-time.ts'

export interface WorldOptions extends Partial<Pick<TrackerParts, 'space' | 'onNoSpace' | 'onIdle'>> {
  readonly kubo?: Partial<KuboSettings>
  readonly tracker?: Partial<TrackerSettings>
}

/**
 * Waits for a condition while a {@link TrackerWorld} is open.
 *
 * @param limitMs in virtual time. The default is too short for a sweep, so that none hides a failure of what is tested
 */
export async function until<T>(what: string, condition: () => T | Promise<T>, limitMs = 30_000): Promise<NonNullable<T>> {
  const startedMs = performance.now()
  for (;;) {
    const value = await condition()
    if (value) return value
    const waitedMs = performance.now() - startedMs
    if (waitedMs > limitMs) throw new Error(`${what}: did not happen within ${limitMs} ms of virtual time`)
    await new Promise(resolve => setTimeout(resolve, 1 + waitedMs / 100))
  }
}

const daysMs = 86_400_000
const order = (one: Cid, other: Cid) => Buffer.compare(cidBytes(one), cidBytes(other))

export class TrackerWorld implements AsyncDisposable {
  readonly fake = new VirtualKubo()
  readonly #time = new VirtualTime(({ path }, handler) => this.fake.dispatch(path, handler))
  readonly clock = this.#time.clock
  readonly store: Store = new MemoryDisk().open({ isOver: false })
  readonly wanted = new Map<Cid, Wanted>()
  readonly log: Log = openLog({ level: 'silent', name: 'test' })
  /** Pins that other peers should hold and do not have yet. */
  readonly missingElsewhere = new Set<Cid>()
  /** CIDs that the trash holds. */
  readonly held = new Set<Cid>()
  /** Called after the tracker has learned whether a CID is held. */
  onHoldRead: (() => void) | undefined
  /** Called before the tracker learns whether it may remove a copy. */
  onSpared: (() => Promise<void> | void) | undefined
  /** Called before each wanted pin of a list. */
  onWantedListed: (() => Promise<void> | void) | undefined
  tracker: KuboTracker
  readonly #options: WorldOptions
  #client: Kubo
  #version = 0
  /** CIDs in the order of their bytes; `undefined` after a change, until the next list. */
  #names: readonly (readonly [Cid, Uint8Array])[] | undefined

  private constructor(options: WorldOptions) {
    this.#options = options
    this.#client = this.#connect()
    this.tracker = this.#make()
  }

  /** One world can be open at a time. */
  static async open(options: WorldOptions = {}): Promise<TrackerWorld> {
    return new TrackerWorld(options)
  }

  /** Adds a wanted pin, and notifies the tracker, as the log does. */
  want(cid: Cid, options: Partial<Wanted> = {}): Wanted {
    const pin = this.agree(cid, options)
    this.tracker.want(pin)
    return pin
  }

  /** Adds a wanted pin without notifying the tracker, as if the peer was down. */
  agree(cid: Cid, options: Partial<Wanted> = {}): Wanted {
    const pin: Wanted = {
      cid,
      mode: 'recursive',
      name: '',
      origins: [],
      timestamp: this.clock.wallMs(),
      version: ++this.#version,
      ...options
    }
    if (!this.wanted.has(cid)) this.#names = undefined
    this.wanted.set(cid, pin)
    return pin
  }

  release(cid: Cid): void {
    const { owner } = this.wanted.get(cid) ?? {}
    this.disagree(cid)
    this.tracker.release(cid, this.#version, owner)
  }

  disagree(cid: Cid): void {
    this.wanted.delete(cid)
    this.#names = undefined
    this.#version++
  }

  status(cid: Cid): Promise<LocalStatus> {
    return this.tracker.status(cid, this.wanted.get(cid) ?? null)
  }

  async untilStatus(cid: Cid, status: LocalStatus['status'], limitMs?: number): Promise<LocalStatus> {
    return until(
      `${cid} to become ${status}`,
      async () => {
        const now = await this.status(cid)
        return now.status === status ? now : undefined
      },
      limitMs
    )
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

  /** The records in the store. */
  records(): Records {
    return new Records(this.store)
  }

  /** Stops the tracker, calls `before`, and starts a new one. */
  async restart(before: () => Promise<void> | void = () => {}): Promise<void> {
    await this.tracker[Symbol.asyncDispose]()
    await this.#client[Symbol.asyncDispose]()
    await before()
    this.#client = this.#connect()
    this.tracker = this.#make()
    this.tracker.start()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.tracker[Symbol.asyncDispose]()
    await this.#client[Symbol.asyncDispose]()
    this.#time[Symbol.dispose]()
  }

  #connect(): Kubo {
    return this.fake.client({ requestTimeoutMs: 60_000, pinTimeoutMs: 600_000, unpinTimeoutMs: 600_000, ...this.#options.kubo })
  }

  #make(): KuboTracker {
    // Only sweeps list Kubo's pins, so that tests can count them.
    const settings = {
      concurrentPins: 4,
      recoverIntervalMs: 300_000,
      listIntervalMs: 1e12,
      priorityMaxAgeMs: daysMs,
      priorityMaxRetries: 5,
      takesOver: false
    }
    return new KuboTracker(
      {
        ...idleTrackerParts,
        kubo: this.#client,
        store: this.store,
        wanted: options => this.#listWanted(options),
        wantedPin: async cid => this.wanted.get(cid),
        holds: {
          held: ({ after }) => streamOf([...this.held].filter(cid => after === undefined || order(cid, after) > 0).sort(order)),
          isHeld: async cid => {
            const isHeld = this.held.has(cid)
            this.onHoldRead?.()
            return isHeld
          }
        },
        sizeOf: async () => 10,
        isSpare: async cid => {
          await this.onSpared?.()
          return !this.wanted.has(cid) && !this.missingElsewhere.has(cid) && !this.held.has(cid)
        },
        clock: this.clock,
        log: this.log,
        ...(this.#options.space && { space: this.#options.space }),
        ...(this.#options.onNoSpace && { onNoSpace: this.#options.onNoSpace }),
        ...(this.#options.onIdle && { onIdle: this.#options.onIdle })
      },
      { ...settings, ...this.#options.tracker }
    )
  }

  /** A snapshot as of the first step, like an iterator of the store. */
  async *#listWanted({ after }: { after?: Cid | undefined }): AsyncIterable<Wanted> {
    this.#names ??= [...this.wanted.keys()].map(cid => [cid, cidBytes(cid)] as const).sort(([, a], [, b]) => Buffer.compare(a, b))
    const start = after === undefined ? undefined : cidBytes(after)
    const listed = this.#names
      .filter(([, name]) => start === undefined || Buffer.compare(name, start) > 0)
      .flatMap(([cid]) => this.wanted.get(cid) ?? [])
    for (const pin of listed) {
      await this.onWantedListed?.()
      yield pin
    }
  }
}
