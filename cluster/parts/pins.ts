/** Builds what changes the pinset: calls of clients, imports, and what the leader does at intervals. */
import { nameOf } from '../health/names.ts'
import { BulkChanges } from '../pins/bulk-changes.ts'
import { ExportImport } from '../pins/export-import.ts'
import { Pins } from '../pins/pins.ts'
import { Repinner } from '../upkeep/repinning.ts'
import { expiryWorker, Upkeep } from '../upkeep/upkeep.ts'
import type { CopiesParts } from './copies.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type PinsParts = ReturnType<typeof buildPins>

export function buildPins({ self, clock, settings, pinset, agreed, ipfs }: Core, peers: PeersParts) {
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
    changes: new BulkChanges({ consensus, pinset, pins, features, agreedTimeMs, isLeader, clock, requireState }),
    transfer: new ExportImport(shared, { min: settings.pins.replicationMin, max: settings.pins.replicationMax })
  }
}

export type UpkeepParts = ReturnType<typeof buildUpkeep>

export function buildUpkeep(core: Core, { peers, pins, view }: { peers: PeersParts; pins: Pins; view: CopiesParts['view'] }) {
  const { clock, log, settings, pinset, agreed, emit } = core
  const { candidates, roster, absences } = peers
  const shared = { pinset, pins, candidates, isLeader: agreed.isLeader, emit, clock, log }
  return {
    upkeep: new Upkeep(shared),
    expiry: expiryWorker(shared, { intervalMs: settings.expiryIntervalMs }),
    repinner: new Repinner(
      { ...shared, view, awayMs: peer => absences.of(peer), nameOf: peer => nameOf(roster.peers, peer) },
      settings.restoring
    )
  }
}
