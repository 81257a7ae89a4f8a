/** The sentences about pauses of automatic garbage collections. */

import { peerNames } from '../../../src/text/name-lists.ts'
import type { Overview } from '../../../src/types.ts'
import { formatUtc } from '../../output.ts'

export function describeGcPauses({ peers, gcPauses = [] }: Overview): readonly string[] {
  return gcPauses.map(({ reason, peers: paused, until }) => {
    const where = paused.length === peers.length ? '' : ` on ${peerNames(peers.filter(({ id }) => paused.includes(id)))}`
    return `Automatic garbage collection is paused${where}${until === null ? '' : ` until ${formatUtc(until)}`}, because ${reason}.`
  })
}
