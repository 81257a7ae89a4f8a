/**
 * Metrics and alerts as ipfs-cluster defines them: a metric is a value that a peer reports, with an expiry. Here all values of a peer
 * arrive in one report, so an unreachable peer causes one alert, for its metric `ping`.
 */

import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { Json } from '../../src/api/json/fields.ts'
import { alertJson, type Metric, metricJson } from '../../src/api/json/monitoring.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerHealth, PeerId, PeerInfo } from '../../src/types.ts'

type Sample = { readonly value: string; readonly weight: number }

/** The default of ipfs-cluster. Peers report every two seconds or more often. */
const validMs = 30_000
/** The weight of a queue is its length divided by this, as with `weight_bucket_size` in the default files of ipfs-cluster. */
const queueBucket = 100_000
/**
 * Clients read weights as signed 64-bit numbers. This is the largest power of two among them, and exact in JavaScript. The free space of a Kubo without a
 * limit can be larger.
 */
const weightMax = 2 ** 62

const samplers: Readonly<Record<string, (peer: PeerHealth, info: PeerInfo | undefined) => Sample | null>> = {
  // ipfs-cluster has no such metric for a full Kubo either.
  freespace: ({ freeBytes }) => (freeBytes ? { value: String(freeBytes), weight: Math.min(freeBytes, weightMax) } : null),
  ping: (peer, info) => ({ value: pingValue(peer, info), weight: 0 }),
  pinqueue: ({ queued, hasHiddenCounts }) => (hasHiddenCounts ? null : { value: String(queued), weight: -Math.floor(queued / queueBucket) })
}

const tagPrefix = 'tag:'

export async function metricNames(api: Pick<ClusterApi, 'overview'>, { signal }: Abortable): Promise<readonly string[]> {
  const { peers } = await api.overview({ signal })
  const tags = new Set(peers.flatMap(({ tags = {} }) => Object.keys(tags)))
  return [...Object.keys(samplers), ...[...tags].sort().map(name => `${tagPrefix}${name}`)]
}

/** Computes the metric `name` of a peer; `undefined` if there is no such metric. */
function samplerOf(name: string): (typeof samplers)[string] | undefined {
  if (Object.hasOwn(samplers, name)) return samplers[name]
  if (!name.startsWith(tagPrefix)) return undefined
  const tag = name.slice(tagPrefix.length)
  return ({ tags = {} }) => (Object.hasOwn(tags, tag) ? { value: tags[tag] ?? '', weight: 0 } : null)
}

/** The metric of every member that has reported lately, sorted by peer. Empty if there is no such metric. */
export async function metricsOf(
  api: Pick<ClusterApi, 'overview' | 'peers'>,
  name: string,
  { signal }: Abortable
): Promise<readonly Json[]> {
  const sampler = samplerOf(name)
  if (sampler === undefined) return []
  const nowMs = Date.now()
  const { peers } = await api.overview({ signal })
  const fresh = peers.filter(peer => hasReported(peer) && peer.silentMs < validMs)
  const infos = name === 'ping' ? await infosOf(api, new Set(fresh.map(({ id }) => id)), { signal }) : new Map()
  return fresh
    .toSorted((a, b) => (a.id < b.id ? -1 : 1))
    .flatMap(peer => {
      const reported = sampler(peer, infos.get(peer.id))
      return reported === null ? [] : [metricJson.write(metricOf(name, { peer, nowMs, ...reported }))]
    })
}

/** One alert for each member whose metrics have expired, the most recent first. */
export async function alertsOf(api: Pick<ClusterApi, 'overview'>, { signal }: Abortable): Promise<readonly Json[]> {
  const nowMs = Date.now()
  const { peers } = await api.overview({ signal })
  return peers
    .filter(peer => hasReported(peer) && peer.silentMs >= validMs)
    .toSorted((a, b) => a.silentMs - b.silentMs)
    .map(peer => {
      const metric = metricOf('ping', { peer, nowMs, value: pingValue(peer), weight: 0 })
      return alertJson.write({ ...metric, triggeredAt: metric.expireAt })
    })
}

/** A member that has not reported since this peer started has no metric that could expire. */
function hasReported({ role, appliedIndex, silentMs }: PeerHealth): boolean {
  return role === 'unreachable' ? silentMs > 0 : appliedIndex !== null
}

function metricOf(name: string, { peer, nowMs, value, weight }: Sample & { readonly peer: PeerHealth; readonly nowMs: number }): Metric {
  const receivedAt = nowMs - peer.silentMs
  return { name, peer: peer.id, value, weight, receivedAt, expireAt: receivedAt + validMs }
}

function pingValue({ name }: PeerHealth, info?: PeerInfo): string {
  const addresses = info?.ipfs.addresses.filter(address => !localAddress.test(address)) ?? []
  return JSON.stringify({
    ...(name !== '' && { peer_name: name }),
    ...(info?.ipfs.id && { ipfs_id: info.ipfs.id }),
    ...(addresses.length > 0 && { ipfs_addresses: addresses })
  })
}

/** Loopback and link-local addresses. ipfs-cluster leaves them out, because other machines cannot use them. */
const localAddress = /^\/(ip4\/(127|169\.254)\.|ip6\/(::1|fe80:[^/]*)\/)/

/** Returns when all of `wanted` have answered. Other members may be unreachable and take long. */
async function infosOf(
  api: Pick<ClusterApi, 'peers'>,
  wanted: ReadonlySet<PeerId>,
  { signal }: Abortable
): Promise<ReadonlyMap<PeerId, PeerInfo>> {
  const infos = new Map<PeerId, PeerInfo>()
  for await (const info of api.peers({ signal })) {
    if (wanted.has(info.id)) infos.set(info.id, info)
    if (infos.size === wanted.size) break
  }
  return infos
}
