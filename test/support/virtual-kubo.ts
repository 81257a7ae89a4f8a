/** The fake Kubo without sockets, for virtual time: it answers in place of undici's dispatcher, so the real client runs. */
import { EventEmitter } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { Dispatcher } from 'undici'
import { FakeKubo } from './fake-kubo.ts'

export class VirtualKubo extends FakeKubo {
  /** As a real Kubo, which reports progress twice a second. */
  override lineIntervalMs = 500
  readonly #open = new Set<Reply>()
  #isUp = true

  override get api(): string {
    return '/dns4/kubo.invalid/tcp/5001'
  }

  override async start(): Promise<void> {
    this.#isUp = true
  }

  override async stop(): Promise<void> {
    this.#isUp = false
    for (const reply of this.#open) reply.destroy()
  }

  /** A request takes a millisecond to arrive. */
  dispatch(path: string, handler: Dispatcher.DispatchHandler): void {
    const reply = new Reply(handler)
    setTimeout(() => {
      if (!this.#isUp || reply.isClosed) return reply.destroy()
      this.#open.add(reply)
      reply.on('close', () => this.#open.delete(reply))
      void this.answer(path, reply as unknown as ServerResponse) // it has all that `answer` uses
    }, 1)
  }
}

/** The part of `ServerResponse` that the fake uses. It passes the response to a handler of undici. */
class Reply extends EventEmitter {
  headersSent = false
  writableEnded = false
  isClosed = false
  readonly #handler: Dispatcher.DispatchHandler
  readonly #controller = { aborted: false, paused: false, reason: null, abort: (why: Error) => this.destroy(why), pause() {}, resume() {} }
  readonly #trailers: Record<string, string> = {}

  constructor(handler: Dispatcher.DispatchHandler) {
    super()
    this.#handler = handler
    handler.onRequestStart?.(this.#controller, {})
  }

  writeHead(status: number): void {
    this.headersSent = true
    if (!this.isClosed) this.#handler.onResponseStart?.(this.#controller, status, {})
  }

  write(text: string): boolean {
    if (!this.isClosed && text !== '') this.#handler.onResponseData?.(this.#controller, Buffer.from(text))
    return true
  }

  addTrailers(trailers: Record<string, string>): void {
    for (const [name, value] of Object.entries(trailers)) this.#trailers[name.toLowerCase()] = value
  }

  end(text = ''): void {
    this.write(text)
    this.writableEnded = true
    this.#close(() => this.#handler.onResponseEnd?.(this.#controller, this.#trailers))
  }

  destroy(error = new Error('other side closed')): void {
    this.#close(() => this.#handler.onResponseError?.(this.#controller, error))
  }

  #close(notifyClient: () => void): void {
    if (this.isClosed) return
    this.isClosed = true
    notifyClient()
    this.emit('close')
  }
}
