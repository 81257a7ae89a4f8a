/**
 * The headers that Kubo adds to every answer: its name and version, and those of its setting `API.HTTPHeaders`. Answers of the proxy get the same. They are
 * read from Kubo's answer to `version`.
 */

import { messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Header } from '../http/response-writer.ts'
import type { Upstream } from '../http/upstream.ts'

const keptMs = 60_000
const timeoutMs = 5_000
/** Wait after a failed attempt, so that not every call makes another. */
const failedMs = 1_000

/** Headers that are about the answer to `version` or its client only. */
const own =
  /^(access-control-allow-(credentials|origin)|connection|content-length|content-type|date|keep-alive|trailer|transfer-encoding|vary|x-(chunked|stream)-output)$/i

const exposed = 'X-Stream-Output, X-Chunked-Output, X-Content-Length'
const unknownHeaders: readonly Header[] = [
  ['Access-Control-Allow-Headers', exposed],
  ['Access-Control-Expose-Headers', exposed]
]

export class KuboHeaders {
  readonly #parts: { readonly upstream: Upstream; readonly clock: Clock; readonly log: Log }
  #headers = unknownHeaders
  #untilMs = Number.NEGATIVE_INFINITY
  #asking: Promise<void> | null = null

  constructor(parts: { upstream: Upstream; clock: Clock; log: Log }) {
    this.#parts = parts
  }

  /**
   * Returns the headers that were read last. Only the first call waits for Kubo; later updates run in the background.
   * @param authorization of the client, because Kubo may require one
   */
  async get(authorization: string | undefined): Promise<readonly Header[]> {
    if (this.#parts.clock.monotonicMs() >= this.#untilMs) {
      this.#asking ??= this.#ask(authorization).finally(() => {
        this.#asking = null
      })
      if (this.#headers === unknownHeaders) await this.#asking
    }
    return this.#headers
  }

  /** Never rejects: an answer without these headers is better than an error. */
  async #ask(authorization: string | undefined): Promise<void> {
    const { upstream, clock, log } = this.#parts
    try {
      const { status, headers } = await upstream.post('version', {
        headers: authorization === undefined || upstream.authorization !== null ? [] : ['Authorization', authorization],
        signal: AbortSignal.timeout(timeoutMs)
      })
      this.#untilMs = clock.monotonicMs() + (status === 200 ? keptMs : failedMs)
      if (status !== 200) return
      const learnt: Header[] = []
      for (let at = 0; at < headers.length; at += 2) {
        const [name = '', value = ''] = headers.slice(at, at + 2)
        if (!own.test(name)) learnt.push([name, value])
      }
      this.#headers = learnt
    } catch (error) {
      this.#untilMs = clock.monotonicMs() + failedMs
      log.debug({ reason: messageOf(error) }, 'headers of kubo not learnt')
    }
  }
}
