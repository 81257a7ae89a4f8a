/** What most build functions of the core get. */
import type { Consensus } from '../consensus/consensus.ts'
import type { ConsensusParts } from './consensus.ts'
import type { Foundation } from './foundation.ts'
import type { IpfsParts } from './tracker.ts'

/**
 * The fields have the names under which parts ask for them. So a build function spreads this object into the parts of a class, and names only
 * what is particular to that class. The interface of those parts says which fields it uses.
 */
export interface LowerLayers extends Foundation, Pick<ConsensusParts, 'consensus' | 'requireState' | 'isLeader'> {
  readonly readBarrier: Consensus['readBarrier']
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
}
