/** What most build functions get. */
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { EmitEvent } from '../health/events.ts'
import type { Monitor } from '../health/monitor.ts'
import type { Network } from '../net/network.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Spaces } from '../state/spaces.ts'
import type { Store } from '../state/store.ts'
import type { ConsensusParts } from './consensus.ts'
import type { Later } from './later.ts'
import type { Basis } from './settings.ts'
import type { IpfsParts } from './tracker.ts'

/** The lower layers of a peer, on which all other parts are built. */
export interface Core extends Basis {
  readonly store: Store
  readonly state: Spaces
  readonly pinset: Pinset
  readonly network: Network
  readonly monitor: Monitor
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
  readonly tasks: Tasks
  readonly emit: EmitEvent
  readonly later: Later
}
