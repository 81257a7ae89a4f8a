/**
 * The HTTP server of a modelled Kubo, as undici's dispatcher shows it to a client: a status, lines, a trailer with a late error, or a broken
 * connection. So the real client runs, with its time limits and its reading of errors.
 */
import type { Dispatcher } from 'undici'
import type { Random } from '../sim/random.ts'
import { CommandError, type Kubo } from './kubo.ts'
import { commands } from './kubo-commands.ts'

/** The process that makes a call. */
export interface Client {
  readonly name: string
  /** Aborts when the process is killed: its connections close, and it sees nothing more. */
  readonly life: AbortSignal
}

export interface KuboServerParts {
  readonly kubo: Kubo
  readonly random: Random
  /** Called when a command has ended. `outcome` is `ok`, or the error. */
  readonly onCall: (client: Client, path: string, outcome: string) => void
  /** Called if the model cannot answer a call, or the client throws. */
  readonly onFailure: (error: unknown) => void
}

/** Errors that no client can know by their text. */
const unknownErrors = ['too many open files', 'leveldb: closed', 'context deadline exceeded', 'failure in a later version of Kubo'] as const
const disconnected = new Error('the client has disconnected')

export class KuboServer {
  /** The longest time that a request, and then its answer, is under way. */
  latencyMs = 2
  /** Share of the calls that fail: before the command, after it, or in the middle of its answer. */
  errorRate = 0
  /** As with `API.Authorizations` that lacks the secret of the peer. */
  refusesLogin = false
  readonly #parts: KuboServerParts

  constructor(parts: KuboServerParts) {
    this.#parts = parts
  }

  /** @param path from `/api/v0/` on @param body a form with one file, whole or in parts */
  dispatch(client: Client, path: string, handler: Dispatcher.DispatchHandler, body?: unknown): void {
    if (client.life.aborted) return
    const form = Array.isArray(body) ? Buffer.concat(body) : body
    const file = Buffer.isBuffer(form) ? form.subarray(form.indexOf('\r\n\r\n') + 4, form.lastIndexOf('\r\n--')) : Buffer.of()
    this.#serve(client, { path: path.slice('/api/v0/'.length), file }, new Connection(client, handler)).catch(this.#parts.onFailure)
  }

  async #serve(client: Client, { path, file }: { path: string; file: Buffer }, connection: Connection): Promise<void> {
    const { kubo, random, onCall } = this.#parts
    const [command = '', query] = path.split('?')
    const run = commands[command]
    if (run === undefined) throw new Error(`the model of Kubo lacks the command ${command}: add it, also to the contract test`)
    const { life } = kubo
    const stop = new AbortController()
    const { signal } = stop
    const onKilled = () => stop.abort(life.reason)
    // Kubo notices a closed connection a moment later, so a command may still take effect after its client has given up.
    const onClosed = () => void kubo.clock.sleep(random.between(1, 20)).then(() => stop.abort(disconnected))
    using _killed = whenAborted(life, onKilled)
    using _closed = connection.whenClosed(onClosed)
    await kubo.clock.sleep(random.between(1, this.latencyMs))
    if (this.refusesLogin) {
      connection.send(Buffer.from('Kubo RPC Access Denied'), 403)
      return connection.end(null)
    }
    const fault = random.chance(this.errorRate) ? random.pick(['before', 'during', 'after', 'reset']) : null
    const unknownError = () => new CommandError(random.pick(unknownErrors))
    const lines: unknown[] = []
    // Lines of progress are sent at once, and the others when the command has ended.
    const isLive = command === 'pin/add' && fault === null
    const emit = (line: unknown) => (isLive ? connection.send(line) : lines.push(line))
    let error: unknown
    try {
      signal.throwIfAborted()
      if (kubo.isFrozen) await kubo.work(1, { signal })
      if (fault === 'before') throw unknownError()
      const receivedMs = kubo.clock.monotonicMs()
      await run(kubo, { peer: client.name, command, query: new URLSearchParams(query), file, receivedMs, signal, emit })
      if (fault === 'during' || fault === 'after') {
        lines.length = fault === 'during' ? random.below(lines.length) : 0
        throw unknownError()
      }
    } catch (thrown) {
      if (!(thrown instanceof CommandError) && !signal.aborted) throw thrown
      error = thrown
    }
    onCall(client, path, error instanceof Error ? error.message : fault === 'reset' ? 'ok, but the answer is lost' : 'ok')
    if (this.latencyMs > 2) await kubo.clock.sleep(random.between(1, this.latencyMs))
    if (signal.aborted || fault === 'reset') return connection.fail(new Error('other side closed'))
    for (const line of lines) connection.send(line)
    connection.end(error instanceof CommandError ? error.message : null)
  }
}

/** One request and its answer, from the side of the server. */
class Connection {
  readonly #client: Client
  readonly #handler: Dispatcher.DispatchHandler
  readonly #controller: Dispatcher.DispatchController
  #onClosed = () => {}
  #hasStatus = false
  #isOver = false

  constructor(client: Client, handler: Dispatcher.DispatchHandler) {
    this.#client = client
    this.#handler = handler
    const abort = (reason: Error) => {
      if (this.#isOver) return
      this.fail(reason)
      this.#onClosed()
    }
    this.#controller = { aborted: false, paused: false, reason: null, abort, pause() {}, resume() {} }
    handler.onRequestStart?.(this.#controller, {})
  }

  get #isOpen(): boolean {
    return !this.#isOver && !this.#client.life.aborted
  }

  /** Calls `listener` when the client has left, until the result is disposed. */
  whenClosed(listener: () => void): Disposable {
    if (this.#isOver) listener()
    this.#onClosed = listener
    return whenAborted(this.#client.life, listener)
  }

  send(line: unknown, status = 200): void {
    this.#begin(status)
    const chunk = line instanceof Uint8Array ? Buffer.from(line) : Buffer.from(`${JSON.stringify(line)}\n`)
    if (this.#isOpen) this.#handler.onResponseData?.(this.#controller, chunk)
  }

  /** An error is the body of a 500, or a trailer if the status has been sent. */
  end(error: string | null): void {
    const trailers = error !== null && this.#hasStatus ? { 'x-stream-error': error } : {}
    if (error !== null && !this.#hasStatus) this.send({ Message: error, Code: 0, Type: 'error' }, 500)
    this.#begin(200)
    if (!this.#isOpen) return
    this.#isOver = true
    this.#handler.onResponseEnd?.(this.#controller, trailers)
  }

  fail(error: Error): void {
    if (!this.#isOpen) return
    this.#isOver = true
    this.#handler.onResponseError?.(this.#controller, error)
  }

  #begin(status: number): void {
    if (this.#isOpen && !this.#hasStatus) this.#handler.onResponseStart?.(this.#controller, status, {})
    this.#hasStatus = true
  }
}

/** Calls `listener` when `signal` aborts or if it has, until the result is disposed. */
export function whenAborted(signal: AbortSignal, listener: () => void): Disposable {
  if (signal.aborted) listener()
  signal.addEventListener('abort', listener)
  return { [Symbol.dispose]: () => signal.removeEventListener('abort', listener) }
}
