/**
 * The block index of this peer: it exists only while something needs it. It is a cache in a folder of its own, so whatever goes wrong with
 * it is reported, and never stops the peer.
 */

import { rm } from 'node:fs/promises'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import { sleepUnlessWoken } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { Listeners } from '../../../src/runtime/listeners.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { Cid } from '../../../src/types.ts'
import { damageOf, StoreDamage } from '../../state/store/damage.ts'
import { GroupCommitStore } from '../../state/store/engine.ts'
import { openLevelDb } from '../../state/store/leveldb.ts'
import type { IndexStatus } from './index-api.ts'
import { blockOf, IndexRows } from './index-rows.ts'
import { Indexer, type IndexerParts, type IndexerSettings } from './indexer.ts'

export interface LocalIndexParts extends Omit<IndexerParts, 'rows' | 'onIndexed'> {
  /** Whether the gateway of a member serves only pinned content. Call {@link LocalBlockIndex.review} if that may have changed. */
  readonly isWanted: () => boolean
  /** About how many copies this peer has. */
  readonly copies: () => number
}

export interface LocalIndexSettings extends IndexerSettings {
  readonly folder: string
}

/** How long the index is kept current after a member has asked for it. */
export const leaseMs = 3_600_000
/** The folder is deleted once nothing has needed it for this long. Building it again may take hours. */
export const unusedMs = 86_400_000
const reportedLagMs = 5_000
const reopenMs = 10_000
const pageRoots = 500

export class LocalBlockIndex {
  readonly #parts: LocalIndexParts
  readonly #settings: LocalIndexSettings
  readonly #needs = new Set<object>()
  readonly #listeners = new Listeners<[root: Cid, multihashes: readonly Uint8Array[]]>()
  readonly #wakeup = new Wakeup()
  #leasedUntilMs = Number.NEGATIVE_INFINITY
  /** Whether {@link worker} last found it needed. */
  #isActive = false
  #open: { readonly rows: IndexRows; readonly indexer: Indexer; readonly limit: AbortScope } | undefined
  /** Resolves when the next attempt to open the store has ended. */
  #attempt = Promise.withResolvers<void>()
  /** Why the store is not open. */
  #error = ''

  constructor(parts: LocalIndexParts, settings: LocalIndexSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** Keeps the index built and current until the result is disposed of. */
  need(): Disposable {
    const need = {}
    this.#needs.add(need)
    this.review()
    return {
      [Symbol.dispose]: () => {
        this.#needs.delete(need)
        this.review()
      }
    }
  }

  /** Keeps the index current for {@link leaseMs} from now. */
  lease(): void {
    this.#leasedUntilMs = this.#parts.clock.monotonicMs() + leaseMs
    this.review()
  }

  /** Opens or closes the index if the need for it has changed. */
  review(): void {
    if (this.#isNeeded !== this.#isActive) this.#wakeup.wake()
  }

  /** `null` while nothing needs the index. */
  get status(): IndexStatus | null {
    if (!this.#isActive && !this.#isNeeded) return null
    const { rows, indexer } = this.#open ?? {}
    const { indexed = 0, failed = 0, damaged = 0, blocks = 0 } = rows?.counts ?? {}
    const lagMs = this.lagMs
    const waiting = Math.max(indexer?.queued ?? 0, lagMs === null ? this.#parts.copies() - indexed - failed - damaged : 0)
    return { isCurrent: lagMs === 0, indexed, waiting, failed, damaged, blocks, error: indexer?.error ?? this.#error }
  }

  /** As {@link status}, but a steady stream of new pins does not keep it from being current. */
  get reportSection(): IndexStatus | null {
    const { status, lagMs } = this
    return status && { ...status, isCurrent: lagMs !== null && lagMs < reportedLagMs }
  }

  /** Some of the copies that {@link status} counts as failed or damaged. */
  get partlyIndexed(): readonly Cid[] {
    return [...(this.#open?.rows.partlyIndexed ?? [])]
  }

  /** See {@link Indexer.lagMs}. Also `null` while the index is not open. */
  get lagMs(): number | null {
    return this.#open?.indexer.lagMs ?? null
  }

  /**
   * The roots of the indexed copies that have a block with this multihash, under any codec, also as their root. It reads page by page, so
   * the caller may be slow, and may remove the pins meanwhile. Only complete if {@link status} says so before the call.
   *
   * @throws ClusterError `not_ready` if nothing needs the index, or it cannot be opened
   */
  async *copiesWith(multihash: Uint8Array, { signal }: Abortable = {}): AsyncIterable<Cid> {
    let after: Uint8Array | null = null
    do {
      if (!this.#open && this.#isNeeded && this.#error === '') await unlessAborted(this.#attempt.promise, signal)
      signal?.throwIfAborted()
      const page: Awaited<ReturnType<IndexRows['page']>> | undefined = await this.read(rows => rows.page(multihash, after, pageRoots))
      if (page === undefined)
        throw new ClusterError({ code: 'not_ready' }, `the block index is not open: ${this.#error || 'nothing needs it'}`)
      yield* page.roots
      after = page.next
    } while (after !== null)
  }

  /**
   * Called with each batch of blocks that {@link copiesWith} has begun to find, and again if their copy is restored from the trash. The
   * first batch of a copy has its root. It is not repeated after a crash. Must neither throw nor wait.
   */
  onIndexed(listener: (root: Cid, multihashes: readonly Uint8Array[]) => void): Disposable {
    return this.#listeners.add(listener)
  }

  /** Runs `reader` on the rows. @returns `undefined` if the index is not open, or if `reader` fails: then it is opened again */
  async read<T>(reader: (rows: IndexRows) => Promise<T>): Promise<T | undefined> {
    const open = this.#open
    try {
      return open && (await reader(open.rows))
    } catch (error) {
      open?.limit.abort(error)
      return undefined
    }
  }

  readonly worker: Worker = { name: 'block index', intervalMs: reopenMs, work: signal => this.#maintainWhenNeeded(signal) }

  async #maintainWhenNeeded(signal: AbortSignal): Promise<Pause> {
    const { log } = this.#parts
    await this.#untilNeeded(signal)
    this.#isActive = true
    try {
      await this.#maintain(signal)
      return 'none'
    } catch (error) {
      signal.throwIfAborted()
      const isDamaged = isDamage(error)
      this.#error = `its files in ${this.#settings.folder} cannot be used: ${causeText(error)}`
      this.#endAttempt()
      log.warn({ reason: this.#error }, isDamaged ? 'block index is built again' : 'block index failed')
      if (isDamaged) await this.#delete()
      return reopenMs
    }
  }

  get #isNeeded(): boolean {
    return this.#needs.size > 0 || this.#parts.clock.monotonicMs() < this.#leasedUntilMs || this.#parts.isWanted()
  }

  async #untilNeeded(signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    const deleteAtMs = clock.monotonicMs() + unusedMs
    for (let woken = this.#wakeup.reset(); !this.#isNeeded; woken = this.#wakeup.reset()) {
      this.#isActive = false
      this.#error = ''
      this.#endAttempt()
      const leftMs = deleteAtMs - clock.monotonicMs()
      if (leftMs > 0) await sleepUnlessWoken(clock, leftMs, { woken, signal })
      else {
        await this.#delete()
        await unlessAborted(woken, signal)
      }
    }
  }

  /** Returns once nothing needs the index. */
  async #maintain(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts
    await using store = new GroupCommitStore(await openLevelDb(this.#settings.folder))
    const rows = new IndexRows(store)
    await rows.start()
    log.info({ pins: rows.counts.indexed, blocks: rows.counts.blocks }, 'block index opened')
    const indexer = new Indexer({ ...this.#parts, rows, onIndexed: (root, cids) => this.#announce(root, cids) }, this.#settings)
    using limit = new AbortScope([signal])
    const running = indexer.run(limit.signal).catch(error => limit.abort(error))
    this.#open = { rows, indexer, limit }
    this.#error = ''
    this.#endAttempt()
    try {
      for (let woken = this.#wakeup.reset(); this.#isNeeded; woken = this.#wakeup.reset()) {
        const leftMs = this.#leasedUntilMs - clock.monotonicMs()
        await sleepUnlessWoken(clock, leftMs > 0 ? leftMs : leaseMs, { woken, signal: limit.signal })
      }
    } finally {
      this.#open = undefined
      limit.abort(new Error('closed'))
      await running
    }
  }

  #announce(root: Cid, cids: readonly Uint8Array[]): void {
    if (this.#listeners.isEmpty) return
    const multihashes = cids.map(cid => blockOf(cid).multihash)
    this.#listeners.notify(root, multihashes)
  }

  #endAttempt(): void {
    this.#attempt.resolve()
    this.#attempt = Promise.withResolvers()
  }

  #delete(): Promise<void> {
    return rm(this.#settings.folder, { recursive: true, force: true })
  }
}

function rootCause(error: unknown): unknown {
  return error instanceof Error && error.cause !== undefined ? rootCause(error.cause) : error
}

/** Without the advice for a damaged store, which is to replace the peer. */
function causeText(error: unknown): string {
  const cause = rootCause(error)
  return cause instanceof StoreDamage ? cause.reason : messageOf(cause)
}

/** A file is corrupt or missing. LevelDB has no code for the second. */
function isDamage(error: unknown): boolean {
  return damageOf(error) !== undefined || /No such file/.test(causeText(error))
}
