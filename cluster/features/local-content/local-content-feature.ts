/** Local content: one note in `health` about what a Kubo has and the cluster does not replicate, which is MFS, manual pins and keys. */
import { z } from 'zod'
import { emptyFolderCid, rawCid } from '../../../src/blocks/cids.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import { counted } from '../../../src/text/counted.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import type { Cid } from '../../../src/types.ts'
import type { HealthView } from '../../health/feature-health.ts'
import { reportSection } from '../../reports/report-section.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { FollowersFeature } from '../followers/followers-feature.ts'

const shape = z.object({ mfs: z.number(), pins: z.number(), keys: z.number(), kubo: z.string() })
const section = reportSection('localContent', shape)
type Kind = 'mfs' | 'pins' | 'keys'

/** `ipfs init` pins it, and it is the root of an empty MFS. */
const emptyFolder = rawCid(emptyFolderCid)
/** Each counted pin costs a call to Kubo. */
const countedMax = 100

export function buildLocalContent(core: Core, followers: Pick<FollowersFeature, 'ownsList'>): Feature {
  const { pinset, ipfs, agreed, health, settings } = core
  const { kubo, tracker } = ipfs
  const counts: Record<Kind, number> = { mfs: 0, pins: 0, keys: 0 }
  const isLocal = async (cid: Cid): Promise<boolean> => rawCid(cid) !== emptyFolder && (await pinset.get(cid)) === undefined

  const countMfs = async (signal: AbortSignal): Promise<number> => Number(await isLocal(await kubo.localBlocks.mfsRoot({ signal })))
  const countKeys = async (signal: AbortSignal): Promise<number> =>
    (await kubo.keyLabels({ signal })).filter(label => label !== 'self').length
  const countPins = async (signal: AbortSignal): Promise<number> => {
    let count = 0
    for await (const pin of tracker.manualPins(signal)) {
      if (!(await isLocal(pin.cid)) || (await followers.ownsList(pin.cid))) continue
      // The record is as old as the last sweep.
      if ((await kubo.hasPin(pin, { signal })) && ++count === countedMax) break
    }
    return count
  }
  const workerFor = (kind: Kind, count: (signal: AbortSignal) => Promise<number>): Worker => ({
    name: `local ${kind}`,
    intervalMs: 30_000,
    isDelayed: true,
    // Manual pins are found by reading all records.
    dutyCycle: kind === 'pins' ? 0.01 : 1,
    async work(signal) {
      if (!agreed.consensus.isReady || tracker.kuboError !== '') return
      const before = counts[kind]
      // Kubo may refuse these calls, and an outage has a problem of its own.
      counts[kind] = await count(signal).catch(error => (error instanceof ClusterError ? before : Promise.reject(error)))
      if (counts[kind] !== before) health.reporter.schedule()
    }
  })
  const ownSection = () => (Object.values(counts).some(Boolean) ? { ...counts, kubo: settings.kubo.api } : undefined)
  return {
    api: {},
    health: { sections: [section.from(ownSection)], notes: notesOf },
    workers: [workerFor('mfs', countMfs), workerFor('pins', countPins), workerFor('keys', countKeys)]
  }
}

function notesOf({ answering, reportOf }: HealthView): readonly string[] {
  const members = answering.flatMap(({ id, name }) => {
    const found = section.of(reportOf(id))
    return found ? { name, ...found } : []
  })
  const having = (kind: Kind) => members.filter(member => member[kind] > 0)
  const total = (kind: Kind): number => members.reduce((sum, member) => sum + member[kind], 0)
  const sentence = (kind: Kind, what: string, commands: string): readonly string[] =>
    total(kind) === 0 ? [] : [`${what} on ${peerNames(having(kind))}: ${commands}.`]
  const kubos = new Set(having('pins').map(({ kubo }) => kubo))
  const source = kubos.size === 1 ? [...kubos].join() : 'KUBO_ADDRESS'
  const pins = `${members.some(({ pins }) => pins >= countedMax) ? 'At least ' : ''}${counted(total('pins'), 'manual pin')}`
  const sentences = [
    ...sentence('mfs', 'Files in MFS', '"flotilla pin add $(ipfs files stat --hash /)", after each change'),
    ...sentence('pins', pins, `"flotilla state import --keep-existing --from ${source}"`),
    ...sentence(
      'keys',
      counted(total('keys'), 'IPNS key'),
      '"ipfs key export KEY", "ipfs key rm KEY", "flotilla name import KEY KEY.key", then "flotilla name set KEY CID"'
    )
  ]
  // An import would bring back the uploads that such a program has deleted.
  if (total('pins') > 0)
    sentences.push(
      'If a program adds content at Kubo before it pins it in the cluster, manual pins may be content that it has unpinned: remove those from Kubo instead, and set flotilla.take_over_pins.',
      'They may also be unpinned content if a peer has started with an empty folder beside its old Kubo: remove those too.'
    )
  return sentences.length === 0
    ? []
    : [`Some data is on one machine only. To replicate it, run these commands there. ${sentences.join(' ')}`]
}
