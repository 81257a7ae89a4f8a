/** Local content: notes in `health` about what a Kubo has and the cluster does not replicate, which is MFS, manual pins and keys. */
import { isDeepStrictEqual } from 'node:util'
import { emptyFolderCid, rawCid } from '../../../src/blocks/cids.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { HealthView } from '../../health/feature-health.ts'
import { holds } from '../../placement/allocator.ts'
import { reportSection } from '../../reports/report-section.ts'
import { StoredField } from '../../reports/stored-field.ts'
import { keyText } from '../../state/store/keys.ts'
import { cidOfRow, stampBytes } from '../../state/tables/trash.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { FollowersFeature } from '../followers/followers-feature.ts'
import { countedMax, type LocalContent, localContent, localContentNotes } from './local-content-notes.ts'

type Followers = Pick<FollowersFeature, 'ownsList'>
type Counts = Partial<LocalContent>

const section = reportSection('localContent', localContent)
const nothing: LocalContent = { mfs: 0, pins: 0, keys: 0, kubo: '' }
/** `ipfs init` pins it, and it is the root of an empty MFS. */
const emptyFolder = rawCid(emptyFolderCid)

export function buildLocalContent(core: Core, followers: Followers): Feature {
  const { self, store, monitor, ipfs, agreed, health, settings } = core
  let counts: Counts = {}
  /** Until Kubo answers, the counts from before the restart apply. */
  const own = (): LocalContent => {
    const { removed, ...content } = { ...nothing, ...stored.of(self), ...counts, kubo: settings.kubo.api }
    return removed === undefined ? content : { ...content, removed }
  }
  const reported = (peer: PeerId): LocalContent | undefined => {
    if (peer === self) return own()
    const last = monitor.of(peer)
    return last && (section.of(last.report) ?? nothing)
  }
  const stored: StoredField<LocalContent> = new StoredField({ store, members: agreed.members, reported }, 'local-content')

  const workerFor = (kind: 'mfs' | 'pins' | 'keys', count: (signal: AbortSignal) => Promise<Counts>): Worker => ({
    name: `local ${kind}`,
    intervalMs: 30_000,
    isDelayed: true,
    // Manual pins are found by reading all records.
    dutyCycle: kind === 'pins' ? 0.01 : 1,
    async work(signal) {
      if (!agreed.consensus.isReady || ipfs.tracker.kuboError !== '') return
      // Kubo may refuse these calls, and an outage has a problem of its own.
      const found = await count(signal).catch(error => (error instanceof ClusterError ? {} : Promise.reject(error)))
      const before = own()
      counts = { ...counts, ...found }
      if (!isDeepStrictEqual(own(), before)) health.reporter.schedule()
    }
  })
  const ownSection = (): LocalContent | undefined => {
    const content = own()
    return content.mfs + content.pins + content.keys > 0 ? content : undefined
  }
  const notes = ({ peers, answering }: HealthView): readonly string[] =>
    localContentNotes(
      peers.map(peer => ({
        ...(reported(peer.id) ?? stored.of(peer.id) ?? nothing),
        name: peer.name,
        isAnswering: answering.includes(peer)
      }))
    )
  return {
    api: {},
    health: { sections: [section.from(ownSection)], notes },
    workers: [
      stored.worker,
      workerFor('mfs', async signal => ({ mfs: (await isMfsReplicated(core, signal)) ? 0 : 1 })),
      workerFor('pins', signal => countPins(core, followers, signal)),
      workerFor('keys', async signal => ({ keys: (await ipfs.kubo.keyLabels({ signal })).filter(label => label !== 'self').length }))
    ]
  }
}

/** A pin of the root is not enough: MFS may link to content that no node has, and then that pin never completes. */
async function isMfsReplicated({ self, ipfs, pinset, peers, copies }: Core, signal: AbortSignal): Promise<boolean> {
  const root = await ipfs.kubo.localBlocks.mfsRoot({ signal })
  if (rawCid(root) === emptyFolder) return true
  const pin = await pinset.get(root)
  if (pin?.mode !== 'recursive') return false
  const holders = peers.roster.peers.filter(({ id }) => holds(id, pin))
  // This peer's own copy counts only if the pin is meant to have no other.
  for (const { id } of holders.filter(({ id, isAlive }) => isAlive && (id !== self || holders.length === 1)))
    if ((await copies.view.recorded(id, [pin], { signal }))?.has(pin.cid)) return true
  return false
}

async function countPins({ ipfs, pinset }: Core, followers: Followers, signal: AbortSignal): Promise<Counts> {
  const cids: Cid[] = []
  for await (const pin of ipfs.tracker.manualPins(signal)) {
    if (rawCid(pin.cid) === emptyFolder || (await pinset.get(pin.cid)) !== undefined || (await followers.ownsList(pin.cid))) continue
    // The record is as old as the last sweep.
    if ((await ipfs.kubo.hasPin(pin, { signal })) && cids.push(pin.cid) === countedMax) break
  }
  const removed = await inTrash(pinset, cids, signal)
  const [example] = removed
  return { pins: cids.length, removed: example && { count: removed.size, example } }
}

/** The trash has no index by CID, so this reads the keys of all its rows. */
async function inTrash({ trash }: Core['pinset'], cids: readonly Cid[], signal: AbortSignal): Promise<ReadonlySet<Cid>> {
  const found = new Set<Cid>()
  if (cids.length === 0) return found
  const wanted = new Set(cids.map(cid => keyText(cidBytes(cid))))
  const accepts = (id: Uint8Array): boolean => {
    signal.throwIfAborted()
    return wanted.has(keyText(id.subarray(stampBytes)))
  }
  for await (const row of trash.list({ accepts })) found.add(cidOfRow(row))
  return found
}
