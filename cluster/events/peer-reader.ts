/** Reads the events of one member. */
import type { EventsOptions } from '../../src/api/core.ts'
import { invalid } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { parseTime } from '../../src/text/time.ts'
import type { ClusterEvent, PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import { answerMs, type EventsQuery, listEvents } from './event-messages.ts'

export interface PeerReaderParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly members: () => readonly { readonly id: PeerId; readonly name: string }[]
  readonly clock: Clock
}

/** Events per peer in a response, unless the caller sets a limit. */
export const pageMax = 1_000

export class PeerReader {
  readonly #peer: PeerId
  readonly #parts: PeerReaderParts
  /** The number of the first event that has not been read. */
  #next = 0

  constructor(peer: PeerId, parts: PeerReaderParts) {
    this.#peer = peer
    this.#parts = parts
  }

  /** Those of `events`, which are this peer's and in order, that have not been read yet. They count as read afterwards. */
  unread(events: readonly ClusterEvent[]): readonly ClusterEvent[] {
    const unread = events.slice(events.findLastIndex(event => numberOf(event) < this.#next) + 1)
    const last = unread.at(-1)
    if (last !== undefined) this.#next = numberOf(last) + 1
    return unread
  }

  /** Empty if the peer is unreachable. */
  async newest(query: EventsQuery, { accepts, signal }: Pick<EventsOptions, 'accepts' | 'signal'>): Promise<readonly ClusterEvent[]> {
    try {
      if (accepts === undefined) return await this.#read(query, { signal })
      const found: ClusterEvent[] = []
      for (let { below } = query; found.length < query.limit;) {
        const page = await this.#read({ limit: pageMax, below }, { signal })
        found.unshift(...page.filter(accepts))
        if (page.length < pageMax) break
        below = parseCursor(page[0]?.id ?? '').number
      }
      return found.slice(-query.limit)
    } catch {
      signal?.throwIfAborted()
      return []
    }
  }

  /** Long-polls for the events since the last call. Empty after a few seconds without any. */
  async poll({ signal }: Abortable): Promise<readonly ClusterEvent[]> {
    try {
      return await this.#read({ from: this.#next, limit: pageMax, isWaiting: true }, { signal })
    } catch {
      signal?.throwIfAborted()
      await this.#parts.clock.sleep(answerMs, { signal })
      return []
    }
  }

  async #read(query: EventsQuery, { signal }: Abortable): Promise<readonly ClusterEvent[]> {
    const peer = this.#peer
    const events = await listEvents.call(this.#parts.rpc, peer, query, { signal })
    const peerName = this.#parts.members().find(({ id }) => id === peer)?.name ?? ''
    this.#next = Math.max(this.#next, (events.at(-1)?.number ?? -1) + 1)
    return events.map(({ number, ...event }) => ({ id: `${number}-${peer}`, ...event, peer, peerName }))
  }
}

/** A position in the total order of events: by number, then by peer. */
export interface Cursor {
  readonly number: number
  readonly peer: string
}

export function parseCursor(text: string): Cursor {
  const [, number, peer = ''] = /^(\d{1,15})-(\w+)$/.exec(text) ?? []
  if (number !== undefined) return { number: Number(number), peer }
  const time = parseTime(text)
  if (time == null) throw invalid(`"${text}" is neither the id of an event nor a time like 2026-05-11T10:17:41Z`)
  return { number: Math.max(0, Math.ceil(time)), peer: '' }
}

function numberOf({ id = '' }: ClusterEvent): number {
  return parseCursor(id).number
}
