/** Builds what changes the pinset: calls of clients, imports, and what the leader does at intervals. */
import type { Absences } from '../health/absences.ts'
import { nameOf } from '../health/names.ts'
import { Transfer } from '../pins/export-import.ts'
import { ManyChanges } from '../pins/many-changes.ts'
import { Pins } from '../pins/pins.ts'
import type { Pinset } from '../state/pinset.ts'
import { Restoring } from '../upkeep/repinning.ts'
import { Upkeep } from '../upkeep/upkeep.ts'
import type { ConsensusParts } from './consensus.ts'
import type { CopiesParts } from './copies.ts'
import type { PeersParts } from './peers.ts'
import type { Basis } from './settings.ts'
import type { IpfsParts } from './tracker.ts'

export type PinsParts = ReturnType<typeof buildPins>

export function buildPins(
  { self, clock, settings }: Basis,
  { pinset, agreed, ipfs, peers }: { pinset: Pinset; agreed: ConsensusParts; ipfs: IpfsParts; peers: PeersParts }
) {
  const { consensus, requireState, isLeader } = agreed
  const { kubo, tracker, verifier } = ipfs
  const { candidates, agreedTimeMs, features } = peers
  const shared = { consensus, pinset, clock, candidates, requireState }
  const pins = new Pins(
    { ...shared, self, resolve: (path, options) => kubo.resolve(path, options), tracker, verifier, agreedTimeMs },
    settings.pins
  )
  return {
    pins,
    changes: new ManyChanges({ consensus, pinset, pins, features, agreedTimeMs, isLeader, clock, requireState }),
    transfer: new Transfer(shared, { min: settings.pins.replicationMin, max: settings.pins.replicationMax })
  }
}

export type UpkeepParts = ReturnType<typeof buildUpkeep>

export function buildUpkeep(
  { clock, log, settings }: Basis,
  {
    pinset,
    agreed: { isLeader },
    peers: { candidates, roster },
    pins: { pins },
    copies: { copies },
    absences,
    tell
  }: {
    pinset: Pinset
    agreed: ConsensusParts
    peers: PeersParts
    pins: PinsParts
    copies: CopiesParts
    absences: Absences
    tell: (topic: string, text: string) => void
  }
) {
  const shared = { pinset, pins, candidates, isLeader, tell, clock, log }
  return {
    upkeep: new Upkeep(shared),
    restoring: new Restoring(
      { ...shared, copies, awayMs: peer => absences.of(peer), nameOf: peer => nameOf(roster.peers, peer) },
      settings.restoring
    )
  }
}
