/** One peer of the cluster: builds the core, then the features, and starts them. */
import type { Duplex } from 'node:stream'
import type { ReadinessOptions } from '../src/api/call-options.ts'
import type { Access, ClusterApi } from '../src/api/cluster-api.ts'
import type { ConsensusObserver } from '../src/api/consensus-observer.ts'
import type { ContentApi } from '../src/api/gateway.ts'
import type { FailoverApi } from '../src/api/proxy-failover.ts'
import type { ServedCertificate } from '../src/api/served-certificate.ts'
import type { UploadApi } from '../src/api/upload-pipeline.ts'
import { messageOf } from '../src/errors.ts'
import { diskFaultOf } from '../src/runtime/disk-fault.ts'
import type { Abortable } from '../src/runtime/lifetime.ts'
import type { PeerId, PeerServices } from '../src/types.ts'
import { buildFeatures, tables } from './features/features.ts'
import type { PinRequests } from './kubo/kubo.ts'
import { Network } from './net/network.ts'
import { buildCore } from './wiring/core.ts'
import { coreApi } from './wiring/core-api.ts'
import { apiOf } from './wiring/feature.ts'
import { openFolder } from './wiring/open-folder.ts'
import type { PeerIo, PeerParts, PeerSettings } from './wiring/settings.ts'
import { attachFeatures, catchUp, catchUpMs, enterCluster, serveMembers, startWorkers } from './wiring/start.ts'

export interface Peer extends ClusterApi, AsyncDisposable {
  readonly peerId: PeerId
  readonly clusterId: string
  /** Authorization, for the servers. Calls on this object itself are unrestricted. */
  readonly access: Access
  /** The calls that the gateway uses. */
  readonly content: ContentApi
  /** The calls that the IPFS proxy uses. */
  readonly failover: FailoverApi
  readonly uploads: UploadApi
  /** How many pins this peer has requested from its Kubo, and how many requests failed. */
  pinRequests(): PinRequests
  /** How many corrupt or missing blocks this peer has replaced in its Kubo. */
  repairedBlocks(): number
  /** The bytes of blocks that have come to this peer's Kubo in each way. */
  copiedBytes(): Promise<Readonly<Record<string, number | undefined>>>
  /** Whether a load balancer should send pins and uploads here. */
  canTakePins(options?: ReadinessOptions): Promise<boolean>
  /** Sets the one observer, for as long as this peer runs. */
  observeConsensus(observer: ConsensusObserver): void
  /** Number of removals in the trash. */
  trashSize(): number
  /** Resolves once this peer knows the settings of its cluster. No port may serve before that. */
  awaitPolicy(options: Abortable): Promise<void>
  /** What this peer waits for until then, in one sentence. */
  whyNotReady(): string
  /** Announces to other peers and to clients which ports of this peer are open. */
  offer(services: PeerServices): void
  /** Has `health` announce the end of the certificate that a port shows. */
  noteCertificate(certificate: ServedCertificate): void
  /**
   * Passes HTTP connections of ipfs-cluster clients, which arrive on the port for peers, to `accept` until the result is disposed. These
   * clients have proved that they know the secret.
   */
  serveHttp(accept: (connection: Duplex) => void): Promise<AsyncDisposable>
}

/** The store in the data folder, and libp2p over TCP. */
export const systemIo: PeerIo = { openStore: openFolder, createNetwork: (parts, settings) => new Network(parts, settings) }

/** A leader that stops waits at most this long until another peer leads. Usually that takes some milliseconds. */
const leadershipTransferMs = 1_000
/** Time for the last report to be sent, because closing the network drops pending messages. */
const flushMs = 300

/** @throws ClusterError `cannot_start` and others. Everything that was started is stopped before that */
export async function startPeer(parts: PeerParts, settings: PeerSettings, { signal }: Abortable = {}): Promise<Peer> {
  const { clock, log } = parts
  let reportFatal: (error: unknown) => void = () => {}
  const onFatal = (error: unknown) => {
    reportFatal(error)
    parts.onFatal(error)
  }
  await using opened = new AsyncDisposableStack()
  const self = settings.network.identity.id
  const core = await buildCore({ self, clock, log, settings, opened }, { ...parts, onFatal }, tables)
  const features = buildFeatures(core)
  attachFeatures(core, features.all, features.hooks)

  await serveMembers(core, features.all)
  await enterCluster(core, { signal })
  let hasReportedFatal = false
  reportFatal = error => {
    hasReportedFatal = true
    core.health.reporter.reportFatal(stopReasonOf(error, settings.dataFolder))
  }
  const untilMs = clock.monotonicMs() + catchUpMs
  await catchUp(core, { signal })
  startWorkers(core, features.all)

  const { consensus } = core.agreed
  const api: ClusterApi = { ...coreApi(core), ...apiOf(features.all) }
  const owned = opened.move()
  // The peer is the very object that `access` calls, so a wrapper around one of its calls sees every caller.
  return Object.assign<ClusterApi, Omit<Peer, keyof ClusterApi>>(api, {
    access: features.accessTo(api),
    content: features.content,
    failover: core.content.failover,
    uploads: core.pipelines.uploads,
    copiedBytes: async () => ({
      ...core.content.blocks.fetchedBytes,
      pipeline: core.pipelines.receiver.fetchedBytes,
      offer: core.content.kubos.offeredBytes,
      bitswap: await core.ipfs.kubo.bitswap.receivedBytes()
    }),
    canTakePins: options => core.readiness.probe.canTakePins(options),
    observeConsensus: core.agreed.observe,
    peerId: self,
    clusterId: consensus.status().clusterId,
    trashSize: () => core.pinset.trashCounts.rows,
    repairedBlocks: () => core.ipfs.kubo.replacer.replaced,
    pinRequests: () => core.ipfs.kubo.pinRequests,
    awaitPolicy: options => features.awaitPolicy({ ...options, untilMs }),
    whyNotReady: core.agreed.whyNot,
    offer: services => core.peers.offer(services),
    noteCertificate: features.noteCertificate,
    serveHttp: accept => core.network.serveSockets('/libp2p-http', accept, { isOpen: true }),
    async [Symbol.asyncDispose]() {
      if (!owned.disposed) await consensus.handOver({ signal: AbortSignal.timeout(leadershipTransferMs) })
      if (!owned.disposed && hasReportedFatal) await clock.sleep(flushMs)
      await owned.disposeAsync()
    }
  })
}

/** Why this peer stops, as the other peers' health will show it. */
function stopReasonOf(error: unknown, folder: string): string {
  return diskFaultOf(error) === 'full'
    ? `the disk of ${folder} is full, or a quota is used up. It comes back by itself when there is free space`
    : messageOf(error)
}
