/**
 * Snapshots of the state, and log compaction, which makes them necessary. It serves snapshots to peers that need compacted entries, and
 * fetches one if this peer does. The driver calls `tick` regularly, and `install` between two writes once a snapshot is complete.
 */

import { logFailures, Tasks } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Raft } from '../../raft/raft.ts'
import type { WriteOp } from '../../state/store/store.ts'
import { Compaction } from '../log/compaction.ts'
import type { Sessions } from '../proposals/sessions.ts'
import type { DriverParts, SnapshotLimits } from '../settings.ts'
import { SnapshotReceiver } from './receiver.ts'
import { SnapshotSource } from './source.ts'

export interface SnapshotParts extends Pick<DriverParts, 'store' | 'storage' | 'state' | 'rpc' | 'machine' | 'clock' | 'log' | 'random'> {
  readonly sessions: Sessions
  readonly core: () => Raft
  /** A snapshot can be installed. */
  readonly wake: () => void
  /** Stores rows in the background, after all earlier writes. */
  readonly writeLater: (writes: readonly WriteOp[]) => void
  /** The store failed, or the snapshot is damaged. */
  readonly onFatal: (error: unknown) => void
}

export class Snapshots implements AsyncDisposable {
  readonly #parts: SnapshotParts
  readonly #tasks: Tasks
  readonly #source: SnapshotSource
  readonly #receiver: SnapshotReceiver
  readonly #compaction: Compaction

  constructor(parts: SnapshotParts, limits: SnapshotLimits) {
    this.#parts = parts
    this.#tasks = new Tasks(logFailures(parts.log))
    const shared = { ...parts, tasks: this.#tasks }
    this.#source = new SnapshotSource(parts, { ...limits.transfer, nearEntries: limits.log.entriesMax / 2 })
    const wanted = () => parts.core().snapshotFrom as PeerId | null
    this.#receiver = new SnapshotReceiver({ ...shared, wanted, onComplete: parts.wake })
    this.#compaction = new Compaction(shared, limits.log)
  }

  async start(): Promise<void> {
    await this.#receiver.load()
    await this.#compaction.load()
    this.#source.serve()
  }

  get isComplete(): boolean {
    return this.#receiver.complete !== undefined
  }

  /** Bytes of a snapshot that have come since the start of this peer. `undefined` if none is coming. */
  get receivedBytes(): number | undefined {
    return this.#receiver.receivedBytes
  }

  /** Continues transfers, and compacts the log if it is too long. Called regularly. */
  tick(): void {
    const raft = this.#parts.core()
    if (raft.snapshotFrom !== null) this.#receiver.wake()
    if (this.#source.pinned !== undefined) {
      const { followers, lastIndex } = raft.status()
      this.#source.expire({ matchOf: peer => followers.find(({ id }) => id === peer)?.match ?? 0, lastIndex })
    }
    const target = this.#compaction.target()
    if (target <= this.#parts.storage.truncated.index) return
    const last = raft.compact(Math.min(target, this.#source.pinned ?? target))
    if (last === null) return
    this.#parts.writeLater(this.#parts.storage.truncationWrites(last))
    this.#compaction.deleteTruncated()
  }

  /**
   * Replaces the state by the snapshot, in one batch with the new beginning of the log.
   *
   * @param onInstalled called with the last applied index at the moment from which all reads see the new state
   * @returns false if the snapshot was too old, because this peer has applied more meanwhile
   */
  async install(onInstalled: (index: number) => void): Promise<boolean> {
    const { machine, state, store, storage, sessions, log } = this.#parts
    const snapshot = this.#receiver.complete
    if (snapshot === undefined) return false
    const adopters = [await machine.adopt(state.spare), await sessions.adopt(state.spare)]
    const raft = this.#parts.core()
    const hardState = raft.install(snapshot)
    if (hardState !== null) {
      const { lastIndex } = raft.status()
      const writes = [...storage.snapshotWrites(snapshot, { lastIndex, hardState }), state.choice(), this.#receiver.deleteProgress()]
      await store.write(writes, { sync: true })
      // No `await` from here on, so that no reader sees parts of two states.
      state.exchange()
      for (const adopt of adopters) adopt()
      onInstalled(snapshot.index)
      this.#compaction.deleteTruncated()
      log.info({ index: snapshot.index, term: snapshot.term }, 'state installed')
    }
    this.#receiver.done()
    return hardState !== null
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#source.stop()
    await this.#tasks[Symbol.asyncDispose]()
  }
}
