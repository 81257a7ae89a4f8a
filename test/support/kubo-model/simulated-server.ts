/** The RPC server of a modelled Kubo in a simulation. A seed draws its latencies, its errors and its broken connections. */
import type { Dispatcher } from 'undici'
import type { Random } from '../../sim/random.ts'
import { commands } from './commands.ts'
import { CommandError, type ModelKubo } from './model-kubo.ts'
import { closedByKubo, dispatcherReply, type Reply } from './reply.ts'

/** The process that makes a call. */
export interface Client {
  readonly name: string
  /** Aborts when the process is killed: its connections close, and it sees nothing more. */
  readonly life: AbortSignal
}

export interface SimulatedServerParts {
  readonly kubo: ModelKubo
  readonly random: Random
  /** Called when a command has ended. `outcome` is `ok`, or the error. */
  readonly onCall: (client: Client, path: string, outcome: string) => void
  /** Called if the model cannot answer a call, or the client throws. */
  readonly onFailure: (error: unknown) => void
}

/** Errors that no client can know by their text. */
const unknownErrors = ['too many open files', 'leveldb: closed', 'context deadline exceeded', 'failure in a later version of Kubo'] as const
const disconnected = new Error('the client has disconnected')

export class SimulatedServer {
  /** The longest time that a request, and then its answer, is under way. */
  latencyMs = 2
  /** Share of the calls that fail: before the command, after it, or in the middle of its answer. */
  errorRate = 0
  /** As with `API.Authorizations` that lacks the secret of the peer. */
  refusesLogin = false
  /** Commands that always fail, with an error that no client knows. */
  brokenCommands: readonly string[] = []
  readonly #parts: SimulatedServerParts

  constructor(parts: SimulatedServerParts) {
    this.#parts = parts
  }

  /** @param path from `/api/v0/` on @param body a form with one file, whole or in parts */
  dispatch(client: Client, path: string, handler: Dispatcher.DispatchHandler, body?: unknown): void {
    if (client.life.aborted) return
    const form = Array.isArray(body) ? Buffer.concat(body) : body
    const file = Buffer.isBuffer(form) ? form.subarray(form.indexOf('\r\n\r\n') + 4, form.lastIndexOf('\r\n--')) : Buffer.of()
    this.#serve(client, { path: path.replace('/api/v0/', ''), file }, dispatcherReply(handler, client.life)).catch(this.#parts.onFailure)
  }

  async #serve(client: Client, { path, file }: { path: string; file: Buffer }, reply: Reply): Promise<void> {
    const { kubo, random, onCall } = this.#parts
    const [command = '', query] = path.split('?')
    // The model has no goroutines or metrics, and its settings are fixed, so it answers as a Kubo that does not allow these calls.
    if (['diag/profile', '/debug/metrics/prometheus', 'config', 'config/profile/apply'].includes(command))
      return reply.refuse('Kubo RPC Access Denied', 403)
    const run = commands[command]
    if (run === undefined) throw new Error(`the model of Kubo lacks the command ${command}: add it, also to the contract test`)
    const { life } = kubo
    const stop = new AbortController()
    const { signal } = stop
    const onKilled = () => stop.abort(life.reason)
    // Kubo notices a closed connection a moment later, so a command may still take effect after its client has given up.
    const onClosed = () => void kubo.clock.sleep(random.between(1, 20)).then(() => stop.abort(disconnected))
    using _killed = whenAborted(life, onKilled)
    whenAborted(reply.closed, () => reply.closed.reason === closedByKubo || onClosed())
    using _clientKilled = whenAborted(client.life, onClosed)
    await kubo.clock.sleep(random.between(1, this.latencyMs))
    if (this.refusesLogin) return reply.refuse('Kubo RPC Access Denied', 403)
    const fault = random.chance(this.errorRate) ? random.pick(['before', 'during', 'after', 'reset']) : null
    const unknownError = () => new CommandError(random.pick(unknownErrors))
    const lines: unknown[] = []
    // Lines of progress are sent at once, and the others when the command has ended.
    const isLive = command === 'pin/add' && fault === null
    const emit = (line: unknown) => (isLive ? reply.send(line) : lines.push(line))
    let error: unknown
    try {
      signal.throwIfAborted()
      if (kubo.isFrozen) await kubo.work(1, { signal })
      if (this.brokenCommands.includes(command)) throw new CommandError('datastore: state 0x7f is not valid')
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
    if (signal.aborted || fault === 'reset') return reply.destroy()
    for (const line of lines) reply.send(line)
    if (error instanceof CommandError) reply.fail(error.message)
    else reply.end()
  }
}

/** Calls `listener` when `signal` aborts or if it has, until the result is disposed. */
export function whenAborted(signal: AbortSignal, listener: () => void): Disposable {
  if (signal.aborted) listener()
  signal.addEventListener('abort', listener)
  return { [Symbol.dispose]: () => signal.removeEventListener('abort', listener) }
}
