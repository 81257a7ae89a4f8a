/** Builds the feed of changes. */
import type { Overview } from '../../src/types.ts'
import { ChangeRecorder } from '../copies/change-recorder.ts'
import { CopiesView } from '../copies/view.ts'
import { Feed } from '../feed/feed.ts'
import type { Events } from '../health/events.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'
import type { Basis } from './settings.ts'

type Given = Pick<Core, 'network' | 'pinset' | 'agreed' | 'ipfs'> & { peers: PeersParts; events: Events; overview: () => Overview }

export function buildFeed(
  { self, clock, opened }: Basis,
  { network: rpc, pinset, agreed: { consensus, requireState }, ipfs: { tracker, desired }, peers: { roster }, events, overview }: Given
): Feed {
  opened.use(new ChangeRecorder({ rpc, tracker, wantedPin: cid => desired.wantedPin(cid), clock })).start()
  const view = new CopiesView({ rpc, clock })
  const clusterId = () => consensus.status().clusterId
  return opened.use(new Feed({ self, view, pinset, events, members: () => roster.peers, overview, clusterId, requireState, clock }))
}
