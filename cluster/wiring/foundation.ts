/** What consensus and the tracker are built from. */
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { EmitEvent } from '../events/events.ts'
import type { PeerNetwork } from '../net/network.ts'
import type { Monitor } from '../reports/monitor.ts'
import type { Pinset } from '../state/pinset.ts'
import type { KeySpaces } from '../state/store/key-spaces.ts'
import type { Store } from '../state/store/store.ts'
import type { StoreCheck } from '../state/store-check.ts'
import type { FeatureParts, Later, LaterParts } from './later.ts'
import type { Basis } from './settings.ts'

export interface Foundation extends Basis {
  readonly store: Store
  readonly storeCheck: StoreCheck
  readonly state: KeySpaces
  readonly pinset: Pinset
  readonly network: PeerNetwork
  /** The network again, under the name that the parts have for it. */
  readonly rpc: PeerNetwork
  readonly monitor: Monitor
  readonly tasks: Tasks
  readonly emit: EmitEvent
  readonly later: Later<LaterParts>
  readonly features: Later<FeatureParts>
}
