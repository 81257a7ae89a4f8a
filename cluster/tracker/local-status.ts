/** The status of a pin on this peer: from its operation or, if there is none, from its row. */
import type { FetchProgress } from '../../src/types.ts'
import { type Operation, standing } from './operations.ts'
import type { Holding } from './records.ts'
import type { LocalStatus, Wanted } from './tracker-api.ts'

/** @param options.kuboError why the operation waits, if Kubo does not answer. `nowMs` is on the monotonic clock */
export function shown(
  operation: Operation,
  { kuboError = '', nowMs }: { readonly kuboError?: string; readonly nowMs: number }
): LocalStatus {
  const { attempts, isPriority, timestamp, nextAttempt } = operation
  const error = [operation.damage, operation.error].filter(text => text !== '').join('; ') || standstill(operation, nowMs)
  const progress = progressOf(operation)
  const status = { status: standing(operation), error, attemptCount: attempts, priorityPin: isPriority, timestamp, progress }
  if (operation.isCancelled) return status
  if (operation.error !== '') return { ...status, nextAttempt }
  const isWaiting = status.status === 'pin_queued' || status.status === 'unpin_queued'
  return isWaiting && error === '' ? { ...status, error: kuboError } : status
}

function progressOf({ progress, size, lastBlock, providers, status }: Operation): FetchProgress | null {
  if (status !== 'pinning' || (progress === null && providers === undefined)) return progress
  return {
    nodes: progress?.nodes ?? 0,
    bytes: progress?.bytes ?? null,
    ...(size != null && { size }),
    ...(lastBlock > 0 && { lastBlock }),
    ...(providers !== undefined && { providers })
  }
}

/** A fetch counts as stalled after this time without a block. Shorter pauses are normal. */
const standstillMs = 10_000

/** Says that a fetch has stalled, and what is known of the reason. Empty if it makes progress. */
function standstill({ status, movedMs, providers, isHeldUp }: Operation, nowMs: number): string {
  if (status === 'pinning' && isHeldUp) return 'its Kubo collects garbage, or is about to, and makes no pins meanwhile'
  const stoodMs = nowMs - movedMs
  if (status !== 'pinning' || stoodMs < standstillMs) return ''
  const pause = `no block has come for ${Math.round(stoodMs / 1_000)} s`
  if (providers === undefined) return pause
  if (providers === 0) return `${pause}, and no node says that it has the content`
  return `${pause}, although ${providers === 1 ? 'one node says that it has' : `${providers} nodes say that they have`} the content`
}

/** The status of a CID that has no operation. */
export function settled(
  holding: Holding | undefined,
  wish: Pick<Wanted, 'version'> | null,
  {
    isBehind,
    nowMs,
    fetched,
    kuboError
  }: { readonly isBehind: boolean; readonly nowMs: number; readonly fetched: FetchProgress | null; readonly kuboError: string }
): LocalStatus {
  const rest = { error: '', attemptCount: 0, priorityPin: false, timestamp: holding?.timestamp ?? nowMs, progress: null }
  if (wish === null) {
    if (!holding?.isOurs || !holding.isPinned) return { ...rest, status: 'unpinned' }
    if (holding.error) return { ...rest, status: 'unpin_error', error: holding.error, attemptCount: holding.attempts ?? 1 }
    return isBehind ? { ...rest, status: 'unpin_queued', error: kuboError } : { ...rest, status: 'unpinned' }
  }
  if (holding?.isPinned && !holding.isDamaged && (holding.version >= wish.version || !isBehind)) {
    return kuboError === '' ? { ...rest, status: 'pinned', progress: fetched } : { ...rest, status: 'cluster_error', error: kuboError }
  }
  if (holding?.error) return { ...rest, status: 'pin_error', error: holding.error, attemptCount: holding.attempts ?? 1 }
  if (isBehind) return { ...rest, status: 'pin_queued', error: kuboError }
  return { ...rest, status: 'unexpectedly_unpinned', error: 'the item should be pinned but it is not' }
}
