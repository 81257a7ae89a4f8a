/** The gateway: tells the server in `proxy/gateway` who has a CID and where a name leads, and connects it to a holder's Kubo. */

import type { ContentApi } from '../../../src/api/gateway.ts'
import { findGateway } from '../../../src/kubo/gateway.ts'
import type { DenialHook } from '../../pins/pin-hooks.ts'
import { UpstreamCheck } from '../../reports/upstream-check.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { BlockIndexFeature } from '../block-index/block-index-feature.ts'
import type { NamesFeature } from '../names/names-feature.ts'
import { GatewayConfigCache } from './gateway-config.ts'
import { gatewayErrorSection, gatewayHealth } from './gateway-problems.ts'
import { GatewayService } from './gateway-service.ts'
import { NameResolver } from './name-resolver.ts'

export interface GatewayFeature extends Feature {
  readonly content: ContentApi
}

interface Needs {
  readonly blockIndex: BlockIndexFeature
  readonly names: NamesFeature
  readonly denials: DenialHook
}

export function buildGateway(core: Core, { blockIndex, names: { directory }, denials }: Needs): GatewayFeature {
  const { self, network, ipfs, peers, clock, log, settings, opened, tasks } = core
  const { reads } = core.admission
  const gateways = new GatewayService(
    { carrier: network.carrier, kubo: ipfs.kubo, reads, clock, log },
    { gateway: settings.gateway, api: settings.kubo.api }
  )
  opened.use(gateways.start())
  const naming = { kubo: ipfs.kubo.names, clock, log, signal: tasks.signal }
  const others = () => peers.roster.peers.filter(({ id, isAlive }) => isAlive && id !== self).map(({ id }) => id)
  const resolver = new NameResolver({ ...naming, rpc: network, ownName: directory.ownName, others })
  const config = new GatewayConfigCache(naming)
  const check = settings.gateway === null ? undefined : buildCheck(core, settings.gateway)
  return {
    content: {
      ...directory,
      self,
      locate: blockIndex.locate,
      members: () => blockIndex.holders.all(),
      hashesOnRead: ipfs.hashesOnRead,
      isDenied: cid => denials.isDenied(cid),
      wasTakenDown: async cid => (await denials.takedownOf({ cid, mode: 'recursive' })) !== undefined,
      hasDenyRules: () => denials.hasRules,
      resolveName: (name, options) => resolver.resolve(name, options),
      gatewayConfig: () => config.get(),
      reportFailedRead: (holder, path) => core.content.failedReads.report(holder, path),
      admitRead: (paths, options) => reads.admit(paths, options),
      connect: (holder, options) => gateways.connect(holder, options)
    },
    api: {},
    health: { ...gatewayHealth, sections: [gatewayErrorSection.from(() => check?.error || undefined)] },
    earlyWorkers: check ? [check.worker] : []
  }
}

function buildCheck({ log, health }: Core, address: string): UpstreamCheck {
  return new UpstreamCheck({
    name: 'gateway of kubo',
    setting: 'api.gateway.node_multiaddress',
    ask: options => findGateway(address, options),
    log,
    onChange: () => health.reporter.schedule()
  })
}
