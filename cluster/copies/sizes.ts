/**
 * The sizes of the content in this peer's Kubo. A size is *measured* when Kubo has read all blocks of a pin, and counts each block once. It
 * never changes, so it is kept on disk. What a root block *states* is only an estimate: it can be any number, and most codecs state none.
 *
 * Content is measured on demand, so pins that are neither displayed nor a customer's cost nothing.
 */
import { ClusterError, isFault } from '../../src/errors.ts'
import { type Abortable, AbortScope, deadline, type Tasks, unlessAborted } from '../../src/runtime/lifetime.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { KuboPin } from '../kubo/kubo-pin.ts'
import { key, numberKey, numberOf, prefixRange } from '../state/store/keys.ts'
import type { Store, WriteOp } from '../state/store/store.ts'

export interface SizesParts {
  readonly kubo: Pick<Kubo, 'sizeOf' | 'measure' | 'complete'>
  readonly store: Store
  /** Whether this peer's Kubo has a pin of the CID. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
  readonly tasks: Pick<Tasks, 'run'>
}

/** `measuring`: ask again later. `null`: this Kubo cannot measure the pin. */
export type Measurement = number | 'measuring' | null

interface Job {
  readonly pin: KuboPin
  /** Whether the pin is measured even if it is large. */
  isExact: boolean
  readonly done: PromiseWithResolvers<void>
}

/** Pins that do not end within `limitMs` move to the next lane, so that a terabyte delays no small pin. */
interface Lane {
  readonly queue: Job[]
  readonly callsMax: number
  readonly limitMs: number | null
  calls: number
}

const prefix = 'j/s/'
const statedMax = 20_000
/** Of each lane. Further pins are left for the next caller. */
const queueMax = 2_000
/** A pin that states more is not read just to be displayed. */
const largeBytes = 64 << 20
const quickMs = 2_000
/** Time for Kubo to fetch the root block of new content. */
const rootMs = 5_000
/** Kubo first asks the connected nodes for a block, and after a second starts a provider lookup, of which it runs eight at a time. */
const connectedMs = 900
const lookupsMax = { ofOwner: 2, ofAll: 4 } as const
const pageWaitMs = 100
const measureWaitMs = 500
const dayMs = 86_400_000

export class Sizes {
  readonly #parts: SizesParts
  /** `null`: the root states no size. */
  readonly #stated = new Recent<Cid, number | null>(statedMax)
  /** The owner of each root that is being looked up in the network. */
  readonly #lookups: string[] = []
  readonly #jobs = new Map<string, Job>()
  readonly #quick: Lane = { queue: [], callsMax: 8, limitMs: quickMs, calls: 0 }
  readonly #slow: Lane = { queue: [], callsMax: 1, limitMs: null, calls: 0 }
  readonly worker: Worker = { name: 'old sizes', intervalMs: dayMs, isDelayed: true, work: signal => this.#sweep(signal) }

  constructor(parts: SizesParts) {
    this.#parts = parts
  }

  /** For display, of pins whose content is in Kubo: the measured bytes, or else the stated ones. `null` if neither is known in time. */
  async of(pins: readonly KuboPin[]): Promise<readonly (number | null)[]> {
    const stated = ({ cid, mode }: KuboPin) => (mode === 'recursive' ? this.#stated.get(cid) : null) ?? null
    const known = await this.#known(pins)
    const missing = pins.filter((pin, at) => known[at] === null && (stated(pin) ?? 0) <= largeBytes)
    await this.#enqueue(missing, { isExact: false, waitMs: pageWaitMs })
    const sizes = missing.length === 0 ? known : await this.#known(pins)
    return pins.map((pin, at) => sizes[at] ?? stated(pin))
  }

  /** Measures the pins that Kubo has. @param options.isExact `false`: for a large one, the size that it states is enough */
  async measured(pins: readonly KuboPin[], { isExact = true } = {}): Promise<readonly Measurement[]> {
    const read = async () => {
      const sizes = await this.#known(pins)
      return isExact ? sizes : pins.map((pin, at) => sizes[at] ?? this.#statedIfLarge(pin))
    }
    const known = await read()
    const isMissing = await Promise.all(pins.map(({ cid }, at) => known[at] === null && this.#parts.isRecorded(cid)))
    const missing = pins.filter((_, at) => isMissing[at])
    if (missing.length === 0) return known
    await this.#enqueue(missing, { isExact, waitMs: measureWaitMs })
    const isRunning = pins.map(pin => this.#jobs.has(nameOf(pin)))
    return (await read()).map((size, at) => size ?? (isRunning[at] ? 'measuring' : null))
  }

  /** Like {@link measured}, but only the root block of a pin is read, if that states a size. */
  async stated(pins: readonly KuboPin[], { signal }: Abortable): Promise<readonly Measurement[]> {
    const sizes: Measurement[] = [...(await this.#known(pins))]
    const unstated: number[] = []
    const lookUp = async ([at, { cid, mode }]: readonly [number, KuboPin]): Promise<void> => {
      if (sizes[at] !== null || !(await this.#parts.isRecorded(cid))) return
      const bytes = mode === 'direct' ? null : await this.#statedHere(cid, { signal })
      if (bytes === null) unstated.push(at)
      else sizes[at] = Math.min(bytes, Number.MAX_SAFE_INTEGER)
    }
    await inParallel([...pins.entries()], lookUp, { concurrency: this.#quick.callsMax, afterError: 'await' })
    const measured = await this.measured(unstated.flatMap(at => pins[at] ?? []))
    for (const [number, at] of unstated.entries()) sizes[at] = measured[number] ?? null
    return sizes
  }

  /**
   * The bytes of content that is about to be pinned: measured if all of it is here and is read quickly, or else as its root states them.
   * @param options.earlier an estimate that saves asking Kubo
   * @param options.owner whose share of the lookups it uses
   */
  async estimate(
    pin: KuboPin,
    { earlier, owner = '', signal }: Abortable & { readonly earlier?: number | undefined; readonly owner?: string } = {}
  ): Promise<number | null> {
    const { kubo } = this.#parts
    const size = (await this.#known([pin]))[0] ?? earlier
    if (size !== undefined) return size
    const measured = await kubo.measure(pin, { signal: deadline(quickMs, signal) }).catch(() => null)
    if (measured !== null) await this.#keep(pin, measured)
    if (measured !== null || pin.mode === 'direct') return measured
    return this.#statedAnywhere(pin.cid, owner, { signal })
  }

  /** A root that no connected node sends is looked up only within the owner's share. Otherwise its size is learned when it is fetched. */
  async #statedAnywhere(cid: Cid, owner: string, { signal }: Abortable): Promise<number | null> {
    using limit = new AbortScope([signal], { ms: rootMs })
    const stated = this.#parts.kubo.sizeOf(cid, { signal: limit.signal }).catch(() => null)
    using soon = new AbortScope([], { ms: connectedMs })
    const early = await unlessAborted(stated, soon.signal).catch(() => undefined)
    if (early !== undefined) return early
    const lookups = this.#lookups
    if (lookups.length >= lookupsMax.ofAll || lookups.filter(other => other === owner).length >= lookupsMax.ofOwner) {
      limit.abort(new Error('other roots use the provider lookups'))
      return null
    }
    lookups.push(owner)
    return await stated.finally(() => lookups.splice(lookups.indexOf(owner), 1))
  }

  /**
   * The bytes of a removed pin that Kubo keeps. A mass removal must not read everything, so the stated size is enough if none was measured.
   * @throws ClusterError of Kubo; a `TimeoutError`
   */
  async ofRemoved(pin: KuboPin, { signal }: Abortable): Promise<number> {
    const { kubo } = this.#parts
    const [known = null] = await this.#known([pin])
    const size = known ?? (pin.mode === 'direct' ? null : await this.#statedHere(pin.cid, { signal }))
    return size ?? kubo.measure(pin, { signal: deadline(quickMs, signal) })
  }

  /**
   * The bytes that a follower must expect to fetch: as stated, because that counts repeated blocks as Kubo's progress does. Content that
   * states none is fetched and measured. @throws ClusterError of Kubo
   */
  async toFetch(cid: Cid, { signal }: Abortable): Promise<number> {
    const { kubo } = this.#parts
    try {
      return await kubo.sizeOf(cid, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      const pin = { cid, mode: 'recursive' } as const
      let [bytes = null] = await this.#known([pin])
      if (bytes === null) await kubo.complete(pin, { signal, onProgress: progress => (bytes = progress.bytes) })
      if (bytes === null) throw error
      return bytes
    }
  }

  async #known(pins: readonly KuboPin[]): Promise<readonly (number | null)[]> {
    return (await this.#parts.store.getMany(pins.map(rowOf))).map(value => (value === undefined ? null : numberOf('', value)))
  }

  #statedIfLarge({ cid, mode }: KuboPin): number | null {
    const stated = (mode === 'recursive' && this.#stated.get(cid)) || 0
    return stated > largeBytes ? Math.min(stated, Number.MAX_SAFE_INTEGER) : null
  }

  #statedHere(cid: Cid, { signal }: Abortable): Promise<number | null> {
    const stated = this.#parts.kubo.sizeOf(cid, { isOffline: true, signal })
    return stated.catch(error => (isFault(error, 'kubo_error') ? null : Promise.reject(error)))
  }

  #keep(pin: KuboPin, bytes: number): Promise<void> {
    return this.#parts.store.write([{ type: 'put', key: rowOf(pin), value: numberKey('', bytes) }], { sync: false })
  }

  async #enqueue(pins: readonly KuboPin[], { isExact, waitMs }: { readonly isExact: boolean; readonly waitMs: number }): Promise<void> {
    if (pins.length === 0) return
    const ends = pins.map(({ cid, mode }) => {
      const running = this.#jobs.get(nameOf({ cid, mode }))
      const job = running ?? { pin: { cid, mode }, isExact, done: Promise.withResolvers<void>() }
      job.isExact ||= isExact
      if (running === undefined) this.#add(this.#quick, job)
      return job.done.promise
    })
    using limit = new AbortScope([], { ms: waitMs })
    await unlessAborted(Promise.all(ends), limit.signal).catch(() => {})
  }

  #add(lane: Lane, job: Job): void {
    if (lane.queue.length === queueMax) return job.done.resolve()
    this.#jobs.set(nameOf(job.pin), job)
    lane.queue.push(job)
    if (lane.calls < lane.callsMax) this.#parts.tasks.run('measure pins', signal => this.#work(lane, signal))
  }

  async #work(lane: Lane, signal: AbortSignal): Promise<void> {
    lane.calls++
    try {
      for (let job = lane.queue.shift(); job !== undefined && !signal.aborted; job = lane.queue.shift()) {
        using limit = new AbortScope([signal], { ms: lane.limitMs })
        let isSlow = false
        try {
          await this.#measure(job, limit)
        } catch (error) {
          isSlow = limit.signal.aborted && !signal.aborted
          // After a failure of Kubo, the next request for the pin tries again.
          if (!isSlow && !(error instanceof ClusterError)) throw error
        } finally {
          this.#jobs.delete(nameOf(job.pin))
          job.done.resolve()
        }
        if (isSlow) this.#add(this.#slow, job)
      }
    } finally {
      lane.calls--
    }
  }

  async #measure(job: Job, { signal }: Abortable): Promise<void> {
    const { kubo } = this.#parts
    const { cid, mode } = job.pin
    if (!job.isExact && mode === 'recursive' && this.#stated.get(cid) === undefined) {
      const stated = await this.#statedHere(cid, { signal })
      this.#stated.set(cid, stated)
      if (!job.isExact && (stated ?? 0) > largeBytes) return
    }
    await this.#keep(job.pin, await kubo.measure(job.pin, { signal }))
  }

  /** Removes the sizes of content that Kubo no longer pins. Doing that at each unpin would cost it a write. */
  async #sweep(signal: AbortSignal): Promise<void> {
    const { store, isRecorded } = this.#parts
    for await (const page of store.pages(prefixRange(prefix))) {
      signal.throwIfAborted()
      const isKept = await Promise.all(page.map(([row]) => isRecorded(cidFromBytes(row.subarray(prefix.length, -1)))))
      const deletions = page.flatMap(([row], at): WriteOp[] => (isKept[at] ? [] : [{ type: 'delete', key: row }]))
      if (deletions.length > 0) await store.write(deletions, { sync: false })
    }
  }
}

function nameOf({ cid, mode }: KuboPin): string {
  return `${mode} ${cid}`
}

function rowOf({ cid, mode }: KuboPin): Uint8Array {
  return key(prefix, Buffer.concat([cidBytes(cid), Uint8Array.of(Number(mode === 'direct'))]))
}
