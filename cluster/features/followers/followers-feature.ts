/** Followers: publishes signed lists of pins, and answers the volunteers who hold copies of them. */

import type { FollowersApi } from '../../../src/api/followers.ts'
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import { serviceAddressOf } from '../../../src/text/service-address.ts'
import type { Cid } from '../../../src/types.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { IpnsFeature } from '../ipns/ipns-feature.ts'
import { ListPinner } from './format/list-pinner.ts'
import { publicationTable } from './publication-table.ts'
import { Catalogue } from './publisher/catalogue.ts'
import { Challenges } from './publisher/challenges.ts'
import { FollowerEndpoint } from './publisher/follower-endpoint.ts'
import { FollowerSync } from './publisher/follower-sync.ts'
import { Followers } from './publisher/followers.ts'
import { addressesForFollowers } from './publisher/kubo-addresses.ts'
import { ListBuilder } from './publisher/list-builder.ts'
import { Publisher, type PublisherParts } from './publisher/publisher.ts'

const defaults = { renewMs: 20_000, roundMs: 600_000, sampleMs: 3_600_000 }
const peersMs = 3_000
/** Followers report at least every 75 seconds, or every third of a round if that is shorter. */
const settleMs = 80_000

export interface FollowersFeature extends Feature<FollowersApi> {
  /** Whether this is a published list, which Kubo pins apart from the pinset. */
  ownsList(cid: Cid): Promise<boolean>
}

export function buildFollowers(
  core: Core,
  { ipns: { records }, restoredLists }: { readonly ipns: IpnsFeature } & Pick<PublisherParts, 'restoredLists'>
): FollowersFeature {
  const { self, clock, log, settings, network, pinset, monitor, agreed, ipfs, peers, emit } = core
  const { consensus, members, isLeader, requireState } = agreed
  const { kubo, informer } = ipfs
  const pace = { ...defaults, ...settings.publishing }
  const { nowMs } = peers
  const monotonicMs = () => clock.monotonicMs()
  const block = (cid: Cid, options: { bytesMax: number } & Abortable) => kubo.blocks.get(cid, options)
  const followers = new Followers({ nowMs: () => clock.wallMs(), settleMs: Math.min(settleMs, pace.roundMs / 2) })
  const catalogue = new Catalogue({ pinset, followers, block, nowMs, monotonicMs, log })
  const pinner = new ListPinner({
    ...core,
    kubo,
    lists: () =>
      [...pinset.table(publicationTable).values()].flatMap(({ name, list }) => (list === null ? [] : [[list.root, name] as const]))
  })
  const challenges = new Challenges({ block, links: (cid, options) => kubo.links(cid, options), monotonicMs })
  const sizeOf = (cid: Cid, options: Abortable) => ipfs.sizes.toFetch(cid, options)
  const gateways = (options: Abortable) => gatewayUrls(core, options)
  const checkedPins = {
    get: (cid: Cid) => pinset.get(cid),
    // Followers remove what a list lacks. Unlike a plain list, an export fails if the store has lost a pin.
    async *list() {
      yield* (await pinset.exportSnapshot()).pins
    }
  }
  const prefixOf = (name: string) => core.owners.prefixOf(name)
  const builder = new ListBuilder({ pinset: checkedPins, prefixOf, block, sizeOf, requireKubo: options => kubo.id(options), clock })
  const shared = { consensus, rpc: network, pinset, blocks: kubo.blocks, isLeader, nowMs, requireState, emit, clock, log }
  const publisher = new Publisher({ ...shared, prefixOf, records, catalogue, followers, pinner, gateways, builder, restoredLists }, pace)
  const kubos = () => {
    const others = members().flatMap(peer => (peer === self ? [] : [monitor.of(peer)?.report.ipfsAddresses ?? []]))
    return addressesForFollowers([informer.identity.addresses, ...others], Math.random)
  }
  const isPublishing = () => pinset.table(publicationTable).size > 0
  const sync = new FollowerSync({ rpc: network, members, followers, isPublishing })
  const endpoint = new FollowerEndpoint({ catalogue, followers, challenges, kubos, clock }, pace)
  return {
    api: {
      publish: (name, options) => publisher.publish(name, options),
      publications: options => publisher.publications(options),
      unpublish: (name, options) => publisher.unpublish(name, options),
      outsideCopies: (cid, options) => publisher.copiesOf(cid, options),
      answerFollower: (message, options) => endpoint.answer(message, options)
    },
    ownsList: cid => pinner.owns(cid),
    start(subscriptions) {
      sync.start()
      subscriptions.use(publisher.start())
    },
    workers: [publisher.worker, { ...pinner.worker, setUp: () => core.storeCheck.passed() }, sync.worker]
  }
}

/** The gateways of the members. Those on loopback count only if there are no others. */
async function gatewayUrls({ peers }: Core, { signal }: Abortable): Promise<readonly string[]> {
  const services: ReturnType<typeof serviceAddressOf>[] = []
  try {
    for await (const peer of peers.peers.all({ signal: deadline(peersMs, signal) })) services.push(serviceAddressOf(peer, 'gateway'))
  } catch {
    // A member is unreachable. Those that answer come first, so none of them is missed.
    signal?.throwIfAborted()
  }
  const open = services.filter(service => service !== undefined)
  const reached = open.filter(({ isLocal }) => !isLocal)
  return (reached.length > 0 ? reached : open).map(({ url }) => url)
}
