/**
 * Shares the request slots of the gateway between its clients. A request beyond a limit waits before it is refused: browsers and verifying
 * clients send bursts, and do not repeat a refused request. A free slot goes to the waiting client that has the fewest.
 *
 * While all slots are taken and others wait, a response is cut off if its reader has stalled, or its client has far more than its share.
 */

import type { Reader } from '../../src/api/call-options.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { TokenBucket } from '../../src/runtime/token-bucket.ts'
import type { Client } from './clients.ts'

export interface SlotSettings {
  /** Concurrent requests of one client; 0 means no limit. */
  readonly clientRequestsMax: number
  /** 0 means no limit. */
  readonly clientRequestsPerSecond: number
}

export interface Refusal {
  /** `busy`: the client is within its own limits, but no slot is free. */
  readonly reason: 'client_requests' | 'client_rate' | 'busy'
  readonly retryAfterSeconds: number
}

export type CutOffReason = 'stalled' | 'share'

interface SlotsParts {
  readonly clock: Pick<Clock, 'monotonicMs' | 'every'>
  readonly onCutOff: (reason: CutOffReason) => void
}

/** Concurrent requests of all clients. Each has a connection to a Kubo, and buffers. */
export const requestsMax = 256
/** With the open requests, fewer than the connections of the port: behind a reverse proxy each request has one. */
export const waitingMax = 512
/** More than the streams of one HTTP/2 connection, which is 250 in Go's server. */
export const clientWaitingMax = 256
export const waitMs = 10_000
/** A reader that has taken nothing for this long has stalled. Younger responses are never cut off. */
export const stallMs = 5_000
/** A client keeps this many running requests, whoever waits. */
const shareMin = 8
/** A client that was quiet may send the requests of this many seconds at once. */
const burstSeconds = 10
/** Clients whose rate is remembered. A forgotten one begins with a full burst. */
const ratesMax = 20_000
const tickMs = 100

/** A client with open or waiting requests. */
interface Account {
  readonly key: string
  readonly isLimited: boolean
  readonly open: Request[]
  /** The oldest first. */
  readonly waiting: Request[]
}

interface Request {
  readonly account: Account
  readonly reader: Reader
  readonly settle: (outcome: Refusal | 'admitted' | 'gone') => void
  /** When it began to wait, or got its slot. */
  sinceMs: number
  takenBytes: number
  /** When its reader last took something, or had nothing to take. */
  movedMs: number
}

export class RequestSlots implements Disposable {
  readonly #parts: SlotsParts
  readonly #settings: SlotSettings
  readonly #accounts = new Map<string, Account>()
  readonly #queued = new Set<Account>()
  readonly #rates = new Recent<string, TokenBucket>(ratesMax)
  /** Not a `Set`: V8 chains its discarded tables, which would keep ended requests alive until the next full garbage collection. */
  readonly #open: Request[] = []
  #waiting = 0
  /** Runs only while there are requests. */
  #ticker: Disposable | undefined

  constructor(parts: SlotsParts, settings: SlotSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  get open(): number {
    return this.#open.length
  }

  get waiting(): number {
    return this.#waiting
  }

  /** Takes a slot until `reader` is done. @returns `gone` if the client left while it waited */
  take({ key, isLimited }: Pick<Client, 'key' | 'isLimited'>, reader: Reader): Promise<Refusal | 'admitted' | 'gone'> {
    // Addresses of one /64 may differ in whether they are limited.
    const name = isLimited ? key : `unlimited ${key}`
    const account: Account = this.#accounts.get(name) ?? { key: name, isLimited, open: [], waiting: [] }
    this.#accounts.set(name, account)
    this.#ticker ??= this.#parts.clock.every(tickMs, () => this.#tick())
    const { promise, resolve: settle } = Promise.withResolvers<Refusal | 'admitted' | 'gone'>()
    const request: Request = { account, reader, settle, sinceMs: this.#parts.clock.monotonicMs(), takenBytes: 0, movedMs: 0 }
    account.waiting.push(request)
    this.#queued.add(account)
    this.#waiting++
    reader.onDone(() => this.#end(request))
    this.#admit()
    if (isLimited && account.waiting.length > this.#waitingMaxOfClient()) this.#refuse(request)
    if (this.#waiting > waitingMax) this.#refuse(largest(this.#queued, ({ waiting }) => waiting.length)?.waiting.at(-1) ?? request)
    return promise
  }

  [Symbol.dispose](): void {
    this.#ticker?.[Symbol.dispose]()
    this.#ticker = undefined
  }

  /** A request that the rate would not let through in time is refused at once. */
  #waitingMaxOfClient(): number {
    return Math.min(clientWaitingMax, (this.#settings.clientRequestsPerSecond * waitMs) / 1_000 || clientWaitingMax)
  }

  #admit(): void {
    while (this.#open.length < requestsMax) {
      const request = this.#next()?.waiting[0]
      if (request === undefined) return
      const { account } = request
      request.sinceMs = request.movedMs = this.#parts.clock.monotonicMs()
      const rate = this.#rateOf(account)
      rate?.take(1, request.sinceMs)
      if (rate !== undefined) this.#rates.set(account.key, rate)
      account.open.push(request)
      this.#open.push(request)
      this.#dequeue(request)
      request.settle('admitted')
    }
  }

  /** The client that gets the next free slot. */
  #next(): Account | undefined {
    const allowed = this.#queued.values().filter(account => this.#limitReached(account) === undefined)
    return largest(allowed, ({ open }) => -open.length)
  }

  #limitReached(account: Account): Refusal['reason'] | undefined {
    const { clientRequestsMax } = this.#settings
    if (account.isLimited && clientRequestsMax > 0 && account.open.length >= clientRequestsMax) return 'client_requests'
    return (this.#rateOf(account)?.tokensAt(this.#parts.clock.monotonicMs()) ?? 1) < 1 ? 'client_rate' : undefined
  }

  /** `undefined` if the client has no limit. */
  #rateOf({ key, isLimited }: Account): TokenBucket | undefined {
    const perSecond = this.#settings.clientRequestsPerSecond
    if (!isLimited || perSecond === 0) return undefined
    return this.#rates.get(key) ?? new TokenBucket({ perSecond, burst: perSecond * burstSeconds })
  }

  #refuse(request: Request): void {
    const { account } = request
    const reason = this.#limitReached(account) ?? 'busy'
    const seconds = reason === 'client_rate' ? Math.ceil(account.waiting.length / this.#settings.clientRequestsPerSecond) : 1
    this.#dequeue(request)
    request.settle({ reason, retryAfterSeconds: seconds })
  }

  /** Does nothing for a request that has ended before. */
  #end(request: Request): void {
    request.settle('gone')
    const wasOpen = remove(this.#open, request)
    remove(request.account.open, request)
    this.#dequeue(request)
    if (wasOpen) this.#admit()
  }

  #dequeue(request: Request): void {
    const { account } = request
    if (remove(account.waiting, request)) this.#waiting--
    if (account.waiting.length > 0) return
    this.#queued.delete(account)
    // The client may have a newer account by now.
    if (account.open.length === 0 && this.#accounts.get(account.key) === account) this.#accounts.delete(account.key)
  }

  #tick(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const request of this.#open) {
      const { takenBytes, isAwaited } = request.reader
      if (!isAwaited || takenBytes !== request.takenBytes) request.movedMs = nowMs
      request.takenBytes = takenBytes
    }
    this.#admit()
    // Whoever may still go on now lacks only a slot.
    for (let next = this.#next(); next !== undefined && this.#cutOffFor(next, nowMs);) next = this.#next()
    for (const { waiting } of this.#queued)
      for (const request of waiting.filter(one => nowMs - one.sinceMs >= waitMs)) this.#refuse(request)
    if (this.#accounts.size === 0) this[Symbol.dispose]()
  }

  /** Frees a slot for `waiter`. @returns whether there was a response to cut off */
  #cutOffFor(waiter: Account, nowMs: number): boolean {
    const old = this.#open.filter(({ sinceMs }) => nowMs - sinceMs >= stallMs)
    const stalled = largest(
      old.filter(({ movedMs }) => nowMs - movedMs >= stallMs),
      ({ movedMs }) => -movedMs
    )
    // An address without a limit may be a proxy with many people behind it.
    const share = Math.max(shareMin, 2 * (waiter.open.length + 1))
    const beyondShare = old.filter(({ account }) => account.isLimited && account.open.length > share)
    // Of the client with the most, the youngest: it loses the least.
    const request = stalled ?? largest(beyondShare.toReversed(), ({ account }) => account.open.length)
    if (request === undefined) return false
    this.#parts.onCutOff(stalled ? 'stalled' : 'share')
    request.reader.giveUp()
    this.#end(request)
    return true
  }
}

/** @returns whether the list had it */
function remove(requests: Request[], request: Request): boolean {
  const at = requests.indexOf(request)
  if (at !== -1) requests.splice(at, 1)
  return at !== -1
}

/** The first of the items with the highest value. */
function largest<T>(items: Iterable<T>, valueOfItem: (item: T) => number): T | undefined {
  let best: T | undefined
  for (const item of items) if (best === undefined || valueOfItem(item) > valueOfItem(best)) best = item
  return best
}
