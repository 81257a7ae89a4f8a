/** The one test of whether a copy fits on a member. Repairs, drains, the spreader and holders that give a copy away share it. */
import type { PeerId } from '../../src/types.ts'
import { hasReached, type ReportedSpace, roomUntil, type Threshold } from '../reports/member-space.ts'

type Member = ReportedSpace & { readonly id: PeerId }

export interface CopyToPlace {
  /** If the size is unknown, any room will do. */
  readonly bytes?: number | null | undefined
  /** The members that have the copy already, and so need no room for it. */
  readonly having?: readonly PeerId[] | undefined
  /** The threshold that the copy must not pass. Default: `moves stop`. */
  readonly stopsAt?: Threshold
}

export function hasRoomFor(member: Member, { bytes, having = [], stopsAt = 'moves stop' }: CopyToPlace = {}): boolean {
  return having.includes(member.id) || (roomUntil(stopsAt, member) ?? 0) > (bytes ?? 0)
}

/** The members as the allocator should see them for one copy: exactly those are full on which it does not fit. */
export function asTargets<Target extends Member>(members: readonly Target[], copy: CopyToPlace = {}): readonly Target[] {
  return members.map(member => {
    if (member.freeBytes === null) return member
    const freeBytes = hasRoomFor(member, copy) ? Math.max(1, member.freeBytes) : 0
    return freeBytes === member.freeBytes ? member : { ...member, freeBytes }
  })
}

/** The members once each of `receivers` has fetched `bytes`. */
export function afterFetching<Target extends Member>(
  members: readonly Target[],
  { receivers, bytes }: { readonly receivers: readonly PeerId[]; readonly bytes: number }
): readonly Target[] {
  return members.map(member =>
    receivers.includes(member.id) && member.freeBytes !== null ? { ...member, freeBytes: Math.max(0, member.freeBytes - bytes) } : member
  )
}

/** Whether one of `holders` is so full that a lost holder should get its pins back when it returns. */
export function isAnyCrowded(holders: readonly PeerId[], byId: ReadonlyMap<PeerId, ReportedSpace>): boolean {
  return holders.some(id => hasReached('crowded', byId.get(id) ?? { freeBytes: null }))
}
