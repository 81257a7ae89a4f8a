/** A response of Kubo whose whole body is in memory. It is no stream, because a stream costs more than sending a small file does. */
import type { IncomingHttpHeaders } from 'node:http'
import type { Writable } from 'node:stream'
import type { SourceKind } from './kubo-gateways.ts'
import type { KuboResponse } from './kubo-proxy.ts'

/** Several answers may share one, so nothing in it may be changed. */
export interface BufferedResponse extends Pick<KuboResponse, 'statusCode' | 'statusMessage' | 'headers' | 'rawHeaders'> {
  readonly body: Buffer
}

interface Delivery {
  readonly source: SourceKind | 'cache'
  readonly resumes?: number
  /** Whether its sources hash the blocks that they read. */
  readonly isChecked: boolean
  /** Called when {@link BufferedAnswer.sendTo} no longer needs the body. */
  readonly onSent?: () => void
}

export class BufferedAnswer {
  readonly statusCode: number
  readonly statusMessage: string | undefined
  readonly headers: IncomingHttpHeaders
  readonly rawHeaders: readonly string[]
  readonly source: SourceKind | 'cache'
  readonly bytes: number
  readonly resumes: number
  readonly isChecked: boolean
  readonly errored = null
  readonly #body: Buffer
  readonly #onSent: (() => void) | undefined

  constructor(response: BufferedResponse, { source, resumes = 0, isChecked, onSent }: Delivery) {
    this.statusCode = response.statusCode
    this.statusMessage = response.statusMessage
    this.headers = response.headers
    this.rawHeaders = response.rawHeaders
    this.source = source
    this.bytes = response.body.length
    this.resumes = resumes
    this.isChecked = isChecked
    this.#body = response.body
    this.#onSent = onSent
  }

  /** Writes the body to a destination that keeps no chunk once it has written it, and ends it. */
  sendTo(destination: Writable): void {
    destination.end(this.#body, this.#onSent)
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer> {
    yield this.#body
  }

  /** Does nothing, because no connection is held. */
  destroy(): this {
    return this
  }
}
