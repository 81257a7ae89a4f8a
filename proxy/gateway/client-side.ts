/** What passes between a client's connection and Kubo: the headers of the request, and the response. */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import { Readable, type Transform } from 'node:stream'
import { endWithUnreadBody, resetConnection, resetLater } from '../http/closing.ts'
import { requestIdHeader } from '../http/request-log.ts'
import type { Answer } from './answer.ts'
import { BufferedAnswer } from './buffered-answer.ts'

/** Headers about one connection, which are not passed on: RFC 9110, section 7.6.1. */
const hopByHop = /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade)$/i
/** Another member's gateway may have answered, with an id of its own. */
const notForClient = new RegExp(`${hopByHop.source}|^${requestIdHeader}$`, 'i')
/** Kubo gets no body, and the gateway itself decides the host and the format. */
const notForKubo: ReadonlySet<string> = new Set(['content-length', 'expect', 'x-forwarded-host', 'accept'])
/** For a client that has stopped reading. Longer than the idle timeout for Kubo. */
const idleTimeoutMs = 125_000
const answerEvent = Symbol('answer')

/** The headers of a client's request that are meant for Kubo. */
export function headersForKubo(request: IncomingMessage, { hasUsers }: { hasUsers: boolean }): IncomingHttpHeaders {
  const headers: IncomingHttpHeaders = {}
  for (const name of Object.keys(request.headers))
    if (!hopByHop.test(name) && !notForKubo.has(name) && !(hasUsers && name === 'authorization')) headers[name] = request.headers[name]
  return headers
}

/** What the client gets in place of Kubo's response. */
export interface ResponseChanges {
  readonly statusCode?: number | undefined
  /** Names and values in turn. */
  readonly rawHeaders?: readonly string[]
  /** Changes the body, or fails to break it off. */
  readonly filter?: Transform
}

/** Writes Kubo's response, no faster than the client reads it. A response that breaks off never looks complete. */
export function sendResponse(answer: Answer, request: IncomingMessage, response: ServerResponse, changes: ResponseChanges = {}): void {
  const { statusCode, rawHeaders = answer.rawHeaders, filter } = changes
  if (response.destroyed) return void answer.destroy()
  endWithUnreadBody(request, response)
  // A reset frees the kernel's buffers at once. After an orderly close, a body without a length would look complete.
  response.setTimeout(idleTimeoutMs, () => resetConnection(request.socket))
  response.emit(answerEvent, answer)
  const headers = headersForClient(rawHeaders)
  // After one `setHeader`, Node would check and copy every header three times.
  headers.push(requestIdHeader, String(request.id))
  response.writeHead(statusCode ?? answer.statusCode, statusCode === undefined ? answer.statusMessage : undefined, headers)
  const breakOff = () => {
    const hasLength = headers.some((name, at) => at % 2 === 0 && name.toLowerCase() === 'content-length')
    if (!response.chunkedEncoding && !hasLength && response.socket) resetLater(response.socket)
    else response.destroy()
  }
  if (answer instanceof BufferedAnswer) {
    if (filter) Readable.from(answer).pipe(filter).once('error', breakOff).pipe(response)
    else answer.sendTo(response)
    return
  }
  response.once('close', () => answer.destroy())
  answer.once('error', breakOff)
  answer.once('end', () => {
    const trailers = answer.rawTrailers
    if (trailers.length > 0)
      response.addTrailers(trailers.flatMap((name, at) => (at % 2 === 0 ? [[name, trailers[at + 1] ?? '']] : [])) as [string, string][])
  })
  if (filter) answer.pipe(filter).once('error', breakOff).pipe(response)
  else answer.sendTo(response)
}

function headersForClient(rawHeaders: readonly string[]): string[] {
  const headers: string[] = []
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? ''
    const value = rawHeaders[at + 1] ?? ''
    if (!notForClient.test(name)) headers.push(name, value)
  }
  return headers
}

/** Calls `listener` when {@link sendResponse} begins to write `response`. */
export function onAnswer(response: ServerResponse, listener: (answer: Answer) => void): void {
  response.once(answerEvent, listener)
}
