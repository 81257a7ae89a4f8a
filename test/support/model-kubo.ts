/**
 * A simulated Kubo, with pins, blocks and a disk, that behaves like Kubo 0.43. It continues calls of a peer that has died, finishes some
 * interrupted pins, and removes an existing pin while it checks the blocks of the same pin again.
 */
import type { Kubo } from '../../cluster/kubo/kubo.ts'
import type { TrackerParts } from '../../cluster/tracker/tracker.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { Limit } from '../../src/runtime/lifetime.ts'
import type { Cid, FetchProgress, PinMode } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'

/** The calls of the tracker and the informer. */
export type KuboCalls = TrackerParts['kubo'] & Pick<Kubo, 'space'>

interface Asked {
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: ((progress: FetchProgress) => void) | undefined
}

export interface ModelKuboParts {
  readonly clock: Clock
  readonly random: Random
  /** All Kubos of the network. */
  readonly kubos: () => readonly ModelKubo[]
}

const callMs = 2
/** Time after which callers give up a Kubo that does not answer. */
const requestTimeoutMs = 60_000
const pinTimeoutMs = 120_000
/** Number of steps in one fetch, and size of one pin. */
const steps = 4
export const pinBytes = 1_000_000

export class ModelKubo implements KuboCalls {
  readonly identity: string
  readonly pinned = new Map<Cid, PinMode>()
  /** CIDs whose content is complete. */
  readonly blocks = new Set<Cid>()
  /** Running fetches, with the time of their last progress; minus infinity before the first progress. */
  readonly fetching = new Map<Cid, number>()
  /** Number of pins that fit on the disk. */
  room = Number.POSITIVE_INFINITY
  fetchMs: number
  /** Time at which it answered again after a failure. */
  backMs = Number.NEGATIVE_INFINITY
  #isFrozen = false
  /** Called before and after a pin is removed. */
  onUnpin: ((cid: Cid) => void) | undefined
  readonly #parts: ModelKuboParts
  #life: AbortController | null = new AbortController()

  constructor(identity: string, fetchMs: number, parts: ModelKuboParts) {
    this.identity = identity
    this.fetchMs = fetchMs
    this.#parts = parts
  }

  get isFrozen(): boolean {
    return this.#isFrozen
  }

  set isFrozen(isFrozen: boolean) {
    if (this.#isFrozen && !isFrozen) this.backMs = this.#parts.clock.monotonicMs()
    this.#isFrozen = isFrozen
  }

  get isUp(): boolean {
    return this.#life !== null
  }

  kill(): void {
    this.#life?.abort(new Error('killed'))
    this.#life = null
    this.fetching.clear()
  }

  start(): void {
    if (this.#life !== null) return
    this.#life = new AbortController()
    this.backMs = this.#parts.clock.monotonicMs()
  }

  /** Removes blocks without a pin, except those of running fetches. */
  collect(): void {
    if (!this.isUp) return
    for (const cid of this.blocks) if (!this.pinned.has(cid) && !this.fetching.has(cid)) this.blocks.delete(cid)
  }

  id({ signal }: Asked = {}) {
    return this.#serve(signal, async () => ({ id: this.identity, addresses: [], error: '' }))
  }

  version({ signal }: Asked = {}): Promise<string> {
    return this.#serve(signal, async () => '0.43.1')
  }

  space({ signal }: Asked = {}) {
    return this.#serve(signal, async () => ({
      repoBytes: this.blocks.size * pinBytes,
      maxBytes: Math.min(this.room, 1_000_000) * pinBytes
    }))
  }

  hasPin({ cid, mode }: { readonly cid: Cid; readonly mode: PinMode }, { signal }: Asked = {}): Promise<boolean> {
    return this.#serve(signal, async () => this.pinned.get(cid) === mode)
  }

  async nameOf(pin: { readonly cid: Cid; readonly mode: PinMode }, options: Asked = {}): Promise<string | null> {
    return (await this.hasPin(pin, options)) ? '' : null
  }

  async pin({ cid, mode }: { readonly cid: Cid; readonly mode: PinMode }, { signal, onProgress }: Asked = {}): Promise<void> {
    const { random, clock } = this.#parts
    const finish = () => {
      if (this.isUp && this.blocks.has(cid)) this.pinned.set(cid, mode)
    }
    try {
      await this.#serve(signal, async stop => {
        if (mode === 'direct' && this.pinned.get(cid) === 'recursive') throw kuboError(`pin: ${cid} already pinned recursively`)
        this.pinned.delete(cid)
        await this.#fetch(cid, { signal: stop, onProgress })
        finish()
      })
    } catch (error) {
      if (signal?.aborted && random.below(4) === 0) void clock.sleep(random.below(50) + 1).then(finish)
      throw error
    }
  }

  async pinTogether(cids: readonly Cid[], { signal }: Asked = {}): Promise<number> {
    for (const cid of cids) await this.pin({ cid, mode: 'recursive' }, { signal })
    return 0
  }

  unpin(cid: Cid, { signal }: Asked = {}): Promise<void> {
    return this.#serve(signal, async () => {
      if (!this.pinned.has(cid)) return
      this.onUnpin?.(cid)
      this.pinned.delete(cid)
    })
  }

  async *pins(mode: PinMode, { signal }: Asked = {}): AsyncIterable<Cid> {
    yield* await this.#serve(signal, async () => [...this.pinned].filter(([, has]) => has === mode).map(([cid]) => cid))
  }

  async fewPins(mode: PinMode, options: Asked = {}): Promise<ReadonlyMap<Cid, string>> {
    const names = new Map<Cid, string>()
    for await (const cid of this.pins(mode, options)) names.set(cid, '')
    return names
  }

  connect(): Promise<void> {
    return this.#serve(undefined, async () => {})
  }

  async links(): Promise<null> {
    return null
  }

  complete({ cid }: { readonly cid: Cid }, { signal, onProgress }: Asked = {}): Promise<void> {
    return this.#serve(signal, stop => this.#fetch(cid, { signal: stop, onProgress }))
  }

  missing({ cid }: { readonly cid: Cid }, { signal }: Asked = {}): Promise<string | null> {
    return this.#serve(signal, async () => (this.blocks.has(cid) ? null : `block ${cid} is missing`))
  }

  async isHoldingPins(): Promise<boolean> {
    return false
  }

  sizeOf(): Promise<number> {
    return this.#serve(undefined, async () => pinBytes)
  }

  providers(cid: Cid): Promise<number> {
    return this.#serve(undefined, async () => this.#parts.kubos().filter(({ blocks }) => blocks.has(cid)).length)
  }

  async #serve<T>(signal: AbortSignal | undefined, work: (stop: AbortSignal) => Promise<T>): Promise<T> {
    const life = this.#life
    using limit = new Limit([signal, life?.signal])
    try {
      await this.#parts.clock.sleep(callMs, limit)
      if (life === null) throw new Error('connection refused')
      for (let waitedMs = 0; this.isFrozen; waitedMs += 500) {
        if (waitedMs >= requestTimeoutMs) throw new ClusterError({ code: 'timeout' }, 'Kubo did not answer for 60 s')
        await this.#parts.clock.sleep(500, limit)
      }
      return await work(limit.signal)
    } catch (error) {
      signal?.throwIfAborted()
      if (error instanceof ClusterError) throw error
      throw new ClusterError({ code: 'kubo_unreachable' }, 'Kubo does not answer')
    }
  }

  async #fetch(cid: Cid, { signal, onProgress }: Asked): Promise<void> {
    const { clock, kubos } = this.#parts
    const options = { signal }
    this.fetching.set(cid, Number.NEGATIVE_INFINITY)
    try {
      for (let stoodMs = 0; !this.blocks.has(cid); stoodMs += 1_000) {
        if (kubos().some(other => other.isUp && !other.isFrozen && other.blocks.has(cid))) {
          for (let step = 1; step <= steps; step++) {
            await clock.sleep(this.fetchMs / steps, options)
            if (this.blocks.size >= this.room) throw kuboError('write: no space left on device')
            this.fetching.set(cid, clock.monotonicMs())
            onProgress?.({ nodes: step, bytes: (pinBytes * step) / steps })
          }
          this.blocks.add(cid)
          return
        }
        if (stoodMs >= pinTimeoutMs) throw new ClusterError({ code: 'timeout' }, 'no block arrived')
        await clock.sleep(1_000, options)
      }
    } finally {
      this.fetching.delete(cid)
    }
  }
}

function kuboError(message: string): ClusterError {
  return new ClusterError({ code: 'kubo_error', status: 500, kuboCode: 0 }, message)
}
