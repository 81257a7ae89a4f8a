/** Builds what serves content: finding holders, and the connections to their Kubos. */
import type { ContentApi } from '../../src/content/api.ts'
import { GatewayService } from '../content/gateway-service.ts'
import { Locator } from '../content/locator.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type ContentParts = ReturnType<typeof buildContent>

export function buildContent(core: Core, { roster }: PeersParts) {
  const { self, pinset, network, ipfs, clock, log, settings, opened } = core
  const gateways = new GatewayService(
    { carrier: network.carrier, kubo: ipfs.kubo, clock, log },
    { gateway: settings.gateway, api: settings.kubo.api }
  )
  opened.use(gateways.start())
  const locator = new Locator({ self, pinset, members: () => roster.peers })

  const api: ContentApi = {
    self,

    locate: cid => locator.locate(cid),

    isDenied: () => false,

    connect: (holder, options) => gateways.connect(holder, options)
  }
  return { api }
}
