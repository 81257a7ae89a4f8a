/** What the mirror has of etcd apart from the rows of the state: the cluster id, the members and the leader. Small, and kept in memory. */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { parseMultiaddr, parsePeerId } from '../../../src/text/codec.ts'
import type { PeerId } from '../../../src/types.ts'
import { bytes } from '../../net/endpoint.ts'
import type { AgreedRow } from '../../state/state-machine.ts'
import { key } from '../../state/store/keys.ts'
import { seal, unseal } from '../../state/store/seal.ts'
import type { Rows, WriteOp } from '../../state/store/store.ts'
import type { ClusterMember } from '../consensus.ts'
import type { Keys } from './keys.ts'
import type { WatchEvent } from './messages.ts'

export interface Leader {
  readonly id: PeerId
  /** Revision in which it began to lead. */
  readonly since: number
  /** Identifies the process of that peer that leads. 0 if it was read from disk: then it is not this process. */
  readonly lease: number
}

export interface ClusterMetadata {
  /** Everything up to this revision is in the mirror. 0: it is empty. */
  readonly index: number
  /** The value of `head` at that revision. */
  readonly head: Uint8Array
  /** etcd's version of `head` at that revision; 0 if unknown. Unlike the revision, it cannot be raised by an option of a restore. */
  readonly headVersion: number
  readonly clusterId: string | null
  readonly members: readonly ClusterMember[]
  readonly leader: Leader | null
  /** The lowest spare key; `null`: none is known. */
  readonly spare: number | null
  /** The highest spare key. */
  readonly lastSpare: number
}

export const emptyMetadata: ClusterMetadata = {
  index: 0,
  head: new Uint8Array(),
  headVersion: 0,
  clusterId: null,
  members: [],
  leader: null,
  spare: null,
  lastSpare: -1
}

/** The format of the keys and values in etcd. A later one is refused. */
const format = 1
const clusterShape = z.tuple([z.number(), z.string()])
const memberShape = z.tuple([z.string(), z.array(z.string())]).rest(z.unknown())

export function encodeCluster(id: string): Uint8Array {
  return encode([format, id])
}

/** @throws Error for a later format */
export function decodeCluster(value: Uint8Array): string {
  const [found, id] = clusterShape.parse(decode(value))
  if (found !== format)
    throw new Error(`the cluster in etcd has format ${found}, and this version knows format ${format}: upgrade this peer`)
  return id
}

export function encodeMember({ name, addresses }: Omit<ClusterMember, 'id'>): Uint8Array {
  return encode([name, [...addresses]])
}

function decodeMember(id: PeerId, value: Uint8Array): ClusterMember {
  const [name, addresses] = memberShape.parse(decode(value))
  return { id: parsePeerId(id), name, addresses: addresses.map(parseMultiaddr) }
}

/** Applies events in order. @returns the new metadata, and the rows of the state among the events @throws Error for an unreadable one */
export function applyEvents(
  before: ClusterMetadata,
  events: readonly WatchEvent[],
  { keys, index }: { readonly keys: Keys; readonly index: number }
): { readonly metadata: ClusterMetadata; readonly rows: readonly AgreedRow[] } {
  const rows: AgreedRow[] = []
  let metadata: ClusterMetadata = { ...before, index }
  for (const { key, value, isDeletion, changedAt, createdAt, writes, lease } of events) {
    const name = keys.nameOf(key)
    switch (name.type) {
      case 'row':
        rows.push({ key: name.row, value: isDeletion ? null : value, index: changedAt })
        break
      case 'head':
        metadata = { ...metadata, head: Uint8Array.from(value), headVersion: writes }
        break
      case 'cluster':
        metadata = { ...metadata, clusterId: isDeletion ? null : decodeCluster(value) }
        break
      case 'leader':
        metadata = { ...metadata, leader: isDeletion ? null : { id: Buffer.from(value).toString() as PeerId, since: createdAt, lease } }
        break
      case 'member': {
        const others = metadata.members.filter(({ id }) => id !== name.id)
        const members = isDeletion ? others : [...others, decodeMember(name.id, value)].sort((a, b) => (a.id < b.id ? -1 : 1))
        metadata = { ...metadata, members }
        break
      }
      case 'spare':
        // They are deleted from below, and added above.
        metadata = isDeletion
          ? { ...metadata, spare: name.number < metadata.lastSpare ? Math.max(metadata.spare ?? 0, name.number + 1) : null }
          : { ...metadata, spare: metadata.spare ?? name.number, lastSpare: Math.max(metadata.lastSpare, name.number) }
    }
  }
  return { metadata, rows }
}

// ---- on disk ----

const positionKey = key('p/revision')
const membersKey = key('p/members')
const positionShape = z.tuple([
  z.number(),
  bytes,
  z.number().nullable(),
  z.number(),
  z.string().nullable(),
  z.number(),
  z.number().optional()
])
const membersShape = z.array(z.tuple([z.string(), bytes]))

/** Rows of the state for what has changed. */
export function metadataWrites(
  before: ClusterMetadata | null,
  { index, head, headVersion, members, spare, lastSpare, leader }: ClusterMetadata
): readonly WriteOp[] {
  const value = seal([index, head, spare, lastSpare, leader?.id ?? null, leader?.since ?? 0, headVersion])
  const position: WriteOp = { type: 'put', key: positionKey, value }
  if (before?.members === members) return [position]
  return [position, { type: 'put', key: membersKey, value: seal(members.map(member => [member.id, encodeMember(member)])) }]
}

/** @throws Error for a damaged row */
export async function readMetadata(state: Pick<Rows, 'get'>, clusterId: string | null): Promise<ClusterMetadata> {
  const [position, members] = await Promise.all([state.get(positionKey), state.get(membersKey)])
  if (position === undefined || members === undefined) return { ...emptyMetadata, clusterId }
  const [index, head, spare, lastSpare, leaderId, since, headVersion = 0] = positionShape.parse(unseal(position))
  const known = membersShape.parse(unseal(members)).map(([id, value]) => decodeMember(id as PeerId, value))
  const leader = leaderId === null ? null : { id: leaderId as PeerId, since, lease: 0 }
  return { index, head, headVersion, clusterId, members: known, leader, spare, lastSpare }
}
