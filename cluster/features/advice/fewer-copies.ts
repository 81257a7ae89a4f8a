/** Advises fewer copies when Kubos fill up with pins that are on every peer, because another peer would get all of those too. */
import { adviceNote } from '../../../src/status/advice.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import type { HealthView } from '../../health/feature-health.ts'
import { hasReached } from '../../reports/member-space.ts'
import type { Pinset } from '../../state/pinset.ts'

/** Fewer copies would survive no failure. */
const advisedCopies = 2

export function fewerCopiesNotes({ peers, answering, reportOf }: HealthView, pinset: Pick<Pinset, 'groups' | 'count'>): readonly string[] {
  const filled = answering.filter(({ id, freeBytes }) => hasReached('nearly full', { ...reportOf(id), freeBytes }))
  if (peers.length <= advisedCopies || filled.length === 0 || !pinset.groups.isReady) return []
  const everywhere = pinset.groups.count(({ replicationMax }) => replicationMax === -1)
  // The command also changes the pins that have a number of their own, so it suits only a cluster with few of those.
  if (everywhere <= pinset.count / 2) return []
  const steps = [
    `"flotilla config set replication_factor_min=${advisedCopies} replication_factor_max=${advisedCopies}"`,
    `"flotilla pin edit --all --rmin ${advisedCopies} --rmax ${advisedCopies}"`
  ]
  // The other holders read a whole pin before a copy is unpinned, which takes longer than a collection waits.
  const collection = `Wait until "flotilla status --long" counts ${advisedCopies} pinned copies for each pin, and then run "flotilla ipfs gc".`
  const text = `most pins are on every peer, so another peer frees no space. To keep ${advisedCopies} copies of each pin instead, run ${steps.join(' and ')}. ${collection}`
  return [adviceNote({ subject: peerNames(filled), text })]
}
