/** The tracker as the rest of the peer sees it. It makes this peer's Kubo hold the wanted pins, and reports their status. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, FetchProgress, Multiaddr, PinMode, Status } from '../../src/types.ts'

/** A pin that this peer should hold. */
export interface Wanted {
  readonly cid: Cid
  readonly mode: PinMode
  /** The name of the pin in Kubo. */
  readonly name: string
  readonly origins: readonly Multiaddr[]
  /** When the pin was asked for, in Unix milliseconds. Young pins start first. */
  readonly timestamp: number
  /** Log index of the last change. A newer version replaces the operation for an older one. */
  readonly version: number
}

export interface LocalStatus {
  readonly status: Extract<
    Status,
    | 'cluster_error'
    | 'pin_queued'
    | 'pinning'
    | 'pinned'
    | 'pin_error'
    | 'unpin_queued'
    | 'unpinning'
    | 'unpin_error'
    | 'unpinned'
    | 'unexpectedly_unpinned'
  >
  readonly error: string
  readonly attemptCount: number
  readonly priorityPin: boolean
  /** Unix milliseconds of the last change of status. */
  readonly timestamp: number
  readonly progress: FetchProgress | null
  /**
   * When a failed operation is tried again, in Unix milliseconds. If the time has passed, an attempt waits or runs. If absent, the next
   * sweep tries it.
   */
  readonly nextAttempt?: number
}

export interface TrackerCounts {
  readonly queued: number
  readonly pinning: number
  readonly failed: number
  readonly unpinning: number
  /** Wanted pins that this peer's Kubo holds. */
  readonly pinned: number
  /** Wanted pins that this peer's Kubo once had, and does not have whole now. */
  readonly lost: number
  /** Those among them with blocks that Kubo cannot read. Absent if there are none. */
  readonly unreadable?: number
}

export interface Tracker extends AsyncDisposable {
  /** Compares wanted pins with Kubo's pins, then starts operations. Returns at once, and waits for a Kubo that does not answer. */
  start(): void
  /**
   * Has Kubo hold `pin` from now on. If it is called again with a newer version, Kubo is asked again whether it has the pin. Returns at
   * once.
   */
  want(pin: Wanted): void
  /** Call it for a CID that will probably be wanted in a moment, so that Kubo is asked about it now. */
  expect(cid: Cid): void
  /** Removes a pin from Kubo as soon as no copy is lost by that. Pins that were made by hand stay. Returns at once. */
  release(cid: Cid, version: number): void
  /** Stops fetching a pin that is still wanted, until {@link recover}, or {@link want} with a newer version. */
  cancel(cid: Cid): void
  /**
   * Call it if Kubo has pinned `cid` for an upload, with the name that the upload asked for. The pin then belongs to the cluster, which
   * removes it if it is not wanted here.
   */
  adopt(cid: Cid, name?: string): Promise<void>
  /** Whether Kubo should not announce `cid` to the network when it pins it next. */
  hush(cid: Cid, isQuiet: boolean): void
  /**
   * Has Kubo pin content that is all in its store, although other peers are to hold it. The pin belongs to the cluster, and stays until they
   * have theirs.
   */
  keep(pin: Pick<Wanted, 'cid' | 'mode' | 'name'>, options?: Abortable): Promise<void>
  /** Compares one CID now, and starts the operation that it needs. */
  compare(cid: Cid): Promise<void>
  /** Whether Kubo has the pin now, and it is not known to be damaged. `false` while an operation for the CID is under way. */
  hasPin(pin: Pick<Wanted, 'cid' | 'mode'>, options?: Abortable): Promise<boolean>
  /**
   * Like {@link hasPin}, but Kubo also has to read all blocks. A copy that it cannot read becomes damaged. `false` while a long read goes on:
   * ask again later.
   */
  verify(pin: Pick<Wanted, 'cid' | 'mode'>, options?: Abortable): Promise<boolean>
  /**
   * The status by operation and row, without asking Kubo. `cluster_error` for a copy in a Kubo that does not answer.
   *
   * @param wish the version of the pin that this peer should hold, or `null` if it should not hold it
   */
  status(cid: Cid, wish: Pick<Wanted, 'version'> | null): Promise<LocalStatus>
  /** Like {@link status}, but asks Kubo whether it has the pin. A pin that it has lost is pinned again. */
  confirmed(pin: Pick<Wanted, 'cid' | 'mode' | 'version'>, options?: Abortable): Promise<LocalStatus>
  /** The operations in memory that wait, run or have failed, in no order. {@link isPartial} says whether there are more. */
  operations(): Iterable<readonly [Cid, LocalStatus]>
  readonly isPartial: boolean
  /**
   * Calls `listener` after each change of status or progress of `cid`. With `isBlind` it may miss progress. Dispose of the result to end
   * that.
   */
  onChange(cid: Cid, listener: () => void, options?: { readonly isBlind?: boolean }): Disposable
  /**
   * Tries failed operations again, and starts a sweep soon. With `cid`, checks the blocks of that pin, and tries
   * again only if it is not complete.
   *
   * @param options.hasMissedChanges wanted pins have changed without {@link want} and {@link release}, as by a snapshot. Until they are
   * compared, a pin without an operation does not count as pinned
   * @returns how many were started
   */
  recover(options?: { cid?: Cid; hasMissedChanges?: boolean }): Promise<number>
  /** Checks the blocks of all pins from now on, without rests, and repairs damaged pins. Returns at once. */
  inspect(): void
  /** Within this time the blocks of every pin were checked or fetched. `null` until all were checked once. */
  readonly inspectionAgeMs: number | null
  /** Why Kubo does not let this peer check whether pins are whole. Empty if it does. */
  readonly inspectionError: string
  /** Whether the last check of this copy's blocks had no result, or Kubo refuses all checks. */
  isUnchecked(cid: Cid): boolean
  /** Milliseconds since the rows were compared with all pins of Kubo. `null` until that has happened, also after an absence of Kubo. */
  readonly recordsAgeMs: number | null
  counts(): TrackerCounts
  /** Wanted pins that Kubo has got since the start of this peer, and did not have whole before. */
  readonly arrived: number
  /** Bytes that running pins still have to fetch, as far as their size is known. */
  readonly missingBytes: number
  /** Why Kubo does not answer. Empty if it does. */
  readonly kuboError: string
  /** Milliseconds since Kubo stopped answering. `null` if it answers. */
  readonly kuboGoneMs: number | null
}
