/**
 * Fetches a snapshot from another peer into the spare space of the store, chunk by chunk. Meanwhile this peer goes on with its old state.
 * The progress is stored with each chunk, so a restart can continue the transfer. Nothing reads the spare space before the snapshot is
 * complete.
 */

import { crc32 } from 'node:zlib'
import { z } from 'zod'
import { ClusterError, isFault, messageOf } from '../../../src/errors.ts'
import { nextBackoff } from '../../../src/runtime/backoff.ts'
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { Snapshot } from '../../raft/types.ts'
import type { Tally } from '../../state/state-machine.ts'
import { key } from '../../state/store/keys.ts'
import { seal, unseal } from '../../state/store/seal.ts'
import type { WriteOp } from '../../state/store/store.ts'
import { readMarker } from '../log/marker.ts'
import type { DriverParts } from '../settings.ts'
import { type Chunk, chunkEndpoint, unpackRows } from './chunk.ts'

export interface ReceiverParts extends Pick<DriverParts, 'store' | 'state' | 'machine' | 'clock' | 'log'> {
  readonly rpc: Pick<Rpc, 'self' | 'call'>
  readonly tasks: Tasks
  /** The peer that offers a snapshot; `null` if this peer needs none. */
  readonly wanted: () => PeerId | null
  /** A snapshot is complete, see `complete`. */
  readonly onComplete: () => void
  /** The store failed. */
  readonly onFatal: (error: unknown) => void
}

/** A transfer in progress, and the number of the next chunk. */
interface Incoming {
  readonly from: PeerId
  readonly transfer: string
  readonly next: number
  readonly checksum: number
}

/** The next chunk, requested while the last one is being stored. */
interface Prefetch {
  readonly after: Incoming
  readonly chunk: Promise<Chunk>
}

const incomingKey = key('m/incoming')
const shape = z.tuple([z.string(), z.string(), z.int().nonnegative(), z.int().nonnegative()])
/** Pause after a chunk that did not come. It doubles with each further failure. */
const firstPauseMs = 100
const longestPauseMs = 5_000
/** Longest pause if the other peer is busy with another transfer. */
const busyPauseMs = 1_000

export class SnapshotReceiver {
  readonly #parts: ReceiverParts
  #incoming: Incoming | undefined
  #prefetch: Prefetch | undefined
  #complete: Snapshot | undefined
  /** The sums of the rows that have come. `undefined` if the transfer began before this peer started. */
  #tally: Tally | undefined
  /** The sender of the last snapshot, if that arrived damaged. */
  #damagedSource: PeerId | undefined
  #isRunning = false
  #receivedBytes = 0

  constructor(parts: ReceiverParts) {
    this.#parts = parts
  }

  /** The snapshot, if one is complete. */
  get complete(): Snapshot | undefined {
    return this.#complete
  }

  /** Bytes that have come since the start of this peer. `undefined` if no snapshot is coming. */
  get receivedBytes(): number | undefined {
    return this.#incoming && this.#receivedBytes
  }

  /** Resumes the transfer that was in progress when this peer stopped. */
  async load(): Promise<void> {
    const value = await this.#parts.store.get(incomingKey)
    if (value === undefined) return this.#clearInBackground()
    const [from, transfer, next, checksum] = shape.parse(unseal(value))
    this.#incoming = { from: from as PeerId, transfer, next, checksum }
    this.#parts.log.info({ peer: from, chunks: next }, 'part of a state is here')
  }

  /** Starts fetching if this peer needs a snapshot. */
  wake(): void {
    if (!this.#isRunning && this.#complete === undefined && this.#parts.wanted() !== null) this.#runAlone(stop => this.#run(stop))
  }

  /** Deletes the progress. Write it in the batch in which the snapshot replaces the state. */
  deleteProgress(): WriteOp {
    return { type: 'delete', key: incomingKey }
  }

  /** The snapshot was installed, or is of no use. Clears the spare space in the background. */
  done(): void {
    this.#complete = undefined
    this.#incoming = undefined
    this.#clearInBackground()
  }

  #clearInBackground(): void {
    if (!this.#isRunning) this.#runAlone(() => this.#clear().catch(this.#parts.onFatal))
  }

  #runAlone(work: (stop: AbortSignal) => Promise<void>): void {
    this.#isRunning = true
    this.#parts.tasks.run('snapshot', stop => work(stop).finally(() => (this.#isRunning = false)))
  }

  async #run(stop: AbortSignal): Promise<void> {
    const { wanted, clock, log } = this.#parts
    let pauseMs = firstPauseMs
    for (let source = wanted(); source !== null && !stop.aborted; source = wanted()) {
      try {
        if (await this.#step(this.#incoming?.from ?? source, stop)) return this.#parts.onComplete()
        pauseMs = firstPauseMs
      } catch (error) {
        if (stop.aborted) return
        if (isFault(error, 'storage_failed')) return this.#parts.onFatal(error)
        log.debug({ peer: source, reason: messageOf(error) }, 'state not received yet')
        // The leader may have changed during the call. Asking a frozen former leader again would cost another timeout.
        const offering = wanted() ?? source
        // The other peer has given up the transfer, or another peer offers a snapshot now.
        if (isFault(error, 'refused') || this.#incoming?.from !== offering) this.#incoming = undefined
        if (this.#damagedSource === offering) pauseMs = longestPauseMs
        await clock.sleep(pauseMs, { signal: stop }).catch(() => {})
        pauseMs = nextBackoff(pauseMs, isFault(error, 'overloaded') ? busyPauseMs : longestPauseMs)
      }
    }
  }

  /** Fetches and stores one chunk. @returns whether it was the last one */
  async #step(from: PeerId, stop: AbortSignal): Promise<boolean> {
    const { state, log } = this.#parts
    const before = this.#incoming
    const prefetch = this.#prefetch
    this.#prefetch = undefined
    if (before === undefined) await this.#clear()
    const isPrefetched = before !== undefined && prefetch?.after === before
    const { transfer, number, isLast, rows, checksum } = await (isPrefetched ? prefetch.chunk : this.#fetchChunk(from, before, stop))
    if (stop.aborted) return false
    const after = { from, transfer, next: number + 1, checksum }
    if (!isLast) {
      this.#prefetch = { after, chunk: this.#fetchChunk(from, after, stop) }
      // The next step handles its failure.
      this.#prefetch.chunk.catch(() => {})
    }
    await this.#storeChunk(rows, after)
    if (before === undefined) log.info({ peer: from }, 'state is coming in')
    if (!isLast) return false
    await this.#requireIntact(from)
    this.#complete = await readMarker(state.spare)
    log.info({ peer: from, index: this.#complete.index, chunks: number + 1 }, 'state received')
    return true
  }

  /** @throws ClusterError `refused` if the rows that have come do not match their sums */
  async #requireIntact(from: PeerId): Promise<void> {
    const { machine, state, log } = this.#parts
    const tally = this.#tally ?? machine.tally?.()
    if (tally !== this.#tally) for await (const page of state.spare.everything()) tally?.add(page)
    const flaw = tally?.flaw()
    this.#damagedSource = flaw === undefined ? undefined : from
    if (flaw === undefined) return
    log.error({ peer: from, reason: flaw }, 'a damaged state was refused')
    throw new ClusterError({ code: 'refused' }, `the state is damaged: ${flaw}`)
  }

  /** @throws ClusterError `refused` if the response is not the expected chunk: then the whole transfer has to begin again */
  async #fetchChunk(from: PeerId, before: Incoming | undefined, stop: AbortSignal): Promise<Chunk> {
    const request = { transfer: before?.transfer ?? '', number: before?.next ?? 0 }
    const chunk = await chunkEndpoint.call(this.#parts.rpc, from, request, { signal: stop })
    const isNext = chunk.number === request.number && (before === undefined || chunk.transfer === before.transfer)
    if (isNext && crc32(chunk.rows, before?.checksum ?? 0) === chunk.checksum) return chunk
    throw new ClusterError({ code: 'refused' }, 'a chunk of the state is not the one that comes next, or is damaged')
  }

  async #storeChunk(rows: Uint8Array, incoming: Incoming): Promise<void> {
    const { store, state } = this.#parts
    const { from, transfer, next, checksum } = incoming
    const unpacked = unpackRows(rows)
    const puts = unpacked.map(([key, value]): WriteOp => ({ type: 'put', key, value }))
    const progress: WriteOp = { type: 'put', key: incomingKey, value: seal([from, transfer, next, checksum]) }
    await store.write([...state.spare.writes(puts), progress], { sync: false })
    this.#incoming = incoming
    this.#tally?.add(unpacked)
    this.#receivedBytes += rows.length
  }

  /** Clears the spare space and the progress. */
  async #clear(): Promise<void> {
    const { store, state } = this.#parts
    this.#receivedBytes = 0
    this.#tally = this.#parts.machine.tally?.()
    await store.write([{ type: 'delete', key: incomingKey }], { sync: false })
    await state.spare.clear()
  }
}
