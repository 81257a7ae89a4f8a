/** What a feature gives to its peer. A feature is a function that takes the core, and the features that it needs, and returns this. */

import type { Worker } from '../../src/runtime/worker.ts'
import type { FeatureHealth } from '../health/feature-health.ts'

export interface Feature<Api = object> {
  /** The implementation of the calls that the feature declares in `src/api`. Rights are checked before they are called. */
  readonly api: Api
  readonly health?: FeatureHealth
  /**
   * Serves calls of other members, and subscribes to changes. It runs before the peer applies anything, so it misses no change.
   * @param subscriptions is disposed of when the peer stops
   */
  start?(subscriptions: DisposableStack): Promise<void> | void
  /** Background loops that begin once the peer has joined its cluster, and has had some seconds to catch up. */
  readonly workers?: readonly Worker<unknown>[]
  /** Background loops that also run while the peer waits for its cluster. */
  readonly earlyWorkers?: readonly Worker<unknown>[]
}

type ApiOf<Features> = Features extends readonly [Feature<infer Api>, ...infer Others] ? Api & ApiOf<Others> : object

/** The calls of all these features in one object. Its type has exactly their calls, so a peer that lacks one does not compile. */
export function apiOf<Features extends readonly Feature[]>(features: Features): ApiOf<Features> {
  return Object.assign({}, ...features.map(({ api }) => api))
}
