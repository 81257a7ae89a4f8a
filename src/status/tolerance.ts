/** Says in one sentence what the cluster can lose, for the dashboard and the terminal. */
import type { FaultTolerance } from '../types.ts'
import { plural, sanitize } from './format.ts'

export function toleranceText({ machines, domains }: FaultTolerance): string {
  if (machines === 0) return 'Some pins have no second copy, so the failure of one machine can lose them.'
  const anyOf = (failures: number, noun: string): string => (failures === 1 ? `one ${noun}` : plural(failures, noun))
  const tolerated = domains.filter(({ failures }) => failures > 0).map(({ tag, failures }) => `or any ${anyOf(failures, sanitize(tag))},`)
  const subject = tolerated.length === 0 ? anyOf(machines, 'machine') : `${anyOf(machines, 'machine')}, ${tolerated.join(' ')}`
  const fatal = domains.findLast(({ failures }) => failures === 0)
  const exception = fatal === undefined ? '' : `, but some pins have all their copies in one ${sanitize(fatal.tag)}`
  return `Any ${subject} can fail without losing a pin${exception}.`
}

/** Whether a single failure can lose a pin. */
export function hasSinglePointOfFailure({ machines, domains }: FaultTolerance): boolean {
  return machines === 0 || domains.some(({ failures }) => failures === 0)
}
