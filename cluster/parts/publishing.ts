/** Builds what publishes pinsets, and what answers their followers. */
import { randomBytes } from 'node:crypto'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { placeOf } from '../../src/text/service-place.ts'
import type { Cid } from '../../src/types.ts'
import { ListKeeper } from '../published/list-keeper.ts'
import { BuildProgress } from '../publishing/build-progress.ts'
import { Catalogue } from '../publishing/catalogue.ts'
import { Exchange } from '../publishing/exchange.ts'
import { FollowerEndpoint } from '../publishing/follower-endpoint.ts'
import { Followers } from '../publishing/followers.ts'
import { addressesForFollowers } from '../publishing/kubo-addresses.ts'
import { ListMaker } from '../publishing/list-maker.ts'
import { Publisher } from '../publishing/publisher.ts'
import { Samples } from '../publishing/samples.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type PublishingParts = ReturnType<typeof buildPublishing>

const defaults = { renewMs: 20_000, roundMs: 600_000, sampleMs: 3_600_000 }
const peersMs = 3_000
/** Followers ask after 75 seconds at most, or after a third of a round if that is shorter. */
const settleMs = 80_000

export function buildPublishing(core: Core, peers: PeersParts) {
  const { self, clock, log, settings, store, network, pinset, monitor, agreed, ipfs, tasks, emit } = core
  const { consensus, members, isLeader, requireState } = agreed
  const { kubo, informer } = ipfs
  const pace = { ...defaults, ...settings.publishing }
  const { features, nowMs } = peers
  const monotonicMs = () => clock.monotonicMs()
  const block = (cid: Cid, options: { bytesMax: number } & Abortable) => kubo.blocks.get(cid, options)
  const followers = new Followers({ nowMs: () => clock.wallMs(), settleMs: Math.min(settleMs, pace.roundMs / 2) })
  const catalogue = new Catalogue({ pinset, followers, block, nowMs, monotonicMs, log })
  const keeper = new ListKeeper({
    ...{ store, kubo, clock, log },
    lists: () => [...pinset.publications.values()].flatMap(({ name, list }) => (list === null ? [] : [[list.root, name] as const]))
  })
  const samples = new Samples({ block, links: (cid, options) => kubo.links(cid, options), monotonicMs })
  const sizeOf = async (cid: Cid, { signal }: Abortable) => {
    try {
      return await kubo.sizeOf(cid, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      // Neither a file nor a folder: all of it has to be read.
      let bytes: number | null = null
      const onProgress = (progress: { readonly bytes: number | null }) => {
        bytes = progress.bytes
      }
      await kubo.complete({ cid, mode: 'recursive' }, { signal, onProgress })
      if (bytes === null) throw error
      return bytes
    }
  }
  const gateways = async ({ signal }: Abortable) => {
    const places: ReturnType<typeof placeOf>[] = []
    try {
      for await (const peer of peers.peers.all({ signal: deadline(peersMs, signal) })) places.push(placeOf(peer, 'gateway'))
    } catch {
      // A member is silent. Those that answer come first.
      signal?.throwIfAborted()
    }
    const open = places.filter(place => place !== undefined)
    const reached = open.filter(({ isLocal }) => !isLocal)
    return (reached.length > 0 ? reached : open).map(({ url }) => url)
  }
  const making = new BuildProgress({ rpc: network, leader: () => consensus.status().leader, own: () => publisher.makings })
  const publisher: Publisher = new Publisher(
    {
      ...{
        consensus,
        pinset,
        features,
        blocks: kubo.blocks,
        catalogue,
        followers,
        keeper,
        gateways,
        isLeader,
        nowMs,
        requireState
      },
      ...{ making, tell: emit, clock, log },
      maker: new ListMaker({ pinset, block, sizeOf, requireKubo: options => kubo.id(options), clock })
    },
    pace
  )
  const kubos = () => {
    const others = members().flatMap(peer => (peer === self ? [] : [monitor.of(peer)?.report.ipfsAddresses ?? []]))
    return addressesForFollowers([informer.identity.addresses, ...others], Math.random)
  }
  const isPublishing = () => pinset.publications.size > 0
  const exchange = new Exchange({ rpc: network, members, followers, isPublishing, clock }, { start: randomBytes(8).toString('hex') })
  return {
    publisher,
    desk: new FollowerEndpoint(
      {
        find: ipns => catalogue.find(ipns),
        counts: (published, options) => catalogue.counts(published, options),
        ...{ followers, samples, kubos, clock }
      },
      pace
    ),
    /** Answers other members, and follows the pinset until the result is disposed of. */
    start(): Disposable {
      exchange.start()
      making.start()
      return publisher.start()
    },
    run() {
      tasks.supervise('published lists', stop => publisher.run(stop), clock)
      tasks.supervise('names of published lists', stop => publisher.announce(stop), clock)
      tasks.supervise('copies of published lists', stop => keeper.run(stop), clock)
      tasks.supervise('followers', stop => exchange.run(stop), clock)
    }
  }
}
