/**
 * Keeps a client or a reverse proxy from closing the connection while copies are made. Parsers of JSON and XML skip a space between values,
 * but in text it would show. After the first one a failure can no longer have a status, so direct clients get them as late as possible.
 */
import { proxiedHeartbeatMs, type ReverseProxy } from '../../http/reverse-proxy.ts'
import type { Format } from './call.ts'
import type { CommandAnswer } from './command-answer.ts'

interface HeartbeatSettings {
  readonly format: Format
  readonly proxy: ReverseProxy | undefined
  readonly pinTimeoutMs: number
  /** None is sent before, because nginx stops sending a body once the response has begun. */
  readonly hasBodyEnded?: () => boolean
}

/** Below the five minutes for which the `fetch` of Node.js waits. */
const directHeartbeatMs = 240_000

export function sendHeartbeats(answer: CommandAnswer, settings: HeartbeatSettings): Disposable | undefined {
  const { format, proxy, pinTimeoutMs, hasBodyEnded = () => true } = settings
  // Otherwise nginx keeps heartbeats and progress in its buffer.
  if (proxy !== undefined) answer.addHeader(['X-Accel-Buffering', 'no'])
  if (format === 'text') return undefined
  // After twice the timeout, a copy that gets no block has failed.
  const intervalMs = Math.min(proxy === undefined ? directHeartbeatMs : proxiedHeartbeatMs, 2 * pinTimeoutMs)
  return setInterval(() => hasBodyEnded() && void answer.write(' '), intervalMs)
}
