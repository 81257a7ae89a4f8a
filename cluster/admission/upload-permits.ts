/**
 * Applies the rules for uploads while they last, and ends those whose Kubo has a hung disk. The check of space goes by what is free and not
 * by an upload's length, because blocks that Kubo has take none. Deny rules apply when a root is pinned: only then is its CID known.
 */
import type { LeaseOptions } from '../../src/api/leases.ts'
import type { UploadPermit } from '../../src/api/upload-pipeline.ts'
import { ClusterError, isFault } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { formatSize } from '../../src/text/size.ts'
import { type Candidate, canTake } from '../placement/allocator.ts'
import type { KuboDisk } from '../reports/kubo-disk.ts'
import type { FreeSpace } from '../space/free-space.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import { type Admission, rules } from './admission.ts'
import type { SwarmGuard } from './swarm-guard.ts'

export interface UploadPermitsParts {
  readonly admission: Pick<Admission, 'requireSwarm'>
  readonly swarm: Pick<SwarmGuard, 'refusal'>
  readonly space: Pick<FreeSpace, 'polledRoom' | 'polledRefusal' | 'reserve'>
  readonly disk: Pick<KuboDisk, 'onWriteError'>
  readonly tracker: Pick<KuboTracker, 'checkDisk' | 'checkForCollection' | 'isKuboDiskHung'>
  readonly otherMembers: () => readonly Candidate[]
  readonly clock: Clock
}

/** Kubo is asked again once all uploads together have sent this share of the room that was left, within these bounds. */
const step = { share: 1 / 8, minBytes: 1 << 20, maxBytes: 64 << 20 } as const
const askMs = 2_000
/** The disk is probed once Kubo has taken no byte of an upload for this time, and then at longer intervals, as while it pins a large one. */
const stall = { ms: 5_000, againMs: 30_000, tickMs: 1_000 } as const

/** The longest time for which an upload is held back. A collection may wait longer for the earlier ones, and in vain. */
const heldMsMax = 20_000

export class UploadPermits {
  readonly #parts: UploadPermitsParts
  readonly #holds = new Set<Promise<void>>()
  /** Each ends its upload. */
  readonly #ofCustomers = new Set<AbortController>()
  #running = 0
  #uncheckedBytes = 0
  #stepBytes: number = step.minBytes
  #checking: Promise<void> | undefined
  #refusal: ClusterError | undefined

  constructor(parts: UploadPermitsParts) {
    this.#parts = parts
  }

  /** The uploads that have a permit. */
  get running(): number {
    return this.#running
  }

  /** Holds new uploads back until the result is disposed of. */
  hold(): Disposable {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#holds.add(promise)
    return {
      [Symbol.dispose]: () => {
        this.#holds.delete(promise)
        resolve()
      }
    }
  }

  endCustomers(reason: ClusterError): void {
    for (const upload of this.#ofCustomers) upload.abort(reason)
  }

  /** See `UploadApi.admit`. */
  async admit(options: LeaseOptions): Promise<UploadPermit> {
    const { space, tracker, clock } = this.#parts
    const [hold] = this.#holds
    if (hold) await sleepUnlessWoken(clock, heldMsMax, { woken: hold, signal: options.signal })
    if (tracker.isKuboDiskHung) throw diskHangs()
    await this.#requireSwarm(options)
    const roomBytes = space.polledRoom(rules.upload.space)
    if (this.#refusal !== undefined || roomBytes < 0) await this.#check()
    if (this.#refusal !== undefined) throw this.#refusal
    this.#stepBytes = Math.min(this.#stepBytes, stepFor(roomBytes))
    return this.#newPermit(options)
  }

  /** See `UploadApi.refusal`. It goes by what Kubo has last said. */
  refusal(): ClusterError | undefined {
    const { swarm, space } = this.#parts
    return swarm.refusal ?? space.polledRefusal
  }

  /** A Kubo that is busy or frozen has not restarted without its key, so its last answer counts. The upload then waits, or fails over. */
  async #requireSwarm({ signal }: Abortable): Promise<void> {
    const { admission, swarm } = this.#parts
    try {
      await admission.requireSwarm('upload', { signal })
    } catch (error) {
      if (signal?.aborted || isFault(error, 'refused') || isFault(error, 'kubo_unreachable')) throw error
      if (swarm.refusal) throw swarm.refusal
    }
  }

  #newPermit({ prefix }: LeaseOptions): UploadPermit {
    const { disk, tracker, clock } = this.#parts
    const held = new DisposableStack()
    const ended = new AbortController()
    if (prefix) this.#ofCustomers.add(ended)
    held.defer(() => this.#ofCustomers.delete(ended))
    let progressMs = clock.monotonicMs()
    this.#running++
    held.defer(() => this.#running--)
    const ticker = clock.every(stall.tickMs, () => {
      const nowMs = clock.monotonicMs()
      if (tracker.isKuboDiskHung) ended.abort(diskHangs())
      else if (nowMs - progressMs >= stall.ms) {
        tracker.checkDisk(Math.max(progressMs, nowMs - stall.againMs))
        tracker.checkForCollection()
      }
    })
    held.use(ticker)
    const count = (bytes: number): ClusterError | undefined => {
      progressMs = clock.monotonicMs()
      this.#uncheckedBytes += bytes
      if (this.#uncheckedBytes >= this.#stepBytes) void this.#check()
      return this.#refusal
    }
    const onKuboError = (message: string): void => {
      // Kubo's errors can quote the upload, so a customer could fake this one.
      if (!prefix) disk.onWriteError(message)
    }
    return { count, onKuboError, signal: ended.signal, [Symbol.dispose]: () => held.dispose() }
  }

  #check(): Promise<void> {
    this.#checking ??= this.#measure().finally(() => (this.#checking = undefined))
    return this.#checking
  }

  async #measure(): Promise<void> {
    this.#uncheckedBytes = 0
    try {
      using reservation = await this.#parts.space.reserve(0, rules.upload.space, { advice: this.#advice(), signal: deadline(askMs) })
      this.#stepBytes = stepFor(reservation.roomBytes)
      this.#refusal = undefined
    } catch (error) {
      // A Kubo that is slow to say how much is free gets the uploads.
      this.#refusal = isFault(error, 'refused') ? error : undefined
    }
  }

  #advice(): string | undefined {
    const able = this.#parts.otherMembers().filter(canTake)
    const [roomiest] = able.sort((a, b) => (b.freeBytes ?? 0) - (a.freeBytes ?? 0))
    return roomiest && `send the upload to ${roomiest.name || roomiest.id}, which has ${formatSize(roomiest.freeBytes ?? 0)} free`
  }
}

function stepFor(roomBytes: number): number {
  return Math.min(step.maxBytes, Math.max(step.minBytes, step.share * roomBytes))
}

function diskHangs(): ClusterError {
  return new ClusterError({ code: 'kubo_unreachable' }, "the disk of this peer's Kubo hangs: send the upload to another peer")
}
