/**
 * The answer of a command in Kubo's form: Kubo's headers, and values as Go encodes them. An error before the first value is a status, and a later one is a
 * trailer.
 */
import type { Reader } from '../../../src/api/call-options.ts'
import { retryAfterSeconds } from '../../../src/api/json/fault.ts'
import { ClusterError, type Fault, isFault, messageOf } from '../../../src/errors.ts'
import { TextBatcher } from '../../../src/runtime/text-batcher.ts'
import type { Header } from '../http/head.ts'
import { headerText, type ResponseWriter } from '../http/response-writer.ts'
import type { Format } from './call.ts'

interface AnswerSettings {
  readonly format: Format
  /** Marks the response with `X-Chunked-Output`, as Kubo does for streams of values. */
  readonly isStream: boolean
  /** Headers for every response of a command, spelled as Kubo spells them. */
  readonly headers: readonly Header[]
}

const contentTypes: Readonly<Record<Format, string>> = { json: 'application/json', text: 'text/plain', xml: 'application/xml' }
/** Values written in one tick of the event loop are sent together, up to this many characters. */
const batchMax = 16 << 10

export class CommandAnswer {
  readonly #response: ResponseWriter
  readonly #settings: AnswerSettings
  readonly #added: Header[] = []
  readonly #values = new TextBatcher(chunk => this.#response.write(chunk))

  constructor(response: ResponseWriter, settings: AnswerSettings) {
    this.#response = response
    this.#settings = settings
  }

  /** The head has been sent, so an error can only be reported in a trailer. */
  get hasBegun(): boolean {
    return this.#response.hasBegun
  }

  /** The client's read progress, for the backpressure of lists. */
  get reader(): Reader {
    return this.#response.reader
  }

  /** Writes a value that is already encoded. Resolves when the next may be written. */
  async write(text: string): Promise<void> {
    this.begin()
    if (this.#values.add(text) < batchMax) return
    this.#values.flush()
    await this.#response.drained()
  }

  /** Writes many encoded values at once. Resolves when more may be written. */
  async chunk(bytes: Buffer): Promise<void> {
    this.begin()
    this.#values.flush()
    if (!this.#response.write(bytes)) await this.#response.drained()
  }

  /** Has no effect after the head has been sent. */
  addHeader(header: Header): void {
    this.#added.push(header)
  }

  /** Sends the head without waiting for the first value. */
  begin(): void {
    this.#begin(200)
  }

  end(): void {
    this.begin()
    this.#values.flush()
    this.#response.end()
  }

  /** Ends the answer with an error. */
  fail(error: unknown): void {
    const response = this.#response
    const { message, status, kuboCode } = failureOf(error)
    if (!response.hasBegun) {
      if (isFault(error, 'overloaded')) this.addHeader(['Retry-After', retryAfterSeconds(error.fault)])
      this.#begin(status, { isFailure: true })
      response.write(failureText(message, { format: this.#settings.format, kuboCode }))
      response.end()
      return
    }
    this.#values.flush()
    response.end([['X-Stream-Error', headerText(message)]])
  }

  /**
   * Ends the answer with an error that every client notices. Many read no trailers, and would take the last value for the result. So
   * after the head, the error is the last value, which the `ipfs` program prints, and the response breaks off.
   */
  breakOff(error: unknown): void {
    if (!this.hasBegun) return void this.fail(error)
    const { message, kuboCode } = failureOf(error)
    this.#values.add(failureText(message, { format: this.#settings.format, kuboCode }))
    this.#values.flush()
    this.#response.abort()
  }

  #begin(status: number, { isFailure = false } = {}): void {
    if (this.#response.hasBegun) return
    const { headers, isStream, format } = this.#settings
    const streamHeaders: Header[] = isStream && !isFailure ? [['X-Chunked-Output', '1']] : []
    this.#response.begin(status, [
      ...headers,
      ...this.#added,
      ['Content-Type', contentTypes[format]],
      ['Trailer', 'X-Stream-Error'],
      ...streamHeaders
    ])
  }
}

/** Sends an error as JSON with the fields `Message`, `Code` and `Type`. Kubo's clients can show only errors in this form. */
export function sendFailure(response: ResponseWriter, error: unknown, cors: readonly Header[] = []): void {
  const { message, status, kuboCode } = failureOf(error)
  response.send(status, [...cors, ['Content-Type', 'application/json']], failureText(message, { format: 'json', kuboCode }))
}

/** Sends a refusal as plain text, as Kubo does before it runs a command. */
export function sendText(response: ResponseWriter, status: number, text: string, cors: readonly Header[] = []): void {
  response.send(status, [...cors, ['Content-Type', 'text/plain; charset=utf-8'], ['X-Content-Type-Options', 'nosniff']], text)
}

/** JSON in the form of Go's encoder, with a line end. Fields that are `undefined` are left out. */
export function goJson(value: unknown): string {
  return `${JSON.stringify(value).replace(/[<>&\u2028\u2029]/g, unsafe => `\\u${unsafe.charCodeAt(0).toString(16).padStart(4, '0')}`)}\n`
}

/** An element whose children are these fields, as Go encodes a structure. */
export function xmlElement(name: string, fields: Readonly<Record<string, string | number | bigint>>): string {
  const children = Object.entries(fields).map(([field, value]) => `<${field}>${xmlText(String(value))}</${field}>`)
  return `<${name}>${children.join('')}</${name}>`
}

export function xmlText(text: string): string {
  const escapes: Readonly<Record<string, string>> = { '"': '&#34;', "'": '&#39;', '&': '&amp;', '<': '&lt;', '>': '&gt;' }
  return text.replace(/["'&<>]/g, character => escapes[character] ?? character)
}

function failureText(message: string, { format, kuboCode }: { format: Format; kuboCode: number }): string {
  switch (format) {
    case 'text':
      return message
    case 'xml':
      return xmlElement('Error', { Message: message, Code: kuboCode })
    case 'json':
      return goJson({ Message: message, Code: kuboCode, Type: 'error' })
  }
}

function failureOf(error: unknown): { readonly message: string; readonly status: number; readonly kuboCode: number } {
  const fault: Fault | null = error instanceof ClusterError ? error.fault : null
  return { message: messageOf(error), status: statusOf(fault), kuboCode: fault?.code === 'kubo_error' ? fault.kuboCode : 0 }
}

/** Kubo answers nearly all errors with 500. Errors of the cluster get another status if a retry can help. */
function statusOf(fault: Fault | null): number {
  switch (fault?.code) {
    case 'kubo_error':
      return fault.status >= 400 ? fault.status : 500
    case 'kubo_unreachable':
      return 502
    case 'no_leader':
    case 'overloaded':
    case 'not_ready':
      return 503
    default:
      return 500
  }
}
