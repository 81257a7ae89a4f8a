/** What most build functions get. */
import type { ConsensusParts } from './consensus.ts'
import type { Foundation } from './foundation.ts'
import type { IpfsParts } from './tracker.ts'

/** The lower layers of a peer, on which all other parts are built. */
export interface Core extends Foundation {
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
}
