/**
 * Where today's code behaves differently from the last release on purpose. Copy the step and its lines from the failure. A change that is
 * neither an addition nor the correction of a wrong result breaks programs, and does not belong here. Empty the list when a release is frozen.
 */
import type { IntendedDifference } from './differences.ts'

export const intendedDifferences: readonly IntendedDifference[] = []
