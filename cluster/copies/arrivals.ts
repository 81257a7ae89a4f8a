/**
 * Remembers which pins have ever been complete, so that a lost pin is not taken for a new one once its holders are gone.
 *
 * Nearly all pins arrive, so only the exceptions are kept. The leader's count of copies yields a checkpoint: every pin up to a log index has
 * arrived, except those listed. Every peer copies and stores it. None of this is in the log.
 *
 * An upload has arrived before any count sees it. Its receiver tells a few members, and these correct a checkpoint that lists it.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { ClusterError } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { binaryCid, bytes, converted, type Decoded, empty, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Report } from '../reports/report.ts'
import type { PinChange } from '../state/draft.ts'
import type { Pinset } from '../state/pinset.ts'
import { key } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'
import { queryPinsMax } from './endpoints.ts'
import { type Pending, PendingPins } from './pending-pins.ts'

export type Arrival = 'arrived' | Pending

export interface ArrivalsParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'index' | 'onChange'>
  readonly store: Pick<Store, 'get' | 'write'>
  /** The other members, with their last reports. */
  readonly others: () => readonly {
    readonly id: PeerId
    readonly isConnected: boolean
    readonly report?: Pick<Report, 'arrivals'> | undefined
  }[]
  readonly readBarrier: (options: Abortable) => Promise<void>
  /** Called when this peer has made a checkpoint, so that its report tells the others. */
  readonly onCheckpoint: () => void
  readonly clock: Clock
}

const intervalMs = 1_000
/** The pause after a checkpoint is made or stored, for each CID in it. This limits the traffic and the writes to about 10 kB a second. */
const restMsPerCid = 5
/** The other members that hear of an upload at once. With a limit, an upload costs no more in a large cluster. */
const witnessesMax = 4
/** A frozen member delays an upload by at most this time. */
const witnessWaitMs = 900
/** The uploads of this time share one call to each witness, unless their receiver is no holder. */
const announceMs = 1_000
const storeKey = key('p/checkpoint')

const checkpointShape = tuple({
  /** Of two checkpoints, the one with the higher number is newer. */
  sequence: z.number(),
  /** It covers the pins whose version is at most this log index. */
  index: z.number(),
  /** When its count began, in Unix milliseconds. */
  startedAt: z.number(),
  /** The pins that are not known to have arrived. */
  pending: converted(bytes, {
    decode: (sent): Pick<PendingPins, 'bytes' | 'size' | 'get'> => new PendingPins(sent),
    encode: pending => pending.bytes
  })
})
export type Checkpoint = Decoded<typeof checkpointShape>

/** As JSON, which needs no schema and no buffer for each of up to 50,000 entries. Only this peer writes it. */
const changedShape = converted(z.string(), {
  decode: (text): ReadonlyMap<Cid, number> => new Map(JSON.parse(text)),
  encode: changed => JSON.stringify([...changed])
})
const storedShape = tuple({ checkpoint: checkpointShape, changed: changedShape, overflowIndex: z.number() })

const readCheckpoint = endpoint('copies/arrivals', { request: empty, response: checkpointShape, timeoutMs: 30_000 })
const markArrived = endpoint('copies/arrived', { request: z.array(binaryCid).max(queryPinsMax), response: empty, timeoutMs: 5_000 })

export class Arrivals {
  readonly #parts: ArrivalsParts
  readonly #changedMax: number
  #checkpoint: Checkpoint = { sequence: 0, index: 0, startedAt: 0, pending: new PendingPins() }
  /** Pins that have arrived, but have changed since the checkpoint, with the log index of their last change. */
  #changed = new Map<Cid, number>()
  /** The last change that did not fit into `#changed`. Up to it, the time of its request tells an old pin from a new one. */
  #overflowIndex = 0
  #isDirty = false
  #restUntilMs = 0
  /** The uploads that the next call to the witnesses names. `undefined` if the last call is long enough ago. */
  #unannounced: Cid[] | undefined

  constructor(parts: ArrivalsParts, { changedMax = 50_000 }: { readonly changedMax?: number } = {}) {
    this.#parts = parts
    this.#changedMax = changedMax
  }

  /** Call it before consensus applies any change. */
  async start(): Promise<Disposable> {
    const { rpc, pinset, store } = this.#parts
    const value = await store.get(storeKey)
    if (value !== undefined) {
      const stored = storedShape.parse(decode(value))
      this.#checkpoint = stored.checkpoint
      this.#changed = new Map(stored.changed)
      this.#overflowIndex = stored.overflowIndex
    }
    readCheckpoint.serve(rpc, () => this.#checkpoint)
    markArrived.serve(rpc, cids => {
      // A count that is running may have passed these pins, so its checkpoint must not end their marks.
      for (const cid of cids) this.#mark(cid, pinset.index + 1)
      return null
    })
    return pinset.onChange(changes => {
      for (const change of changes) this.#onChange(change)
    })
  }

  /** The number of this peer's checkpoint, for its report. */
  get sequence(): number {
    return this.#checkpoint.sequence
  }

  of({ cid, version, timestamp }: Pin): Arrival {
    const { index, startedAt, pending } = this.#checkpoint
    if (this.#changed.has(cid)) return 'arrived'
    const isCovered = version <= index || (version <= this.#overflowIndex && timestamp < startedAt)
    return pending.get(cid) ?? (isCovered ? 'arrived' : 'unknown')
  }

  /** Has all members that answer treat these pins as arrived. */
  async assumeArrived(cids: readonly Cid[], { signal }: Abortable): Promise<void> {
    const { rpc, others } = this.#parts
    const peers = [rpc.self, ...others().flatMap(({ id, isConnected }) => (isConnected ? [id] : []))]
    for await (const batch of batches(cids, queryPinsMax))
      await Promise.all(peers.map(peer => markArrived.callOr(rpc, peer, [...batch], { signal, fallback: () => undefined })))
  }

  /**
   * Call it once the pin of an upload is agreed. It never rejects. If a holder fails, the others assume that it may have a copy. So only a
   * receiver that is no holder waits for half of its witnesses, and one that cannot be replaced as a holder needs none.
   */
  async noteUpload({ cid, allocations }: Pick<Pin, 'cid' | 'allocations'>): Promise<void> {
    const { rpc, pinset, clock } = this.#parts
    this.#mark(cid, pinset.index + 1)
    if (allocations.length === 0) return
    if (!allocations.includes(rpc.self)) await sleepUnlessWoken(clock, witnessWaitMs, { woken: this.#announce([cid]) })
    else if (this.#unannounced === undefined) void this.#announceInBatches(cid)
    else if (this.#unannounced.push(cid) === queryPinsMax) void this.#announce(this.#unannounced.splice(0))
  }

  /** Whether the leader's next count should make a checkpoint. */
  get isDue(): boolean {
    const { pinset, clock } = this.#parts
    const { index, pending } = this.#checkpoint
    if (clock.monotonicMs() < this.#restUntilMs || this.#peerAhead() !== undefined) return false
    return pinset.index !== index || pending.size > 0
  }

  /** @param checkpoint its `sequence` is one more than this peer's was when the count began */
  async commit(checkpoint: Checkpoint, options: Abortable): Promise<void> {
    const { pinset, clock, onCheckpoint } = this.#parts
    // A member that lags can hold the index of a count below that of the last one.
    const isBehind = checkpoint.index < Math.min(this.#checkpoint.index, pinset.index)
    if (isBehind || isSame(checkpoint, this.#checkpoint)) return
    this.#restUntilMs = clock.monotonicMs() + checkpoint.pending.size * restMsPerCid
    await this.#adopt(checkpoint, options)
    onCheckpoint()
  }

  readonly copyWorker: Worker = { name: 'copy of arrivals', intervalMs, work: signal => this.#copyNewest({ signal }) }

  readonly storeWorker: Worker = {
    name: 'stored arrivals',
    intervalMs,
    work: () => this.#save(),
    tearDown: async () => void (await this.#save())
  }

  /** Announces the first upload at once, and then those of each interval, until there is one without any. */
  async #announceInBatches(first: Cid): Promise<void> {
    const unannounced = [first]
    this.#unannounced = unannounced
    while (unannounced.length > 0) {
      // A pin that has lost its mark was removed, or is covered by a checkpoint.
      void this.#announce(unannounced.splice(0).filter(cid => this.#changed.has(cid)))
      await this.#parts.clock.sleep(announceMs)
    }
    this.#unannounced = undefined
  }

  /** Resolves once half of the witnesses know, which may be never. */
  #announce(cids: Cid[]): Promise<void> {
    const { rpc, others } = this.#parts
    const connected = others().filter(({ isConnected }) => isConnected)
    const witnesses = connected.slice(0, witnessesMax)
    if (witnesses.length === 0 || cids.length === 0) return Promise.resolve()
    const known = Promise.withResolvers<void>()
    let needed = Math.ceil(witnesses.length / 2)
    const onAnswer = (): void => {
      if (--needed === 0) known.resolve()
    }
    // The slower calls end by their own timeout. A member that misses its call learns from a later checkpoint.
    for (const { id } of witnesses) markArrived.call(rpc, id, cids, {}).then(onAnswer, () => {})
    return known.promise
  }

  #onChange({ cid, before, after, index }: PinChange): void {
    // After a forced recovery or a restore of etcd, indexes are used again.
    if (index <= this.#checkpoint.index) this.#checkpoint = { ...this.#checkpoint, index: index - 1 }
    // The news of an upload can overtake its pin.
    if (before === undefined && this.#changed.has(cid)) this.#mark(cid, index)
    if (before === undefined) return
    const needsMoreContent = before.mode === 'direct' && after?.mode === 'recursive'
    if (after === undefined || needsMoreContent) this.#isDirty = this.#changed.delete(cid) || this.#isDirty
    else if (this.of(before) === 'arrived') this.#mark(cid, index)
  }

  #mark(cid: Cid, index: number): void {
    if (this.#changed.size < this.#changedMax || this.#changed.has(cid)) this.#changed.set(cid, index)
    else this.#overflowIndex = index
    this.#isDirty = true
  }

  #peerAhead(): PeerId | undefined {
    return this.#parts.others().find(({ isConnected, report }) => isConnected && (report?.arrivals ?? 0) > this.sequence)?.id
  }

  async #copyNewest({ signal }: Abortable): Promise<void> {
    const peer = this.#peerAhead()
    const checkpoint = peer && (await readCheckpoint.callOr(this.#parts.rpc, peer, null, { signal, fallback: () => undefined }))
    if (checkpoint) await this.#adopt(checkpoint, { signal })
  }

  async #adopt(checkpoint: Checkpoint, options: Abortable): Promise<void> {
    try {
      // A count may miss a pin that moves meanwhile. After the barrier, such a pin has a version that the checkpoint does not cover.
      await this.#parts.readBarrier(options)
    } catch (error) {
      if (error instanceof ClusterError) return
      throw error
    }
    if (checkpoint.sequence <= this.sequence) return
    this.#checkpoint = checkpoint
    const unknownToLeader: Cid[] = []
    for (const [cid, index] of this.#changed) {
      if (checkpoint.pending.get(cid) !== undefined) unknownToLeader.push(cid)
      else if (index <= checkpoint.index) this.#changed.delete(cid)
    }
    this.#isDirty = true
    await this.assumeArrived(unknownToLeader, options)
  }

  async #save(): Promise<Pause | undefined> {
    if (!this.#isDirty) return undefined
    this.#isDirty = false
    const stored = { checkpoint: this.#checkpoint, changed: this.#changed, overflowIndex: this.#overflowIndex }
    await this.#parts.store.write([{ type: 'put', key: storeKey, value: encode(z.encode(storedShape, stored)) }], { sync: false })
    return intervalMs + (stored.checkpoint.pending.size + stored.changed.size) * restMsPerCid
  }
}

function isSame(one: Checkpoint, other: Checkpoint): boolean {
  return one.index === other.index && one.pending.bytes.equals(other.pending.bytes)
}
