/** What a peer has seen in etcd apart from the rows of the state: the cluster, its members, and who leads. Small, and kept in memory. */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { parseMultiaddr, parsePeerId } from '../../../src/text/codec.ts'
import type { PeerId } from '../../../src/types.ts'
import { key } from '../../state/keys.ts'
import type { AgreedRow } from '../../state/state-machine.ts'
import type { Rows, WriteOp } from '../../state/store.ts'
import { seal, unseal } from '../bytes.ts'
import type { ClusterMember } from '../consensus.ts'
import type { Keys } from './keys.ts'
import type { WatchEvent } from './messages.ts'

export interface Leader {
  readonly id: PeerId
  /** Revision in which it began to lead. */
  readonly since: number
  /** Tells which start of that peer leads. 0 if it was read from disk: then it is not this start. */
  readonly lease: number
}

export interface Seen {
  /** Everything up to this revision is in the copy. 0: there is none yet. */
  readonly index: number
  /** The value of `head` at that revision. */
  readonly head: Uint8Array
  /** How often `head` was written until then; 0 if that is not known. Unlike revisions, no option of a restore raises this number. */
  readonly heads: number
  readonly clusterId: string | null
  readonly members: readonly ClusterMember[]
  readonly leader: Leader | null
  /** The lowest spare key; `null`: none is known. */
  readonly spare: number | null
  /** The highest one. */
  readonly lastSpare: number
}

export const unseen: Seen = {
  index: 0,
  head: new Uint8Array(),
  heads: 0,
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

/** Takes over events in their order. @returns what is seen then, and the rows of the state among the events @throws Error for what cannot be read */
export function after(
  before: Seen,
  events: readonly WatchEvent[],
  { keys, index }: { readonly keys: Keys; readonly index: number }
): { readonly seen: Seen; readonly rows: readonly AgreedRow[] } {
  const rows: AgreedRow[] = []
  let seen: Seen = { ...before, index }
  for (const { key, value, isDeletion, changedAt, madeAt, writes, lease } of events) {
    const name = keys.nameOf(key)
    switch (name.type) {
      case 'row':
        rows.push({ key: name.row, value: isDeletion ? null : value, index: changedAt })
        break
      case 'head':
        seen = { ...seen, head: Uint8Array.from(value), heads: writes }
        break
      case 'cluster':
        seen = { ...seen, clusterId: isDeletion ? null : decodeCluster(value) }
        break
      case 'leader':
        seen = { ...seen, leader: isDeletion ? null : { id: Buffer.from(value).toString() as PeerId, since: madeAt, lease } }
        break
      case 'member': {
        const others = seen.members.filter(({ id }) => id !== name.id)
        const members = isDeletion ? others : [...others, decodeMember(name.id, value)].sort((a, b) => (a.id < b.id ? -1 : 1))
        seen = { ...seen, members }
        break
      }
      case 'spare':
        // They are deleted from below, and added above.
        seen = isDeletion
          ? { ...seen, spare: name.number < seen.lastSpare ? Math.max(seen.spare ?? 0, name.number + 1) : null }
          : { ...seen, spare: seen.spare ?? name.number, lastSpare: Math.max(seen.lastSpare, name.number) }
    }
  }
  return { seen, rows }
}

// ---- on disk ----

const placeKey = key('p/revision')
const membersKey = key('p/members')
const bytes = z.custom<Uint8Array>(value => value instanceof Uint8Array)
const placeShape = z.tuple([z.number(), bytes, z.number().nullable(), z.number(), z.string().nullable(), z.number(), z.number().optional()])
const membersShape = z.array(z.tuple([z.string(), bytes]))

/** Rows of the state for what has changed. */
export function seenWrites(before: Seen | null, { index, head, heads, members, spare, lastSpare, leader }: Seen): readonly WriteOp[] {
  const place: WriteOp = {
    type: 'put',
    key: placeKey,
    value: seal([index, head, spare, lastSpare, leader?.id ?? null, leader?.since ?? 0, heads])
  }
  if (before?.members === members) return [place]
  return [place, { type: 'put', key: membersKey, value: seal(members.map(member => [member.id, encodeMember(member)])) }]
}

/** @throws Error for a damaged row */
export async function readSeen(state: Pick<Rows, 'get'>, clusterId: string | null): Promise<Seen> {
  const [place, members] = await Promise.all([state.get(placeKey), state.get(membersKey)])
  if (place === undefined || members === undefined) return { ...unseen, clusterId }
  const [index, head, spare, lastSpare, leader, since, heads = 0] = placeShape.parse(unseal(place))
  const known = membersShape.parse(unseal(members)).map(([id, value]) => decodeMember(id as PeerId, value))
  return {
    index,
    head,
    heads,
    clusterId,
    members: known,
    leader: leader === null ? null : { id: leader as PeerId, since, lease: 0 },
    spare,
    lastSpare
  }
}
