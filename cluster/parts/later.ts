/**
 * Some parts call each other, so one of two has to be made first. It reaches the other through here. Everything that is named here may be
 * used only while the peer runs: not by constructors, and not by build functions.
 */
import assert from 'node:assert/strict'
import type { Consensus } from '../consensus/consensus.ts'
import type { ShortPins } from '../copies/shortage.ts'
import type { Report } from '../health/report.ts'
import type { Reporter } from '../health/report-sender.ts'
import type { Invitations } from '../peers/invitations.ts'
import type { Roster } from '../peers/roster.ts'
import type { Pins } from '../pins/pins.ts'

export interface LaterParts {
  /** The network and Kubo are there before consensus. */
  readonly consensus: Pick<Consensus, 'members' | 'removedAt' | 'readBarrier'>
  /** The leader asks it whether a peer may join; it proposes invitations. */
  readonly invitations: Pick<Invitations, 'admit' | 'objection'>
  /** The tracker gives a pin away if its Kubo has no room, and a removal gives away all pins of a peer. `Pins` needs both. */
  readonly pins: Pick<Pins, 'giveAway' | 'relocate'>
  /** Events have the names of the members. What the roster is made of tells events. */
  readonly roster: Pick<Roster, 'peers'>
  /** Many parts have it send a report soon; the report has something of each. */
  readonly reporter: Pick<Reporter, 'touch'>
  readonly ownReport: () => Report
  /** Pages of pins list what it has counted; it counts by the reports. */
  readonly shortPins: Pick<ShortPins, 'list'>
}

export class Later {
  #parts: LaterParts | undefined

  /** Call it once all parts are made, and before any of them starts. */
  set(parts: LaterParts): void {
    this.#parts = parts
  }

  get parts(): LaterParts {
    assert(this.#parts, 'a part is used before all parts are made')
    return this.#parts
  }
}
