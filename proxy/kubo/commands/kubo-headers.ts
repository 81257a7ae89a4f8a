/**
 * The headers that Kubo adds to every answer: its name and version, and those of its setting `API.HTTPHeaders`. Answers of the proxy get the same. They are
 * read from Kubo's answer to `version`.
 */

import { messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Header } from '../http/head.ts'
import { headerPairs } from '../http/head.ts'
import type { Upstream } from '../http/upstream.ts'

const cacheMs = 60_000
const timeoutMs = 5_000
/** Wait after a failed attempt, so that not every call makes another. */
const retryMs = 1_000

/** Headers that are specific to the response to `version`, or to its client. */
const responseSpecific =
  /^(access-control-allow-(credentials|origin)|connection|content-length|content-type|date|keep-alive|trailer|transfer-encoding|vary|x-(chunked|stream)-output)$/i

const exposed = 'X-Stream-Output, X-Chunked-Output, X-Content-Length'
const defaultHeaders: readonly Header[] = [
  ['Access-Control-Allow-Headers', exposed],
  ['Access-Control-Expose-Headers', exposed]
]

export class KuboHeaders {
  readonly #parts: { readonly upstream: Upstream; readonly clock: Clock; readonly log: Log }
  #headers = defaultHeaders
  #untilMs = Number.NEGATIVE_INFINITY
  #refreshing: Promise<void> | null = null

  constructor(parts: { upstream: Upstream; clock: Clock; log: Log }) {
    this.#parts = parts
  }

  /**
   * Returns the headers that were read last. Only the first call waits for Kubo; later updates run in the background.
   * @param authorization of the client, because Kubo may require one
   */
  async get(authorization: string | undefined): Promise<readonly Header[]> {
    if (this.#parts.clock.monotonicMs() >= this.#untilMs) {
      this.#refreshing ??= this.#refresh(authorization).finally(() => {
        this.#refreshing = null
      })
      if (this.#headers === defaultHeaders) await this.#refreshing
    }
    return this.#headers
  }

  /** Never rejects: an answer without these headers is better than an error. */
  async #refresh(authorization: string | undefined): Promise<void> {
    const { upstream, clock, log } = this.#parts
    try {
      const { status, headers } = await upstream.post('version', {
        headers: authorization === undefined || upstream.authorization !== null ? [] : ['Authorization', authorization],
        signal: AbortSignal.timeout(timeoutMs)
      })
      this.#untilMs = clock.monotonicMs() + (status === 200 ? cacheMs : retryMs)
      if (status === 200) this.#headers = headerPairs(headers).filter(([name]) => !responseSpecific.test(name))
    } catch (error) {
      this.#untilMs = clock.monotonicMs() + retryMs
      log.debug({ reason: messageOf(error) }, 'cannot read the headers of kubo')
    }
  }
}
