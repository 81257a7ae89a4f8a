/**
 * What a peer announces on its local network, as multicast DNS records (RFC 6763): its id, its port and the id of its cluster. Nothing in
 * them depends on the secret of the cluster, so they do not help to guess it. The service name differs from that of ipfs-cluster.
 */
import type { QueryPacket, ResponseOutgoingPacket, ResponsePacket } from 'multicast-dns'
import { tryPeerId } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'

export const service = '_flotilla._tcp.local'

export interface Announcement {
  readonly peer: PeerId
  /** The port for other peers. */
  readonly port: number
  /** `null` while the peer belongs to no cluster. */
  readonly clusterId: string | null
  /** The time to live. 0 withdraws the announcement, because the peer stops. */
  readonly seconds: number
}

/** A packet has one announcement. More come only from mDNS repeaters that combine those of several peers. */
const announcementsMax = 16

type Answer = ResponseOutgoingPacket['answers'][number]

/** @param address of this peer on the network to which the records go */
export function toRecords({ peer, port, clusterId, seconds }: Announcement, address: string): readonly Answer[] {
  const instance = `${peer}.${service}`
  const host = `${peer}.local`
  return [
    { name: service, type: 'PTR', ttl: seconds, data: instance },
    { name: instance, type: 'SRV', ttl: seconds, data: { port, target: host } },
    { name: instance, type: 'TXT', ttl: seconds, data: [`cluster=${clusterId ?? ''}`] },
    { name: host, type: 'A', ttl: seconds, data: address }
  ]
}

export function isQuery({ questions = [] }: Pick<QueryPacket, 'questions'>): boolean {
  return questions.some(({ name }) => name.toLowerCase() === service)
}

/** The announcements in a packet, which any host on the network can send. Malformed records are skipped. */
export function announcementsIn({
  answers = [],
  additionals = []
}: Partial<Pick<ResponsePacket, 'answers' | 'additionals'>>): readonly Announcement[] {
  const records = [...answers, ...additionals].slice(0, 4 * announcementsMax)
  return records.flatMap(record => {
    if (record.type !== 'SRV' || !record.name.endsWith(`.${service}`)) return []
    const peer = tryPeerId(record.name.slice(0, -service.length - 1))
    const { port } = record.data
    if (peer === undefined || port === 0) return []
    const text = records.find(({ name, type }) => type === 'TXT' && name === record.name)
    const clusterId = text?.type === 'TXT' ? clusterIn(text.data) : null
    return [{ peer, port, clusterId, seconds: record.ttl ?? 0 }]
  })
}

function clusterIn(data: unknown): string | null {
  const text: unknown = Array.isArray(data) ? data[0] : data
  const [, id] = /^cluster=([0-9a-z-]{1,64})$/.exec(typeof text === 'string' || Buffer.isBuffer(text) ? String(text) : '') ?? []
  return id ?? null
}
