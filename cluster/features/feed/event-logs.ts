/** Collects the events of all peers, in one change log for each peer. */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { ClusterEvent, PeerId } from '../../../src/types.ts'
import type { Events } from '../../events/events.ts'
import { ChangeLog } from './change-log.ts'

export interface EventLogsParts {
  readonly events: Pick<Events, 'all'>
  readonly onChange: () => void
  readonly clock: Clock
}

const eventsMax = 1_000
const retryMs = 2_000

export class EventLogs {
  readonly byPeer = new Map<PeerId, ChangeLog<string, ClusterEvent>>()
  readonly #parts: EventLogsParts
  readonly #loaded = Promise.withResolvers<void>()

  constructor(parts: EventLogsParts) {
    this.#parts = parts
  }

  /** Resolves once the past events have been loaded. */
  get loaded(): Promise<void> {
    return this.#loaded.promise
  }

  async run(signal: AbortSignal): Promise<void> {
    const { events, onChange, clock } = this.#parts
    while (!signal.aborted) {
      try {
        for await (const event of events.all({ signal })) this.#add(event)
        this.#loaded.resolve()
        for await (const event of events.all({ follow: true, signal })) if (this.#add(event)) onChange()
      } catch {
        this.#loaded.resolve()
      }
      await clock.sleep(retryMs, { signal }).catch(() => {})
    }
  }

  /** @returns whether the event is new */
  #add(event: ClusterEvent): boolean {
    const log = this.byPeer.getOrInsertComputed(event.peer, () => new ChangeLog<string, ClusterEvent>({ from: 0, max: eventsMax }))
    const key = `${event.timestamp} ${event.text}`
    if (log.get(key) !== undefined) return false
    // Two events of the same millisecond need two positions.
    log.add(Math.max(log.last + 1, event.timestamp), key, event)
    return true
  }
}
