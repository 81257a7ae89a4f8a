/**
 * Advice: notes in `health` about settings of the peers that expose the cluster or endanger its copies. They are not problems, because
 * each can be intended, as an open port behind a firewall is.
 */
import { z } from 'zod'
import { adviceNote } from '../../../src/status/advice.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import type { HealthView } from '../../health/feature-health.ts'
import { reportSection } from '../../reports/report-section.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { fewerCopiesNotes } from './fewer-copies.ts'

/** The member's `Exposure`, after `flotilla.require_token` is applied. */
const exposureSection = reportSection('exposure', z.object({ withoutLogin: z.string(), isGatewayUnrestricted: z.boolean() }))

export function buildAdvice({ settings, pinset }: Core): Feature {
  const hasCustomers = () => pinset.tokens.byName.values().some(({ prefix }) => prefix !== '')
  const ownExposure = () => ({
    withoutLogin: settings.isTokenRequired ? 'none' : settings.exposure.withoutPassword,
    isGatewayUnrestricted: settings.exposure.isGatewayUnrestricted
  })
  return {
    api: {},
    health: {
      sections: [exposureSection.from(ownExposure)],
      notes: view => [
        ...loginNotes(view, { hasCustomers: hasCustomers() }),
        ...gatewayNotes(view),
        ...tagNotes(view, settings.placement.spreadOver),
        ...repinningNotes(view),
        ...fewerCopiesNotes(view, pinset)
      ]
    }
  }
}

/** Customers call from other machines, so with them a port on loopback is likely to have a reverse proxy in front. */
function loginNotes({ answering, reportOf }: HealthView, { hasCustomers }: { readonly hasCustomers: boolean }): readonly string[] {
  const open = answering.filter(({ id }) => {
    const reach = exposureSection.of(reportOf(id))?.withoutLogin
    return reach === 'network' || (reach === 'local' && hasCustomers)
  })
  return adviceFor(
    open,
    `an API port needs no login, so anyone who reaches it can remove all pins. Create an administrator's token, and run "flotilla config set require_token=true"`
  )
}

function gatewayNotes({ answering, reportOf }: HealthView): readonly string[] {
  const open = answering.filter(({ id }) => exposureSection.of(reportOf(id))?.isGatewayUnrestricted)
  return adviceFor(open, 'anyone who reaches the gateway can have it fetch and serve any IPFS content. Set api.gateway.pinned_only')
}

function tagNotes({ answering, reportOf }: HealthView, spreadOver: readonly string[]): readonly string[] {
  const reporting = answering.filter(({ id }) => reportOf(id))
  return spreadOver.flatMap(tag => {
    const untagged = reporting.filter(({ tags }) => tags?.[tag] === undefined)
    // The default `allocate_by` names this tag, also in a cluster that does not use it.
    if (tag === 'group' && untagged.length === reporting.length) return []
    return adviceFor(untagged, `informer.tags.tags lacks "${tag}", so all copies of a pin can end up in one location. Add that tag`)
  })
}

/** Only the leader's setting has an effect. */
function repinningNotes({ peers, consensus, leaderReport }: HealthView): readonly string[] {
  if (peers.length === 1 || leaderReport?.restoring?.delayMs !== null) return []
  const leader = peers.filter(({ id }) => id === consensus.leader)
  return adviceFor(leader, 'cluster.disable_repinning is set, so the copies of a lost peer are not replaced. Remove it on every peer')
}

function adviceFor(peers: HealthView['peers'], text: string): readonly string[] {
  return peers.length > 0 ? [adviceNote({ subject: peerNames(peers), text: `${text}.` })] : []
}
