/** The feed: streams the changes of pins, copies, peers, problems and events to readers such as the dashboard. */

import type { FeedApi } from '../../../src/api/feed.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { ChangeRecorder } from './change-recorder.ts'
import { Feed } from './feed.ts'

export function buildFeed(core: Core): Feature<FeedApi> {
  const { clock, opened, network, agreed, ipfs, peers, copies, health } = core
  const recorder = opened.use(
    new ChangeRecorder({ rpc: network, tracker: ipfs.tracker, wantedPin: cid => ipfs.desired.wantedPin(cid), clock })
  )
  const feed = opened.use(
    new Feed({
      ...core,
      view: copies.view,
      members: () => peers.roster.peers,
      overview: health.overview,
      clusterId: () => agreed.consensus.status().clusterId
    })
  )
  return {
    api: { feed: options => feed.pages(options) },
    start: () => recorder.start()
  }
}
