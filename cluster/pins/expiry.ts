/** The leader removes expired pins for all. */
import type { Worker } from '../../src/runtime/worker.ts'
import type { EmitEvent } from '../events/events.ts'
import type { Pins } from './pins.ts'

interface ExpiryParts {
  readonly pins: Pick<Pins, 'expire'>
  readonly isLeader: () => boolean
  readonly emit: EmitEvent
}

export function expiryWorker({ pins, isLeader, emit }: ExpiryParts, { intervalMs }: { readonly intervalMs: number }): Worker {
  const work = async (signal: AbortSignal) => {
    const count = isLeader() ? await pins.expire({ signal }) : 0
    if (count > 0) emit('expired pins removed', `${count} expired ${count === 1 ? 'pin was' : 'pins were'} removed`)
  }
  return { name: 'expiry', intervalMs, isDelayed: true, work }
}
