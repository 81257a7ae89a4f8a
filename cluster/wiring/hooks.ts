/** Everything that the core asks of features. `features/features.ts` says which feature answers each hook. */
import type { AgreedPin, PinCall } from '../../src/api/core.ts'
import type { ContentApi } from '../../src/api/gateway.ts'
import type { AgreedPolicy } from '../../src/policy.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, Collected, IpfsPath, PeerId } from '../../src/types.ts'
import type { PinHooks } from '../pins/pin-hooks.ts'

export interface Hooks extends PinHooks {
  readonly policy: AgreedPolicy
  readonly paths: PathHook
  readonly balance: BalanceHook
  /** Pins content for a limited time, until it becomes the version of a name. */
  readonly stage: (target: Cid | IpfsPath, staging: NonNullable<PinCall['staging']>, options: PinCall) => Promise<AgreedPin>
  /** The replication and the preferred holders that `stage` would give a pin now. */
  readonly placeStaged: (staging: NonNullable<PinCall['staging']>, options: PinCall) => Promise<PinCall>
  /** Finds the members that have a block, so that the IPFS proxy can hand a call to one of them. */
  readonly locate: ContentApi['locate']
  /** Resolves once no automatic garbage collection runs on this member. None begins until the result is disposed of. */
  readonly suspendAutoGc: () => Promise<Disposable>
}

/** Resolves paths as Kubo does, but also knows the names of the cluster. */
export interface PathHook {
  resolve(path: IpfsPath, options?: Abortable): Promise<Cid>
}

export interface BalanceHook {
  /** The bytes that a running balance still has to move. They count for the progress of all moves. */
  bytesLeft(): number | undefined
  isMoving(cid: Cid): boolean
  /** A pin from before this time, in Unix milliseconds, may have been placed by hand without a mark. */
  marksSince(): number
  /** Passes on the results of a garbage collection on `peers`, and notes which of them have freed the space of moved copies. */
  watchCollection(results: AsyncIterable<Collected>, peers: readonly PeerId[], options: Abortable): AsyncIterable<Collected>
}
