/** Builds the view of the copies on all peers, its readers, and the calls that serve it. */
import type { FollowOptions } from '../../src/api.ts'
import type { Cid } from '../../src/types.ts'
import { cidsLike } from '../copies/cid-search.ts'
import { serveOlderPeers } from '../copies/legacy.ts'
import { serveLocalCopies } from '../copies/local-copies.ts'
import { LostPins } from '../copies/lost-pins.ts'
import { PinTable } from '../copies/pin-table.ts'
import { Recovery } from '../copies/recovery.ts'
import { PinStatuses } from '../copies/status.ts'
import { CopiesView } from '../copies/view.ts'
import { waitForCopies } from '../copies/wait.ts'
import { Sizes } from '../kubo/sizes.ts'
import { PinFinder } from '../state/pin-finder.ts'
import { SearchIndex } from '../state/search-index.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'
import type { Basis } from './settings.ts'

type Given = Pick<Core, 'network' | 'state' | 'pinset' | 'agreed' | 'ipfs' | 'later'> & { readonly peers: PeersParts }

export type CopiesParts = ReturnType<typeof buildCopies>

export function buildCopies({ self, clock }: Basis, { network: rpc, state, pinset, agreed, ipfs, peers: { roster }, later }: Given) {
  const { consensus, members, requireState } = agreed
  const { tracker, records, verifier, isLost } = ipfs
  const view = new CopiesView({ rpc, clock })
  const reader = { self, pinset, view, clock, members: () => roster.peers, requireState }
  const statuses = new PinStatuses(reader)
  const recovery = new Recovery({ rpc, pinset, tracker, statuses, members })
  const index = new SearchIndex({ pinset })
  return {
    view,
    statuses,
    recovery,
    table: new PinTable({
      ...reader,
      finder: new PinFinder({ state, pinset, index }),
      shortPins: { list: (...args) => later.parts.shortPins.list(...args) },
      cidsLike: (pattern, after) => cidsLike(state, pattern, after)
    }),
    wait: (cid: Cid, options?: FollowOptions) => waitForCopies(reader, cid, options),
    lost: new LostPins({ ...reader, tracker, isLost, members, onChange: () => later.parts.reporter.schedule() }),
    /** Begins to answer calls. */
    start() {
      serveLocalCopies({ rpc, pinset, tracker, records, sizes: new Sizes(ipfs), applied: () => consensus.status().applied, clock })
      // COMPAT(0.2.0): remove this line after the next release.
      serveOlderPeers(rpc, { pinset, tracker })
      verifier.start()
      recovery.start()
      ipfs.subscriptions.use(index.start())
    }
  }
}
