/** A model of the carrier of one process: streams in memory, which break with the connection of their peers. */
import { type Duplex, duplexPair } from 'node:stream'
import { refused } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import { whenAborted } from '../support/kubo-model/simulated-server.ts'

/** Takes the time of the handshakes. `lost` aborts with the connection. */
type Dial = (peer: PeerId, signal: AbortSignal | undefined) => Promise<{ carrier: ModelCarrier | undefined; lost: AbortSignal }>

type Accept = (stream: Duplex, caller: { from: PeerId }) => void

export class ModelCarrier {
  readonly #self: PeerId
  readonly #dial: Dial
  readonly #services = new Map<string, Accept>()

  constructor(self: PeerId, dial: Dial) {
    this.#self = self
    this.#dial = dial
  }

  serve(service: string, accept: Accept): Disposable {
    this.#services.set(service, accept)
    return { [Symbol.dispose]: () => this.#services.delete(service) }
  }

  async open(peer: PeerId, service: string, { signal }: Abortable): Promise<Duplex> {
    const { carrier, lost } = await this.#dial(peer, signal)
    lost.throwIfAborted()
    const accept = carrier === undefined ? undefined : carrier.#services.get(service)
    if (accept === undefined) throw refused(`${peer} does not serve ${service}`)
    const ends = duplexPair()
    const breaking = whenAborted(lost, () => ends[0].destroy(lost.reason))
    for (const end of ends) end.on('error', () => {})
    ends[0].once('close', () => {
      breaking[Symbol.dispose]()
      ends[1].destroy()
    })
    ends[1].once('close', () => ends[1].writableEnded || ends[0].destroy(refused(`${peer} has closed the stream`)))
    accept(ends[1], { from: this.#self })
    return ends[0]
  }
}
