/**
 * Request pipelining for batches of blocks: the requests with one key share a stream, and are answered in their order. On a full link, a
 * connection for each batch would lose time to its handshake and slow start, and batches that run side by side would all arrive late.
 */
import type { Duplex } from 'node:stream'
import { EndOfBlocks } from '../../src/client/block-stream.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope, type Tasks, unlessAborted } from '../../src/runtime/lifetime.ts'
import { Mutexes } from '../../src/runtime/mutexes.ts'
import type { PeerId } from '../../src/types.ts'
import { unreachablePeer } from '../net/link.ts'

export interface SharedStreamsParts<Item> {
  /** It must have a time limit of its own. */
  readonly open: (peer: PeerId) => Promise<Duplex>
  readonly decode: (stream: Duplex) => AsyncIterator<Item | EndOfBlocks>
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'sleep'>
}

/** The answer that is next on its stream. Disposing of it before its end breaks the stream, and so fails the requests behind it. */
export interface Answer<Item> extends Disposable {
  /** @throws ClusterError */
  read(signal: AbortSignal): AsyncGenerator<Item>
}

interface Shared<Item> {
  readonly name: string
  readonly opened: Promise<{ readonly stream: Duplex; readonly items: AsyncIterator<Item | EndOfBlocks> }>
  /** The requests that have not ended. */
  pending: number
  /** Ends the wait for the closing of an idle stream. */
  idle?: AbortController | undefined
}

interface SharedStreamsSettings {
  /** With more pending requests than this, another stream is opened. */
  readonly pendingMax: number
  /** A stream is closed after this time without a request. */
  readonly idleMs: number
}

/** Two pending requests keep a stream busy. A third shows that it falls behind, as when TCP's window limits it. */
const forBatches: SharedStreamsSettings = { pendingMax: 2, idleMs: 3_000 }

export class SharedStreams<Item> {
  readonly #parts: SharedStreamsParts<Item>
  readonly #settings: SharedStreamsSettings
  readonly #streams = new Map<string, Shared<Item>>()
  readonly #turns = new Mutexes<Shared<Item>>()

  constructor(parts: SharedStreamsParts<Item>, settings = forBatches) {
    this.#parts = parts
    this.#settings = settings
  }

  /** Sends the request at once, and resolves when the answers before its own have been read. @throws ClusterError as `Carrier.open` */
  async send(peer: PeerId, request: Uint8Array, { key, signal }: { readonly key: string } & Abortable): Promise<Answer<Item>> {
    using owned = new DisposableStack()
    const shared = this.#withRoom(peer, key)
    shared.idle?.abort(null)
    shared.pending++
    owned.defer(() => this.#leave(shared))
    const { stream, items } = await unlessAborted(shared.opened, signal)
    let hasEnded = false
    stream.write(request)
    owned.defer(() => void (hasEnded || stream.destroy()))
    owned.use(await this.#turns.lock(shared, { signal }))
    const kept = owned.move()
    return {
      [Symbol.dispose]: () => kept.dispose(),
      async *read(signal) {
        while (!stream.destroyed) {
          const { done, value } = await unlessAborted(items.next(), signal)
          if (done) break
          if (value instanceof EndOfBlocks) {
            hasEnded = true
            return value.throwIfFailed()
          }
          yield value
        }
        throw unreachablePeer(peer, 'the stream broke off')
      }
    }
  }

  #withRoom(peer: PeerId, key: string): Shared<Item> {
    for (let number = 0; ; number++) {
      const name = `${peer} ${key} ${number}`
      const shared = this.#streams.get(name) ?? this.#open(peer, name)
      if (shared.pending < this.#settings.pendingMax) return shared
    }
  }

  #leave(shared: Shared<Item>): void {
    const { tasks, clock } = this.#parts
    if (--shared.pending > 0) return
    const idle = new AbortController()
    shared.idle = idle
    tasks.run('idle stream of blocks', async stop => {
      const opened = await shared.opened.catch(() => undefined)
      if (opened === undefined || opened.stream.destroyed) return
      using limit = new AbortScope([stop, idle.signal])
      await clock.sleep(this.#settings.idleMs, limit).catch(() => {})
      if (idle.signal.aborted) return
      this.#forget(shared)
      opened.stream.destroy()
    })
  }

  #open(peer: PeerId, name: string): Shared<Item> {
    const { open, decode } = this.#parts
    const opened = open(peer).then(stream => ({ stream, items: decode(stream) }))
    const shared = { name, opened, pending: 0 }
    const forget = () => this.#forget(shared)
    opened.then(({ stream }) => stream.once('close', forget), forget)
    this.#streams.set(name, shared)
    return shared
  }

  #forget(shared: Shared<Item>): void {
    if (this.#streams.get(shared.name) === shared) this.#streams.delete(shared.name)
  }
}
