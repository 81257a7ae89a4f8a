/** What is known of each member: live values for this peer, the last report for the others. Consensus decides who is a member. */

import type { MachineDuty, PeerId } from '../../src/types.ts'
import type { ClusterMember } from '../consensus/consensus.ts'
import type { KnownPeer } from '../copies/enough-copies.ts'
import type { LagDetector } from '../health/problems/lag.ts'
import type { PinLock } from '../kubo/pin-lock.ts'
import type { Candidate } from '../placement/allocator.ts'
import type { Absences } from '../reports/absences.ts'
import { type MemberState, unavailabilityOf } from '../reports/availability.ts'
import type { Informer } from '../reports/informer.ts'
import type { Monitor } from '../reports/monitor.ts'
import { isKuboUpIn, kuboStateOf, type Report } from '../reports/report.ts'
import type { StoredField } from '../reports/stored-field.ts'
import type { GcGuard } from '../space/gc-guard.ts'
import type { KuboTracker } from '../tracker/tracker.ts'

export interface RosterParts {
  readonly self: PeerId
  readonly name: string
  readonly members: () => readonly ClusterMember[]
  /** See `ConsensusStatus.voters`. */
  readonly voters: () => readonly PeerId[]
  readonly isConnected: (peer: PeerId) => boolean
  readonly monitor: Pick<Monitor, 'of'>
  readonly storedTags: Pick<StoredField<Readonly<Record<string, string>>>, 'of'>
  readonly informer: Pick<Informer, 'identity' | 'reportSection'>
  readonly tracker: Pick<KuboTracker, 'kuboError' | 'kuboGoneMs' | 'isKuboBlocked' | 'kuboPinError'>
  readonly pinLock: Pick<PinLock, 'isHeldBySearch'>
  readonly gcGuard: () => Pick<GcGuard, 'isCollecting' | 'isBlockingPins'>
  readonly isInOtherSwarm: () => boolean
  /** Peers that this one is removing from the cluster. */
  readonly leavingHere: () => readonly PeerId[]
  readonly absences: Pick<Absences, 'of'>
  readonly lag: Pick<LagDetector, 'isStalled'>
  readonly dutyOf: (peer: PeerId) => MachineDuty
}

export interface RosterSettings {
  /** Tags of this peer, such as `region` and `zone`. */
  readonly tags: Readonly<Record<string, string>>
  /** Names of the tags whose values copies are spread over, the widest first. */
  readonly spreadOver: readonly string[]
  /** If a member has been absent for longer, placement counts its copies as lost. */
  readonly lostAfterMs: number
  /** `flotilla.repin_delay`, also if repinning is disabled and no member is ever lost. */
  readonly expectedForMs: number
}

/** A member has these tags until it has reported its own. They are the default of ipfs-cluster. */
const defaultTags: Readonly<Record<string, string>> = { group: 'default' }

/** The part of a report that is needed for each pin. The whole report would cost more. */
type Summary = Pick<
  Report,
  | 'name'
  | 'ipfsId'
  | 'ipfsAddresses'
  | 'freeBytes'
  | 'maxBytes'
  | 'totalBytes'
  | 'repoBytes'
  | 'scarcity'
  | 'tags'
  | 'kuboError'
  | 'kuboGoneMs'
  | 'isKuboBlocked'
  | 'isCollecting'
  | 'kuboPinError'
  | 'isInOtherSwarm'
>

export class Roster {
  readonly #parts: RosterParts
  readonly #settings: RosterSettings

  constructor(parts: RosterParts, settings: RosterSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  get ids(): readonly PeerId[] {
    return this.#parts.members().map(({ id }) => id)
  }

  get ownSummary(): Summary {
    const { name, informer, pinLock } = this.#parts
    const { kuboError, kuboGoneMs, isKuboBlocked, kuboPinError } = this.#parts.tracker
    const { isCollecting, isBlockingPins } = this.#parts.gcGuard()
    return {
      name,
      ipfsId: informer.identity.id,
      ipfsAddresses: [...informer.identity.addresses],
      ...informer.reportSection,
      tags: this.#settings.tags,
      kuboError: kuboError || informer.identity.error,
      ...(kuboGoneMs !== null && { kuboGoneMs }),
      ...(this.#parts.isInOtherSwarm() && { isInOtherSwarm: true }),
      ...((isKuboBlocked || isBlockingPins || pinLock.isHeldBySearch) && { isKuboBlocked: true }),
      ...(isCollecting && { isCollecting }),
      ...(kuboPinError && { kuboPinError })
    }
  }

  /** The members, as statuses show them. */
  get peers(): readonly KnownPeer[] {
    const leaving = this.leaving
    const voters = this.#parts.voters()
    return this.#parts.members().map(({ id, name }) => {
      const summary = this.#summaryOf(id)
      return {
        id,
        name: name || (summary?.name ?? ''),
        ipfsId: summary?.ipfsId ?? null,
        ipfsAddresses: summary?.ipfsAddresses ?? [],
        isAlive: this.isAlive(id),
        ...(voters.length > 0 && !voters.includes(id) && { isLearner: true }),
        ...(summary?.isCollecting && { isCollecting: true }),
        unavailable: unavailabilityOf(this.#stateOf(id, summary, leaving))
      }
    })
  }

  /** The members, as placement sees them. */
  get candidates(): readonly Candidate[] {
    const leaving = this.leaving
    const { spreadOver, lostAfterMs, expectedForMs } = this.#settings
    return this.#parts.members().map(({ id, name }) => {
      const summary = this.#summaryOf(id)
      const tags = summary?.tags ?? this.#parts.storedTags.of(id) ?? defaultTags
      const unannouncedMs = this.#parts.dutyOf(id) === 'maintenance' ? 0 : this.#parts.absences.of(id)
      return {
        id,
        name,
        ...this.#stateOf(id, summary, leaving),
        kuboId: summary?.ipfsId ?? null,
        isLost: unannouncedMs > lostAfterMs,
        isExpectedBack: unannouncedMs <= expectedForMs,
        location: spreadOver.map(tag => tags[tag] ?? null)
      }
    })
  }

  /** The members that live peers report they are removing. A removal ends with the peer that was running it. */
  get leaving(): ReadonlySet<string> {
    const { self, monitor, leavingHere } = this.#parts
    const markedBy = (id: PeerId): readonly string[] =>
      id === self ? leavingHere() : this.isAlive(id) ? (monitor.of(id)?.report.leaving ?? []) : []
    return new Set(this.ids.flatMap(markedBy))
  }

  isAlive(peer: PeerId): boolean {
    return peer === this.#parts.self || this.#parts.isConnected(peer)
  }

  /** The gateway asks this for each request, so it builds no summary. */
  readonly isKuboUp = (peer: PeerId): boolean => {
    const { self, tracker, monitor } = this.#parts
    return this.isAlive(peer) && isKuboUpIn(peer === self ? tracker : monitor.of(peer)?.report)
  }

  #stateOf(peer: PeerId, summary: Summary | undefined, leaving: ReadonlySet<string>): MemberState {
    const duty = this.#parts.dutyOf(peer)
    const { freeBytes, kuboOutage, isKuboBlocked, kuboPinError } = kuboStateOf(summary)
    return {
      isAlive: this.isAlive(peer),
      isStalled: this.#parts.lag.isStalled(peer, this.#parts.monitor.of(peer)?.report.applied),
      freeBytes,
      maxBytes: summary?.maxBytes,
      totalBytes: summary?.totalBytes,
      usedBytes: summary?.repoBytes,
      overhead: summary?.scarcity && (summary.repoBytes ?? 0) / Math.max(1, summary.scarcity.contentBytes),
      kuboOutage,
      isKuboBlocked,
      isCollecting: summary?.isCollecting,
      kuboPinError,
      isInOtherSwarm: summary?.isInOtherSwarm,
      isLeaving: leaving.has(peer),
      isCordoned: duty !== 'full',
      isDraining: duty === 'drained'
    }
  }

  #summaryOf(peer: PeerId): Summary | undefined {
    return peer === this.#parts.self ? this.ownSummary : this.#parts.monitor.of(peer)?.report
  }
}
