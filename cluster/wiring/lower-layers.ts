/** What most build functions of the core get. */
import type { ConsensusParts } from './consensus.ts'
import type { Foundation } from './foundation.ts'
import type { IpfsParts } from './tracker.ts'

export interface LowerLayers extends Foundation {
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
}
