/** The status of a pin on this peer: from its operation or, if there is none, from its record. */
import { type Rate, rounded } from '../../src/runtime/estimates.ts'
import type { FetchProgress } from '../../src/types.ts'
import { type Operation, stalledFetchMs, statusOf } from './operation.ts'
import { type CopyRecord, isHeldCopy } from './records.ts'
import type { LocalStatus, Wanted } from './tracker-api.ts'

/** @param nowMs on the monotonic clock @param whyQueued why no operation starts, if that is known */
export function statusFromOperation(operation: Operation, nowMs: number, whyQueued = '', rate?: Rate): LocalStatus {
  const { attempts, isPriority, timestamp, nextAttempt } = operation
  const status = statusOf(operation)
  const failures = [operation.damage, operation.error].filter(text => text !== '').join('; ')
  const error = failures || (status === 'pin_queued' || status === 'unpin_queued' ? whyQueued : stallReason(operation, nowMs))
  const shown = {
    status,
    error,
    ...(status === 'pin_error' && { errorCode: operation.errorCode ?? 'other' }),
    attemptCount: attempts,
    priorityPin: isPriority,
    timestamp,
    progress: progressOf(operation, nowMs, rate)
  } as const
  return operation.error === '' || operation.state.name === 'cancelled' ? shown : { ...shown, nextAttempt }
}

function progressOf({ progress, size, lastBlock, providers, state }: Operation, nowMs: number, rate?: Rate): FetchProgress | null {
  if (state.name !== 'pinning' || (progress === null && providers === undefined)) return progress
  const bytesPerSecond = nowMs - state.progressMs < stalledFetchMs ? rate?.perSecond(nowMs) : undefined
  const missingBytes = Math.max(0, (size ?? 0) - (progress?.bytes ?? 0))
  return {
    nodes: progress?.nodes ?? 0,
    bytes: progress?.bytes ?? null,
    ...(size != null && { size }),
    ...(lastBlock > 0 && { lastBlock }),
    ...(providers !== undefined && { providers }),
    ...rounded({ bytesPerSecond, leftMs: bytesPerSecond && (1_000 * missingBytes) / bytesPerSecond })
  }
}

/** What is known of why a fetch has stalled. Empty if it has not. */
function stallReason({ state, providers }: Operation, nowMs: number): string {
  if (state.name !== 'pinning') return ''
  if (state.isBlocked) return 'its Kubo collects garbage, or is about to, and makes no pins meanwhile'
  const idleMs = nowMs - state.progressMs
  if (idleMs < stalledFetchMs) return ''
  const pause = `no block has come for ${Math.round(idleMs / 1_000)} s`
  if (providers === undefined) return pause
  if (providers === 0) return `${pause}, and no node says that it has the content`
  return `${pause}, although ${providers === 1 ? 'one node says that it has' : `${providers} nodes say that they have`} the content`
}

interface Circumstances {
  /** The CID may need an operation that is not in memory. */
  readonly isBehind: boolean
  readonly wallMs: number
  /** The final progress of its last fetch, if that is remembered. */
  readonly fetched: FetchProgress | null
  readonly kuboError: string
}

/** The status of a CID that has no operation. @param wanted `null` if this peer should not hold it */
export function statusFromRecord(
  record: CopyRecord | undefined,
  wanted: Pick<Wanted, 'version'> | null,
  { isBehind, wallMs, fetched, kuboError }: Circumstances
): LocalStatus {
  const rest = { error: '', attemptCount: 0, priorityPin: false, timestamp: record?.timestamp ?? wallMs, progress: null }
  if (wanted === null) {
    if (!record?.isOurs || !record.isPinned || isHeldCopy(record)) return { ...rest, status: 'unpinned' }
    if (record.error) return { ...rest, status: 'unpin_error', error: record.error, attemptCount: record.attempts ?? 1 }
    return isBehind ? { ...rest, status: 'unpin_queued', error: kuboError } : { ...rest, status: 'unpinned' }
  }
  if (record?.isPinned && !record.isDamaged && (record.version >= wanted.version || !isBehind)) {
    return kuboError === '' ? { ...rest, status: 'pinned', progress: fetched } : { ...rest, status: 'cluster_error', error: kuboError }
  }
  if (record?.error)
    return { ...rest, status: 'pin_error', error: record.error, errorCode: record.errorCode ?? 'other', attemptCount: record.attempts ?? 1 }
  if (isBehind) return { ...rest, status: 'pin_queued', error: kuboError }
  return { ...rest, status: 'unexpectedly_unpinned', error: 'the item should be pinned but it is not' }
}
