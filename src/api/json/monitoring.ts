/** Metrics, alerts, events and the connection graph, with their JSON. Apart from events, it is that of ipfs-cluster. */
import { type Author, type ClusterEvent, eventKinds, type PeerId, type ProblemMark, ports } from '../../types.ts'
import { component } from '../descriptions.ts'
import { computed, converted, field, object, optional } from './fields.ts'
import { problemCode } from './problems.ts'
import { choice, flag, number, peerId, record, text, textMap, texts, time, timeOrZero } from './values.ts'

/** A value that a peer reports about itself, valid until it expires. Times are Unix milliseconds. */
export interface Metric {
  readonly name: string
  readonly peer: PeerId
  /** A number or a JSON document, depending on the name of the metric. */
  readonly value: string
  readonly weight: number
  readonly receivedAt: number
  readonly expireAt: number
}

/** An expired metric, with the time at which the expiry was noticed. */
export interface Alert extends Metric {
  readonly triggeredAt: number
}

/** Connections between peers and between Kubos. Ids of Kubos are not parsed. */
export interface ConnectionGraph {
  readonly answeredBy: PeerId
  /** Names of the peers by id. */
  readonly names: Readonly<Record<string, string>>
  readonly peerLinks: Readonly<Record<string, readonly string[]>>
  readonly kuboLinks: Readonly<Record<string, readonly string[]>>
  /** Ids of the Kubos by peer. */
  readonly kubos: Readonly<Record<string, string>>
}

/** Unix nanoseconds on the wire. They exceed the integers that JavaScript represents exactly, but JSON still has all digits. */
const nanoseconds = converted(number, { read: ns => ns / 1e6, write: ms => Math.round(ms) * 1e6 })

export const metricJson = object<Metric, 'valid' | 'partitionable'>({
  name: field('name', text),
  peer: field('peer', peerId),
  value: field('value', text),
  expireAt: field('expire', nanoseconds),
  valid: computed(field('valid', flag), () => true),
  weight: field('weight', number),
  // In ipfs-cluster, peers with the same value of a partitionable metric are in one group.
  partitionable: computed(field('partitionable', flag), ({ name }) => name.startsWith('tag:')),
  receivedAt: field('received_at', nanoseconds)
})
component(metricJson, 'Metric', undefined, {
  value: 'a number or a JSON document, depending on the name',
  expire: 'nanoseconds since 1970',
  received_at: 'nanoseconds since 1970'
})

export const alertJson = object<Alert, 'valid' | 'partitionable'>({ ...metricJson.fields, triggeredAt: field('triggered_at', time) })
component(alertJson, 'Alert')

export const graphJson = object<ConnectionGraph, 'trust'>({
  answeredBy: field('cluster_id', peerId),
  names: field('id_to_peername', textMap),
  kuboLinks: field('ipfs_links', record(texts)),
  peerLinks: field('cluster_links', record(texts)),
  // All members trust each other, as in ipfs-cluster with Raft.
  trust: computed(field('cluster_trust_links', record(flag)), ({ names }) => Object.fromEntries(Object.keys(names).map(id => [id, true]))),
  kubos: field('cluster_to_ipfs', textMap)
})
component(graphJson, 'Graph', 'Which peers and which of their Kubos are connected.', { cluster_id: 'the peer that answers' })

export const authorJson = object<Author>({
  name: field('name', text),
  address: field('address', text),
  port: optional('port', choice(ports, 'rest'))
})
const problemJson = object<ProblemMark>({ id: field('id', text), code: field('code', problemCode), since: field('since', timeOrZero) })

/** A line of `GET /events`. */
export const eventJson = object<ClusterEvent>({
  timestamp: field('timestamp', timeOrZero),
  peer: field('peer', peerId),
  peerName: field('peername', text),
  kind: field('kind', choice(eventKinds, 'decision')),
  text: field('text', text),
  id: optional('id', text),
  author: optional('author', authorJson),
  problem: optional('problem', problemJson)
})
component(eventJson, 'Event', 'What a peer has decided or noticed.', {
  kind: '`decision`, or `alert_begins` and `alert_ends` for a problem',
  id: 'the same whichever peer is asked',
  author: 'who asked for the change'
})
