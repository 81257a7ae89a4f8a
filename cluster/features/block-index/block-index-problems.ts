/** What the overview says about the block indexes of the peers: their progress, and why one is stuck. */

import { counted } from '../../../src/text/counted.ts'
import type { PeerHealth } from '../../../src/types.ts'
import type { FeatureHealth } from '../../health/feature-health.ts'
import { detected, ofPeer, type PeerCheck } from '../../health/problem.ts'
import { reportSection } from '../../reports/report-section.ts'
import { indexStatusShape } from './index-api.ts'

/** The member's index, while something needs it. It counts as current if it lacks only the copies of the last seconds. */
export const indexSection = reportSection('blockIndex', indexStatusShape)

export const indexHealth: FeatureHealth = {
  problems: ({ answering, checkEach }) => checkEach(answering, stuckIndex),
  notes: ({ peers }) => indexNotes(peers),
  peerFields(report) {
    const index = indexSection.of(report)
    if (index === undefined) return {}
    const { isCurrent, indexed, waiting, blocks } = index
    return { blockIndex: { isCurrent, indexed, waiting, blocks } }
  }
}

const stuckIndex: PeerCheck = ({ id, name, kuboError }, report) => {
  const blockIndex = indexSection.of(report)
  // A Kubo that does not answer has its own problem.
  if (blockIndex === undefined || kuboError !== '') return []
  const { error, failed, waiting } = blockIndex
  const meanwhile = 'Until then a gateway with pinned_only answers 503 for blocks that it cannot find, and a takedown may miss pins'
  if (error !== '') {
    const what = `${name}: its block index makes no progress: ${error.replace(/\.$/, '')}`
    const advice =
      'Free up space in the data folder, or allow /api/v0/refs for the secret of this peer (API.Authorizations) and restart that Kubo'
    return detected('block-index-stuck', ofPeer(id, 'act', { pins: waiting }), what, advice, meanwhile)
  }
  if (failed === 0) return []
  const what = `${name}: its Kubo could not list the blocks of ${pins(failed)} for the block index`
  const advice = 'The peer checks them and tries again; "pin is only partly indexed" in its log says which and why'
  return detected('block-index-stuck', ofPeer(id, 'mending', { pins: failed }), what, advice, meanwhile)
}

function indexNotes(peers: readonly PeerHealth[]): readonly string[] {
  return peers.flatMap(({ name, blockIndex }) => {
    if (blockIndex === undefined || blockIndex.isCurrent) return []
    const { indexed, waiting, blocks } = blockIndex
    if (waiting === 0) return `${name} is comparing its block index with its pins.`
    return `${name} is building its block index: ${indexed} of ${pins(indexed + waiting)}, ${blocks} blocks so far.`
  })
}

function pins(count: number): string {
  return counted(count, 'pin')
}
