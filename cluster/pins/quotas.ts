/**
 * Quotas of pins and bytes for tokens. They count the pins whose names begin with the prefix of the token, regardless of their author.
 *
 * The size of a pin is known once a Kubo has the root block of its content. Until then it counts as 0, and later calls look it up again. On
 * this peer, calls under one prefix are serialized. Between peers the log decides, see `state/tokens.ts`.
 */

import { type ClusterError, refused } from '../../src/errors.ts'
import { requestsOf } from '../../src/pin-requests.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { Mutexes } from '../../src/runtime/mutexes.ts'
import type { TokenScope } from '../../src/tokens.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Quota } from '../state/tokens.ts'

export interface QuotasParts {
  readonly pinset: Pick<Pinset, 'get' | 'under' | 'tokens' | 'onChange' | 'onReplaced'>
  /** Bytes of the content, as its root block states them. */
  readonly sizeOf: (cid: Cid, options: Abortable) => Promise<number>
}

/** A CID that an owner is about to get. */
export interface Addition {
  readonly cid: Cid
  /** Bytes of the content; `null` if they are unknown, or are not counted. */
  readonly size: number | null
  /** A CID of the owner that this one replaces, and that is therefore not counted. */
  readonly replaces?: Cid | undefined
}

/** Permission for one log entry. The next call under the same prefix waits until it is disposed of. */
interface Permit extends Disposable {
  /** `undefined` if no limit applies. */
  readonly quota: Quota | undefined
  /** For each addition, why it is refused. */
  readonly refusals: readonly (ClusterError | undefined)[]
}

/** Time to find the size of new content. Kubo may have to fetch its root block. */
const sizeMs = 5_000
/** Pins of unknown size that one call looks up again, and the timeout for that. */
const remeasureMax = 20
const remeasureMs = 1_000

const unlimited: Permit = { quota: undefined, refusals: [], [Symbol.dispose]: () => {} }

export class Quotas {
  readonly #parts: QuotasParts
  readonly #tallies = new Map<string, Tally>()
  readonly #locks = new Mutexes<string>()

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

  /** The size that a new request of this token is stored with. */
  async sizeOf({ bytesMax }: TokenScope, cid: Cid, { signal }: Abortable): Promise<number | null> {
    return bytesMax === null ? null : this.#sizeOf(cid, deadline(sizeMs, signal))
  }

  /** Checks the additions in their order. Each counts for those after it. */
  async enter(scope: TokenScope, additions: readonly Addition[], { signal }: Abortable): Promise<Permit> {
    const { pinset } = this.#parts
    const { prefix, bytesMax } = scope
    if (!hasQuota(scope) || additions.length === 0) return unlimited
    using held = new DisposableStack()
    held.use(await this.#locks.lock(prefix, { signal }))
    const tally = await this.#tally(prefix)
    if (bytesMax !== null) await this.#measure(tally, deadline(remeasureMs, signal))
    const replaced = await Promise.all(additions.map(({ replaces }) => replaces && pinset.get(replaces)))
    // No `await` from here on: the counts and `lastPin` must be from the same moment.
    let { pins, bytes } = tally
    const refusals = additions.map(({ size }, at) => {
      const freed = tally.bytesOf(replaced[at])
      const refusal = refusalOf({ pins: pins - Number(freed !== undefined), bytes: bytes - (freed ?? 0) }, scope, size)
      if (refusal === undefined) [pins, bytes] = [pins + 1, bytes + (size ?? 0)]
      return refusal
    })
    const lock = held.move()
    return { quota: { prefix, lastPin: pinset.tokens.lastPins.get(prefix) ?? 0 }, refusals, [Symbol.dispose]: () => lock.dispose() }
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

export function hasQuota({ pinsMax, bytesMax }: TokenScope): boolean {
  return pinsMax !== null || bytesMax !== null
}

function refusalOf({ pins, bytes }: Pick<Tally, 'pins' | 'bytes'>, scope: TokenScope, size: number | null): ClusterError | undefined {
  const { name, pinsMax, bytesMax } = scope
  if (pinsMax !== null && pins >= pinsMax)
    return refused(`the token ${name} allows ${pinsMax} pins, and there are ${pins}: remove some first`)
  if (bytesMax === null || (bytes < bytesMax && bytes + (size ?? 0) <= bytesMax)) return undefined
  const more = size === null ? '' : `, and this one has ${size}`
  return refused(`the token ${name} allows ${bytesMax} bytes, and its pins have ${bytes}${more}: remove some first`)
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

  /** What a pin counts; `undefined` if it does not belong to the prefix. */
  bytesOf(pin: Pin | undefined): number | undefined {
    const size = this.#sizeIn(pin)
    return size === null ? ((pin && this.#unsized.get(pin.cid)) ?? 0) : size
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
