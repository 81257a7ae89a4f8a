/** Builds what carries content between members: batches of blocks, and the calls that one IPFS proxy hands to another. */

import type { FailoverApi } from '../../src/api/proxy-failover.ts'
import { recycle } from '../../src/runtime/chunks.ts'
import type { Cid } from '../../src/types.ts'
import { BlockCache } from '../content/block-cache.ts'
import { BlockTransfer } from '../content/block-transfer.ts'
import { DamageReports } from '../content/damage-reports.ts'
import { FailedReads } from '../content/failed-reads.ts'
import { KuboBlocks } from '../content/kubo-blocks.ts'
import { type OtherMember, type ProxyServiceParts, proxyService } from '../content/proxy-service.ts'
import { ReadHolders } from '../content/read-holders.ts'
import type { MemberBlocks } from '../tracker/prefetch/stream.ts'
import { BlockRepairer } from '../tracker/scrub/block-repairer.ts'
import type { AdmissionParts } from './admission.ts'
import type { LowerLayers } from './lower-layers.ts'
import type { PeersParts } from './peers.ts'

export type ContentParts = ReturnType<typeof buildContent>

export function buildContent(lower: LowerLayers, peers: PeersParts, admission: AdmissionParts) {
  const { roster } = peers
  const { gate, swarm: guard } = admission
  const { self, network, agreed, ipfs, clock, opened } = lower
  const { batches, replacer } = ipfs.kubo
  const { isDenied } = gate
  const seemsWhole = async (root: Cid): Promise<boolean> => {
    const record = await ipfs.records.get(root)
    return record?.isPinned === true && !record.isDamaged && record.version > 0
  }
  const reports = new DamageReports({
    ...lower,
    seemsWhole,
    isIntact: (block, options) => replacer.isIntact(block, options),
    check: async cid => (await ipfs.tracker.recover({ cid })) > 0 || (await ipfs.records.get(cid))?.isDamaged === true,
    checks: ipfs.tracker.checks
  })
  reports.start()
  const cache = opened.use(new BlockCache(clock))
  const kubos = new KuboBlocks({
    ...lower,
    cache,
    kubo: batches,
    bitswap: ipfs.kubo.bitswap,
    tracker: ipfs.tracker,
    replacer,
    guard,
    carrier: network.carrier
  })
  opened.use(kubos.start())
  const blocks = new BlockTransfer({
    ...lower,
    kubos,
    members: () => roster.peers,
    isKuboUp: roster.isKuboUp,
    isCutOff: agreed.isCutOff,
    isDenied,
    reportDamage: (peer, suspected) => reports.send(peer, suspected)
  })
  const memberBlocks: MemberBlocks = {
    readBlocks: (wanted, options) => blocks.read(wanted, { ...options, onlyOthers: true }),
    findBlocks: (cids, options) => blocks.find(cids, options),
    async writeBlocks(written, options) {
      const refusals = await blocks.write(written, { ...options, purpose: 'stream' })
      for (const { bytes } of written) {
        blocks.fetchedBytes.stream += bytes.length
        recycle(bytes)
      }
      return refusals
    },
    areNear: peers.areMembersNear,
    farHolder: (block, options) => blocks.farHolder(block, options)
  }
  const repairer = new BlockRepairer({ kubo: ipfs.kubo, members: () => memberBlocks, isDenied, clock })
  const failedReads = new FailedReads({
    ...lower,
    kubo: ipfs.kubo,
    seemsWhole,
    isIntact: (block, options) => replacer.isIntact(block, options),
    reportDamage: block => reports.send(self, [block]),
    replace: (cid, { signal }) => repairer.replaceStored({ cid, mode: 'direct' }, { signal, onProgress() {} }),
    checks: ipfs.tracker.checks
  })
  failedReads.start()
  return { blocks, kubos, cache, memberBlocks, failedReads, failover: buildProxyService(lower, peers, admission) }
}

function buildProxyService(
  { self, settings, pinset, network, monitor, agreed, ipfs, clock, features }: LowerLayers,
  { roster, distances }: PeersParts,
  { gate, swarm: guard, reads }: AdmissionParts
): FailoverApi {
  const others = (): readonly OtherMember[] =>
    roster.peers.flatMap(({ id, isAlive, unavailable }) => {
      const report = monitor.of(id)?.report
      if (id === self || !isAlive) return []
      return { id, isKuboUp: roster.isKuboUp(id), canTakeCopy: unavailable === undefined, freeBytes: report?.freeBytes ?? 0 }
    })
  const locate: ProxyServiceParts['locate'] = (cid, options) => features.parts.hooks.locate(cid, options)
  const { hashesOnRead } = ipfs
  const { denylist } = ipfs.kubo
  const holders = new ReadHolders({ self, pinset, locate, isDenied: gate.isDenied, reads, denylist, hashesOnRead, distances }, settings)
  return proxyService({
    carrier: network.carrier,
    rpc: network,
    others,
    guard,
    locate,
    holders,
    isOwnKuboHashing: () => hashesOnRead(self),
    reads: settings.proxyKubo === null ? reads : undefined,
    ownKubo: {
      isKuboSuspected: () => (ipfs.proxyKubo?.error ?? ipfs.tracker.kuboError) !== '',
      isDiskHung: () => ipfs.proxyKubo === undefined && ipfs.tracker.isKuboDiskHung,
      isKuboSearching: () => ipfs.proxyKubo === undefined && ipfs.kubo.pinLock.isHeldBySearch,
      checkDisk: () => ipfs.tracker.checkDisk(clock.monotonicMs()),
      checkKubo: () => ipfs.tracker.checkKubo(),
      readBarrier: options => agreed.consensus.readBarrier(options)
    },
    clock
  })
}
