/** The status of one copy, and the fingerprint by which a long poll notices its changes. */
import type { Status } from '../../src/types.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'

/** The status of a copy as clients see it. `remote`: the peer is no holder. `cluster_error`: unknown, for the reason in `error`. */
export type Copy = Omit<LocalStatus, 'status'> & { readonly status: LocalStatus['status'] | 'remote' }

/** The statuses of a copy whose operation is queued, running or has failed. */
export const operationStatuses: ReadonlySet<Status> = new Set<Status>([
  'pin_queued',
  'pinning',
  'pin_error',
  'unpin_queued',
  'unpinning',
  'unpin_error'
])

/** The status of a copy without an operation. `pin_queued` stands for a peer that has not applied the pin yet. */
export function plainCopy<S extends Copy['status']>(status: S, timestamp: number, error = ''): Copy & { readonly status: S } {
  return { status, error, attemptCount: 0, priorityPin: status === 'pin_queued', timestamp, progress: null }
}

/** The fingerprint of a copy without progress. Fingerprints are sent between peers, so their format is fixed. */
export const notStarted = 'under way|'

/**
 * Changes whenever a waiting client should be notified. All steps before the first progress share one fingerprint, so a pin that is fetched
 * at once costs one message.
 */
export function fingerprint({ status, error, attemptCount, progress }: Copy): string {
  if (status === 'pin_queued') return notStarted
  const fetched = progress === null ? '' : `${progress.nodes}/${progress.bytes ?? ''}`
  return status === 'pinning' ? `${notStarted}${fetched}` : `${status}|${error}|${attemptCount}|${fetched}`
}
