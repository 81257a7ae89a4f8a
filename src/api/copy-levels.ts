/**
 * The copies that a user can ask a call to wait for. `available` is an option of `follow` and no value of its `until`, because programs
 * may implement that interface, and know only the other two.
 */
import type { FollowOptions } from './core.ts'

export const copyLevels = ['min', 'available', 'all'] as const
export type CopyLevel = (typeof copyLevels)[number]

/** When a call that pins returns: once the pin is agreed, or once it has the copies of a {@link CopyLevel}. */
export const returnLevels = ['committed', ...copyLevels] as const
export type ReturnLevel = (typeof returnLevels)[number]

/** The copies with which content survives the loss of any one machine. A pin on every peer that states no minimum has this one. */
export const safeCopies = 2

export function followOptionsOf(level: CopyLevel): Pick<FollowOptions, 'until' | 'awaitsAvailable'> {
  return level === 'available' ? { until: 'min', awaitsAvailable: true } : { until: level }
}

export function copyLevelOf({ until = 'min', awaitsAvailable }: FollowOptions): CopyLevel {
  return until === 'min' && awaitsAvailable ? 'available' : until
}
