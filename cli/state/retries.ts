/** Retries a request after rate limiting or a transient failure, which hosted pinning services produce in the middle of a long list. */

import { STATUS_CODES } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { peerUnreachable } from '../../src/errors.ts'
import { backoffAfter } from '../../src/runtime/backoff.ts'
import { type Clock, systemClock } from '../../src/runtime/clock.ts'

interface Reply {
  readonly statusCode: number
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: { dump(): Promise<void> }
}

interface RetryOptions {
  /** The server, for messages. */
  readonly server: string
  /** The request only probes the kind of server. Some answer 500 for an unknown route, so that status is not retried. */
  readonly isProbe: boolean
  readonly onWait: (status: number, waitMs: number) => void
  readonly sleep?: (ms: number) => Promise<unknown>
}

/** Without `Retry-After` these take four minutes, which outlasts a limit per minute and a restart. */
export const attemptsMax = 10
const firstWaitMs = 1_000
export const waitMsMax = 60_000
export const retryAfterMsMax = 3_600_000

/** The sleep of this clock keeps the process alive, unlike that of the system's clock. */
export const waitingClock: Clock = { ...systemClock, sleep: (ms, options) => setTimeout(ms, undefined, options) }

/**
 * @returns the first reply that is neither 429 nor a transient 5XX
 * @throws ClusterError `peer_unreachable` with the last status
 */
export async function withRetries<R extends Reply>(
  request: () => Promise<R>,
  { server, isProbe, onWait, sleep = setTimeout }: RetryOptions
): Promise<R> {
  for (let attempt = 1; ; attempt++) {
    const reply = await request()
    const { statusCode: status } = reply
    if (status !== 429 && (status < 500 || status === 501 || (status === 500 && isProbe))) return reply
    await reply.body.dump()
    const waitMs = Math.max(retryAfterMs(reply), backoffAfter(attempt, { firstMs: firstWaitMs, maxMs: waitMsMax }))
    if (attempt === attemptsMax || waitMs > retryAfterMsMax) {
      const why =
        waitMs > retryAfterMsMax ? `and asks to wait ${Math.ceil(waitMs / 60_000)} minutes` : `to ${attemptsMax} attempts in a row`
      throw peerUnreachable(`${server} answers ${statusText(status)} ${why}: nothing was imported, run the command again later`)
    }
    onWait(status, waitMs)
    await sleep(waitMs)
  }
}

/** `429 Too Many Requests` */
export function statusText(status: number): string {
  return `${status} ${STATUS_CODES[status] ?? ''}`.trimEnd()
}

/** Seconds or a date; 0 if the header is missing or invalid. @see https://www.rfc-editor.org/rfc/rfc9110#field.retry-after */
export function retryAfterMs({ headers }: Pick<Reply, 'headers'>): number {
  const text = String(headers['retry-after'] ?? '').trim()
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1_000
  // The clock of the server may differ from this one.
  return Date.parse(text) - (Date.parse(String(headers.date)) || Date.now()) || 0
}
