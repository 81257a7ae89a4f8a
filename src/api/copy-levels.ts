/**
 * The copies that a user can ask a call to wait for. `available` is an option of `follow` and no value of its `until`, because programs
 * may implement that interface, and know only the other two.
 */
import type { FollowOptions } from './core.ts'

export const copyLevels = ['min', 'available', 'all'] as const
export type CopyLevel = (typeof copyLevels)[number]

export function followOptionsOf(level: CopyLevel): Pick<FollowOptions, 'until' | 'awaitsAvailable'> {
  return level === 'available' ? { until: 'min', awaitsAvailable: true } : { until: level }
}

export function copyLevelOf({ until = 'min', awaitsAvailable }: FollowOptions): CopyLevel {
  return until === 'min' && awaitsAvailable ? 'available' : until
}
