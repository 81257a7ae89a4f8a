/**
 * Decides how much of the log is kept, and removes the rest. Applied entries are in the state, so only peers that are a little behind
 * need them. The log is truncated if it is too long, too large or too old. Its rows are deleted later in small batches, so that no commit
 * waits for them.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import type { Store } from '../../state/store/store.ts'
import type { LogStorage } from './storage.ts'

export interface LogLimits {
  readonly entriesMax: number
  /** Bytes written since the start of this process. */
  readonly bytesMax: number
  readonly ageMsMax: number
}

export interface CompactionParts {
  readonly store: Pick<Store, 'write' | 'rows'>
  readonly storage: LogStorage
  readonly clock: Clock
  readonly tasks: Tasks
  readonly onFatal: (error: unknown) => void
}

/** Length and size of the log at some time. */
interface Sample {
  readonly index: number
  readonly bytes: number
  readonly atMs: number
}

const samplesMax = 128
/** Fraction by which a limit may be exceeded, because many small truncations are more work than a few large ones. */
const slack = 0.1
/** Rows deleted in one batch, and the pause after it. */
const batchRows = 500
const pauseMs = 5

export class Compaction {
  readonly #parts: CompactionParts
  readonly #limits: LogLimits
  #samples: Sample[] = []
  /** Rows up to this index are deleted. */
  #deletedUpTo = 0
  #isDeleting = false

  constructor(parts: CompactionParts, limits: LogLimits) {
    this.#parts = parts
    this.#limits = limits
  }

  /** Also removes rows that a crash left behind. */
  async load(): Promise<void> {
    this.#deletedUpTo = (await this.#parts.storage.firstRow()) - 1
    this.#sample()
    this.deleteTruncated()
  }

  /** Index up to which the log should be truncated; 0 if it should not. */
  target(): number {
    const { lastIndex, truncated, writtenBytes } = this.#parts.storage
    const { entriesMax, bytesMax, ageMsMax } = this.#limits
    this.#sample()
    const isExceeded = (value: number, limit: number) => value > limit * (1 + slack)
    const byEntries = isExceeded(lastIndex - truncated.index, entriesMax) ? lastIndex - entriesMax : 0
    const truncatedBytes = this.#samples.findLast(({ index }) => index <= truncated.index)?.bytes ?? 0
    const byBytes = isExceeded(writtenBytes - truncatedBytes, bytesMax)
      ? (this.#samples.find(({ bytes }) => writtenBytes - bytes <= bytesMax)?.index ?? 0)
      : 0
    const ageOf = ({ atMs }: Sample) => this.#parts.clock.monotonicMs() - atMs
    const oldest = this.#samples.find(({ index }) => index > truncated.index)
    const byAge =
      oldest && isExceeded(ageOf(oldest), ageMsMax) ? (this.#samples.findLast(sample => ageOf(sample) >= ageMsMax)?.index ?? 0) : 0
    return Math.max(byEntries, byBytes, byAge)
  }

  /** Deletes the rows of truncated entries in the background. */
  deleteTruncated(): void {
    const { storage, store, clock, tasks, onFatal } = this.#parts
    if (this.#isDeleting || this.#deletedUpTo >= storage.truncated.index) return
    this.#isDeleting = true
    tasks.run('compaction', async stop => {
      try {
        while (!stop.aborted && this.#deletedUpTo < storage.truncated.index) {
          const to = Math.min(this.#deletedUpTo + batchRows, storage.truncated.index)
          await store.write(storage.entryDeletions(this.#deletedUpTo + 1, to), { sync: false, canWait: true })
          this.#deletedUpTo = to
          await clock.sleep(pauseMs, { signal: stop })
        }
      } catch (error) {
        if (!stop.aborted) onFatal(error)
      } finally {
        this.#isDeleting = false
      }
    })
  }

  #sample(): void {
    const { lastIndex, writtenBytes } = this.#parts.storage
    const last = this.#samples.at(-1)
    if (last !== undefined && last.index >= lastIndex) return
    this.#samples.push({ index: lastIndex, bytes: writtenBytes, atMs: this.#parts.clock.monotonicMs() })
    // Every second one of the older samples is enough.
    if (this.#samples.length > samplesMax)
      this.#samples = this.#samples.filter((_, position) => position % 2 === 0 || position > samplesMax / 2)
  }
}
