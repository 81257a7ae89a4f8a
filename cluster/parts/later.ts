/**
 * Late binding for circular dependencies: a part that is built first reaches a later one through here. These references may be used only
 * while the peer runs, never in constructors or build functions.
 */
import assert from 'node:assert/strict'
import type { Consensus } from '../consensus/consensus.ts'
import type { ShortageCounter } from '../copies/shortage.ts'
import type { DiskSpace } from '../health/disk-space.ts'
import type { ReportSender } from '../health/report-sender.ts'
import type { Invitations } from '../peers/invitations.ts'
import type { Roster } from '../peers/roster.ts'
import type { Pins } from '../pins/pins.ts'
import type { MemberKubos } from '../tracker/overdue/supplier.ts'
import type { MemberBlocks } from '../tracker/prefetch/stream.ts'

export interface LaterParts {
  /** The network and the tracker are built before consensus. */
  readonly consensus: Pick<Consensus, 'members' | 'removedAt' | 'readBarrier'>
  /** Consensus asks it whether a peer may join; it proposes invitations to consensus. */
  readonly invitations: Pick<Invitations, 'admit' | 'objection'>
  /** The tracker reallocates a pin if its Kubo is full, and a removal reallocates all pins of a peer. `Pins` needs both. */
  readonly pins: Pick<Pins, 'giveAway' | 'relocate'>
  /** Events contain the names of the members, and the roster's own dependencies emit events. */
  readonly roster: Pick<Roster, 'peers' | 'candidates'>
  /** Many parts schedule a report, and the report has a section of each. */
  readonly reporter: Pick<ReportSender, 'schedule'>
  /** Pages of pins and the locator use its results, and it reads the reports. */
  readonly shortPins: Pick<ShortageCounter, 'list' | 'current'>
  /** The block index must not fill the disk, and has a section in the report too. */
  readonly disk: Pick<DiskSpace, 'scarceBytes'>
  /** The tracker streams blocks from the members, which are known only after consensus. */
  readonly memberBlocks: MemberBlocks
  readonly memberKubos: MemberKubos
}

export class Later {
  #parts: LaterParts | undefined

  /** Call it once all parts are built, and before any of them starts. */
  set(parts: LaterParts): void {
    this.#parts = parts
  }

  get parts(): LaterParts {
    assert(this.#parts, 'a part is used before all parts are built')
    return this.#parts
  }
}
