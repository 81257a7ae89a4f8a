/**
 * Lets the requests of one turn of the event loop go on together. Each step then runs for all of them while its code is in the processor's
 * cache, they share lookups, and their writes wake Kubo or a reverse proxy once. No request waits for one that has not arrived.
 */
import { setImmediate } from 'node:timers/promises'

let pending: Promise<void> | undefined

/** Resolves when all sockets that are ready have been read. */
export function endOfTurn(): Promise<void> {
  pending ??= setImmediate().then(() => (pending = undefined))
  return pending
}
