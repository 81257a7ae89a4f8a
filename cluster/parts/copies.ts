/** Builds the view of the copies on all peers, the calls that serve it, and its readers, including the feed and garbage collection. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, Overview } from '../../src/types.ts'
import { serveOlderPeers } from '../copies/legacy.ts'
import { serveLocalCopies } from '../copies/local-copies.ts'
import { LostPins } from '../copies/lost-pins.ts'
import { Recovery } from '../copies/recovery.ts'
import { PinStatuses } from '../copies/status.ts'
import { CopiesView } from '../copies/view.ts'
import { type WaitOptions, waitForCopies } from '../copies/wait.ts'
import { ChangeRecorder } from '../features/feed/change-recorder.ts'
import { Feed } from '../features/feed/feed.ts'
import { cidsLike } from '../features/search/cid-search.ts'
import { PinFinder } from '../features/search/pin-finder.ts'
import { PinTable } from '../features/search/pin-table.ts'
import { SearchIndex } from '../features/search/search-index.ts'
import type { Events } from '../health/events.ts'
import type { Owners } from '../pins/owners.ts'
import type { Pins } from '../pins/pins.ts'
import { holds } from '../placement/allocator.ts'
import { GarbageCollector } from '../repositories/garbage-collector.ts'
import { GcSessions } from '../repositories/gc-sessions.ts'
import { Repositories } from '../repositories/repositories.ts'
import { Failover } from '../upkeep/failover.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type CopiesParts = ReturnType<typeof buildCopies>

export function buildCopies(
  { self, clock, opened, network: rpc, state, pinset, agreed, ipfs, tasks, later, monitor, emit, log }: Core,
  { roster, candidates }: PeersParts,
  { owners, pins }: { readonly owners: Pick<Owners, 'ownersOf'>; readonly pins: Pick<Pins, 'setHolders'> }
) {
  const { consensus, members, requireState, isLeader } = agreed
  const { kubo, tracker, desired, records, verifier, isLost } = ipfs
  const view = new CopiesView({ rpc, clock })
  const reader = { self, pinset, view, clock, members: () => roster.peers, requireState }
  const statuses = new PinStatuses(reader)
  const recovery = new Recovery({ rpc, pinset, tracker, statuses, members })
  const index = new SearchIndex({ pinset })
  const finder = new PinFinder({ state, pinset, index })
  const readBarrier = (options: Abortable) => consensus.readBarrier(options)
  const failover = new Failover({ ...reader, pins, candidates, lastReport: peer => monitor.of(peer), isLeader, emit, log })
  const waitParts = { ...reader, readBarrier, failover }
  const collection = new GarbageCollector({ kubo, tracker, pinset, statuses, isLost, isOurs: pin => holds(self, pin), readBarrier })
  const repositories = new Repositories({ rpc, kubo, collection, runs: new GcSessions({ collection, clock, tasks }), members })
  return {
    repositories,
    collection,
    view,
    statuses,
    recovery,
    failover,
    table: new PinTable({
      ...reader,
      finder,
      shortPins: { list: (...args) => later.parts.shortPins.list(...args) },
      cidsLike: (pattern, after) => cidsLike(state, pattern, after),
      ownersOf: pin => owners.ownersOf(pin)
    }),
    wait: (cid: Cid, options?: WaitOptions) => waitForCopies(waitParts, cid, options),
    lost: new LostPins({ ...reader, tracker, isLost, members, onChange: () => later.parts.reporter.schedule() }),
    /** The feed is built later, because it needs the overview, which needs the other parts here. */
    openFeed(sources: { events: Events; overview: () => Overview }): Feed {
      opened.use(new ChangeRecorder({ rpc, tracker, wantedPin: cid => desired.wantedPin(cid), clock })).start()
      return opened.use(new Feed({ ...reader, ...sources, clusterId: () => consensus.status().clusterId }))
    },
    /** Begins to answer calls. */
    start() {
      serveLocalCopies({ rpc, pinset, tracker, records, sizes: ipfs.sizes, applied: () => consensus.status().applied, clock })
      // COMPAT(0.2.0): remove this line after the next release.
      serveOlderPeers(rpc, { pinset, tracker })
      verifier.start()
      ipfs.restored.start()
      recovery.start()
      repositories.start()
      ipfs.subscriptions.use(failover.start())
      ipfs.subscriptions.use(index.start())
      ipfs.subscriptions.use(finder.start())
    }
  }
}
