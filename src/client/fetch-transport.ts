/** Requests of the client in browsers. */
import {
  type FormRequest,
  type HttpReply,
  type HttpRequest,
  type HttpTarget,
  type HttpTransport,
  headersTimeoutMs,
  idleTimeoutMs
} from './transport.ts'

/** The used part of `XMLHttpRequest`, which is needed because `fetch` reports no upload progress. */
interface BrowserRequest {
  readonly upload: { onprogress: ((event: { readonly loaded: number; readonly total: number }) => void) | null }
  readonly status: number
  readonly response: Blob
  responseType: string
  onload: (() => void) | null
  onerror: (() => void) | null
  open(method: string, url: string): void
  setRequestHeader(name: string, value: string): void
  getAllResponseHeaders(): string
  send(body: FormData): void
  abort(): void
}
declare const XMLHttpRequest: new () => BrowserRequest

export class FetchTransport implements HttpTransport {
  readonly #base: string
  readonly #closing = new AbortController()

  constructor({ origin, basePath }: HttpTarget) {
    this.#base = `${origin}${basePath}`
  }

  async request({ method, path, headers, body, isLong, mayPause, signal }: HttpRequest): Promise<HttpReply> {
    const stall = new StallTimeout([this.#closing.signal, ...(signal ? [signal] : [])])
    const content = body === undefined ? {} : { body: await blobOf(body) }
    const asked = fetch(`${this.#base}${path}`, { method, headers, signal: stall.signal, cache: 'no-store', ...content })
    const response = await stall.limited(asked, { ms: isLong ? null : headersTimeoutMs, code: 'UND_ERR_HEADERS_TIMEOUT' })
    return replyOf(response, stall, mayPause ? null : idleTimeoutMs)
  }

  upload({ path, headers, form, onProgress, signal }: FormRequest): Promise<HttpReply> {
    const stop = AbortSignal.any([this.#closing.signal, ...(signal ? [signal] : [])])
    return new Promise((resolve, reject) => {
      stop.throwIfAborted()
      const call = new XMLHttpRequest()
      const end = () => {
        call.abort()
        reject(stop.reason)
      }
      stop.addEventListener('abort', end, { once: true })
      call.open('POST', `${this.#base}${path}`)
      for (const [name, value] of Object.entries(headers)) call.setRequestHeader(name, value)
      call.responseType = 'blob'
      call.upload.onprogress = ({ loaded, total }) => onProgress?.({ sentBytes: loaded, totalBytes: total })
      call.onload = () => {
        stop.removeEventListener('abort', end)
        const { status, response } = call
        const fields = call.getAllResponseHeaders().split('\r\n').filter(Boolean)
        const pairs = fields.map(
          field => [field.slice(0, field.indexOf(':')), field.slice(field.indexOf(':') + 1).trim()] as [string, string]
        )
        resolve(replyOf(new Response(status === 204 ? null : response, { status, headers: pairs }), new StallTimeout([]), null))
      }
      call.onerror = () => {
        stop.removeEventListener('abort', end)
        reject(new TypeError('the upload was cut off'))
      }
      call.send(form)
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort(new Error('the client is closed'))
  }
}

/** Aborts a request that has stalled. */
class StallTimeout {
  readonly #stop = new AbortController()
  readonly signal: AbortSignal

  constructor(others: readonly AbortSignal[]) {
    this.signal = AbortSignal.any([this.#stop.signal, ...others])
  }

  async limited<T>(work: Promise<T>, { ms, code }: { readonly ms: number | null; readonly code: string }): Promise<T> {
    const timer = ms === null ? undefined : setTimeout(() => this.abort(Object.assign(new Error('no answer in time'), { code })), ms)
    try {
      return await work
    } catch (error) {
      throw this.#stop.signal.aborted ? this.#stop.signal.reason : error
    } finally {
      clearTimeout(timer)
    }
  }

  abort(reason: Error): void {
    this.#stop.abort(reason)
  }
}

function replyOf(response: Response, stall: StallTimeout, ms: number | null): HttpReply {
  const limit = { ms, code: 'UND_ERR_BODY_TIMEOUT' }
  return {
    statusCode: response.status,
    headers: Object.fromEntries(response.headers),
    trailers: {},
    body: {
      text: () => stall.limited(response.text(), limit),
      async dump() {
        await response.body?.cancel()
      },
      async *[Symbol.asyncIterator]() {
        const reader = response.body?.getReader()
        if (reader === undefined) return
        try {
          for (;;) {
            const { done, value } = await stall.limited(reader.read(), limit)
            if (done) return
            yield value
          }
        } finally {
          // Ends the request if the caller has left the loop.
          reader.cancel().catch(() => {})
        }
      }
    }
  }
}

/** Browsers cannot stream a request body. */
async function blobOf(body: AsyncIterable<Uint8Array>): Promise<Blob> {
  return new Blob(await Array.fromAsync(body, part => Uint8Array.from(part)))
}
