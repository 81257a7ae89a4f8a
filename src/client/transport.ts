/** How the client sends requests: through undici in Node.js (`node-transport.ts`), by `fetch` in browsers (`fetch-transport.ts`). */
import type { Trailers } from '../api/json/fault.ts'
import type { Abortable } from '../runtime/lifetime.ts'

export interface HttpRequest extends Abortable {
  readonly method: string
  /** With the query. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: AsyncIterable<Uint8Array> | undefined
  /** No timeout for the response headers. */
  readonly isLong?: boolean | undefined
  /** No timeout between two chunks of the response. */
  readonly mayPause?: boolean | undefined
}

export interface UploadProgress {
  readonly sentBytes: number
  readonly totalBytes: number
}

export interface FormRequest extends Pick<HttpRequest, 'path' | 'headers' | 'signal'> {
  readonly form: FormData
  readonly onProgress?: ((progress: UploadProgress) => void) | undefined
}

export interface HttpReply {
  readonly statusCode: number
  /** By names in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  /** Complete once the body has been read. Empty in browsers, which do not expose them. */
  readonly trailers: Trailers
  /** The caller reads or dumps it. */
  readonly body: AsyncIterable<Uint8Array> & {
    text(): Promise<string>
    dump(): Promise<void>
  }
}

/** The connections to one peer. Errors of the network have a `code`, as in Node.js and undici. */
export interface HttpTransport extends AsyncDisposable {
  request(request: HttpRequest): Promise<HttpReply>
  /** `POST` of a form. */
  upload(request: FormRequest): Promise<HttpReply>
  /** Explains an error if it is about the certificate of the server `label`. Browsers do not tell. */
  refusalOfTls?(code: unknown, error: unknown, label: string): string | undefined
}

export interface HttpTarget {
  readonly origin: string
  /** Path under which a reverse proxy serves the API, such as `/cluster`, without a slash at the end. Empty at the root. */
  readonly basePath: string
  /** Path of a Unix socket. */
  readonly socketPath?: string | undefined
}

export type OpenTransport = (target: HttpTarget) => HttpTransport

/** A peer may take up to five minutes to resolve the path of a pin. */
export const headersTimeoutMs = 330_000
/** A peer writes a line to each stream at least every 15 s. */
export const idleTimeoutMs = 60_000
