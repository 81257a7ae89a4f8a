/** Builds the calls about names. */
import type { Cid } from '../../src/types.ts'
import { resolvePath } from '../content/resolve-path.ts'
import { allocate } from '../placement/allocator.ts'
import { memberWithKey, serveKuboLabels } from '../publishing/names/kubo-labels.ts'
import { Names } from '../publishing/names/names.ts'
import type { CopiesParts } from './copies.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'
import type { PinsParts } from './pins.ts'
import type { PublishingParts } from './publishing.ts'

export type NamesParts = ReturnType<typeof buildNames>

export function buildNames(
  { clock, settings, network, pinset, agreed, ipfs: { kubo }, emit }: Core,
  {
    peers,
    pins: { pins, denials, owners },
    copies,
    publishing
  }: { peers: PeersParts; pins: PinsParts; copies: CopiesParts; publishing: PublishingParts }
) {
  const labels = { rpc: network, kubo, members: () => peers.roster.peers }
  const { lookup } = publishing.records
  const names = new Names(
    {
      ...{ pinset, pins, denials, owners, clock, emit },
      async requireWritable({ signal }) {
        await agreed.requireFresh({ consistency: 'linearizable', signal })
        peers.features.require('names', 'names can be used')
      },
      wait: copies.wait,
      resolve: (path, options) => resolvePath(kubo, path, options),
      memberWithKey: (label, options) => memberWithKey(labels, label, options),
      highestSequence: async (id, { isThorough, signal }) =>
        isThorough ? (await lookup.search(id, { signal }))?.sequence : lookup.knownSequence(id, { signal }),
      requirePeers({ min: replicationMin, max: replicationMax }) {
        // The CID only breaks ties between peers.
        const placement = { cid: '' as Cid, replicationMin, replicationMax, current: [], preferred: [], isUnchanged: false }
        allocate({ ...placement, candidates: peers.candidates() })
      },
      nowMs: peers.nowMs
    },
    { min: settings.pins.replicationMin, max: settings.pins.replicationMax }
  )
  return { names, start: () => serveKuboLabels(labels) }
}
