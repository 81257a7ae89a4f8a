/** The count of copies, for `status` and `health`. */

import { setTimeout as sleep } from 'node:timers/promises'
import { unfinishedCopies } from '../../../src/api/json/shortage.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError } from '../../../src/errors.ts'
import { hasSinglePointOfFailure, toleranceText } from '../../../src/status/tolerance.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Overview, Shortage, ShortageKind } from '../../../src/types.ts'

/** The leader counts every second and reports every two. With many pins it counts more rarely, so the wait has a limit. */
const recount = { pollMs: 250, pollsMax: 16 }

type CountingClient = Pick<FlotillaClient, 'shortage'>

/**
 * A count can be seconds older than `overview`, and so miss the last copies of a pin that was just added. If it finds a shortage for which
 * `overview` shows no cause, this waits for the next count.
 */
export async function shortageOf(client: CountingClient, overview: Pick<Overview, 'copies' | 'problems'>): Promise<Shortage | null> {
  const startMs = performance.now()
  let shortage = await lastCount(client)
  if (overview.problems.length > 0 || unfinishedCopies(overview) > 0) return shortage
  const mayBeOutdated = (count: Shortage | null): boolean => count !== null && count.short > 0 && count.ageMs > performance.now() - startMs
  for (let polls = 0; polls < recount.pollsMax && mayBeOutdated(shortage); polls++) {
    await sleep(recount.pollMs)
    shortage = (await lastCount(client)) ?? shortage
  }
  return shortage
}

function lastCount(client: CountingClient): Promise<Shortage | null> {
  // The rest of the status is most needed when the peer is in trouble.
  return client.shortage().catch(error => (error instanceof ClusterError ? null : Promise.reject(error)))
}

/** One line for each kind of pins that lack copies. @param quote encloses the command that lists them */
export function describeShortage(shortage: Shortage | null, quote = ''): readonly string[] {
  const { short = 0, unreachable = 0, arriving = 0, neverArrived = 0 } = shortage ?? {}
  const line = (kind: ShortageKind, pins: number, what: string) =>
    pins === 0 ? [] : [`${counted(pins, 'pin')} ${pins === 1 ? 'has' : 'have'} ${what}: ${quote}flotilla status --filter ${kind}${quote}`]
  return [
    ...line('unreachable', unreachable, 'no copy that can be reached'),
    ...line('arriving', neverArrived, 'never arrived, because nobody has provided the content'),
    ...line('arriving', arriving - neverArrived, 'no copy yet'),
    ...line('short', short > unreachable + arriving ? short : 0, 'fewer copies than asked for')
  ]
}

/** What can fail without losing a pin, if that is known. */
export function describeTolerance({ tolerance }: Pick<Overview, 'tolerance'>): readonly string[] {
  if (tolerance === undefined) return []
  return [`${toleranceText(tolerance)}${hasSinglePointOfFailure(tolerance) ? ' "flotilla status --filter weakest" lists them.' : ''}`]
}
