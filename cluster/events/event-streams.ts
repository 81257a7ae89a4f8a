/** The streams that follow the events. While there is one, each member is polled once for all of them. */
import { ClusterError } from '../../src/errors.ts'
import type { Wakeup } from '../../src/runtime/worker.ts'
import type { ClusterEvent, PeerId } from '../../src/types.ts'
import { PeerReader, type PeerReaderParts, pageMax } from './peer-reader.ts'

/** Customers have a limit of their own, so that they cannot lock the operators out. */
export const streamsMax = { operators: 1_000, customers: 1_000, customer: 20 } as const
/** Time between two checks for new and former members. */
const membersMs = 1_000
const retryAfterMs = 10_000

interface Poll {
  /** The newest events of the member, oldest first. A stream that lags by more misses some. */
  events: readonly ClusterEvent[]
  readonly stop: AbortController
}

export class EventStreams {
  readonly #parts: PeerReaderParts
  /** The prefix of each stream's customer. It is empty for operators. */
  readonly #streams = new Map<Wakeup, string>()
  readonly #polls = new Map<PeerId, Poll>()
  #ticker: Disposable | undefined

  constructor(parts: PeerReaderParts) {
    this.#parts = parts
  }

  /** The newest events of each member. */
  get recent(): Iterable<readonly [PeerId, readonly ClusterEvent[]]> {
    return this.#polls.entries().map(([peer, { events }]) => [peer, events])
  }

  /**
   * Wakes `wakeup` whenever {@link recent} has new events, until the result is disposed of.
   * @throws ClusterError `overloaded`
   */
  open(wakeup: Wakeup, prefix: string): Disposable {
    this.#requireRoom(prefix)
    this.#streams.set(wakeup, prefix)
    this.#ticker ??= this.#parts.clock.every(membersMs, () => this.#syncPolls())
    this.#syncPolls()
    return {
      [Symbol.dispose]: () => {
        this.#streams.delete(wakeup)
        if (this.#streams.size > 0) return
        this.#ticker?.[Symbol.dispose]()
        this.#ticker = undefined
        this.#syncPolls()
      }
    }
  }

  #requireRoom(prefix: string): void {
    const prefixes = [...this.#streams.values()]
    const own = prefixes.filter(other => other === prefix).length
    const ownMax = prefix === '' ? streamsMax.operators : streamsMax.customer
    if (own >= ownMax) throw overloaded(`${ownMax} event streams are open already: close one, or use another peer`)
    if (prefix !== '' && prefixes.filter(other => other !== '').length >= streamsMax.customers)
      throw overloaded('this peer has too many event streams: try again later, or use another peer')
  }

  #syncPolls(): void {
    const wanted = new Set(this.#streams.size === 0 ? [] : this.#parts.members().map(({ id }) => id))
    for (const [peer, { stop }] of this.#polls) {
      if (wanted.has(peer)) continue
      stop.abort(new Error('the events of this member are no longer followed'))
      this.#polls.delete(peer)
    }
    for (const peer of wanted) {
      if (this.#polls.has(peer)) continue
      const poll: Poll = { events: [], stop: new AbortController() }
      this.#polls.set(peer, poll)
      this.#run(peer, poll).catch(() => {}) // it rejects only when it is stopped
    }
  }

  async #run(peer: PeerId, poll: Poll): Promise<void> {
    const reader = new PeerReader(peer, this.#parts)
    while (!poll.stop.signal.aborted) {
      const events = await reader.poll(poll.stop)
      if (events.length === 0) continue
      poll.events = [...poll.events, ...events].slice(-pageMax)
      for (const wakeup of this.#streams.keys()) wakeup.wake()
    }
  }
}

function overloaded(message: string): ClusterError {
  return new ClusterError({ code: 'overloaded', retryAfterMs }, message)
}
