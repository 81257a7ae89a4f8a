/**
 * Answers repeated requests for small pinned content from memory, in place of Kubo. It lies below every decision of the gateway: the login,
 * the version of a name, the pin and the deny rules are checked for a hit as for a miss, so no change of them has to reach the cache.
 */
import { crc32 } from 'node:zlib'
import { chunkBytes, recycle } from '../../src/runtime/chunks.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { unlessAborted } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Answer } from './answer.ts'
import type { BufferedResponse } from './buffered-answer.ts'
import { isListing } from './client-urls.ts'
import { Refusal } from './refusal.ts'
import { ResponseStore } from './response-store.ts'
import type { ContentRequest, GatewayUpstream } from './upstream.ts'

interface CacheParts {
  readonly upstream: Pick<GatewayUpstream, 'ask'>
  readonly clock: Clock
}

/** A request to Kubo for which equal requests may wait. */
interface SharedRead {
  /** Exists once a request waits. */
  waiters?: { readonly released: PromiseWithResolvers<Outcome>; readonly timer: Disposable }
}

/** `abandoned`: the client that began the read has left. */
type Outcome = 'ended' | 'abandoned' | 'slow'

/** With this limit, a client that has stopped reading holds no more memory than in a download. */
export const bodyBytesMax = chunkBytes
/** A read may hang at one holder, or fail after 30 s. Those who wait for it ask for themselves after this time. */
export const sharedWaitMs = 2_000
const rememberedMissesMax = 16_384
/** Requests with these headers are left to Kubo. `Authorization` gets here only if it is meant for a proxy in front of Kubo. */
const bypassHeaders = ['range', 'if-range', 'if-match', 'if-unmodified-since', 'service-worker', 'authorization']

export class ResponseCache implements Disposable {
  readonly #parts: CacheParts
  readonly #isEnabled: boolean
  readonly #store: ResponseStore
  /** Each belongs to an open request, so the request slots bound them. */
  readonly #reads = new Map<string, SharedRead>()
  /**
   * Whether the response to a recent miss was storable, by the checksum of its key. A response is stored only at its second request, so a
   * crawler displaces nothing. A collision only changes when a response is stored.
   */
  readonly #misses = new Recent<number, boolean>(rememberedMissesMax)

  /** @param bytesMax 0 turns the cache off */
  constructor(parts: CacheParts, bytesMax: number) {
    this.#parts = parts
    this.#isEnabled = bytesMax > 0
    this.#store = new ResponseStore(parts.clock, bytesMax)
  }

  get bytes(): number {
    return this.#store.bytes
  }

  /** As {@link GatewayUpstream.ask}. @throws also Refusal, if a response breaks off while it is read into memory */
  ask(request: ContentRequest, signal: AbortSignal): Promise<Answer> {
    const key = this.#isEnabled ? keyOf(request) : undefined
    if (key === undefined) return this.#parts.upstream.ask(request, signal)
    const hit = this.#store.get(key)
    if (hit !== undefined) return Promise.resolve(hit)
    const running = this.#reads.get(key)
    return running === undefined ? this.#read(key, request, signal) : this.#join(running, key, request, signal)
  }

  [Symbol.dispose](): void {
    this.#store[Symbol.dispose]()
  }

  async #read(key: string, request: ContentRequest, signal: AbortSignal): Promise<Answer> {
    const read: SharedRead = {}
    this.#reads.set(key, read)
    try {
      const answer = await this.#parts.upstream.ask(request, signal)
      const checksum = crc32(key)
      const isRepeated = read.waiters !== undefined || this.#misses.get(checksum) === true
      const length = storableLengthOf(answer, request)
      this.#misses.set(checksum, length !== undefined)
      return length !== undefined && isRepeated ? this.#store.add(key, await buffered(answer, length), answer) : answer
    } finally {
      this.#reads.delete(key)
      read.waiters?.timer[Symbol.dispose]()
      read.waiters?.released.resolve(signal.aborted ? 'abandoned' : 'ended')
    }
  }

  async #join(read: SharedRead, key: string, request: ContentRequest, signal: AbortSignal): Promise<Answer> {
    const { upstream, clock } = this.#parts
    // The downloads of a large file would wait for each other in vain.
    if (this.#misses.get(crc32(key)) === false) return upstream.ask(request, signal)
    if (read.waiters === undefined) {
      const released = Promise.withResolvers<Outcome>()
      read.waiters = { released, timer: clock.every(sharedWaitMs, () => released.resolve('slow')) }
    }
    const outcome = await unlessAborted(read.waiters.released.promise, signal)
    return outcome === 'abandoned' ? this.ask(request, signal) : (this.#store.get(key) ?? upstream.ask(request, signal))
  }
}

/**
 * All that Kubo reads of a request. The conditions are part of it, so status 304 is Kubo's own verdict too.
 * @returns `undefined` if the request must reach Kubo
 */
function keyOf({ isPinned, method, path, headers }: ContentRequest): string | undefined {
  // The gateway cannot see a denied block inside a file. A takedown removes the pins that contain it, and that ends their hits.
  if (!isPinned) return undefined
  if (bypassHeaders.some(name => headers[name] !== undefined) || headers['cache-control']?.includes('only-if-cached')) return undefined
  return [method, path, headers.accept, headers['if-none-match'], headers['if-modified-since']].join('\n')
}

/** @returns the length of the body, or `undefined` if the response may not be stored */
function storableLengthOf({ statusCode, headers, source, isChecked }: Answer, { method }: ContentRequest): number | undefined {
  if ((statusCode !== 200 && statusCode !== 304) || source === 'fetched' || !isChecked) return undefined
  // A CAR and a TAR, whose ETags are weak, and a listing are generated. After an error they can still have status 200 and a length.
  if (!headers.etag?.startsWith('"') || isListing(headers.etag)) return undefined
  // A proxy in front of Kubo may answer each client differently.
  if (headers['set-cookie'] || headers['content-encoding'] || !/^accept$/i.test(headers.vary ?? 'accept')) return undefined
  const length = method === 'HEAD' || statusCode === 304 ? 0 : Number(headers['content-length'])
  return length <= bodyBytesMax ? length : undefined
}

/** @throws Refusal unless the body arrives whole */
async function buffered(answer: Answer, length: number): Promise<BufferedResponse> {
  const brokenOff = () => new Refusal(502, 'no holder could send all of this file: ask again shortly')
  const body = Buffer.allocUnsafeSlow(length)
  let received = 0
  try {
    for await (const chunk of answer) {
      body.set(chunk, received)
      received += chunk.length
      recycle(chunk)
    }
  } catch {
    throw brokenOff()
  }
  if (received !== length) throw brokenOff()
  const { statusCode, statusMessage, headers } = answer
  // Node adds the current date. An old one would shorten the time for which browsers keep the response.
  const rawHeaders = answer.rawHeaders.filter((_, at, all) => all[at - (at % 2)]?.toLowerCase() !== 'date')
  return { statusCode, statusMessage, headers, rawHeaders, body }
}
