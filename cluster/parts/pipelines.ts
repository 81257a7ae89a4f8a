/** Builds the three roles that a peer has in pipelines. With the setting off it has none, and the others treat it like an older peer. */
import type { PlannedPin, UploadApi } from '../../src/api/upload-pipeline.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { UploadSpace } from '../content/upload-space.ts'
import type { Pins } from '../pins/pins.ts'
import { PipelineHolder } from '../pipeline/holder.ts'
import { LinkProbe } from '../pipeline/link-probe.ts'
import { PipelineReceiver } from '../pipeline/receiver.ts'
import { PipelineSource } from '../pipeline/source.ts'
import type { ContentParts } from './content.ts'
import type { LowerLayers } from './lower-layers.ts'
import type { PeersParts } from './peers.ts'

export function buildPipelines(lower: LowerLayers, { peers, pins, content }: { peers: PeersParts; pins: Pins; content: ContentParts }) {
  const { network: rpc, pinset, agreed, ipfs, tasks, clock, log, settings, features } = lower
  const { kubo, isRecorded } = ipfs
  const isDenied = (cid: Cid) => features.parts.hooks.denials.isDenied(cid)
  const shared = { rpc, kubo, cache: content.cache, candidates: peers.candidates, isDenied, clock, log }
  const source = new PipelineSource({ ...shared, localBlocks: kubo.localBlocks, isRecorded, tasks })
  const receiver = new PipelineReceiver({ ...shared, kubos: content.kubos, batches: kubo.batches, requireState: agreed.requireState })
  const probe = new LinkProbe({ rpc, carrier: rpc.carrier, clock })
  const holder = new PipelineHolder({ ...shared, probe, pinset, isRateLimited: settings.restoring.bytesPerSecond > 0 })
  if (settings.hasPipelines) for (const role of [source, receiver, holder, probe]) role.start()

  async function receiversOf({ caller, staging, ...given }: PlannedPin): Promise<readonly PeerId[]> {
    const token = caller?.prefix ? pinset.tokens.byName.get(caller.author.name) : undefined
    if (caller?.prefix && token === undefined) return []
    const call = { ...given, ...(token && { scope: { ...token, copiesMax: token.copiesMax ?? null } }) }
    try {
      return pins.expectedReceivers({ ...call, ...(staging && (await features.parts.hooks.placeStaged(staging, call))) })
    } catch (error) {
      // The pin at the end of the upload reports it.
      if (!(error instanceof ClusterError)) throw error
      return []
    }
  }
  const otherMembers = () => peers.candidates().filter(({ id }) => id !== rpc.self)
  const space = new UploadSpace({ kubo, space: () => ipfs.informer.watchSpace(), fetches: ipfs.tracker.spaceGuard, otherMembers })
  const uploads: UploadApi = {
    openPipeline: async upload => (settings.hasPipelines ? source.openUpload(await receiversOf(upload)) : undefined),
    watchDisk: async port => (port === 'proxy' && settings.proxyKubo !== null ? undefined : space.watch())
  }
  return { source, receiver, holder, uploads }
}
