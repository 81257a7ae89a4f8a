/** What the pages derive from a member's health report: reachability, space and queue. */
import { formatBytes, formatCount } from '../../../src/status/format.ts'
import type { PeerHealth } from '../../../src/types.ts'
import type { Member } from './live.ts'

export function isUnreachable({ role }: PeerHealth): boolean {
  return role === 'unreachable'
}

/** Whether its copies cannot be read: the peer or its Kubo is unreachable. */
export function isDown(member: PeerHealth): boolean {
  return isUnreachable(member) || member.kuboError !== ''
}

/** Used, free and total bytes of a peer's Kubo, as far as they are known. */
export function spaceOf(member: Member): { readonly used: number; readonly free: number | null; readonly max: number | null } {
  const { usedBytes: used = 0, freeBytes, totalBytes = null } = member
  return isDown(member) ? { used, free: null, max: null } : { used, free: freeBytes, max: totalBytes }
}

/** Returns a label such as `128 MB` and `used of 500 MB`, or the free space if the total is unknown. */
export function spaceLabel(member: Member): readonly [amount: string, caption: string] | undefined {
  const { used, free, max } = spaceOf(member)
  if (max && member.scarceResource === 'inodes') return [`${Math.round((100 * used) / max)} %`, 'of inodes used']
  if (max !== null) return [formatBytes(used), `used of ${formatBytes(max)}`]
  return free === null ? undefined : [formatBytes(free), 'free']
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
