/** Detects members whose Kubo runs, but whose gateway does not answer. */

import { z } from 'zod'
import { gatewayAdvice } from '../../../src/kubo/gateway.ts'
import type { FeatureHealth } from '../../health/feature-health.ts'
import { detected, lowerFirst, ofPeer, type PeerCheck } from '../../health/problem.ts'
import { reportSection } from '../../reports/report-section.ts'

/** Why the gateway of the member's Kubo does not answer. */
export const gatewayErrorSection = reportSection('gatewayError', z.string())

export const gatewayHealth: FeatureHealth = { problems: ({ answering, checkEach }) => checkEach(answering, brokenGateway) }

const brokenGateway: PeerCheck = ({ id, name, kuboError }, report) => {
  const gatewayError = gatewayErrorSection.of(report)
  // If all of Kubo is down, another problem says so.
  if (kuboError !== '' || !gatewayError) return []
  const what = `${name}: its gateway is down, because ${lowerFirst(gatewayError)}`
  return detected('gateway-broken', ofPeer(id, 'act'), what, `Start it, or ${gatewayAdvice}`, 'A new address needs a restart of the peer')
}
