/** A notification about problems that begin and end, for a receiver outside of the cluster. */
import type { Abortable } from '../runtime/lifetime.ts'
import type { PeerId, Problem } from '../types.ts'

export interface NoticedProblem extends Pick<Problem, 'id' | 'since' | 'text' | 'help'> {
  readonly status: 'begins' | 'ends'
  /** Any text, because the problem that ends may have been raised by another version. */
  readonly code: string
  /** Absent if only the end of the problem is known. */
  readonly urgency?: Problem['urgency']
  /** When it ended, in Unix milliseconds. */
  readonly until?: number
  /** Names of the peers that have it. */
  readonly peers: readonly string[]
}

export interface Notice {
  readonly clusterId: string
  /** The peer that sends it. */
  readonly peer: PeerId
  readonly peerName: string
  /** Empty only if the notice reports that earlier ones were not delivered. */
  readonly problems: readonly NoticedProblem[]
  /** Since when deliveries have failed, in Unix milliseconds. Absent if none is overdue. */
  readonly undeliveredSince?: number
}

export interface NoticeReceiver {
  /** Rejects if the notice did not arrive, with a reason that has no secrets and completes "the receiver …". */
  send(notice: Notice, options: Abortable): Promise<void>
  /** The receiver is stateless, so active problems must be sent repeatedly. */
  readonly needsRepeats: boolean
}

/** The receiver rejected this notice. It may accept another one. */
export class NoticeRefusedError extends Error {}
