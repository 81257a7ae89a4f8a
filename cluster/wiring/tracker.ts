/** Builds what this peer does with its Kubo: the pins that it should hold, its free space, and connections to other Kubos. */
import { readFile, statfs } from 'node:fs/promises'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { kuboHostAndPort } from '../../src/text/address.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { SwarmGuard } from '../admission/swarm-guard.ts'
import { MissingPins } from '../copies/missing-pins.ts'
import { ReportedCopies } from '../copies/reported-copies.ts'
import { Sizes } from '../copies/sizes.ts'
import { CopyVerifier } from '../copies/verify.ts'
import { openGate } from '../kubo/block-gate.ts'
import { Kubo } from '../kubo/kubo.ts'
import { Neighbours } from '../kubo/neighbours.ts'
import { OriginPeerings } from '../kubo/origin-peerings.ts'
import { swarmKindOf } from '../kubo/swarm-kind.ts'
import { SwarmTunnels, swarmProtocol } from '../kubo/swarm-tunnels.ts'
import { holds } from '../placement/allocator.ts'
import { DiskFinder } from '../reports/disk-finder.ts'
import { Findability } from '../reports/findability.ts'
import { estimateFolderSize } from '../reports/folder-size.ts'
import { Informer } from '../reports/informer.ts'
import { KuboDisk } from '../reports/kubo-disk.ts'
import { KuboSetup } from '../reports/kubo-setup.ts'
import { isKuboUpIn } from '../reports/report.ts'
import { isHashingOnRead, SafetySettings } from '../reports/safety-settings.ts'
import { UpstreamCheck } from '../reports/upstream-check.ts'
import { DesiredPins } from '../tracker/desired.ts'
import { isLostCopy, Records } from '../tracker/records.ts'
import { KuboTracker } from '../tracker/tracker.ts'
import { OldVersions } from '../tracker/versions/old-versions.ts'
import { type HolderCopy, StalledVersions, stalledDaysMax } from '../tracker/versions/stalled-versions.ts'
import { VersionLinks } from '../tracker/versions/version-links.ts'
import type { Foundation } from './foundation.ts'

export type IpfsParts = ReturnType<typeof buildTracker>

export function buildTracker(foundation: Foundation, kubo: Kubo) {
  const { self, clock, log, settings, opened, store, network, pinset, monitor, tasks, emit, later, features } = foundation
  const onChange = () => later.parts.reporter.schedule()
  const readBarrier = (options: Abortable) => later.parts.consensus.readBarrier(options)
  const isDenied = (cid: Cid) => later.parts.admission.gate.isDenied(cid)
  const graceMsMax = () => settings.restoring.delayMs ?? Number.POSITIVE_INFINITY
  const records = new Records(store)
  const isRecorded = async (cid: Cid) => (await records.get(cid))?.isPinned ?? false
  const links = new VersionLinks({ store, pinset, isRecorded, signal: tasks.signal })
  const stalled = new StalledVersions({ store, pinset, copiesOf: (pin, options) => copiesAtHolders(foundation, pin, options), clock })
  const oldVersions: OldVersions = new OldVersions({
    links,
    stalled,
    pinset,
    records,
    kubo,
    isCompleteElsewhere: (pin, options) => desired.isCompleteElsewhere(pin, options),
    review: cid => tracker.review(cid),
    onAbandoned({ old, successor }) {
      const reason = `its new version ${successor} has made no progress for ${stalledDaysMax} days`
      emit('old versions dropped', `${settings.name} no longer keeps ${old}, because ${reason}`)
    }
  })
  const desired: DesiredPins = new DesiredPins({
    ...foundation,
    links,
    oldVersions,
    isHolder: pin => holds(self, pin),
    ownerOf: pin => later.parts.owners.latestPrefixOf(pin),
    hasArrived: pin => later.parts.arrivals.of(pin) === 'arrived',
    confirm: (peer, pin, options) => verifier.confirm(peer, pin, options),
    fenceAbandoned: options => later.parts.consensus.fenceAbandoned(options),
    readBarrier,
    kuboId: () => informer.identity.id,
    kuboOf: peer => monitor.of(peer)?.report.ipfsId,
    isLost: peer => later.parts.roster.candidates.some(({ id, isLost }) => id === peer && isLost)
  })
  const isSpare = async (cid: Cid, options: Abortable): Promise<boolean> => {
    if (!(await desired.isSpare(cid, options))) return false
    const isOutdated = await features.parts.hooks.denials.keepRemainder(cid, options)
    if (isOutdated && !(await desired.isSpare(cid, options))) return false
    // If the pin still exists, its holders have all these blocks.
    if ((await pinset.get(cid)) === undefined) await later.parts.admission.leases.beforeUnpin(cid, options)
    return true
  }
  const originPeerings = new OriginPeerings({ swarm: kubo.swarm, self, clock })
  const tracker: KuboTracker = opened.use(
    new KuboTracker(
      {
        kubo,
        store,
        wanted: options => desired.wanted(options),
        wantedPin: cid => desired.wantedPin(cid),
        holds: desired,
        scrubIntervalMs: () => settings.scrubIntervalMs,
        sizeOf: (pin, options): Promise<number> => sizes.ofRemoved(pin, options),
        isSpare,
        awaitedVersionOf: cid => oldVersions.waiting.get(cid),
        graceMsMax,
        originPeerings,
        space: () => informer.watchSpace(),
        prefetchSources: {
          kubo: kubo.batches,
          localBlocks: kubo.localBlocks,
          members: () => later.parts.memberBlocks,
          isDenied,
          pinTimeoutMs: settings.kubo.pinTimeoutMs,
          bytesPerSecond: settings.restoring.bytesPerSecond
        },
        ...(settings.hasPipelines && { pipelines: () => later.parts.pipelines.holder }),
        supplierSources: {
          bitswap: kubo.bitswap,
          batches: kubo.batches,
          localBlocks: kubo.localBlocks,
          members: () => later.parts.memberKubos,
          isDenied
        },
        async onNoSpace(cid, bytes) {
          later.parts.admission.fragments.onSpaceNeeded()
          const pin = await pinset.get(cid)
          const having = pin && (await later.parts.relocator.findOtherCopies([{ pin, bytes }], {})).get(cid)
          const isTaken = await later.parts.replacer.replace({ cid }, { cause: 'full', peers: [self], copy: { bytes, having } })
          if (isTaken) emit('pins given away', `${cid} goes to another peer, because the Kubo of ${settings.name} has no room for it`)
          return isTaken
        },
        emit,
        // An idle tracker triggers a report, or other peers would show its last pins as unfinished until the next one.
        onIdle: onChange,
        onKuboChange: onChange,
        clock,
        log
      },
      settings.tracker
    )
  )
  const subscriptions = opened.use(new DisposableStack())
  subscriptions.use(links.start())
  subscriptions.use(pinset.onChange(changes => oldVersions.onPins(changes)))
  subscriptions.use(tracker.onRecords(changes => oldVersions.onRecords(changes)))
  subscriptions.use(desired.start(tracker))
  subscriptions.use(pinset.onChange(onChange))
  subscriptions.use(
    kubo.replacer.onReplaced(cids => {
      const blocks = cids.length === 1 ? `the bad block ${cids[0]} was` : `${cids.length} bad blocks were`
      const total = `${kubo.replacer.replaced} since the peer started`
      emit('blocks repaired', `${blocks} replaced in the Kubo of ${settings.name} (${total}): if this goes on, check its disk`)
    })
  )
  // The informer and the tracker need each other: one knows Kubo's free space, the other how much of it running pins will take.
  const intervalMs = settings.informerIntervalMs
  const hasFiles = () => kuboSetup.reportSection?.blockstore === undefined
  const failure = () => tracker.kuboFailure?.text
  const measureAgain = () => informer.wake()
  const readText = (file: string) => readFile(file, 'utf8')
  const finder = new DiskFinder({ statfs, readText, layout: () => kuboSetup.layout }, { ownFolder: settings.dataFolder })
  kubo.measureDiskBy(reported => finder.freeBytes(reported))
  const disk = new KuboDisk({ kubo, finder, sizeOf: estimateFolderSize, hasFiles, failure, onChange: measureAgain, tasks, clock })
  const informer: Informer = new Informer({ kubo, disk, reservedBytes: () => tracker.missingBytes, clock, log, onChange }, { intervalMs })
  const onWritten = (keys: readonly string[]) =>
    emit('kubo configured', `${settings.name} has set ${keys.join(', ')} in its Kubo, which applies that from its next start`)
  const safety = new SafetySettings({ kubo, store, clock, onWritten })
  const kuboSetup: KuboSetup = new KuboSetup({ kubo, safety, onChange, onLayout: measureAgain }, { ...settings.kubo, intervalMs })
  const pinned = () => tracker.counts().pinned
  const findability = new Findability({ kubo, pinned, clock, onChange }, { hasGateway: settings.gateway !== null })
  const otherKubo = settings.proxyKubo === null ? undefined : opened.use(new Kubo({ ...settings.kubo, api: settings.proxyKubo }, openGate))
  const proxyKubo =
    otherKubo &&
    new UpstreamCheck({
      name: 'kubo of the ipfs proxy',
      setting: 'api.ipfsproxy.node_multiaddress',
      ask: options => otherKubo.id(options),
      log,
      onChange
    })
  const verifier: CopyVerifier = new CopyVerifier({
    rpc: network,
    pinset,
    tracker,
    kubo,
    kuboId: () => informer.identity.id,
    isRecorded,
    oldVersions
  })
  const sizes = new Sizes({ kubo, store, isRecorded, tasks })
  return {
    kubo,
    kuboOfProxy: otherKubo ?? kubo,
    sizes,
    graceMsMax,
    records,
    desired,
    links,
    oldVersions,
    tracker,
    /** Listeners of this peer, which end before the tracker does. */
    subscriptions,
    informer,
    disk,
    kuboSetup,
    /** Whether the running Kubo of a member is known to hash each block that it reads. */
    hashesOnRead: (member: PeerId) => isHashingOnRead(member === self ? kuboSetup.reportSection : monitor.of(member)?.report.kuboSetup),
    findability,
    proxyKubo,
    isRecorded,
    verifier,
    missing: new MissingPins({ tracker, isRecorded }),
    reported: new ReportedCopies({ monitor, pinset, clock }),
    /** Whether this Kubo once had the pin, and does not have it whole now. */
    async isLostCopy(cid: Cid) {
      const record = await records.get(cid)
      return record !== undefined && isLostCopy(record)
    },
    workers: [informer, kuboSetup, findability, proxyKubo, sizes, originPeerings, links, stalled, desired].flatMap(
      part => part?.worker ?? []
    )
  }
}

async function copiesAtHolders({ later }: Foundation, pin: Pin, options: Abortable): Promise<readonly HolderCopy[]> {
  const { view, roster } = later.parts
  const { peers, candidates } = roster
  const lost = new Set(candidates.flatMap(({ id, isLost }) => (isLost ? [id] : [])))
  const holders = peers.filter(({ id }) => holds(id, pin) && !lost.has(id))
  const answers = await Promise.all(holders.map(holder => view.readQuickly(holder, { pins: [pin] }, options)))
  return answers.map(copies => ({ peer: copies.peer, ...copies.statusOf(pin) }))
}

/** Connects this Kubo with those of the other members: directly, or through the links of the peers. */
export function connectKubos(
  { self, clock, log, settings, opened, network, monitor, store, tasks, later }: Foundation,
  { ipfs: { kubo, informer, kuboSetup }, members }: { ipfs: IpfsParts; members: () => readonly PeerId[] }
) {
  const tunnels = opened.use(
    new SwarmTunnels({
      open: (peer, options) => network.openSocket(peer, swarmProtocol, options),
      rpc: kuboHostAndPort(settings.kubo.api),
      swarm: () => informer.identity.addresses,
      log
    })
  )
  // This peer receives no reports from itself.
  const reports = () =>
    members().flatMap(peer => {
      const last = monitor.of(peer)
      return last ? [[peer, last.report] as const] : []
    })
  const swarmGuard: SwarmGuard = new SwarmGuard({
    rpc: network,
    inspect: async options => ({ id: (await kubo.id(options)).id, kind: await swarmKindOf(kubo, options) }),
    connected: options => kubo.swarm.connected(options),
    missed: () => neighbours.missed,
    failedHandshakes: () => neighbours.failedHandshakes,
    members,
    hasAddressFilters: () => kuboSetup.reportSection?.addressFilters !== undefined,
    reports: () => new Map(reports()),
    store,
    onChange({ kind, partners }) {
      log.debug({ kind, partners: partners.length }, 'swarm of kubo changed')
      later.parts.reporter.schedule()
    }
  })
  swarmGuard.start()
  const neighbours = opened.use(
    new Neighbours({
      swarm: kubo.swarm,
      self,
      addressThroughPeers: peer => tunnels.addressTo(peer),
      clock,
      log,
      own: () => informer.identity,
      others: () => reports().map(([peer, report]) => ({ peer, ...report, isKuboUp: isKuboUpIn(report) })),
      onChange: () => swarmGuard.wakeup.wake()
    })
  )
  return {
    neighbours,
    swarmGuard,
    async start() {
      opened.use(await network.serveSockets(swarmProtocol, stream => tunnels.accept(stream)))
      neighbours.start()
      tasks.spawn(clock, swarmGuard.worker)
    }
  }
}
