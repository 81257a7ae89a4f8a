/**
 * Sends the change feed: as server-sent events if the client asks for them, otherwise as JSON lines. Each change and each page is encoded
 * once, and shared by all clients.
 */

import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Reader } from '../../src/api/call-options.ts'
import { type Change, changeToJson, cursorLineJson, endLineJson, type FeedPage } from '../../src/api/feed.ts'
import { ClusterError, messageOf } from '../../src/errors.ts'
import { resetConnection } from '../http/closing.ts'
import { waitForDrain } from '../http/reader.ts'
import { begin } from '../http/reply.ts'

interface Format {
  readonly type: string
  readonly preamble: string
  line(text: string, cursor?: string): string
  readonly encodedPages: WeakMap<FeedPage, Buffer>
}

const lines: Format = { type: 'application/json', preamble: '', line: text => `${text}\n`, encodedPages: new WeakMap() }
const events: Format = {
  type: 'text/event-stream',
  // Browsers connect again after this time.
  preamble: 'retry: 1000\n\n',
  line: (text, cursor) => `${cursor === undefined ? '' : `id: ${cursor}\n`}data: ${text}\n\n`,
  encodedPages: new WeakMap()
}

const encodedChanges = new WeakMap<Change, string>()

/** The feed ends for a client that reads nothing for this long. Its connection is reset after the same time again. */
export const defaultStallTimeoutMs = 30_000

/** @throws an error before the first page, so that the caller can send it with a status. An `EventSource` gets it as an event instead */
export async function sendFeed(
  reply: FastifyReply,
  pages: AsyncIterable<FeedPage>,
  { reader, stallTimeoutMs = defaultStallTimeoutMs }: { readonly reader: Pick<Reader, 'takenBytes'>; readonly stallTimeoutMs?: number }
): Promise<void> {
  const { method } = reply.request.raw
  const iterator = pages[Symbol.asyncIterator]()
  const format = wantsEvents(reply.request) ? events : lines
  let next: IteratorResult<FeedPage>
  try {
    next = await iterator.next()
  } catch (error) {
    if (format === lines || !(error instanceof ClusterError) || error.code === 'invalid') throw error
    sendEnd(reply, error.message)
    return
  }
  const response = begin(reply, 200, headersOf(format))
  let reason = 'the feed has ended'
  try {
    if (format.preamble !== '' && method !== 'HEAD') response.write(format.preamble)
    for (; !next.done && method !== 'HEAD'; next = await iterator.next()) {
      if (!response.write(bytesOf(next.value, format)) && !(await waitUntilRead(response, { reader, stallTimeoutMs }))) {
        reason = `nothing was read from this feed for ${stallTimeoutMs / 1_000} s: resume from the last place`
        const cut = setTimeout(() => resetConnection(response.socket ?? reply.request.raw.socket), stallTimeoutMs)
        response.once('close', () => clearTimeout(cut))
        break
      }
      if (response.destroyed) break
    }
  } catch (error) {
    reason = messageOf(error)
  }
  if (!response.destroyed)
    response.end(method === 'HEAD' ? undefined : format.line(JSON.stringify(endLineJson.write({ kind: 'end', reason }))))
  await iterator.return?.()
}

export function wantsEvents({ headers }: Pick<FastifyRequest, 'headers'>): boolean {
  return headers.accept?.includes('text/event-stream') ?? false
}

/** Reports to an `EventSource` why there is no feed now. After any status but 200 it would never reconnect. */
export function sendEnd(reply: FastifyReply, reason: string): void {
  begin(reply, 200, headersOf(events)).end(`${events.preamble}${events.line(JSON.stringify(endLineJson.write({ kind: 'end', reason })))}`)
}

function headersOf({ type }: Format): OutgoingHttpHeaders {
  // `X-Accel-Buffering` makes nginx forward each line at once.
  return { 'Content-Type': type, 'Cache-Control': 'no-store', 'X-Accel-Buffering': 'no' }
}

function bytesOf(page: FeedPage, { line, encodedPages }: Format): Buffer {
  return encodedPages.getOrInsertComputed(page, () => {
    const changes = page.items.map(change => line(textOf(change)))
    return Buffer.from(`${changes.join('')}${line(JSON.stringify(cursorLineJson.write({ kind: 'place', ...page })), page.place)}`)
  })
}

function textOf(change: Change): string {
  return encodedChanges.getOrInsertComputed(change, () => JSON.stringify(changeToJson(change)))
}

/** Waits until the client has read what was written, or has disconnected. @returns `false` if it reads nothing for `stallTimeoutMs` */
async function waitUntilRead(
  response: ServerResponse,
  { reader, stallTimeoutMs }: { readonly reader: Pick<Reader, 'takenBytes'>; readonly stallTimeoutMs: number }
): Promise<boolean> {
  const drained = waitForDrain(response).then(() => true)
  for (;;) {
    const before = reader.takenBytes
    const timeout = Promise.withResolvers<false>()
    using _timer = setTimeout(() => timeout.resolve(false), stallTimeoutMs)
    if ((await Promise.race([drained, timeout.promise])) || response.destroyed) return true
    if (reader.takenBytes === before) return false
  }
}
