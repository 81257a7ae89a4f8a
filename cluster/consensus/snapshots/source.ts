/**
 * Sends snapshots to other peers, chunk by chunk as they ask. A snapshot is an open iterator of the store: it shows the state as of one
 * moment, and nothing is copied. There is one transfer at a time. If its receiver stops asking, it ends after a while, and earlier if
 * another peer needs a snapshot.
 */

import { crc32 } from 'node:zlib'
import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { StateMachine, Tally } from '../../state/state-machine.ts'
import { damageOf, StoreDamage } from '../../state/store/damage.ts'
import type { KeySpaces } from '../../state/store/key-spaces.ts'
import type { Row } from '../../state/store/store.ts'
import { readMarker } from '../log/marker.ts'
import { type Chunk, type ChunkRequest, chunkEndpoint, packedSize, packRows } from './chunk.ts'

export interface SourceParts {
  readonly rpc: Pick<Rpc, 'handle'>
  readonly state: KeySpaces
  readonly machine: Pick<StateMachine, 'tally'>
  /** The state is damaged. */
  readonly onFatal: (error: unknown) => void
  readonly clock: Clock
  readonly log: Log
  readonly random: (below: number) => number
}

export interface TransferLimits {
  /** Bytes of rows in a chunk. One row always fits. */
  readonly chunkBytes: number
  readonly bytesPerSecond: number
  /** A transfer ends if its receiver does not ask for this time. */
  readonly idleMs: number
}

export interface SourceLimits extends TransferLimits {
  /** Entries that a follower may lack and still find in the log. */
  readonly nearEntries: number
}

/** If a receiver does not ask for this time, another peer may preempt its transfer. */
const preemptAfterMs = 3_000

interface Transfer {
  readonly name: string
  readonly to: PeerId
  /** Last applied entry when the transfer began. The snapshot has it, and maybe later ones. */
  readonly index: number
  readonly pages: AsyncIterator<readonly Row[]>
  readonly tally: Tally | undefined
  /** Rows that did not fit into the last chunk. */
  left: readonly Row[]
  /** The last two chunks. The answer with the last one may be lost, and a receiver that restarted may not have stored the one before. */
  sent: readonly Chunk[]
  /** The next chunk may be sent at this time, to keep to `bytesPerSecond`. */
  dueMs: number
  usedMs: number
  /** Last entry that the receiver is known to have, and its smallest lag so far, in entries. */
  match: number
  lagMin: number
  /** The chunk that is being made. The next one has to wait for it. */
  work: Promise<unknown>
}

export class SnapshotSource {
  readonly #parts: SourceParts
  readonly #limits: SourceLimits
  #transfer: Transfer | undefined

  constructor(parts: SourceParts, limits: SourceLimits) {
    this.#parts = parts
    this.#limits = limits
  }

  serve(): void {
    chunkEndpoint.serve(this.#parts.rpc, (request, { from, signal }) => this.#answer(from, request, { signal }))
  }

  /** Entries after this index must stay in the log, because the receiver of a snapshot needs them; `undefined` if there is no transfer. */
  get pinned(): number | undefined {
    return this.#transfer && Math.max(this.#transfer.index, this.#transfer.match)
  }

  /**
   * Ends the transfer if it is over. That is not when the last chunk is sent: the receiver also needs the entries since the beginning of
   * the transfer. They stay in the log until it has almost caught up. Otherwise it might need the next snapshot at once.
   *
   * @param log.matchOf the last entry that a follower is known to have
   * @param log.lastIndex of this peer
   */
  expire({ matchOf, lastIndex }: { readonly matchOf: (peer: PeerId) => number; readonly lastIndex: number }): void {
    const transfer = this.#transfer
    if (transfer === undefined) return
    transfer.match = matchOf(transfer.to)
    const lag = lastIndex - transfer.match
    const hasState = transfer.sent.at(-1)?.isLast === true && transfer.match >= transfer.index
    // Only a shrinking lag resets the idle timeout. A receiver that never catches up would otherwise block compaction for ever.
    if (hasState && lag < transfer.lagMin) {
      transfer.lagMin = lag
      transfer.usedMs = this.#parts.clock.monotonicMs()
    }
    const isIdle = this.#parts.clock.monotonicMs() - transfer.usedMs > this.#limits.idleMs
    if (isIdle || (hasState && lag <= this.#limits.nearEntries)) this.stop()
  }

  stop(): void {
    const transfer = this.#transfer
    this.#transfer = undefined
    // An open iterator keeps files from being deleted. It must not be closed while a chunk is being read.
    void transfer?.work.catch(() => {}).then(() => transfer.pages.return?.())
  }

  #markUsed(name: string): void {
    if (this.#transfer?.name === name) this.#transfer.usedMs = this.#parts.clock.monotonicMs()
  }

  async #answer(from: PeerId, request: ChunkRequest, options: { readonly signal: AbortSignal }): Promise<Chunk> {
    const transfer = request.transfer === '' ? await this.#begin(from) : this.#transfer
    if (transfer === undefined || transfer.to !== from || (request.transfer !== '' && transfer.name !== request.transfer))
      throw new ClusterError({ code: 'refused' }, 'this transfer of the state is over: start again')
    this.#markUsed(transfer.name)
    const work = transfer.work.catch(() => {}).then(() => this.#chunk(transfer, request.number))
    transfer.work = work
    const chunk = await work
    await this.#throttle(transfer, chunk, options)
    this.#markUsed(transfer.name)
    return chunk
  }

  /** Delays a chunk if the earlier ones were sent faster than the limit allows. */
  async #throttle(transfer: Transfer, { rows }: Chunk, options: { readonly signal: AbortSignal }): Promise<void> {
    const nowMs = this.#parts.clock.monotonicMs()
    const waitMs = transfer.dueMs - nowMs
    transfer.dueMs = Math.max(nowMs, transfer.dueMs) + (1_000 * rows.length) / this.#limits.bytesPerSecond
    if (waitMs >= 1) await this.#parts.clock.sleep(waitMs, options)
  }

  async #begin(to: PeerId): Promise<Transfer> {
    const { state, clock, log, random } = this.#parts
    const { index } = await readMarker(state)
    if (index === 0) throw new ClusterError({ code: 'not_ready' }, 'this peer has no state yet')
    const other = this.#transfer?.to === to ? undefined : this.#transfer
    if (other !== undefined && clock.monotonicMs() - other.usedMs < preemptAfterMs)
      throw new ClusterError({ code: 'overloaded', retryAfterMs: 1_000 }, 'the state is on its way to another peer: ask again')
    this.stop()
    const name = `${random(2 ** 32).toString(16)}-${random(2 ** 32).toString(16)}`
    const pages = state.current.everything()[Symbol.asyncIterator]()
    this.#transfer = {
      name,
      to,
      index,
      pages,
      tally: this.#parts.machine.tally?.(),
      left: [],
      sent: [],
      dueMs: 0,
      usedMs: clock.monotonicMs(),
      match: 0,
      lagMin: Infinity,
      work: Promise.resolve()
    }
    log.info({ peer: to, index }, 'state is being sent')
    return this.#transfer
  }

  async #chunk(transfer: Transfer, number: number): Promise<Chunk> {
    const cached = transfer.sent.find(chunk => chunk.number === number)
    if (cached !== undefined) return cached
    const last = transfer.sent.at(-1)
    if (number !== (last?.number ?? -1) + 1 || last?.isLast)
      throw new ClusterError({ code: 'refused' }, 'chunks are given in order: start again')
    const { rows, isLast } = await this.#next(transfer)
    const packed = packRows(rows)
    const checksum = crc32(packed, last?.checksum ?? 0)
    const chunk = { transfer: transfer.name, number, isLast, rows: packed, checksum }
    transfer.sent = last === undefined ? [chunk] : [last, chunk]
    return chunk
  }

  async #next(transfer: Transfer): Promise<{ readonly rows: readonly Row[]; readonly isLast: boolean }> {
    const rows: Row[] = []
    for (let freeBytes = this.#limits.chunkBytes; freeBytes > 0;) {
      if (transfer.left.length === 0) {
        const page = await this.#page(transfer)
        if (page === undefined) return { rows, isLast: true }
        transfer.left = page
      }
      const { length } = rows
      for (const row of transfer.left) {
        freeBytes -= packedSize(row)
        if (freeBytes < 0 && rows.length > 0) break
        rows.push(row)
      }
      transfer.left = transfer.left.slice(rows.length - length)
    }
    return { rows, isLast: false }
  }

  async #page(transfer: Transfer): Promise<readonly Row[] | undefined> {
    try {
      const { done, value } = await transfer.pages.next()
      if (!done) {
        transfer.tally?.add(value)
        return value
      }
      // The iterator of a stopped transfer ends early, which is no sign of damage.
      if (this.#transfer !== transfer) throw new ClusterError({ code: 'refused' }, 'this transfer of the state is over: start again')
      // No receiver installs a snapshot without its last chunk, so this also protects those that check nothing.
      const flaw = transfer.tally?.flaw()
      if (flaw !== undefined) throw new StoreDamage(flaw)
      return undefined
    } catch (error) {
      // After an error, the iterator would report its end, and the snapshot would lack the remaining rows. So the transfer ends.
      if (this.#transfer === transfer) this.stop()
      if (damageOf(error) === undefined) throw error
      this.#parts.onFatal(error)
      // The receiver would take `storage_failed` for a failure of its own store, and stop.
      throw new ClusterError({ code: 'refused' }, 'the state of this peer is damaged: ask the next leader')
    }
  }
}
