/** Sends and receives the messages of Raft over the links between peers. They have no answers, and some may get lost. */

import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Message, NodeId } from '../raft/types.ts'
import { decodeMessage, encodeMessage } from './codec.ts'

const channel = 'raft'

export class RaftTransport {
  readonly #rpc: Pick<Rpc, 'self' | 'send' | 'receive'>
  readonly #log: Log
  readonly #notices: CommitNotices

  constructor({ rpc, clock, log }: { readonly rpc: Pick<Rpc, 'self' | 'send' | 'receive'>; readonly clock: Clock; readonly log: Log }) {
    this.#rpc = rpc
    this.#log = log
    this.#notices = new CommitNotices({ clock, send: notices => void this.#sendNow(notices) })
  }

  /** Sends the messages, except commit notices that can wait. @returns the receivers of appends that were dropped */
  send(messages: readonly Message[]): readonly NodeId[] {
    return this.#sendNow(this.#notices.delayCommits(messages))
  }

  /** `peer` gets the commit notice for `index` without delay, because one of its clients waits for that entry. */
  awaitCommit(peer: PeerId, index: number): void {
    this.#notices.await(peer, index)
  }

  onLeaderChange(): void {
    this.#notices.onLeaderChange()
  }

  #sendNow(messages: readonly Message[]): readonly NodeId[] {
    const missed: NodeId[] = []
    for (const message of messages) {
      const wasTaken = this.#rpc.send(message.to as PeerId, channel, encodeMessage(message))
      if (!wasTaken && message.type === 'append') missed.push(message.to)
    }
    return missed
  }

  /** Passes on the messages of other peers. The sender is taken from the connection, so a peer cannot claim to be another. */
  receive(handle: (message: Message) => void): void {
    this.#rpc.receive(channel, (from, payload) => {
      let message: Message
      try {
        message = decodeMessage(payload, { from, to: this.#rpc.self })
      } catch (error) {
        this.#log.warn({ peer: from, reason: messageOf(error) }, 'raft message refused')
        return
      }
      handle(message)
    })
  }
}

type CommitNotice = Extract<Message, { type: 'commit' }>

/** Delay of a commit notice: longer than a client needs from an answer to its next proposal, and too short to matter on other peers. */
const delayMs = 2
/** After this many delays in a row that saved no message, notices are sent at once. */
const uselessMax = 3

export interface CommitNoticesParts {
  readonly clock: Clock
  /** Sends delayed notices. */
  readonly send: (notices: readonly CommitNotice[]) => void
}

/**
 * Delays commit notices that no client waits for, because the next append or heartbeat carries the commit index too. With a single client
 * they are half of all packets, and cost every follower a write batch. If no appends follow, they are sent at once: followers may have work.
 */
export class CommitNotices {
  readonly #parts: CommitNoticesParts
  readonly #delayed = new Map<NodeId, CommitNotice>()
  /** Index of the entry that a client of each peer waits for. */
  readonly #awaited = new Map<NodeId, number>()
  #isTimed = false
  /** Delays in a row that no append followed. */
  #useless = 0
  /** When a notice was last sent without delay, on the monotonic clock. */
  #undelayedMs = Number.NEGATIVE_INFINITY

  constructor(parts: CommitNoticesParts) {
    this.#parts = parts
  }

  /** `peer` gets the notice for `index` without delay. */
  await(peer: NodeId, index: number): void {
    this.#awaited.set(peer, index)
  }

  /** The leader or the term changed: the new leader sends what peers wait for. */
  onLeaderChange(): void {
    this.#awaited.clear()
  }

  /** Holds back commit notices that can wait. @returns the messages to send now */
  delayCommits(messages: readonly Message[]): readonly Message[] {
    return messages.filter(message => {
      if (message.type === 'commit' && !this.#awaited.has(message.to)) {
        if (this.#useless < uselessMax) {
          this.#delay(message)
          return false
        }
        this.#undelayedMs = this.#parts.clock.monotonicMs()
      }
      if (message.type === 'append' && this.#parts.clock.monotonicMs() - this.#undelayedMs < delayMs) this.#useless = 0
      if ('commit' in message) this.#noteSent(message)
      return true
    })
  }

  #noteSent({ type, to: peer, commit }: Message & { readonly commit: number }): void {
    if ((this.#delayed.get(peer)?.commit ?? Number.POSITIVE_INFINITY) <= commit) {
      this.#delayed.delete(peer)
      if (type === 'append') this.#useless = 0
    }
    if ((this.#awaited.get(peer) ?? Number.POSITIVE_INFINITY) <= commit) this.#awaited.delete(peer)
  }

  #delay(notice: CommitNotice): void {
    this.#delayed.set(notice.to, notice)
    if (this.#isTimed) return
    this.#isTimed = true
    void this.#parts.clock.sleep(delayMs).then(() => {
      this.#isTimed = false
      const delayed = [...this.#delayed.values()]
      this.#delayed.clear()
      if (delayed.length === 0) return
      this.#useless++
      this.#parts.send(delayed)
    })
  }
}
