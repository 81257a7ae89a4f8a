/** Builds what serves content: finding holders, and the connections to their Kubos. */
import type { ContentApi } from '../../src/content/api.ts'
import { GatewayService } from '../content/gateway-service.ts'
import type { BlockIndexParts } from './block-index.ts'
import type { Core } from './core.ts'

export type ContentParts = ReturnType<typeof buildContent>

export function buildContent(core: Core, { locator }: BlockIndexParts) {
  const { self, pinset, network, agreed, ipfs, clock, log, settings, opened } = core
  const gateways = new GatewayService(
    { carrier: network.carrier, kubo: ipfs.kubo, clock, log },
    { gateway: settings.gateway, api: settings.kubo.api }
  )
  opened.use(gateways.start())

  const api: ContentApi = {
    self,

    async locate(cid, options) {
      agreed.requireState()
      return locator.locate(cid, options)
    },

    isDenied: cid => pinset.denyRuleOf(cid) !== undefined,

    connect: (holder, options) => gateways.connect(holder, options)
  }
  return { api }
}
