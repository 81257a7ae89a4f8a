/**
 * Sends an upload to Kubo byte for byte, so that every option of every Kubo version works, and pins the roots of its response in the cluster.
 * A root's line is held back until the cluster has the pin, so that clients that read no trailers also notice a failure. Until then Kubo's
 * own pin protects the content.
 */
import type { Socket } from 'node:net'
import type { ClusterError } from '../../../src/errors.ts'
import { FirstPart } from '../../http/first-part.ts'
import type { Exchange } from '../http/connection.ts'
import { trimmed } from '../http/head.ts'
import type { ResponseHead } from '../http/response-parser.ts'
import { type Header, headerText } from '../http/response-writer.ts'
import { kuboError, kuboFailure } from '../http/upstream.ts'
import { CommandAnswer, sendFailure } from './command-answer.ts'
import { type CallContext, pinError } from './context.ts'
import { type AbandonedUploads, UploadAnswer } from './upload-answer.ts'
import { type Upload, uploadLine } from './uploads.ts'

interface ForwardParts extends CallContext {
  readonly exchange: Exchange
  /** A connection to Kubo, for this upload alone. */
  readonly upstream: Socket
  /** The request head for Kubo. */
  readonly head: string
  /** Translates Kubo's response head for the client. */
  readonly toClient: (responseHead: string) => string
  readonly unreachable: (error: unknown) => ClusterError
  readonly abandoned: AbandonedUploads
}

export async function forwardUpload(upload: Upload, parts: ForwardParts): Promise<void> {
  const sent = sendBody(parts)
  const { upstream, exchange, signal, abandoned } = parts
  const answer = new UploadAnswer({ upstream, response: exchange.response, signal, isUploaded: () => sent.isWhole })
  try {
    await sendAnswer(upload, parts, answer, sent.firstPart)
  } finally {
    if (signal.aborted && sent.isWhole) abandoned.take(answer)
    else answer[Symbol.dispose]()
  }
}

/** Streams the body. Once Kubo has closed the connection, the rest is discarded. */
function sendBody({ exchange, upstream, head }: ForwardParts): { readonly firstPart: FirstPart; readonly isWhole: boolean } {
  const sent = { firstPart: new FirstPart(), isWhole: false }
  upstream.write(head, 'latin1')
  upstream.on('drain', () => exchange.resumeBody())
  upstream.on('close', () => exchange.resumeBody())
  exchange.consumeBody({
    raw: bytes => {
      sent.firstPart.read(bytes)
      return upstream.destroyed || upstream.write(bytes)
    },
    end: isWhole => {
      sent.isWhole = isWhole
      if (!isWhole) upstream.end()
    }
  })
  return sent
}

async function sendAnswer(upload: Upload, parts: ForwardParts, answer: UploadAnswer, firstPart: FirstPart): Promise<void> {
  const { exchange, signal } = parts
  const { format } = parts.call
  const head = await answer.head()
  if (head === null) {
    // After a `timeout` the client is still there, and gets the reason.
    const error = signal.aborted ? signal.reason : parts.unreachable(answer.error ?? new Error('it closed the connection'))
    sendFailure(exchange.response, error)
    return
  }
  const headers = headersOf(parts.toClient(head.text))
  if (head.status !== 200) return sendRefusal(parts, answer, head, headers)
  const output = new CommandAnswer(exchange.response, {
    format,
    isStream: false,
    headers: headers.filter(([name]) => !/^(content-type|trailer)$/i.test(name))
  })
  // Like Kubo, send the head before the first line.
  output.begin()
  try {
    for await (const line of upload.lines(parts, answer, firstPart)) await output.write(uploadLine(upload, format, line))
    const trailerError = answer.streamError()
    if (trailerError !== undefined) throw kuboError(trailerError)
    signal.throwIfAborted()
    if (!answer.isWhole) exchange.response.abort()
    else output.end()
  } catch (error) {
    output.fail(pinError(error))
  }
}

/** Passes on Kubo's refusal: its status, headers, message and trailers. */
async function sendRefusal(
  { exchange, call }: ForwardParts,
  answer: UploadAnswer,
  head: ResponseHead,
  headers: readonly Header[]
): Promise<void> {
  const { response } = exchange
  const body = await answer.text()
  const isError = headers.some(([name, value]) => /^content-type$/i.test(name) && value === 'application/json')
  if (!answer.isWhole) response.abort()
  else if (call.format !== 'json' && isError) {
    const kept = headers.filter(([name]) => !/^(content-type|trailer)$/i.test(name))
    new CommandAnswer(response, { format: call.format, isStream: false, headers: kept }).fail(
      kuboFailure(head.status, JSON.parse(body), body)
    )
  } else if (headers.some(([name]) => /^trailer$/i.test(name))) {
    response.begin(head.status, headers)
    response.write(body)
    const trailerError = answer.streamError()
    response.end(trailerError === undefined ? [] : [['X-Stream-Error', headerText(trailerError)]])
  } else response.send(head.status, headers, body)
}

/** All headers of Kubo's answer except those about its connection. */
function headersOf(head: string): Header[] {
  return [...head.matchAll(/^([^:\r\n]+):([^\r\n]*)/gm)].flatMap(([, name = '', value = '']): Header[] =>
    /^(connection|content-length|date|keep-alive|transfer-encoding)$/i.test(name) ? [] : [[name, trimmed(value)]]
  )
}
