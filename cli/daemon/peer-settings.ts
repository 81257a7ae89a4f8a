/** Converts the configuration to the settings of a peer. */

import { join, resolve } from 'node:path'
import type { startPeer } from '../../cluster/peer.ts'
import { tagsIn } from '../../src/policy.ts'
import { authorizationOf } from '../../src/secret.ts'
import { isLocalOnly } from '../../src/text/address.ts'
import type { Multiaddr } from '../../src/types.ts'
import { autoBases, type Config, isPinnedOnly, isPublicGateway } from '../config/config.ts'
import { environment } from '../config/environment.ts'
import type { JoinTarget } from '../folder/invitation-file.ts'
import { ownVersion } from '../own-version.ts'
import { policySettings } from './policy-settings.ts'
import { proxyKuboAddress } from './server-settings.ts'
import type { Timing } from './timing.ts'

export type PeerSettings = Parameters<typeof startPeer>[1]

/** Settings that are not in `service.json`, or that can change while the peer runs. */
interface StartConditions {
  readonly folder: string
  readonly identity: PeerSettings['network']['identity']
  readonly bootstrap: readonly Multiaddr[]
  readonly invitedBy: JoinTarget | undefined
  readonly membership?: PeerSettings['joining']['membership']
  readonly timing: Timing
  readonly secrets: PeerSettings['secrets']
  readonly wayToPins: string | null
}

export function peerSettings(
  config: Config,
  { folder, identity, bootstrap, invitedBy, membership, timing, secrets, wayToPins }: StartConditions
): PeerSettings {
  const { allocator, api, cluster, consensus, ipfsConnector, pinTracker, informer, flotilla } = config
  const { ipfshttp } = ipfsConnector
  const proxyKubo = api.ipfsproxy && proxyKuboAddress(api.ipfsproxy)
  const { stateless } = pinTracker
  return {
    name: cluster.peername,
    version: ownVersion(),
    dataFolder: join(folder, 'data'),
    store: { engine: flotilla.store },
    network: {
      identity,
      listen: cluster.listenMultiaddress,
      announce: cluster.announceMultiaddress
    },
    secrets,
    joining: {
      bootstrap,
      invitedBy,
      membership,
      initPeerset: consensus.raft.initPeerset,
      peerAddresses: cluster.peerAddresses
    },
    mdnsIntervalMs: cluster.mdnsIntervalMs,
    raft: {
      timing: timing.raft,
      proposals: timing.proposals,
      snapshots: {
        log: { entriesMax: consensus.raft.trailingLogs, bytesMax: 64 << 20, ageMsMax: 86_400_000 },
        transfer: { chunkBytes: 128 << 10, bytesPerSecond: 6 << 20, idleMs: 30_000 }
      }
    },
    etcd: etcdSettings(consensus.etcd, folder),
    kubo: {
      api: ipfshttp.nodeMultiaddress,
      authorization: flotilla.kuboAuthorization && authorizationOf(flotilla.kuboAuthorization.reveal()),
      requestTimeoutMs: ipfshttp.ipfsRequestTimeoutMs,
      pinTimeoutMs: ipfshttp.pinTimeoutMs,
      unpinTimeoutMs: ipfshttp.unpinTimeoutMs,
      checksDisk: flotilla.checkKuboDisk
    },
    proxyKubo: proxyKubo === ipfshttp.nodeMultiaddress ? null : proxyKubo,
    gateway: api.gateway?.nodeMultiaddress[0] ?? null,
    isPinnedOnly: isPinnedOnly(api.gateway),
    exposure: exposureOf({ api, flotilla }),
    isTokenRequired: flotilla.requireToken,
    tracker: {
      concurrentPins: stateless.concurrentPins,
      recoverIntervalMs: cluster.pinRecoverIntervalMs === 'auto' ? autoBases.pinRecoverIntervalMs : cluster.pinRecoverIntervalMs,
      isIntervalChosen: cluster.pinRecoverIntervalMs !== 'auto',
      priorityMaxAgeMs: stateless.priorityPinMaxAgeMs,
      priorityMaxRetries: stateless.priorityPinMaxRetries,
      takesOver: flotilla.takeOverPins
    },
    invitesOnly: flotilla.admission === 'invitation',
    demotesSilentVoters: flotilla.demoteSilentVoters,
    placement: { tags: informer.tags.tags, spreadOver: tagsIn(allocator.balanced.allocateBy) },
    hasPipelines: flotilla.pipelineCopies,
    readsFromHolders: flotilla.readFromHolders,
    restoring: {
      delayMs: cluster.disableRepinning ? null : flotilla.repinDelayMs,
      pinsAtOnce: flotilla.repinPinsAtOnce === 'auto' ? autoBases.repinPinsAtOnce : flotilla.repinPinsAtOnce,
      isElastic: flotilla.repinPinsAtOnce === 'auto',
      bytesPerSecond: flotilla.repinBytesPerSecond
    },
    publishing: publishingPace(flotilla.followerIntervalMs),
    pins: { replicationMin: cluster.replicationFactorMin, replicationMax: cluster.replicationFactorMax },
    policy: policySettings(config, environment()),
    wayToPins,
    informerIntervalMs: informer.disk.metricTtlMs,
    // Reports are small, and the default of ipfs-cluster, 15 s, is too slow for decisions about free space.
    reportIntervalMs: Math.min(2_000, cluster.monitorPingIntervalMs),
    expiryIntervalMs: cluster.stateSyncIntervalMs,
    scrubIntervalMs: flotilla.scrubIntervalMs,
    massRemovalThreshold: flotilla.massRemovalThreshold,
    autoGc: flotilla.autoGc,
    unpinDelayMs: flotilla.unpinDelayMs
  }
}

function exposureOf({ api, flotilla }: Pick<Config, 'api' | 'flotilla'>): PeerSettings['exposure'] {
  const { restapi, pinsvcapi, ipfsproxy, gateway } = api
  // If the peer needs a secret for its Kubo, so do the clients of the IPFS proxy.
  const proxyHasSecrets = flotilla.kuboAuthorization !== null || Object.keys(flotilla.doorAccess?.reveal() ?? {}).length > 0
  const open = [
    ...[restapi, pinsvcapi].flatMap(port => (port?.basicAuthCredentials === null ? port.httpListenMultiaddress : [])),
    ...(ipfsproxy && !proxyHasSecrets ? ipfsproxy.listenMultiaddress : [])
  ]
  const isLocal = flotilla.trustedNetworks.length === 0 || open.every(isLocalOnly)
  return {
    withoutPassword: open.length === 0 ? 'none' : isLocal ? 'local' : 'network',
    isGatewayUnrestricted: isPublicGateway(gateway) && !isPinnedOnly(gateway)
  }
}

/** Renews a list within 20 seconds and samples each follower's blocks hourly; faster if the follower interval is short, as in tests. */
function publishingPace(roundMs: number): NonNullable<PeerSettings['publishing']> {
  return { roundMs, renewMs: Math.min(20_000, roundMs / 2), sampleMs: Math.min(3_600_000, 6 * roundMs) }
}

/** Files are named relative to the folder of the peer. */
function etcdSettings(
  { endpoints, prefix, caFile, certFile, keyFile, user, password, leaseMs }: Config['consensus']['etcd'],
  folder: string
): PeerSettings['etcd'] {
  if (endpoints.length === 0) return null
  const file = (name: string) => (name === '' ? null : resolve(folder, name))
  return { endpoints, prefix, caFile: file(caFile), certFile: file(certFile), keyFile: file(keyFile), user, password, leaseMs }
}
