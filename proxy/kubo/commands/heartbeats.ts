/**
 * Keeps a client or a reverse proxy from closing the connection while copies are made. Parsers of JSON and XML skip a space between values,
 * but in text it would show. After the first one a failure can no longer have a status, so direct clients get them as late as possible.
 */
import type { ReadAdmission } from '../../../src/api/read-permits.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { AbortScope, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { Wakeup } from '../../../src/runtime/worker.ts'
import type { Cid, PinProgress } from '../../../src/types.ts'
import { heartbeatMsOf, type ReverseProxy } from '../../http/reverse-proxy.ts'
import type { Format } from './call.ts'
import type { CommandAnswer } from './command-answer.ts'

export interface HeartbeatSettings {
  readonly format: Format
  readonly proxy: ReverseProxy | undefined
  readonly pinTimeoutMs: number
}

/** After the first interval and this time, a proxy with a default timeout is about to give up. */
const rootReadMs = 35_000

/** @param hasBodyEnded none is sent before, because nginx stops sending a body once the response has begun */
export function sendUploadHeartbeats(
  answer: CommandAnswer,
  settings: HeartbeatSettings,
  hasBodyEnded: () => boolean
): Disposable | undefined {
  const intervalMs = prepare(answer, settings)
  return intervalMs === undefined ? undefined : setInterval(() => hasBodyEnded() && void answer.write(' '), intervalMs)
}

interface PinHeartbeatsParts {
  readonly answer: CommandAnswer
  readonly reads: ReadAdmission
  readonly kubo: { json(command: string, query: Readonly<Record<string, string>>, signal: AbortSignal): Promise<unknown> }
  readonly clock: Pick<Clock, 'sleep'>
}

/**
 * The heartbeats of `pin/add` and `pin/update`. They begin only when each root that the call waits for has a block, so that a pin of
 * content that nobody has never gets status 200. Interim responses would leave the status open, but nginx takes them for the final one.
 */
export class PinHeartbeats implements Disposable {
  readonly #parts: PinHeartbeatsParts
  readonly #ended = new AbortController()
  /** The roots that lack copies, and whether each has a block. */
  readonly #roots = new Map<Cid, boolean>()
  readonly #changed = new Wakeup()
  #isAllowed = false

  private constructor(parts: PinHeartbeatsParts) {
    this.#parts = parts
  }

  /** @returns `undefined` if the format has no heartbeats */
  static start(parts: PinHeartbeatsParts, settings: HeartbeatSettings): PinHeartbeats | undefined {
    const intervalMs = prepare(parts.answer, settings)
    if (intervalMs === undefined) return undefined
    const heartbeats = new PinHeartbeats(parts)
    // It rejects only when the call has ended.
    heartbeats.#send(intervalMs).catch(() => {})
    return heartbeats
  }

  onProgress(cid: Cid, { nodes, pinned, done }: PinProgress): void {
    if (done) this.#roots.delete(cid)
    else this.#roots.set(cid, nodes > 0 || pinned > 0 || this.#roots.get(cid) === true)
    this.#changed.wake()
  }

  /** Call it if the rest of the call waits for no block. */
  allow(): void {
    this.#isAllowed = true
    this.#changed.wake()
  }

  [Symbol.dispose](): void {
    this.#ended.abort()
  }

  async #send(intervalMs: number): Promise<void> {
    const { answer, clock } = this.#parts
    const { signal } = this.#ended
    await clock.sleep(intervalMs, { signal })
    // The lines of `progress=true` keep the connection open.
    if (answer.hasBegun) return
    await unlessAborted(this.#untilRootsHaveBlocks(), signal)
    for (;;) {
      await answer.write(' ')
      await clock.sleep(intervalMs, { signal })
    }
  }

  /** Takes one root at a time, because Kubo runs few provider lookups for all its clients. */
  async #untilRootsHaveBlocks(): Promise<void> {
    // A call that resolves a path waits for no root yet, and reports nothing.
    if (!this.#isAllowed) await this.#changed.reset()
    for (const cid of [...this.#roots.keys()]) {
      const lacksBlock = (): boolean => this.#roots.get(cid) === false && !this.#isAllowed
      // If the read fails, the progress of the holders still counts.
      if (lacksBlock()) this.#readRoot(cid).catch(() => {})
      while (lacksBlock()) await this.#changed.reset()
    }
  }

  /** A pin that waits in a queue reports no block, although its content may be there. So this Kubo asks for the root. */
  async #readRoot(cid: Cid): Promise<void> {
    const { reads, kubo } = this.#parts
    using permit = await reads.admitRead([`/ipfs/${cid}`])
    using limit = new AbortScope([this.#ended.signal, permit?.signal], { ms: rootReadMs })
    await kubo.json('block/stat', { arg: cid }, limit.signal)
    if (this.#roots.has(cid)) this.#roots.set(cid, true)
    this.#changed.wake()
  }
}

/** Adds the header that heartbeats need. @returns their interval, or `undefined` if the format has none */
function prepare(answer: CommandAnswer, { format, proxy, pinTimeoutMs }: HeartbeatSettings): number | undefined {
  // Otherwise nginx keeps heartbeats and progress in its buffer.
  if (proxy !== undefined) answer.addHeader(['X-Accel-Buffering', 'no'])
  if (format === 'text') return undefined
  return heartbeatMsOf(proxy, pinTimeoutMs)
}
