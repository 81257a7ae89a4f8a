/**
 * What a peer tells the machines on its network, as records of multicast DNS (RFC 6763): its id, its port and the id of its cluster.
 * Nothing in them depends on the secret of the cluster, so nobody can test guesses of it with them. The service has a name of its own:
 * peers of ipfs-cluster do not look for it.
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
  /** How long it holds. 0 if the peer takes it back, because it stops. */
  readonly seconds: number
}

/** A packet has one announcement. More are taken only from programs that repeat what several peers said. */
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

export function isQuestion({ questions = [] }: Pick<QueryPacket, 'questions'>): boolean {
  return questions.some(({ name }) => name.toLowerCase() === service)
}

/** The announcements in a packet, which anybody on the network can send. What makes no sense is passed over. */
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
