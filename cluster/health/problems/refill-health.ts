/** Tells the other members and the operator that a peer is not ready because of a refill (`copies/refill.ts`). */
import { z } from 'zod'
import { reportSection } from '../../reports/report-section.ts'
import type { FeatureHealth } from '../feature-health.ts'

export const refillSection = reportSection('isRefilling', z.boolean())

export function refillHealth(refill: { readonly isActive: boolean }): FeatureHealth {
  return {
    sections: [refillSection.from(() => refill.isActive || undefined)],
    peerFields: report => (refillSection.of(report) ? { isRefilling: true } : {}),
    notes: ({ answering }) =>
      answering
        .filter(({ isRefilling }) => isRefilling)
        .map(({ name }) => `${name} is getting its copies back, and is not ready until then. Replace no other machine meanwhile.`)
  }
}
