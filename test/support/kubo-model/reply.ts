/** The response to one call, in the format of Kubo's RPC API. It goes over a socket, or straight to a handler of undici. */
import type { ServerResponse } from 'node:http'
import type { Dispatcher } from 'undici'

/** What carries a response. Writes do nothing once the connection is closed. */
interface Wire {
  /** Aborts if the connection closes before the end of the response. */
  readonly closed: AbortSignal
  begin(status: number, contentType: string): void
  write(chunk: Buffer): void
  end(trailers: Record<string, string>): void
  destroy(): void
}

/** What the client of a {@link dispatcherReply} sees if Kubo breaks the connection. */
export const closedByKubo = new Error('other side closed')

export class Reply {
  readonly #wire: Wire
  #hasStatus = false

  constructor(wire: Wire) {
    this.#wire = wire
  }

  /** Aborts if the connection closes before the end of the response. */
  get closed(): AbortSignal {
    return this.#wire.closed
  }

  /** Sends bytes, or one line of JSON. The first one also sends the status 200. */
  send(line: unknown): void {
    this.#begin(200)
    this.#wire.write(line instanceof Uint8Array ? Buffer.from(line) : Buffer.from(`${JSON.stringify(line)}\n`))
  }

  end(): void {
    this.#begin(200)
    this.#wire.end({})
  }

  /** Ends with the error of a command, which is the body, or a trailer if the status has been sent. */
  fail(message: string, status = 500): void {
    if (this.#hasStatus) {
      this.#wire.end({ 'x-stream-error': message })
      return
    }
    this.#begin(status)
    this.send({ Message: message, Code: 0, Type: 'error' })
    this.end()
  }

  /** Answers in plain text, as Kubo does if it does not run the command. */
  refuse(message: string, status: number): void {
    this.#begin(status, 'text/plain; charset=utf-8')
    this.send(Buffer.from(`${message}\n`))
    this.end()
  }

  /** Closes the connection without ending the response. */
  destroy(): void {
    this.#wire.destroy()
  }

  #begin(status: number, contentType = 'application/json'): void {
    if (!this.#hasStatus) this.#wire.begin(status, contentType)
    this.#hasStatus = true
  }
}

export function socketReply(response: ServerResponse): Reply {
  const closed = new AbortController()
  response.on('close', () => response.writableEnded || closed.abort())
  return new Reply({
    closed: closed.signal,
    begin: (status, type) => response.writeHead(status, { 'content-type': type, ...(status === 200 && { trailer: 'X-Stream-Error' }) }),
    write: chunk => response.write(chunk),
    end(trailers) {
      response.addTrailers(trailers)
      response.end()
    },
    destroy: () => response.destroy()
  })
}

/**
 * A reply without a socket, for virtual time. The real client still runs, with its time limits and its reading of errors.
 *
 * @param life aborts when the process of the client is killed, which then sees nothing more
 */
export function dispatcherReply(handler: Dispatcher.DispatchHandler, life?: AbortSignal): Reply {
  const closed = new AbortController()
  let isOver = false
  const isOpen = () => !isOver && !life?.aborted
  const abort = (reason: Error) => {
    if (isOver) return
    isOver = true
    if (!life?.aborted) handler.onResponseError?.(controller, reason)
    closed.abort(reason)
  }
  const controller: Dispatcher.DispatchController = { aborted: false, paused: false, reason: null, abort, pause() {}, resume() {} }
  handler.onRequestStart?.(controller, {})
  return new Reply({
    closed: closed.signal,
    begin(status) {
      if (isOpen()) handler.onResponseStart?.(controller, status, {})
    },
    write(chunk) {
      if (isOpen()) handler.onResponseData?.(controller, chunk)
    },
    end(trailers) {
      if (!isOpen()) return
      isOver = true
      controller.rawTrailers = Object.entries(trailers).flatMap(field => field.map(text => Buffer.from(text)))
      handler.onResponseEnd?.(controller, trailers)
    },
    destroy() {
      if (isOpen()) abort(closedByKubo)
    }
  })
}
