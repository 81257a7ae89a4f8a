/** What a response must do differently behind a reverse proxy. */
import type { IncomingMessage } from 'node:http'
import { refused } from '../../src/errors.ts'

export type ReverseProxy = 'nginx' | 'other'

/** Well below the 60 s for which nginx and most load balancers wait by default. */
const proxiedHeartbeatMs = 20_000
/** Below the five minutes for which the `fetch` of Node.js waits. */
const directHeartbeatMs = 240_000
/** The lines of about 200,000 files. */
const heldBytesMax = 32 << 20
const forwardingHeaders: readonly string[] = ['forwarded', 'via', 'x-forwarded-for', 'x-real-ip']
/** The headers that nginx writes itself, as it spells them. */
const nginxHeaders: readonly string[] = ['Host', 'Connection', 'Content-Length', 'Transfer-Encoding']
/** Nearly every client sends one of these, and nginx passes them on. */
const clientHeader = /^(user-agent|content-type|accept.*)$/

/**
 * @param headers names and values alternate, in the order of the request
 * @returns `undefined` for a direct client, and for a proxy that leaves no trace, such as HAProxy
 */
export function reverseProxyOf(headers: readonly string[]): ReverseProxy | undefined {
  if (isWrittenByNginx(headers)) return 'nginx'
  return namesIn(headers).some(name => forwardingHeaders.includes(name)) ? 'other' : undefined
}

/** The interval of the spaces that keep the connection of a call open while copies are made. */
export function heartbeatMsOf(proxy: ReverseProxy | undefined, pinTimeoutMs: number): number {
  // After twice the timeout, a copy that gets no block has failed.
  return Math.min(proxy === undefined ? directHeartbeatMs : proxiedHeartbeatMs, 2 * pinTimeoutMs)
}

/**
 * nginx adds no forwarding header unless it is told to. But it writes `Host` and its other headers before all those of its client, and
 * never sends `Expect`, `Connection: keep-alive` or two framings. Since 1.29.7 it sends no `Connection`, so only the framing may be left.
 */
function isWrittenByNginx(headers: readonly string[]): boolean {
  const names = namesIn(headers)
  const headerValue = (name: string): string | undefined => (names.includes(name) ? headers[2 * names.indexOf(name) + 1] : undefined)
  if (names.includes('expect') || !/^(close|te)$/.test(headerValue('connection') ?? 'close')) return false
  if (names.includes('content-length') && names.includes('transfer-encoding')) return false
  // Java's client writes the length first.
  if (!names.includes('connection') && names.indexOf('host') > names.findIndex(name => /^(content-length|transfer-encoding)$/.test(name)))
    return false
  const places = nginxHeaders.map(name => names.indexOf(name.toLowerCase())).filter(at => at !== -1)
  if (places.length < 2 || !places.every(at => nginxHeaders.includes(headers[2 * at] ?? ''))) return false
  const firstOfClient = names.findIndex(name => clientHeader.test(name))
  if (firstOfClient !== -1) return places.every(at => at < firstOfClient)
  // Node's `http.request` without headers looks the same. So this counts only with a body, where the call would otherwise hang.
  // With its defaults, a current nginx buffers the body and states its length.
  return names.includes('transfer-encoding') ? names.includes('connection') : Number(headerValue('content-length')) > 0
}

function namesIn(headers: readonly string[]): readonly string[] {
  return headers.filter((_, at) => at % 2 === 0).map(name => name.toLowerCase())
}

interface HeldLines<Line> {
  readonly proxy: ReverseProxy | undefined
  readonly hasBodyEnded: () => boolean
  /** Such a line is dropped instead of held, because a later one makes it obsolete. */
  readonly isProgress: (line: Line) => boolean
  /** Roughly the memory that a line takes. */
  readonly bytesOf: (line: Line) => number
}

/**
 * Behind a reverse proxy, holds the lines of a response back until the request's body has ended. nginx stops sending a body once the
 * response has begun, and so does Caddy for clients of HTTP/1.1. If too many lines are held, other proxies get them after all.
 *
 * @throws ClusterError `refused` if too many lines are held behind nginx, where the call would hang
 */
export function afterBody<Line>(lines: AsyncIterable<Line>, options: HeldLines<Line>): AsyncIterable<Line> {
  return options.proxy === undefined ? lines : held(lines, options)
}

/** The options of {@link afterBody} that come from a request of Node's server. */
export function bodyOf(request: IncomingMessage): Pick<HeldLines<never>, 'proxy' | 'hasBodyEnded'> {
  // Hardly any client but a proxy still speaks HTTP/1.0.
  const proxy = reverseProxyOf(request.rawHeaders) ?? (request.httpVersion === '1.0' ? 'other' : undefined)
  return { proxy, hasBodyEnded: () => request.complete }
}

async function* held<Line>(lines: AsyncIterable<Line>, options: HeldLines<Line>): AsyncIterable<Line> {
  const { proxy, hasBodyEnded, isProgress, bytesOf } = options
  const waiting: Line[] = []
  let heldBytes = 0
  for await (const line of lines) {
    if (hasBodyEnded() || heldBytes > heldBytesMax) {
      yield* waiting.splice(0)
      yield line
    } else if (!isProgress(line)) {
      waiting.push(line)
      heldBytes += bytesOf(line)
      if (heldBytes > heldBytesMax && proxy === 'nginx')
        throw refused('this upload has too many files to pass through nginx: send it in smaller parts, or to the port of the peer itself')
    }
  }
  yield* waiting
}
