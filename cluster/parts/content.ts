/** Builds what serves content: finding holders, and the connections to their Kubos. */

import type { ContentApi } from '../../src/api/gateway.ts'
import { recycle } from '../../src/runtime/chunks.ts'
import { BlockTransfer } from '../content/block-transfer.ts'
import { KuboBlocks } from '../content/kubo-blocks.ts'
import { type OtherMember, ProxyService } from '../content/proxy-service.ts'
import type { BlockIndexParts } from '../features/block-index/block-index-feature.ts'
import { GatewayConfigCache } from '../features/gateway/gateway-config.ts'
import { GatewayService } from '../features/gateway/gateway-service.ts'
import { NameResolver } from '../features/gateway/name-resolver.ts'
import { tryIpnsName } from '../features/ipns/keys.ts'
import { OwnNames } from '../features/names/own-names.ts'
import { Owners } from '../pins/owners.ts'
import type { MemberBlocks } from '../tracker/prefetch/stream.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type ContentParts = ReturnType<typeof buildContent>

export function buildContent(core: Core, { roster }: PeersParts, { locator, holders }: BlockIndexParts) {
  const { self, pinset, network, agreed, ipfs, clock, log, settings, opened, tasks } = core
  const gateways = new GatewayService(
    { carrier: network.carrier, kubo: ipfs.kubo, clock, log },
    { gateway: settings.gateway, api: settings.kubo.api }
  )
  opened.use(gateways.start())
  const kubos = new KuboBlocks({ self, kubo: ipfs.kubo.batches, carrier: network.carrier, tasks, clock })
  opened.use(kubos.start())
  const blocks = new BlockTransfer({ self, kubos, pinset, members: () => roster.peers, requireState: agreed.requireState, clock })
  const naming = { kubo: ipfs.kubo.names, clock, log, signal: tasks.signal }
  const others = () => roster.peers.filter(({ id, isAlive }) => isAlive && id !== self).map(({ id }) => id)
  const owners = new Owners(() => pinset.tokens)
  const ownNames = new OwnNames({ names: () => pinset.names, isOfCustomer: label => owners.prefixOf(label) !== undefined })
  const ownName = (name: string) => {
    agreed.requireState()
    return ownNames.find(name)
  }
  const names = new NameResolver({ ...naming, rpc: network, ownName, others })
  const gatewayConfig = new GatewayConfigCache(naming)

  const api: ContentApi = {
    self,

    async locate(cid, options) {
      agreed.requireState()
      return locator.locate(cid, options)
    },

    members: () => holders.all(),

    isDenied: cid => pinset.denyRuleOf(cid) !== undefined,

    wasTakenDown: async cid => (await pinset.denyRuleAgainst({ cid, mode: 'recursive' })) !== undefined,

    hasDenyRules: () => pinset.denyRules.size > 0,

    ownName,

    ownKey(text) {
      const id = tryIpnsName(text)
      const name = pinset.names.byLabel(text) ?? (id === undefined ? undefined : pinset.names.byId(id))
      return name?.id ? { label: name.label } : undefined
    },

    hasOwnKeys: () => Iterator.from(pinset.names.all()).some(({ id }) => id !== null),

    resolveName: (name, options) => names.resolve(name, options),

    gatewayConfig: () => gatewayConfig.get(),

    connect: (holder, options) => gateways.connect(holder, options)
  }
  const memberBlocks: MemberBlocks = {
    readBlocks: (wanted, options) =>
      blocks.read(wanted, { ahead: options.ahead, first: options.first, signal: options.signal, onlyOthers: true }),
    findBlocks: (cids, options) => blocks.find(cids, options),
    async writeBlocks(written, options) {
      await blocks.write(written, options)
      for (const { bytes } of written) recycle(bytes)
    },
    farHolder: (block, options) => blocks.farHolder(block, options)
  }
  return { blocks, memberBlocks, api, failover: buildProxyService(core, roster, api) }
}

function buildProxyService(
  { self, network, monitor, agreed, ipfs, clock }: Core,
  roster: PeersParts['roster'],
  { locate }: ContentApi
): ProxyService {
  const others = (): readonly OtherMember[] =>
    roster.peers.flatMap(({ id, isAlive, unavailable }) => {
      const report = monitor.of(id)?.report
      if (id === self || !isAlive) return []
      return { id, isKuboUp: !report?.kuboError, canTakeCopy: unavailable === undefined, freeBytes: report?.freeBytes ?? 0 }
    })
  return new ProxyService({
    carrier: network.carrier,
    rpc: network,
    others,
    locate,
    isKuboSuspected: () => (ipfs.proxyKubo?.error ?? ipfs.tracker.kuboError) !== '',
    checkKubo: () => ipfs.tracker.checkKubo(),
    readBarrier: options => agreed.consensus.readBarrier(options),
    clock
  })
}
