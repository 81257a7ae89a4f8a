/** Builds what this peer knows of copies on all peers, and what repairs or cancels them. */
import { Cancelling } from '../copies/cancelling.ts'
import { cidsLike } from '../copies/cid-search.ts'
import { Copies } from '../copies/copies.ts'
import { Lacking } from '../copies/lacking.ts'
import { serveOlderPeers } from '../copies/legacy.ts'
import { LostPins } from '../copies/lost-pins.ts'
import { PinTable } from '../copies/pin-table.ts'
import { Recovery } from '../copies/recovery.ts'
import { ShownCopies } from '../copies/shown-copies.ts'
import { PinStatuses } from '../copies/status.ts'
import { Unsettled } from '../copies/unsettled.ts'
import { Following } from '../copies/wait.ts'
import { Sizes } from '../kubo/sizes.ts'
import type { Network } from '../net/network.ts'
import { PinFinder } from '../state/pin-finder.ts'
import type { Pinset } from '../state/pinset.ts'
import { SearchIndex } from '../state/search-index.ts'
import type { Spaces } from '../state/spaces.ts'
import type { ConsensusParts } from './consensus.ts'
import type { Later } from './later.ts'
import type { PeersParts } from './peers.ts'
import type { Basis } from './settings.ts'
import type { IpfsParts } from './tracker.ts'

interface Given {
  readonly network: Network
  readonly state: Spaces
  readonly pinset: Pinset
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
  readonly peers: PeersParts
  readonly later: Later
}

export type CopiesParts = ReturnType<typeof buildCopies>

export function buildCopies({ self, clock }: Basis, { network, state, pinset, agreed, ipfs, peers: { roster }, later }: Given) {
  const { consensus, members, requireState } = agreed
  const { tracker, holdings, desired, verifier, isLost } = ipfs
  const shared = { rpc: network, pinset, tracker }
  const copies = new Copies({ ...shared, clock })
  const unsettled = new Unsettled({ rpc: network, tracker, applied: () => consensus.status().applied })
  const lacking = new Lacking({
    ...shared,
    holdings,
    copies,
    wanted: options => desired.wanted(options),
    wish: cid => desired.wish(cid),
    applied: () => consensus.status().applied
  })
  const statuses = new PinStatuses({ self, pinset, copies, unsettled, clock, members: () => roster.peers, requireState })
  const recovery = new Recovery({ ...shared, statuses, members })
  const index = new SearchIndex({ pinset })
  const finder = new PinFinder({ state, pinset, index })
  const shown = new ShownCopies({ ...shared, copies, sizes: new Sizes(ipfs), clock })
  const cancelling = new Cancelling({ ...shared, statuses, members })
  return {
    copies,
    lacking,
    statuses,
    recovery,
    cancelling,
    table: new PinTable({
      finder,
      pinset,
      shown,
      unsettled,
      shortPins: { list: (...args) => later.parts.shortPins.list(...args) },
      cidsLike: (pattern, after) => cidsLike(state, pattern, after),
      members: () => roster.peers,
      requireState
    }),
    following: new Following({ pinset, copies, clock, members: () => roster.peers, requireState }),
    lost: new LostPins({ self, tracker, pinset, copies, isLost, members, onChange: () => later.parts.reporter.schedule(), clock }),
    /** Answers calls from other members. */
    start() {
      copies.start()
      lacking.start()
      shown.start()
      ipfs.subscriptions.use(index.start())
      unsettled.start()
      verifier.start()
      serveOlderPeers(network)
      recovery.start()
      cancelling.start()
    }
  }
}
