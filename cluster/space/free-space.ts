/** The one calculation of the room on Kubo's disk. It keeps a reserve: after one failed write, Kubo's database refuses all others until a restart. */
import type { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline, unlessAborted } from '../../src/runtime/lifetime.ts'
import { formatSize } from '../../src/text/size.ts'
import { CopyError } from '../kubo/copy-errors.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { type KuboSpace, type SpaceGuard, writableBytes } from '../tracker/space-guard.ts'
import type { Fragments } from './fragments.ts'

export interface FreeSpaceParts {
  readonly kubo: Pick<Kubo, 'diskSpace'>
  /** The free space as of the last poll. */
  readonly polled: () => KuboSpace | null
  readonly fetches: Pick<SpaceGuard, 'promisedBytes' | 'estimateAll'>
  readonly fragments: Pick<Fragments, 'bytes' | 'onSpaceNeeded'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/**
 * How much of the free space a write may use, from most to least.
 *
 * - `reserve`: all of it. A repair adds next to nothing, and a full disk must not keep a copy damaged.
 * - `promised`: all but the reserve. The blocks are for a running pin, and the tracker stops a pin that does not fit.
 * - `unpromised`: nor what running pins still have to fetch.
 * - `half`: half of that, also within `Datastore.StorageMax`, for all fragments together. Nobody knows yet whether their pin will fit.
 */
export type Share = 'reserve' | 'promised' | 'unpromised' | 'half'

/** The free bytes that Kubo has reported, and the value of `#endedBytes` up to which they surely show this peer's writes. */
interface Reading {
  readonly diskBytes: number
  readonly shownBytes: number
}

/** The bytes that Kubo may still fetch for reads. Negative beyond the limit, and infinite if it is unknown. */
export interface ReadRoom {
  /** Until the disk ends. */
  readonly diskBytes: number
  /** Until the reserve of the disk. */
  readonly onDiskBytes: number
  /** The same, without what running pins will take. Like uploads, reads stop there, and not at `Datastore.StorageMax`. */
  readonly unpromisedBytes: number
  /** Until the threshold `full`. */
  readonly untilFullBytes: number
}

/** Kubo fetches about this much ahead of a reader, so reads leave it free also on a disk with a smaller reserve. */
const readAheadBytes = 8 << 20
/** While this much room is left, one reading serves for this time. Otherwise Kubo is asked each time, because others write too. */
const ample = { bytes: 4 * 2 ** 30, ms: 1_000 } as const
const estimateMs = 2_000

export class FreeSpace {
  readonly #parts: FreeSpaceParts
  /** The bytes of all writes that were ever admitted, and of those among them that have ended. */
  #admittedBytes = 0
  #endedBytes = 0
  #last: (Reading & { readonly atMs: number }) | undefined
  /** The latest poll, and the value of `#endedBytes` when it was first seen. */
  #poll: { readonly space: KuboSpace | null; readonly shownBytes: number } = { space: null, shownBytes: 0 }

  constructor(parts: FreeSpaceParts) {
    this.#parts = parts
  }

  /** The room as of the last poll. This asks Kubo nothing. */
  polledRoom(share: Share): number {
    return this.#roomOf({ diskBytes: this.#parts.polled()?.diskBytes ?? Number.POSITIVE_INFINITY, shownBytes: this.#endedBytes }, share)
  }

  /** The error for a write, if the last poll has found the disk at its reserve. */
  get polledRefusal(): ClusterError | undefined {
    if (this.polledRoom('promised') >= 0) return undefined
    return noRoom(this.#left(this.#parts.polled()?.diskBytes ?? 0), { isKept: false, share: 'promised' })
  }

  /**
   * Sets space aside until the result is disposed of. A Kubo that does not reveal its disk gets all that `Datastore.StorageMax` allows.
   * @param options.advice the way on, for the error
   * @returns also the room that is left
   * @throws ClusterError `refused` if the bytes do not fit
   */
  async reserve(
    bytes: number,
    share: Share,
    { advice, signal }: { readonly advice?: string | undefined } & Abortable
  ): Promise<Disposable & { readonly roomBytes: number }> {
    const { fetches, fragments } = this.#parts
    const reading = await this.#read(share, { signal })
    const fits = (within: Share): boolean => this.#roomOf(reading, within) >= bytes
    // A running pin is promised its whole size until an estimate has shown which blocks Kubo has.
    if (!fits(share) && fits('promised')) await unlessAborted(fetches.estimateAll(), deadline(estimateMs)).catch(() => {})
    if (!fits(share)) {
      if (share !== 'half') fragments.onSpaceNeeded()
      throw noRoom(this.#left(reading.diskBytes), { isKept: fits('promised'), share, advice })
    }
    this.#admittedBytes += bytes
    return { roomBytes: this.#roomOf(reading, share), [Symbol.dispose]: () => void (this.#endedBytes += bytes) }
  }

  /** The disk is measured now, but `Datastore.StorageMax` goes by the last poll: Kubo is slow to say that, and may exceed it without harm. */
  async readRoom(options: Abortable): Promise<ReadRoom> {
    const { polled, fetches } = this.#parts
    const diskBytes = this.#roomOf(await this.#read('promised', options), 'reserve')
    const reserveBytes = polled()?.reserveBytes ?? 0
    const onDiskBytes = diskBytes - Math.max(reserveBytes, readAheadBytes)
    const untilFullBytes = Math.min(onDiskBytes, this.#limitBytes() - reserveBytes) - fetches.promisedBytes
    return { diskBytes, onDiskBytes, unpromisedBytes: onDiskBytes - fetches.promisedBytes, untilFullBytes }
  }

  /** What the disk has left, for an error. */
  #left(diskBytes: number): string {
    return this.#parts.polled()?.inodes === 'exhausted' ? 'hardly any inodes' : `only ${formatSize(diskBytes)}`
  }

  async #read(share: Share, options: Abortable): Promise<Reading> {
    const { kubo, clock } = this.#parts
    const atMs = clock.monotonicMs()
    if (this.#last && atMs - this.#last.atMs < ample.ms && this.#roomOf(this.#last, share) >= ample.bytes) return this.#last
    // Kubo's answer may not show a write that ends while it is asked.
    const shownBytes = this.#endedBytes
    this.#last = { diskBytes: (await kubo.diskSpace(options)) ?? Number.POSITIVE_INFINITY, shownBytes, atMs }
    return this.#last
  }

  #roomOf({ diskBytes, shownBytes }: Reading, share: Share): number {
    const { polled, fetches, fragments } = this.#parts
    const freeBytes = writableBytes(diskBytes, polled()) - (this.#admittedBytes - shownBytes)
    const usableBytes = freeBytes - (polled()?.reserveBytes ?? 0)
    switch (share) {
      case 'reserve':
        return freeBytes
      case 'promised':
        return usableBytes
      case 'unpromised':
        return usableBytes - fetches.promisedBytes
      case 'half': {
        const unpromisedBytes = Math.min(usableBytes, this.#limitBytes()) - fetches.promisedBytes
        // Writes that are under way are not among the fragments yet.
        return (unpromisedBytes - fragments.bytes - (this.#admittedBytes - this.#endedBytes)) / 2
      }
    }
  }

  /** The bytes left up to `Datastore.StorageMax`. Kubo is slow to say that, so the writes since the last poll are counted here. */
  #limitBytes(): number {
    const space = this.#parts.polled()
    if (space !== this.#poll.space) this.#poll = { space, shownBytes: this.#endedBytes }
    return (space?.limitBytes ?? Number.POSITIVE_INFINITY) - (this.#admittedBytes - this.#poll.shownBytes)
  }
}

interface Shortage {
  /** The disk has the room, but it is kept for pins. */
  readonly isKept: boolean
  readonly share: Share
  readonly advice?: string | undefined
}

function noRoom(left: string, { isKept, share, advice = 'add space or a peer' }: Shortage): ClusterError {
  if (isKept && share === 'half') return new CopyError('disk_full', 'its Kubo keeps the rest of its space for pins')
  const cause = `the disk of this peer's Kubo has ${left} left${isKept ? ', which running pins need' : ''}`
  return new CopyError('disk_full', `${cause}: ${advice}. "flotilla ipfs gc" removes unpinned blocks, such as those of failed uploads`)
}
