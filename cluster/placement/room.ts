/** The one test of whether a copy fits on a member. Repairs, drains, the spreader and holders that give a copy away share it. */
import type { PeerId } from '../../src/types.ts'
import { hasReached, type ReportedSpace, roomUntil, type Threshold } from '../reports/member-space.ts'

type Member = ReportedSpace & { readonly id: PeerId }

export interface CopySize {
  /** As the pin states it. If the size is unknown, any room will do. */
  readonly bytes?: number | null | undefined
  /** What some members are estimated to lack of it, because they have blocks that it shares with other pins. */
  readonly missingBytes?: ReadonlyMap<PeerId, number> | undefined
}

export interface CopyToPlace extends CopySize {
  /** The members that have the copy already, and so need no room for it. */
  readonly having?: readonly PeerId[] | undefined
  /** The threshold that the copy must not pass. Default: `moves stop`. */
  readonly stopsAt?: Threshold
}

export function hasRoomFor(member: Member, copy: CopyToPlace = {}): boolean {
  const { having = [], stopsAt = 'moves stop' } = copy
  return having.includes(member.id) || (roomUntil(stopsAt, member) ?? 0) > bytesAt(member.id, copy)
}

/** A size that fits wherever one of the two does. */
export function smallerOf(one: CopySize, other: CopySize): CopySize {
  const estimated = [...(one.missingBytes?.keys() ?? []), ...(other.missingBytes?.keys() ?? [])]
  const missingBytes = new Map(estimated.map(peer => [peer, Math.min(bytesAt(peer, one), bytesAt(peer, other))]))
  return { bytes: Math.min(one.bytes ?? 0, other.bytes ?? 0), missingBytes }
}

/** The members as the allocator should see them for one copy: exactly those are full on which it does not fit. */
export function asTargets<Target extends Member>(members: readonly Target[], copy: CopyToPlace = {}): readonly Target[] {
  return members.map(member => {
    if (member.freeBytes === null) return member
    const freeBytes = hasRoomFor(member, copy) ? Math.max(1, member.freeBytes) : 0
    return freeBytes === member.freeBytes ? member : { ...member, freeBytes }
  })
}

/** The members once each of `holders` has the copy. */
export function afterFetching<Target extends Member>(
  members: readonly Target[],
  holders: readonly PeerId[],
  copy: CopyToPlace
): readonly Target[] {
  return members.map(member => {
    const { id, freeBytes } = member
    const fetches = holders.includes(id) && !copy.having?.includes(id)
    return fetches && freeBytes !== null ? { ...member, freeBytes: Math.max(0, freeBytes - bytesAt(id, copy)) } : member
  })
}

/** Whether one of `holders` is so full that a lost holder should get its pins back when it returns. */
export function isAnyCrowded(holders: readonly PeerId[], byId: ReadonlyMap<PeerId, ReportedSpace>): boolean {
  return holders.some(id => hasReached('crowded', byId.get(id) ?? { freeBytes: null }))
}

function bytesAt(peer: PeerId, { bytes, missingBytes }: CopySize): number {
  return missingBytes?.get(peer) ?? bytes ?? 0
}
