/**
 * Decides whether this peer may campaign, and when it does so before its election timeout. That is safe while a leader is alive, because the
 * others refuse their pre-votes. It is repeated, because they may notice a lost connection later, and votes may split.
 */
import type { PeerId } from '../../src/types.ts'
import type { Raft } from '../raft/raft.ts'
import type { Message } from '../raft/types.ts'
import type { DriverParts, RaftTiming } from './settings.ts'

export interface CampaignsParts extends Pick<DriverParts, 'clock' | 'random'> {
  readonly core: () => Pick<Raft, 'leader' | 'status'>
  readonly campaign: () => void
  /** This peer stops, was removed, or may have an older disk than it had. */
  readonly isBarred: () => boolean
  readonly signal: AbortSignal
}

/** A time without a leader. Times are on the monotonic clock. */
interface Vacancy {
  readonly lostLeader: PeerId | undefined
  notBeforeMs: number
  /** After this, the election timeout of the core takes over. */
  endMs: number
  /** When this peer first campaigned. */
  askedMs?: number
  /** From then to the first answer. */
  roundTripMs?: number
  /** A better candidate has asked for pre-votes. */
  isYielding: boolean
}

/** The random wait before each campaign. Between nearby peers, it is enough to keep them from campaigning at once. */
const waitMs = { min: 10, spread: 100 } as const
/** The next message of an election follows within one round trip, but other voters may be further away than the first to answer. */
const quietRoundTrips = 3

export class Campaigns {
  readonly #parts: CampaignsParts
  readonly #timing: RaftTiming
  #vacancy: Vacancy | undefined
  /** Until a connection was lost, a new one is part of a normal start. */
  #hasLostConnection = false

  constructor(parts: CampaignsParts, timing: RaftTiming) {
    this.#parts = parts
    this.#timing = timing
  }

  get areAllowed(): boolean {
    return !this.#parts.isBarred()
  }

  /** The only voter has no other leader to wait for. */
  onStart({ isOnlyVoter }: { readonly isOnlyVoter: boolean }): void {
    if (isOnlyVoter && this.areAllowed) this.#parts.campaign()
  }

  onDisconnected(peer: PeerId, { wasLeader }: { readonly wasLeader: boolean }): void {
    this.#hasLostConnection = true
    if (wasLeader) void this.#run(peer, 0)
  }

  /** A partition that left no side a majority may have healed. If there is a leader, its heartbeat comes first. */
  onConnected(peer: PeerId): void {
    if (!this.#hasLostConnection || this.#parts.core().leader !== null) return
    if (this.#vacancy === undefined || this.#vacancy.lostLeader === peer) void this.#run(undefined, this.#timing.heartbeatMs)
    else this.#vacancy.endMs = this.#parts.clock.monotonicMs() + this.#timing.electionMs
  }

  /**
   * Notes a message for the core. Distant peers all ask for pre-votes before any request arrives, and would all get them and split the
   * vote. So all but the best candidate drop their pre-votes, which Raft tolerates like any lost message.
   *
   * @returns whether the core gets it
   */
  admits(message: Message): boolean {
    const vacancy = this.#vacancy
    if (vacancy === undefined || (message.type !== 'vote' && message.type !== 'vote_reply')) return true
    const nowMs = this.#parts.clock.monotonicMs()
    if (message.type === 'vote' && message.isPreVote) {
      const { lastIndex, term } = this.#parts.core().status()
      const isBetter = message.lastIndex > lastIndex || (message.lastIndex === lastIndex && message.from < message.to)
      vacancy.isYielding ||= isBetter && message.term > term
      return true
    }
    if (vacancy.askedMs !== undefined) vacancy.roundTripMs ??= nowMs - vacancy.askedMs
    const quietMs = Math.min(this.#timing.electionMs / 2, quietRoundTrips * (vacancy.roundTripMs ?? 0))
    // A vote also waits for two disks.
    vacancy.notBeforeMs = Math.max(vacancy.notBeforeMs, nowMs + Math.max(waitMs.spread, quietMs))
    return !(vacancy.isYielding && message.type === 'vote_reply' && message.isPreVote && !message.rejected)
  }

  /** It replaces an earlier run. Never rejects. */
  async #run(lostLeader: PeerId | undefined, delayMs: number): Promise<void> {
    const { clock, random, core, signal } = this.#parts
    const notBeforeMs = clock.monotonicMs() + delayMs
    const vacancy: Vacancy = { lostLeader, notBeforeMs, endMs: notBeforeMs + this.#timing.electionMs, isYielding: false }
    this.#vacancy = vacancy
    for (;;) {
      await clock.sleep(waitMs.min + random(waitMs.spread), { signal }).catch(() => {})
      if (this.#vacancy !== vacancy) return
      const nowMs = clock.monotonicMs()
      if (signal.aborted || core().leader !== null || nowMs > vacancy.endMs) break
      if (nowMs >= vacancy.notBeforeMs && this.areAllowed) this.#campaign(vacancy, nowMs)
    }
    this.#vacancy = undefined
  }

  #campaign(vacancy: Vacancy, nowMs: number): void {
    vacancy.askedMs ??= nowMs
    if (vacancy.roundTripMs !== undefined) {
      // The better candidate has had its time.
      vacancy.isYielding = false
      vacancy.notBeforeMs = nowMs + quietRoundTrips * vacancy.roundTripMs
    }
    this.#parts.campaign()
  }
}
