/** Requests of the client in Node.js. */

import { Readable } from 'node:stream'
import { messageOf } from '../errors.ts'
import { Agent, watchedConnector } from '../runtime/http-agent.ts'
import {
  type FormRequest,
  type HttpReply,
  type HttpRequest,
  type HttpTarget,
  type HttpTransport,
  headersTimeoutMs,
  idleTimeoutMs
} from './transport.ts'

const connectMs = 10_000

export class NodeTransport implements HttpTransport {
  readonly #origin: string
  readonly #basePath: string
  readonly #agent: Agent

  constructor({ origin, basePath, socketPath }: HttpTarget, { acceptsAnyCertificate = false } = {}) {
    this.#origin = origin
    this.#basePath = basePath
    this.#agent = new Agent({
      connect: watchedConnector({
        timeout: connectMs,
        ...(socketPath !== undefined && { socketPath }),
        ...(acceptsAnyCertificate && { rejectUnauthorized: false })
      }),
      headersTimeout: headersTimeoutMs,
      bodyTimeout: idleTimeoutMs
    })
  }

  async request({ method, path, headers, body, isLong, mayPause, signal }: HttpRequest): Promise<HttpReply> {
    const readable = body && Readable.from(body, { objectMode: false })
    try {
      const reply = await this.#agent.request({
        origin: this.#origin,
        path: `${this.#basePath}${path}`,
        method,
        headers,
        ...(readable && { body: readable }),
        ...(isLong && { headersTimeout: 0 }),
        ...(mayPause && { bodyTimeout: 0 }),
        ...(signal && { signal })
      })
      // The answer may end before the whole body is sent.
      if (readable) reply.body.once('close', () => readable.destroy())
      return reply
    } catch (error) {
      readable?.destroy()
      throw error
    }
  }

  refusalOfTls(code: unknown, error: unknown, label: string): string | undefined {
    switch (code) {
      case 'DEPTH_ZERO_SELF_SIGNED_CERT':
      case 'SELF_SIGNED_CERT_IN_CHAIN':
      case 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY':
      case 'UNABLE_TO_VERIFY_LEAF_SIGNATURE':
        return `the certificate of ${label} is not trusted: set NODE_EXTRA_CA_CERTS to a file with it, or with that of its authority`
      case 'CERT_HAS_EXPIRED':
      case 'ERR_TLS_CERT_ALTNAME_INVALID':
        return `the certificate of ${label} is not valid: ${messageOf(error)}`
      default:
        return undefined
    }
  }

  /** The form is encoded here, because `Response` ends the process with an unhandled rejection if a file cannot be read. */
  upload({ path, headers, form, onProgress, signal }: FormRequest): Promise<HttpReply> {
    const boundary = crypto.randomUUID()
    const files = [...form.values()].filter(value => typeof value !== 'string')
    const totalBytes = files.reduce((sum, { size }) => sum + size, 0)
    const counted = async function* () {
      const { partHead, siteFileOf } = await import('./redeploy.ts')
      let sentBytes = 0
      for (const content of files) {
        const file = siteFileOf(decodeURIComponent(content.name), content)
        yield partHead(boundary, file)
        for await (const piece of file.pieces()) {
          yield piece
          sentBytes += piece.length
          onProgress?.({ sentBytes, totalBytes })
        }
        yield Buffer.from('\r\n')
      }
      yield Buffer.from(`--${boundary}--\r\n`)
    }
    const all = { ...headers, 'content-type': `multipart/form-data; boundary=${boundary}` }
    return this.request({ method: 'POST', path, headers: all, body: counted(), isLong: true, mayPause: true, signal })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy()
  }
}
