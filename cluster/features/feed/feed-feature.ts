/** The feed: streams the changes of pins, copies, peers, problems and events to readers such as the dashboard. */

import type { FeedApi } from '../../../src/api/feed.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { ChangeRecorder } from './change-recorder.ts'
import { Feed } from './feed.ts'

export function buildFeed({ self, clock, opened, network, pinset, agreed, ipfs, peers, copies, health, events }: Core): Feature<FeedApi> {
  const recorder = opened.use(
    new ChangeRecorder({ rpc: network, tracker: ipfs.tracker, wantedPin: cid => ipfs.desired.wantedPin(cid), clock })
  )
  const feed = opened.use(
    new Feed({
      self,
      pinset,
      view: copies.view,
      clock,
      members: () => peers.roster.peers,
      requireState: agreed.requireState,
      events,
      overview: health.overview,
      clusterId: () => agreed.consensus.status().clusterId
    })
  )
  return {
    api: { feed: options => feed.pages(options) },
    start: () => recorder.start()
  }
}
