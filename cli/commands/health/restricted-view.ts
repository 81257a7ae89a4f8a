/** `health` and `status` for a token with a prefix, which sees the state of its own pins and not that of the cluster. */

import { hasAllCopies } from '../../../src/api/json/shortage.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Overview, Shortage } from '../../../src/types.ts'

export interface RestrictedView {
  /** With the problems of the caller's pins. */
  readonly overview: Overview
  /** Whether all of them are known to have their copies. */
  readonly isComplete: boolean
  /** What else is known of them. */
  readonly summary: string
}

/** The peer waits two seconds for its count in each call. */
const attemptsMax = 5

/** @returns `undefined` if the client sees the whole cluster */
export async function restrictedView(client: FlotillaClient, first: Overview): Promise<RestrictedView | undefined> {
  if (!first.peers.some(({ hasHiddenCounts }) => hasHiddenCounts)) return undefined
  let shortage: Shortage | null = null
  for (let attempt = 0; shortage === null && attempt < attemptsMax; attempt++) shortage = await client.shortage()
  const overview = await client.overview()
  const isComplete = hasAllCopies(shortage, overview)
  return { overview, isComplete, summary: summaryOf(shortage, isComplete) }
}

function summaryOf(shortage: Shortage | null, isComplete: boolean): string {
  if (shortage === null) return 'Whether your pins have their copies is not known yet: they are being counted.'
  const { pins, short, unreachable, arriving } = shortage
  if (isComplete) return pins === 0 ? 'There is nothing to check.' : 'All your pins have their copies.'
  if (short === 0) return 'The copies of your latest pins are not counted yet.'
  const kinds = [
    [pins - short, 'all copies'],
    [short - unreachable - arriving, 'too few'],
    [arriving, 'none yet'],
    [unreachable, 'none that can be reached']
  ] as const
  const parts = kinds.flatMap(([count, what]) => (count === 0 ? [] : [`${count} with ${what}`]))
  return `Copies of your ${counted(pins, 'pin')}: ${parts.join(', ')}. "flotilla status --filter short" lists the incomplete ones.`
}
