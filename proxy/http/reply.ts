/** The responses of a port: a JSON document, a stream of lines, or an error. */
import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { FastifyReply } from 'fastify'
import {
  errorToJson,
  faultHeader,
  faultToHeader,
  retryAfterSeconds,
  streamErrorTrailer,
  toHeaderText,
  trailerLine,
  trailerLineHeader
} from '../../src/api/json/fault.ts'
import type { Json } from '../../src/api/json/fields.ts'
import { first as firstOf, type Query } from '../../src/api/json/options.ts'
import { ClusterError, type Fault, messageOf } from '../../src/errors.ts'
import { TextBatcher } from '../../src/runtime/text-batcher.ts'
import { endWithUnreadBody, resetLater } from './closing.ts'
import { httpStatusOf } from './faults.ts'
import { waitForDrain } from './reader.ts'
import { logOf, requestIdHeader } from './request-log.ts'

/** Characters that are buffered before a write. */
const flushAt = 64 * 1024
/** Characters of a JSON list that are buffered before its response begins. */
const listPartLength = 1024 * 1024

/** Keeps a connection open. Parsers of JSON skip it between values, and it ends no line. */
export const heartbeat = ' '

/** Name of the Fastify decorator with a signal that aborts at shutdown. Endless responses must then end. */
export const stoppingName = 'stopping'

/** Writes to Node's response directly. Fastify would add a charset, and be slower. */
export function sendJson(reply: FastifyReply, status: number, document: Json | readonly unknown[]): void {
  const body = `${JSON.stringify(document)}\n`
  // A string leaves in one packet with its head, a buffer would not.
  begin(reply, status, { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) }).end(body)
}

export function sendEmpty(reply: FastifyReply): void {
  begin(reply, 204, { 'Content-Type': 'application/json' }).end()
}

/** Writes the head of a response and takes it over from Fastify. */
export function begin(reply: FastifyReply, status: number, headers: OutgoingHttpHeaders | string[] = {}): ServerResponse {
  reply.hijack()
  endWithUnreadBody(reply.request.raw, reply.raw)
  return reply.raw.setHeader(requestIdHeader, String(reply.request.raw.id)).writeHead(status, headers)
}

/** How one API writes its errors. */
export interface ErrorForm {
  readonly type: string
  body(status: number, message: string): string
  /** Statuses of faults that differ from those of the other APIs. */
  readonly statuses?: Readonly<Partial<Record<Fault['code'], number>>>
}

/** The form of the REST API: `{"code","message"}`. */
export const restErrors: ErrorForm = {
  type: 'application/json',
  body: (status, message) => `${JSON.stringify(errorToJson(status, message))}\n`
}

/** One line of text. */
export const textErrors: ErrorForm = { type: 'text/plain', body: (_status, message) => `${message}\n` }

/** Sends an error with this status. Headers that were set before stay. */
export function refuse(reply: FastifyReply, form: ErrorForm, status: number, message: string): void {
  const body = form.body(status, message)
  begin(reply, status, { 'Content-Type': form.type, 'Content-Length': Buffer.byteLength(body) }).end(body)
}

/** Sends an error in the form of the API. An error that is no `ClusterError` is a bug: it is logged, and the client gets only the id of the request. */
export function sendError(reply: FastifyReply, error: unknown, form: ErrorForm = restErrors): void {
  if (reply.raw.destroyed) {
    // The client has left, which is the likely reason of this error.
    reply.hijack()
    return
  }
  const log = logOf(reply.request.raw, reply.raw)
  if (error instanceof ClusterError) {
    const status = form.statuses?.[error.code] ?? httpStatusOf(error.fault)
    reply.raw.setHeader(faultHeader, faultToHeader(error.fault))
    if (error.fault.code === 'overloaded') reply.raw.setHeader('Retry-After', retryAfterSeconds(error.fault))
    log.debug({ fault: error.fault, reason: error.message }, 'refused')
    refuse(reply, form, status, error.message)
    return
  }
  // Errors of Fastify, such as a body beyond the limit, have a status.
  const status = (error as { statusCode?: unknown } | null)?.statusCode
  if (typeof status === 'number' && status >= 400 && status < 500) {
    refuse(reply, form, status, messageOf(error))
    return
  }
  log.error({ err: error }, 'request failed')
  refuse(reply, form, 500, `internal error: the log of this peer has more under request ${reply.request.raw.id}`)
}

/**
 * As {@link sendLines}, for a stream whose first item may take hours. The head is sent at once, so only an error that needs no waiting gets a
 * status.
 */
export function sendFollowed<T>(reply: FastifyReply, items: AsyncIterable<T>, toJson: (item: T) => Json): Promise<void> {
  return sendLineTexts(reply, items, item => JSON.stringify(toJson(item)), { sendsHeadAtOnce: true })
}

/** As {@link sendTexts}, with each item as a JSON document. */
export function sendLines<T>(reply: FastifyReply, items: AsyncIterable<T>, toJson: (item: T) => Json): Promise<void> {
  return sendTexts(reply, items, item => JSON.stringify(toJson(item)))
}

/**
 * Streams one line for each item, within a tick of the event loop, with backpressure. Without items the status is 204. An error before the
 * first line is thrown, so that the caller can send it with a status. A later error is sent in the trailers; HTTP/1.0 has none, so there the
 * connection is reset.
 */
export function sendTexts<T>(reply: FastifyReply, items: AsyncIterable<T>, toText: (item: T) => string): Promise<void> {
  return asksForList(reply) ? sendLineTexts(reply, listOf(items, toText), part => part) : sendLineTexts(reply, items, toText)
}

/** One JSON list is for clients that read whole documents, such as generated ones. */
export function asksForList({ request }: FastifyReply): boolean {
  return firstOf(request.query as Query, 'form') === 'list'
}

/** A JSON array in chunks. An error within the first chunk still gets a status; a later one leaves the array unclosed. */
async function* listOf<T>(items: AsyncIterable<T>, toText: (item: T) => string): AsyncGenerator<string, void, undefined> {
  let part = '['
  let isFirst = true
  for await (const item of items) {
    part += `${isFirst ? '' : ',\n'}${toText(item)}`
    isFirst = false
    if (part.length < listPartLength) continue
    yield part
    part = ''
  }
  yield `${part}]`
}

/** Ends a response that has begun with the error as its last line, and then resets the connection, which every client notices. */
export function breakOff({ raw: response, request }: FastifyReply, error: unknown): void {
  if (response.destroyed) return
  response.write(restErrors.body(error instanceof ClusterError ? httpStatusOf(error.fault) : 500, messageOf(error)))
  resetLater(response.socket ?? request.raw.socket)
}

/** As {@link sendTexts}, but never as a list. @param options.breaksOff an error after the first line goes to {@link breakOff} */
export async function sendLineTexts<T>(
  reply: FastifyReply,
  items: AsyncIterable<T>,
  toText: (item: T) => string,
  { sendsHeadAtOnce = false, breaksOff = false } = {}
): Promise<void> {
  const iterator = items[Symbol.asyncIterator]()
  const first = iterator.next()
  const early = await (sendsHeadAtOnce ? Promise.race([first, nextTurn()]) : first)
  if (early?.done) {
    sendEmpty(reply)
    return
  }
  const request = reply.request.raw
  // Node throws if a response has trailers but no chunks.
  const hasTrailers = request.httpVersion !== '1.0' && request.method !== 'HEAD'
  const response = begin(reply, 200, {
    'Content-Type': 'application/json',
    // Makes nginx forward each line at once. Otherwise it buffers some KiB, and clients that wait for a line time out.
    'X-Accel-Buffering': 'no',
    ...(hasTrailers && { Trailer: 'X-Stream-Error' })
  })
  if (request.method === 'HEAD') {
    response.end()
    await iterator.return?.()
    return
  }
  if (early === undefined) response.flushHeaders()
  const lines = new TextBatcher(chunk => response.destroyed || response.write(chunk))
  const flush = (): Promise<void> => {
    lines.flush()
    return waitForDrain(response)
  }
  let trailers: Readonly<Record<string, string>> = { [streamErrorTrailer]: '' }
  try {
    for (let item: IteratorResult<T, unknown> = early ?? (await first); !item.done; item = await iterator.next()) {
      const text = toText(item.value)
      if (lines.add(text === heartbeat ? text : `${text}\n`) >= flushAt || response.writableNeedDrain) await flush()
      if (response.destroyed) {
        await iterator.return?.()
        return
      }
    }
  } catch (error) {
    // The iteration was aborted because the client has left.
    if (response.destroyed) return
    logOf(request, response).warn({ err: error }, 'stream failed after its first line')
    if (breaksOff) return await flush().then(() => breakOff(reply, error))
    trailers = {
      [streamErrorTrailer]: toHeaderText(messageOf(error)),
      ...(error instanceof ClusterError && { [faultHeader]: faultToHeader(error.fault) })
    }
  }
  const hasTrailerLine = !asksForList(reply) && request.headers[trailerLineHeader] !== undefined
  if (hasTrailerLine) lines.add(`${trailerLine(trailers)}\n`)
  await flush()
  if (hasTrailers) response.addTrailers(trailers)
  if (hasTrailers || hasTrailerLine || trailers[streamErrorTrailer] === '') response.end()
  else resetLater(response.socket ?? request.socket)
}
