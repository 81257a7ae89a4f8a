/** Builds the three roles that a peer has in pipelines. With the setting off it has none, and serves none of their calls. */
import type { PinCall } from '../../src/api/core.ts'
import type { PlannedPin, UploadApi } from '../../src/api/upload-pipeline.ts'
import { ClusterError } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import { requireHolders } from '../copies/upload-holders.ts'
import type { Pins } from '../pins/pins.ts'
import { capped } from '../pins/request-edits.ts'
import { PipelineHolder } from '../pipeline/holder.ts'
import { LinkProbe } from '../pipeline/link-probe.ts'
import { PipelineReceiver } from '../pipeline/receiver.ts'
import { SmallUploads } from '../pipeline/small-uploads.ts'
import { PipelineSource } from '../pipeline/source.ts'
import { factorsOf } from '../placement/replication.ts'
import type { AdmissionParts } from './admission.ts'
import type { ContentParts } from './content.ts'
import { liveFactors } from './live-settings.ts'
import type { LowerLayers } from './lower-layers.ts'
import type { PeersParts } from './peers.ts'

interface Needs {
  readonly peers: PeersParts
  readonly pins: Pins
  readonly content: ContentParts
  readonly admission: AdmissionParts
}

/** A command that passes to Kubo waits this long for queued unpins, of which there may be millions. */
const unpinsMs = 5_000

export function buildPipelines(lower: LowerLayers, { peers, pins, content, admission }: Needs) {
  const { network: rpc, pinset, agreed, ipfs, tasks, clock, log, settings, features, later } = lower
  const { kubo, isRecorded } = ipfs
  const { isDenied } = admission.gate
  const shared = { rpc, kubo, cache: content.cache, candidates: peers.candidates, isDenied, clock, log }
  const source = new PipelineSource({ ...shared, localBlocks: kubo.localBlocks, distances: peers.distances, isRecorded, tasks })
  const receiver = new PipelineReceiver({
    ...shared,
    kubos: content.kubos,
    batches: kubo.batches,
    fragments: admission.fragments,
    fetches: ipfs.tracker.spaceGuard,
    requireState: agreed.requireState
  })
  const probe = new LinkProbe({ rpc, carrier: rpc.carrier, clock })
  const holder = new PipelineHolder({ ...shared, probe, pinset, isRateLimited: settings.restoring.bytesPerSecond > 0 })
  const smallUploads = new SmallUploads({
    ...shared,
    self: lower.self,
    batches: kubo.batches,
    kubos: content.kubos,
    takesOffers: peer => settings.hasPipelines && lower.monitor.of(peer)?.report.takesOffers === true,
    areMembersNear: peers.areMembersNear,
    tasks
  })
  const start = (): void => {
    if (settings.hasPipelines) for (const role of [source, receiver, holder, probe]) role.start()
  }

  /** The call with which an upload will be pinned. `undefined` if its token has been removed meanwhile. */
  async function pinCallOf({ caller, staging, ...given }: PlannedPin): Promise<PinCall | undefined> {
    const token = caller?.prefix ? pinset.tokens.byName.get(caller.author.name) : undefined
    if (caller?.prefix && token === undefined) return undefined
    const call = { ...given, ...(token && { scope: { ...token, copiesMax: token.copiesMax ?? null } }) }
    return { ...call, ...(staging && (await features.parts.hooks.placeStaged(staging, call))) }
  }

  async function receiversOf(upload: PlannedPin): Promise<readonly PeerId[]> {
    try {
      const call = await pinCallOf(upload)
      return call === undefined ? [] : pins.expectedReceivers(call)
    } catch (error) {
      // The pin at the end of the upload reports it.
      if (!(error instanceof ClusterError)) throw error
      return []
    }
  }
  /** Such a holder fetches its copy afterwards. Its collection would wait for the upload. */
  const isCollecting = (peer: PeerId) => peers.candidates().some(({ id, isCollecting }) => id === peer && isCollecting)
  const uploads: UploadApi = {
    async requireHolders(upload, { waitsForCopies, signal }) {
      const call = await pinCallOf(upload)
      if (call === undefined) return
      const { min, max } = factorsOf(call, liveFactors(settings))
      const factors = capped({ replicationMin: min, replicationMax: max }, call.scope)
      if (factors.replicationMin > 0 || waitsForCopies)
        await requireHolders({ members: () => peers.roster.peers, candidates: peers.candidates, clock }, factors, { signal })
    },
    openPipeline: async upload =>
      settings.hasPipelines ? source.openUpload((await receiversOf(upload)).filter(peer => !isCollecting(peer))) : undefined,
    expectRoot: block => smallUploads.expectRoot(block),
    admit: async (port, options) => (port === 'proxy' && settings.proxyKubo !== null ? undefined : admission.uploads.admit(options)),
    refusal: () => (settings.proxyKubo === null ? admission.uploads.refusal() : undefined),
    wouldWait: () =>
      settings.proxyKubo === null && (later.parts.gcGuard.isCollecting || ipfs.tracker.isKuboBlocked || kubo.pinLock.isHeldBySearch),
    // These apply whatever address the proxy has for its Kubo, because two addresses may name the same one.
    lease: (kind, options) => admission.leases.begin(kind, options),
    onShownInMfs: cid => admission.grace.onShown(cid, { wasInMfs: true }),
    awaitUnpins: async options => void (await later.parts.collection.waitForUnpins(unpinsMs, options)),
    beforeManualUnpin: (cid, options) => admission.leases.beforeUnpin(cid, options),
    // The records are about the peer's Kubo, which may still have the pin if the proxy has another.
    afterManualUnpin: async cid => (settings.proxyKubo === null ? ipfs.tracker.forgetManual(cid) : undefined),
    onUploaded: cid => admission.uploaded.add(cid),
    isUploaded: path => admission.uploaded.has(path),
    fetchWhole: (path, options) => admission.uploaded.fetchWhole(path, options)
  }
  return { source, receiver, holder, smallUploads, uploads, start }
}
