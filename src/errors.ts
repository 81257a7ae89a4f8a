/**
 * Expected errors, such as a missing leader or invalid input: one class, distinguished by `code`, never by the message. Servers map codes to
 * statuses in one table. A broken invariant is an `assert` instead, and stops the peer.
 */
import type { Cid, PeerId } from './types.ts'

export type Fault =
  /** The input is invalid; the message says what was expected. */
  | { readonly code: 'invalid' }
  /** The input is valid, but the present state forbids the call. `isDenied`: the content was taken down. */
  | { readonly code: 'refused'; readonly isDenied?: true }
  /** Some members have a version without the requested feature, or are not reached. Nothing was proposed. */
  | { readonly code: 'older_peers' }
  | { readonly code: 'not_pinned'; readonly cid: Cid }
  | { readonly code: 'not_enough_peers'; readonly wanted: number; readonly available: number }
  /** No leader is known. Nothing was proposed. */
  | { readonly code: 'no_leader'; readonly voters: number; readonly reached: number }
  /** The change may or may not have been committed. The call can safely be repeated. */
  | { readonly code: 'outcome_unknown' }
  /** Other clients changed the same pin concurrently, also during every retry. */
  | { readonly code: 'conflict' }
  /** A limit on simultaneous calls or on queued data is reached. `isFull`: etcd takes only deletions. */
  | { readonly code: 'overloaded'; readonly retryAfterMs: number; readonly isFull?: true }
  /** This peer has no state yet, because it is joining or catching up for the first time. */
  | { readonly code: 'not_ready' }
  /** Kubo does not answer. */
  | { readonly code: 'kubo_unreachable' }
  /** Kubo answered with an error; the message is from Kubo. */
  | { readonly code: 'kubo_error'; readonly status: number; readonly kuboCode: number }
  /** Too few peers could pin. The message is from the first one that failed. */
  | { readonly code: 'pin_failed'; readonly peers: readonly PeerId[] }
  | { readonly code: 'peer_unreachable'; readonly peer: PeerId | null }
  | { readonly code: 'wrong_cluster' }
  | { readonly code: 'not_a_member' }
  /**
   * `isKnown`: the credentials are valid, but do not allow this call. `expiredToken`: the name of the token whose secret was right until
   * its expiry or the end of its grace period. Only the servers of a peer get it.
   */
  | { readonly code: 'unauthorized'; readonly isKnown?: true; readonly expiredToken?: string }
  | { readonly code: 'timeout' }
  /** The configuration, the folder, a port or the disk does not allow the peer to run. */
  | { readonly code: 'cannot_start' }
  | { readonly code: 'storage_failed' }

type FaultCode = Fault['code']

export class ClusterError extends Error {
  override readonly name = 'ClusterError'
  readonly fault: Fault

  constructor(fault: Fault, message: string, options?: ErrorOptions) {
    super(message, options)
    this.fault = fault
  }

  /** An error without a stack trace, for faults that occur often: a trace would cost more than the rest of the call. */
  static traceless(fault: Fault, message: string): ClusterError {
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 0
    try {
      return new ClusterError(fault, message)
    } finally {
      Error.stackTraceLimit = stackTraceLimit
    }
  }

  get code(): FaultCode {
    return this.fault.code
  }
}

/** @param message says what was expected */
export function invalid(message: string, cause?: unknown): ClusterError {
  return new ClusterError({ code: 'invalid' }, message, cause === undefined ? {} : { cause })
}

export function refused(message: string, cause?: unknown): ClusterError {
  return new ClusterError({ code: 'refused' }, message, cause === undefined ? {} : { cause })
}

/** The error for a server that does not answer as it should, and whose peer id is unknown. */
export function peerUnreachable(message: string, cause?: unknown): ClusterError {
  return new ClusterError({ code: 'peer_unreachable', peer: null }, message, cause === undefined ? {} : { cause })
}

/** Returns the same fault with another message. Any other error is a bug, and is returned as it is. */
export function reworded(error: unknown, reword: (message: string) => string): unknown {
  return error instanceof ClusterError ? new ClusterError(error.fault, reword(error.message), { cause: error }) : error
}

export function cannotStart(message: string, cause?: unknown): ClusterError {
  return new ClusterError({ code: 'cannot_start' }, message, cause === undefined ? {} : { cause })
}

export function isFault<C extends FaultCode>(error: unknown, code: C): error is ClusterError & { fault: Extract<Fault, { code: C }> } {
  return error instanceof ClusterError && error.code === code
}

/** The name of the token, if the error refuses a secret because it has ended. */
export function expiredTokenOf(error: unknown): string | undefined {
  return isFault(error, 'unauthorized') ? error.fault.expiredToken : undefined
}

/** For `catch`: turns a missing pin into `undefined`, and rethrows all other errors. */
export function ignoreNotPinned(error: unknown): undefined {
  if (!isFault(error, 'not_pinned')) throw error
}

/** The result of `parse`; `undefined` if it throws. */
export function tryParse<T>(parse: () => T): T | undefined {
  try {
    return parse()
  } catch {
    return undefined
  }
}

/** One sentence for people, for any thrown value. */
export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  // undici and fetch throw "fetch failed" with the reason in `cause`. If several addresses failed, the error is an AggregateError without a
  // message.
  if (error instanceof AggregateError && error.message === '') return messageOf(error.errors[0])
  if (error.message === 'fetch failed' && error.cause !== undefined) return messageOf(error.cause)
  return error.message === '' ? error.name : error.message
}

/** Explains the error of a system call. @param reasons sentences by error code, such as `ENOENT`; for other codes, the message is used */
export function reasonOf(error: unknown, reasons: Readonly<Record<string, string>>): string {
  return reasons[String((error as NodeJS.ErrnoException).code)] ?? messageOf(error)
}

export function notPinned(cid: Cid): ClusterError {
  return ClusterError.traceless({ code: 'not_pinned', cid }, 'pin is not part of the pinset')
}
