/**
 * Passes a request to Kubo, and Kubo's response back. Both bodies flow at the same time, and nothing waits for the end of either. So early
 * refusals, progress lines, trailers and endless streams reach the client as Kubo sends them.
 */

import { addAbortListener } from 'node:events'
import type { ClusterError } from '../../../src/errors.ts'
import { streamErrorOf } from '../../../src/kubo/kubo-error.ts'
import type { Exchange } from './exchange.ts'
import { endToEndHeaders, type Header, hasBody, headerOf, type RequestHead } from './head.ts'
import type { Upstream } from './upstream.ts'

/** Follows a call that passes to Kubo. */
export interface PassListener {
  /** Ends the call. */
  readonly signal?: AbortSignal
  /** Called right before Kubo gets the call. */
  readonly onSent?: () => void
  /** Called whenever the response has to wait for the client. */
  readonly onBackpressure?: () => void
  /** Gets the body of the response. `bytes` are valid only during the call. */
  readonly onContent?: (bytes: Buffer) => void
  /** Called when Kubo has been silent for a while, although the client reads. */
  readonly onStall?: () => void
  /** Called when the response is complete. */
  readonly onAnswered?: (outcome: Outcome) => void
}

/** `refused`: Kubo has not begun the command. */
export type Outcome = 'succeeded' | 'failed' | 'refused'

export interface PassedRequest {
  /** As Kubo gets it. */
  readonly head: RequestHead
  /** Changes the headers of Kubo's response for the client. */
  readonly toClient: (headers: readonly Header[]) => readonly Header[]
}

interface PassOptions extends PassedRequest {
  readonly upstream: Pick<Upstream, 'send' | 'unreachable'>
  readonly listeners: readonly PassListener[]
}

/** Kubo does not fail at a bad block inside a file, but waits for another node to send it. */
const stallMs = 3_000

/** @returns why Kubo has not answered. Nothing is written to the client then */
export async function passThrough(exchange: Exchange, options: PassOptions): Promise<ClusterError | undefined> {
  const { head, upstream, listeners } = options
  const { response } = exchange
  for (const listener of listeners) listener.onSent?.()
  const body = hasBody(exchange.head) ? exchange.body() : undefined
  using call = upstream.send({ method: head.method, path: head.target, headers: head.headers, body, endsWithOutage: true })
  // A client that has only closed its sending side may still read, so Kubo decides what becomes of its call.
  exchange.onCancel(reason => (response.isOver ? call.abort(reason) : call.halfClose()))
  for (const { signal } of listeners) if (signal) addAbortListener(signal, () => call.abort(signal.reason))
  let isWaitingForClient = false
  using stall = setTimeout(() => {
    if (!isWaitingForClient) for (const listener of listeners) listener.onStall?.()
  }, stallMs)
  try {
    const { status, headers } = await call.head()
    response.begin(status, options.toClient(endToEndHeaders(headers)), { length: headerOf(headers, 'content-length') })
    for (let bytes = await call.read(); bytes !== undefined; bytes = await call.read()) {
      for (const listener of listeners) listener.onContent?.(bytes)
      isWaitingForClient = !response.forward(bytes)
      if (isWaitingForClient) {
        for (const listener of listeners) listener.onBackpressure?.()
        await response.drained()
        isWaitingForClient = false
      }
      if (response.isOver) return undefined
      stall.refresh()
    }
    for (const listener of listeners) listener.onAnswered?.(outcomeOf(status, call.trailers))
    response.end(endToEndHeaders(call.trailers))
  } catch (error) {
    if (!response.hasBegun) return upstream.unreachable(error)
    response.abort()
  }
  return undefined
}

function outcomeOf(status: number, trailers: readonly string[]): Outcome {
  if (status >= 300 && status < 500) return 'refused'
  return status === 500 || streamErrorOf(trailers) !== undefined ? 'failed' : 'succeeded'
}
