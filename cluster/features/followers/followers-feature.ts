/** Builds what publishes pinsets, what answers their followers, and what keeps IPNS records in the network. */
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import { serviceAddressOf } from '../../../src/text/service-address.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { Core } from '../../parts/core.ts'
import type { PeersParts } from '../../parts/peers.ts'
import { RecordKeeper } from '../ipns/record-keeper.ts'
import { ListPinner } from './format/list-pinner.ts'
import { Catalogue } from './publisher/catalogue.ts'
import { Challenges } from './publisher/challenges.ts'
import { FollowerEndpoint } from './publisher/follower-endpoint.ts'
import { FollowerSync } from './publisher/follower-sync.ts'
import { Followers } from './publisher/followers.ts'
import { addressesForFollowers } from './publisher/kubo-addresses.ts'
import { ListBuilder } from './publisher/list-builder.ts'
import { Publisher } from './publisher/publisher.ts'

export type PublishingParts = ReturnType<typeof buildPublishing>

const defaults = { renewMs: 20_000, roundMs: 600_000, sampleMs: 3_600_000, putMs: 4 * 3_600_000 }
const peersMs = 3_000
/** Followers report at least every 75 seconds, or every third of a round if that is shorter. */
const settleMs = 80_000

export function buildPublishing(core: Core, peers: PeersParts) {
  const { self, clock, log, settings, store, network, pinset, monitor, agreed, ipfs, tasks, emit } = core
  const { consensus, members, isLeader, requireState } = agreed
  const { kubo, informer } = ipfs
  const pace = { ...defaults, ...settings.publishing }
  const { capabilities, nowMs } = peers
  const monotonicMs = () => clock.monotonicMs()
  const block = (cid: Cid, options: { bytesMax: number } & Abortable) => kubo.blocks.get(cid, options)
  const followers = new Followers({ nowMs: () => clock.wallMs(), settleMs: Math.min(settleMs, pace.roundMs / 2) })
  const catalogue = new Catalogue({ pinset, followers, block, nowMs, monotonicMs, log })
  const pinner = new ListPinner({
    ...{ store, kubo, log },
    lists: () => [...pinset.publications.values()].flatMap(({ name, list }) => (list === null ? [] : [[list.root, name] as const]))
  })
  const challenges = new Challenges({ block, links: (cid, options) => kubo.links(cid, options), monotonicMs })
  const sizeOf = (cid: Cid, options: Abortable) => ipfs.sizes.toFetch(cid, options)
  const gateways = async ({ signal }: Abortable) => {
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
  const builder = new ListBuilder({ pinset, block, sizeOf, requireKubo: options => kubo.id(options), clock })
  const hasKubo = (peer: PeerId) => {
    if (peer === self) return (ipfs.tracker.kuboError || informer.identity.error) === ''
    const report = monitor.of(peer)?.report
    // COMPAT(0.2.0): peers of that version keep no records, except those of lists while they lead.
    return peers.roster.isAlive(peer) && report?.kuboError === '' && report.features?.includes('names')
  }
  const records = new RecordKeeper(
    {
      ...{ rpc: network, blocks: kubo.blocks, kubo: kubo.names, isLeader, nowMs, tasks, clock, log },
      peers: () => members().filter(hasKubo),
      isCurrent: () => consensus.status().isAvailable
    },
    pace
  )
  const shared = { consensus, rpc: network, pinset, capabilities, blocks: kubo.blocks, isLeader, nowMs, requireState, emit, clock, log }
  const publisher = new Publisher({ ...shared, records, catalogue, followers, pinner, gateways, builder }, pace)
  const kubos = () => {
    const others = members().flatMap(peer => (peer === self ? [] : [monitor.of(peer)?.report.ipfsAddresses ?? []]))
    return addressesForFollowers([informer.identity.addresses, ...others], Math.random)
  }
  const isPublishing = () => pinset.publications.size > 0
  const sync = new FollowerSync({ rpc: network, members, followers, isPublishing })
  return {
    publisher,
    records,
    endpoint: new FollowerEndpoint({ catalogue, followers, challenges, kubos, clock }, pace),
    workers: [publisher.worker, records.worker, pinner.worker, sync.worker],
    /** Answers other members, and subscribes to the pinset until the result is disposed of. */
    start(): Disposable {
      sync.start()
      records.lookup.start()
      return publisher.start()
    }
  }
}
