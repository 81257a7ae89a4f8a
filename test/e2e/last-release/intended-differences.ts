/**
 * Where today's code behaves differently from the last release on purpose. Copy the step and its lines from the failure. A change that is
 * neither an addition nor the correction of a wrong result breaks programs, and does not belong here. Empty the list when a release is frozen.
 */
import type { IntendedDifference } from './differences.ts'

const noBlock = '{"Message":"pin: no block arrived for 25 s: no reachable node seems to have the content","Code":0,"Type":"error"}'

export const intendedDifferences: readonly IntendedDifference[] = [
  ...[
    'pin/add?arg=$missing2 without keep-alive',
    'pin/add?arg=$missing3 through nginx',
    'pin/add?arg=$missing4 through a load balancer',
    'pin/update?arg=$one&arg=$missing6 through a load balancer'
  ].map(
    (call): IntendedDifference => ({
      step: `content that no node has: POST /api/v0/${call}`,
      old: ['status 200', 'the connection breaks', `body <heartbeats>${noBlock}`],
      new: ['status 500', `body ${noBlock}`],
      type: 'correction',
      reason: 'A pin that never got a block had status 200, which programs took for a success.'
    })
  )
]
