/** The options that calls of the core and of the features have in common. */
import type { Abortable } from '../runtime/lifetime.ts'
import type { Author } from '../types.ts'

/** Options of a call that changes something. */
export interface Signed extends Abortable {
  /** The caller, for the event log and the pin's author. */
  readonly author?: Author | undefined
}

/** Limits a call to the requests of one owner. */
export interface Scoped {
  /** Set by the cluster for a token with a prefix. Not available over HTTP. */
  readonly scope?: TokenScope | undefined
}

export interface OfOwner extends Scoped {
  /** For operators: the name of a token with a prefix. Only requests under that prefix are affected. */
  readonly owner?: string | undefined
}

/** The prefix and the limits that apply to the calls of a token. `null`: no limit. */
export interface TokenScope {
  readonly name: string
  readonly prefix: string
  readonly pinsMax: number | null
  readonly bytesMax: number | null
  readonly copiesMax?: number | null
}

export interface ListOptions extends Abortable {
  /** With a reader, the list counts towards the limit on concurrent lists, and can fail with `overloaded` before its first item. */
  readonly reader?: Reader | undefined
}

/** The client that receives a list, as the server sees it. Used to limit concurrent lists and to drop stalled clients. */
export interface Reader {
  /** Bytes that the client has received so far. */
  readonly takenBytes: number
  /** Whether the server has bytes buffered that the client has not received yet. */
  readonly isAwaited: boolean
  /** Aborts the list, because the client has stalled and others are waiting. */
  giveUp(): void
  /** Calls `run` once, when the client has received everything or has disconnected. */
  onDone(run: () => void): void
}

export interface ReadOptions extends ListOptions {
  /** Default: `local`. With `linearizable` a read can fail with ClusterError `no_leader`, `timeout`, `overloaded`. */
  readonly consistency?: Consistency | undefined
}

export interface UnconfirmedOptions {
  /** A member that reaches no majority answers from its stored state, even if it is not ready. Acknowledged changes may be missing. */
  readonly allowsUnconfirmed?: boolean | undefined
}

/**
 * `local`: the state that the answering peer has applied, which contains every change that was acknowledged through this peer.
 * `linearizable`: every change that was acknowledged by any peer before the call; it needs a leader, and costs one round trip to it.
 */
export type Consistency = 'local' | 'linearizable'

/** A temporary request that keeps an upload until it becomes a version. It expires, and never goes into the trash. */
export interface Staging {
  readonly label: string
  /** From {@link newStagingId}. */
  readonly id: string
  /** What the name will keep. With it, the copies of the pin call are the name's future ones too: 0 is the default, not the stored value. */
  readonly keep?: number | undefined
}

export interface ReadinessOptions {
  /** A peer that is still getting its copies back counts as ready. */
  readonly ignoresRefill?: boolean | undefined
}
