/** What the pages derive from a member's health report: reachability, space and queue. */
import { formatCount } from '../../../src/status/format.ts'
import type { Member } from './live.ts'

export function isUnreachable({ role }: Member): boolean {
  return role === 'unreachable'
}

/** Whether its copies cannot be read: the peer or its Kubo is unreachable. */
export function isDown(member: Member): boolean {
  return isUnreachable(member) || member.kuboError !== ''
}

/** The sum over the members whose free space is known; `null` if there is none. */
export function freeBytesOf(members: readonly Member[]): number | null {
  const known = members.flatMap(member => spaceOf(member).free ?? [])
  return known.length === 0 ? null : known.reduce((sum, free) => sum + free, 0)
}

/** Used, free and total bytes of a peer's Kubo, as far as they are known. */
export function spaceOf(member: Member): { readonly used: number; readonly free: number | null; readonly max: number | null } {
  const { usedBytes: used = 0, freeBytes } = member
  // Not derived from Kubo's `StorageMax`: the disk may have less free space.
  const free = isDown(member) ? null : freeBytes
  return { used, free, max: member.usedBytes === undefined || free === null ? null : used + free }
}

export function isNearlyFull(member: Member): boolean {
  const { free, max } = spaceOf(member)
  return free !== null && max !== null && free < max * 0.1
}

export function queueLabel({ pinning, queued, failed }: Member): string {
  const parts = [
    pinning > 0 && `${formatCount(pinning)} pinning`,
    queued > 0 && `${formatCount(queued)} queued`,
    failed > 0 && `${formatCount(failed)} failed`
  ]
  return parts.filter(Boolean).join(', ')
}
