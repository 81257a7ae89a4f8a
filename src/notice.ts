/** A message about problems that begin and end, for a receiver outside of the cluster. */
import type { Abortable } from './runtime/lifetime.ts'
import type { PeerId, Problem } from './types.ts'

export interface NoticedProblem extends Pick<Problem, 'id' | 'since' | 'text' | 'help'> {
  readonly status: 'begins' | 'ends'
  /** A text, because the end may be told of a problem that only another version knows. */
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
  /** Empty only if the notice tells that earlier ones did not arrive. */
  readonly problems: readonly NoticedProblem[]
  /** Since when no notice has arrived, in Unix milliseconds. Absent if none is late. */
  readonly undeliveredSince?: number
}

export interface NoticeReceiver {
  /** Rejects if the notice did not arrive, with a reason that has no secrets and completes "the receiver …". */
  send(notice: Notice, options: Abortable): Promise<void>
  /** It keeps no state, so it wants to hear of each problem again and again. */
  readonly needsRepeats: boolean
}

/** The receiver has answered that it does not take this notice. It may take another one. */
export class NoticeRefusedError extends Error {}
