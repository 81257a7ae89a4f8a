/** What a leader knows of one follower, and how much more it may send before the next answer. */
import type { NodeId } from './types.ts'

/**
 * `probe`: the leader looks for the last entry that both logs have, one message at a time. `replicate`: it sends entries without waiting
 * for answers. `snapshot`: the follower needs removed entries, and gets nothing until it has a snapshot.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

export class Progress {
  readonly id: NodeId
  match = 0
  /** Unlike `match`, it never falls. */
  highestMatch = 0
  next: number
  state: ProgressState = 'probe'
  /** It has responded since the last quorum check. */
  isActive: boolean
  /** Highest commit index that was sent to it. */
  sentCommit = 0
  /** Last round of heartbeats that it answered. */
  round = 0
  /** A probe is not answered yet. */
  isWaiting = false
  /** Entries for it are being read from disk. */
  isFetching = false
  #inflight: { readonly last: number; readonly bytes: number }[] = []
  #inflightBytes = 0

  constructor(id: NodeId, next: number, isActive: boolean) {
    this.id = id
    this.next = next
    this.isActive = isActive
  }

  isPaused(limits: { readonly inflightMax: number; readonly inflightBytesMax: number }): boolean {
    switch (this.state) {
      case 'probe':
        return this.isWaiting
      case 'replicate':
        return this.#inflight.length >= limits.inflightMax || this.#inflightBytes >= limits.inflightBytesMax
      case 'snapshot':
        return true
    }
  }

  /** Entries up to `last` were sent, `bytes` in all. */
  sent(last: number, bytes: number): void {
    if (this.state === 'probe') {
      this.isWaiting = true
      return
    }
    this.next = last + 1
    this.#inflight.push({ last, bytes })
    this.#inflightBytes += bytes
  }

  /** The follower has everything up to `index`. @returns whether that is new */
  acknowledge(index: number): boolean {
    const isNew = index > this.match
    if (isNew) this.match = index
    this.highestMatch = Math.max(this.highestMatch, index)
    this.next = Math.max(this.next, index + 1)
    this.isWaiting = false
    if (this.state !== 'replicate' && index >= this.match) this.#become('replicate', this.match + 1)
    while (this.#inflight[0] !== undefined && this.#inflight[0].last <= index) this.#inflightBytes -= this.#inflight.shift()?.bytes ?? 0
    return isNew
  }

  /** The follower rejected an append after `refused`, and the logs may match up to `hint`. @returns false for a stale reply */
  reject(refused: number, hint: number): boolean {
    if (this.state === 'replicate') {
      if (refused <= this.match) return false
      this.probe()
      return true
    }
    if (this.next - 1 !== refused) return false
    // It lacks an entry that it has acknowledged, so its disk was rolled back. If the reply is only late, this costs a probe.
    if (refused <= this.match) this.forgetMatch()
    this.next = Math.max(Math.min(refused, hint + 1), this.match + 1)
    this.isWaiting = false
    return true
  }

  /** Messages may be lost: restarts after the last acknowledged entry. */
  probe(): void {
    this.#become('probe', this.match + 1)
  }

  /** The follower may have lost entries. A lower `match` is always safe: every new leader begins with 0. */
  forgetMatch(): void {
    if (this.state === 'replicate') this.probe()
    this.match = 0
  }

  /** The follower needs a snapshot: it gets nothing until it acknowledges one. */
  needSnapshot(): void {
    this.#become('snapshot', this.match + 1)
  }

  /** The follower answered a heartbeat. A probe may be lost, so the next one is allowed. */
  resume(): void {
    this.isActive = true
    this.isWaiting = false
  }

  #become(state: ProgressState, next: number): void {
    this.state = state
    this.next = next
    this.isWaiting = false
    this.#inflight = []
    this.#inflightBytes = 0
  }
}
