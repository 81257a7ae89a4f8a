/**
 * Quotas of pins and bytes for tokens. They count the pins whose names begin with the prefix of the token, regardless of their author.
 *
 * The size of a pin is known once a Kubo has the root block of its content. Until then it counts as 0, and later calls look it up again. On
 * this peer, calls under one prefix are serialized. Between peers the log decides, see `state/tokens.ts`.
 */
import { ClusterError } from '../../src/errors.ts'
import { requestsOf } from '../../src/pin-requests.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Quota } from '../state/tokens.ts'

export interface QuotasParts {
  readonly pinset: Pick<Pinset, 'get' | 'under' | 'tokens' | 'onChange' | 'onReplaced'>
  /** Bytes of the content, as its root block states them. */
  readonly sizeOf: (cid: Cid, options: Abortable) => Promise<number>
}

/** The prefix and the quotas of the caller's token. */
export interface TokenScope {
  readonly name: string
  readonly prefix: string
  readonly pinsMax: number | null
  readonly bytesMax: number | null
}

/** Permission for one pin. The next call under the same prefix waits until it is disposed of. */
interface Permit extends Disposable {
  /** `undefined` if no limit applies. */
  readonly quota: Quota | undefined
  /** Bytes of the content; `null` if they are unknown, or are not counted. */
  readonly size: number | null
}

/** Time to find the size of new content. Kubo may have to fetch its root block. */
const sizeMs = 5_000
/** Pins of unknown size that one call looks up again, and the timeout for that. */
const remeasureMax = 20
const remeasureMs = 1_000

const unlimited: Permit = { quota: undefined, size: null, [Symbol.dispose]: () => {} }

export class Quotas {
  readonly #parts: QuotasParts
  readonly #tallies = new Map<string, Tally>()
  readonly #queues = new Map<string, Promise<void>>()

  constructor(parts: QuotasParts) {
    this.#parts = parts
  }

  /** Subscribes to the pinset until the result is disposed of. */
  start(): Disposable {
    const { pinset } = this.#parts
    const subscriptions = new DisposableStack()
    subscriptions.use(
      pinset.onChange(changes => {
        for (const tally of this.#tallies.values()) for (const { cid, before, after } of changes) tally.change(cid, before, after)
      })
    )
    subscriptions.use(pinset.onReplaced(() => this.#tallies.clear()))
    return subscriptions
  }

  /** Pins whose names begin with `prefix`, and their known bytes. */
  async use(prefix: string): Promise<{ readonly pins: number; readonly bytes: number }> {
    const { pins, bytes } = await this.#tally(prefix)
    return { pins, bytes }
  }

  /**
   * Checks that the token may create one more pin.
   * @param options.isNew whether the owner does not have the CID yet; other changes use no quota
   * @throws ClusterError `refused` if a quota is reached
   */
  async enter(scope: TokenScope, cid: Cid, { isNew, signal }: { readonly isNew: boolean } & Abortable): Promise<Permit> {
    const { prefix, pinsMax, bytesMax } = scope
    if (!isNew || (pinsMax === null && bytesMax === null)) return unlimited
    const size = bytesMax === null ? null : await this.#sizeOf(cid, deadline(sizeMs, signal))
    const unlock = await this.#lock(prefix)
    try {
      const tally = await this.#tally(prefix)
      if (bytesMax !== null) await this.#measure(tally, deadline(remeasureMs, signal))
      // No `await` from here on: the counts and `lastPin` must be from the same moment.
      requireQuota(tally, scope, size)
      const lastPin = this.#parts.pinset.tokens.lastPins.get(prefix) ?? 0
      return { quota: { prefix, lastPin }, size, [Symbol.dispose]: unlock }
    } catch (error) {
      unlock()
      throw error
    }
  }

  /** A mutex for each prefix. @returns the function that unlocks it */
  async #lock(prefix: string): Promise<() => void> {
    const before = this.#queues.get(prefix)
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#queues.set(prefix, promise)
    await before
    return () => {
      if (this.#queues.get(prefix) === promise) this.#queues.delete(prefix)
      resolve()
    }
  }

  /** The first call counts the pins of the prefix; from then on the tally is updated with every change. */
  async #tally(prefix: string): Promise<Tally> {
    const known = this.#tallies.get(prefix)
    if (known !== undefined) {
      await known.isRead
      return known
    }
    const tally = new Tally(prefix)
    this.#tallies.set(prefix, tally)
    try {
      const { pinset } = this.#parts
      for await (const { cid } of pinset.under(prefix)) if (!tally.has(cid)) tally.read(cid, await pinset.get(cid))
      tally.end()
      return tally
    } catch (error) {
      this.#tallies.delete(prefix)
      tally.end(error)
      throw error
    }
  }

  async #measure(tally: Tally, signal: AbortSignal): Promise<void> {
    const unknown = tally.unmeasured(remeasureMax)
    const sizes = await Promise.all(unknown.map(cid => this.#sizeOf(cid, signal)))
    for (const [at, cid] of unknown.entries()) tally.measured(cid, sizes[at] ?? null)
  }

  async #sizeOf(cid: Cid, signal: AbortSignal): Promise<number | null> {
    try {
      return await this.#parts.sizeOf(cid, { signal })
    } catch {
      return null
    }
  }
}

function requireQuota({ pins, bytes }: Tally, { name, pinsMax, bytesMax }: TokenScope, size: number | null): void {
  if (pinsMax !== null && pins >= pinsMax)
    throw new ClusterError({ code: 'refused' }, `the token ${name} allows ${pinsMax} pins, and there are ${pins}: remove some first`)
  if (bytesMax !== null && (bytes >= bytesMax || bytes + (size ?? 0) > bytesMax)) {
    const more = size === null ? '' : `, and this one has ${size}`
    throw new ClusterError(
      { code: 'refused' },
      `the token ${name} allows ${bytesMax} bytes, and its pins have ${bytes}${more}: remove some first`
    )
  }
}

/** Counts the pins under one prefix, and their bytes. */
class Tally {
  readonly #prefix: string
  readonly #reading = Promise.withResolvers<void>()
  /** Pins that were read or have changed during the initial count; `null` after it. */
  #counted: Set<Cid> | null = new Set()
  /** Pins without an agreed size, with the size that this peer has found. */
  readonly #unsized = new Map<Cid, number | null>()
  pins = 0
  bytes = 0

  constructor(prefix: string) {
    this.#prefix = prefix
    // Only concurrent calls await it, so there may be no other handler.
    this.#reading.promise.catch(() => {})
  }

  get isRead(): Promise<void> {
    return this.#reading.promise
  }

  has(cid: Cid): boolean {
    return this.#counted?.has(cid) ?? true
  }

  read(cid: Cid, pin: Pin | undefined): void {
    // It may have changed while it was read.
    if (this.has(cid)) return
    this.#counted?.add(cid)
    this.#count(cid, this.#sizeIn(pin), 1)
  }

  end(error?: unknown): void {
    this.#counted = null
    if (error === undefined) this.#reading.resolve()
    else this.#reading.reject(error)
  }

  change(cid: Cid, before: Pin | undefined, after: Pin | undefined): void {
    const [old, next] = [this.#sizeIn(before), this.#sizeIn(after)]
    // What was not read yet was not counted either.
    const wasCounted = this.has(cid)
    this.#counted?.add(cid)
    if (wasCounted && old === next) return
    if (wasCounted) this.#count(cid, old, -1)
    this.#count(cid, next, 1)
  }

  unmeasured(max: number): readonly Cid[] {
    const found: Cid[] = []
    for (const [cid, size] of this.#unsized) {
      if (found.length === max) break
      if (size === null) found.push(cid)
    }
    return found
  }

  measured(cid: Cid, size: number | null): void {
    if (size === null || this.#unsized.get(cid) !== null) return
    this.#unsized.set(cid, size)
    this.bytes += size
  }

  #count(cid: Cid, size: number | null | undefined, sign: 1 | -1): void {
    if (size === undefined) return
    this.pins += sign
    if (size !== null) this.bytes += sign * size
    else if (sign === 1) this.#unsized.set(cid, null)
    else {
      this.bytes -= this.#unsized.get(cid) ?? 0
      this.#unsized.delete(cid)
    }
  }

  /** `null` if the size is unknown, `undefined` if the pin does not belong to the prefix. */
  #sizeIn(pin: Pin | undefined): number | null | undefined {
    const own = pin === undefined ? [] : requestsOf(pin).filter(({ name }) => name.startsWith(this.#prefix))
    return own.length === 0 ? undefined : (own.find(({ size }) => size !== undefined)?.size ?? null)
  }
}
