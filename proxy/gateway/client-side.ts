/** What passes between a client's connection and Kubo: the headers of the request, and the response. */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import { endWithUnreadBody, resetConnection, resetLater } from '../http/closing.ts'
import type { Answer } from './answer.ts'

/** Headers about one connection, which are not passed on: RFC 9110, section 7.6.1. */
const hopByHop = /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade)$/i
/** For a client that has stopped reading. Longer than the idle timeout for Kubo. */
const idleTimeoutMs = 125_000
const answerEvent = Symbol('answer')

/** The headers of a client's request that are meant for Kubo. */
export function headersForKubo(request: IncomingMessage, { hasUsers }: { hasUsers: boolean }): IncomingHttpHeaders {
  const isForKubo = (name: string) =>
    !hopByHop.test(name) && !/^(content-length|expect)$/.test(name) && !(hasUsers && name === 'authorization')
  return {
    // Kubo redirects browsers to a host for each root, with the scheme that this header names.
    ...('encrypted' in request.socket && { 'x-forwarded-proto': 'https' }),
    ...Object.fromEntries(Object.entries(request.headers).filter(([name]) => isForKubo(name)))
  }
}

/**
 * Writes Kubo's response, no faster than the client reads it. A response that breaks off never looks complete.
 * @param rawHeaders names and values in turn
 */
export function sendResponse(answer: Answer, request: IncomingMessage, response: ServerResponse, rawHeaders = answer.rawHeaders): void {
  if (response.destroyed) return void answer.destroy()
  endWithUnreadBody(request, response)
  // A reset frees the kernel's buffers at once. After an orderly close, a body without a length would look complete.
  response.setTimeout(idleTimeoutMs, () => resetConnection(request.socket))
  response.emit(answerEvent, answer)
  const headers = rawHeaders.filter((_, at, all) => !hopByHop.test(all[at - (at % 2)] ?? ''))
  response.writeHead(answer.statusCode, answer.statusMessage, headers)
  response.once('close', () => answer.destroy())
  answer.once('error', () => {
    const looksFinished = !response.chunkedEncoding && answer.headers['content-length'] === undefined
    if (looksFinished && response.socket) resetLater(response.socket)
    else response.destroy()
  })
  answer.once('end', () => {
    const trailers = answer.rawTrailers
    if (trailers.length > 0)
      response.addTrailers(trailers.flatMap((name, at) => (at % 2 === 0 ? [[name, trailers[at + 1] ?? '']] : [])) as [string, string][])
  })
  answer.sendTo(response)
}

/** Calls `listener` when {@link sendResponse} begins to write `response`. */
export function onAnswer(response: ServerResponse, listener: (answer: Answer) => void): void {
  response.once(answerEvent, listener)
}
