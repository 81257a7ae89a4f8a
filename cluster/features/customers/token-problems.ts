/** Detects members that would refuse the cluster's tokens. */

import type { FeatureHealth } from '../../health/feature-health.ts'
import { detected, ofPeer, type PeerCheck } from '../../health/problem.ts'

export function tokenHealth(hasTokens: () => boolean): FeatureHealth {
  return { problems: ({ answering, checkEach }) => (hasTokens() ? checkEach(answering, withoutTokens) : []) }
}

/** A member whose version predates tokens. It can join after the first token was created. */
const withoutTokens: PeerCheck = ({ id, name }, { version, features }) => {
  if (features?.includes('tokens')) return []
  const what = `${name} has version ${version}, which does not know the tokens of this cluster, so it refuses them`
  return detected('tokens-unknown', ofPeer(id, 'act'), what, 'upgrade it')
}
