/** Builds the calls about names. */
import { ClusterError } from '../../../src/errors.ts'
import type { Cid } from '../../../src/types.ts'
import { resolvePath } from '../../content/resolve-path.ts'
import { sizesAtHolders } from '../../copies/holder-sizes.ts'
import type { CopiesParts } from '../../parts/copies.ts'
import type { Core } from '../../parts/core.ts'
import type { PeersParts } from '../../parts/peers.ts'
import type { PinsParts } from '../../parts/pins.ts'
import { allocate } from '../../placement/allocator.ts'
import type { PublishingParts } from '../followers/followers-feature.ts'
import type { KeptRecord } from '../ipns/record-keeper.ts'
import { memberWithKey, serveKuboLabels } from './kubo-labels.ts'
import { Names } from './names.ts'
import { TrackedNames } from './tracked-names.ts'

export type NamesParts = ReturnType<typeof buildNames>

export function buildNames(
  { clock, settings, network, pinset, agreed, ipfs: { kubo }, emit, tasks, later }: Core,
  {
    peers,
    pins: { pins, denials, owners, paths },
    copies,
    publishing
  }: { peers: PeersParts; pins: PinsParts; copies: CopiesParts; publishing: PublishingParts }
) {
  const memberKubos = { rpc: network, kubo, members: () => peers.roster.peers }
  const { records } = publishing
  const { lookup } = records
  const names = new Names(
    {
      ...{ pinset, pins, denials, owners, clock, emit },
      async requireWritable({ signal }) {
        await agreed.requireFresh({ consistency: 'linearizable', signal })
        peers.capabilities.require('names', 'names can be used')
      },
      wait: copies.wait,
      resolve: (path, options) => resolvePath(paths, path, options),
      memberWithKey: (label, options) => memberWithKey(memberKubos, label, options),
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
  function* keptRecords(): Iterable<KeptRecord> {
    for (const name of pinset.names.all()) {
      const { id: ipns, label, record, sequence } = name
      if (ipns === null || record === null || sequence === null) continue
      yield { ...record, sequence, ipns, kind: 'name', label, renew: options => names.renew(name, options) }
    }
  }
  const tracked = new TrackedNames({
    ...{ kubo, tasks, clock },
    names: () => pinset.names,
    addVersion: (label, cid, options) => names.setName(label, cid, { ...options, mustExist: true }),
    async measure(cid, options) {
      const pin = await pinset.get(cid)
      if (pin === undefined) throw new ClusterError({ code: 'not_pinned', cid }, `${cid} was unpinned before it became a version`)
      return (await sizesAtHolders(memberKubos, [pin], options))[0] ?? null
    },
    isLeader: agreed.isLeader,
    onChange: () => later.parts.reporter.schedule()
  })
  const onChange = () => {
    records.changed()
    tracked.wake()
  }
  return {
    names,
    tracked,
    /** Answers other members, and subscribes to the names until the result is disposed of. */
    start(): Disposable {
      serveKuboLabels(memberKubos)
      records.keep(keptRecords)
      const subscriptions = new DisposableStack()
      subscriptions.use(pinset.onNameChange(onChange))
      subscriptions.use(pinset.onReplaced(onChange))
      subscriptions.use(agreed.consensus.onChange(() => tracked.wake()))
      return subscriptions
    }
  }
}
