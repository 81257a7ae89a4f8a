/** Names: labels with versions, IPNS keys and domains. Each version is a pin request. */

import type { ContentApi } from '../../../src/api/gateway.ts'
import type { NamesApi } from '../../../src/api/names.ts'
import { ClusterError } from '../../../src/errors.ts'
import { resolvePath } from '../../content/resolve-path.ts'
import type { DetectedProblem } from '../../health/problem.ts'
import type { DenialHook } from '../../pins/pin-hooks.ts'
import { requirePeers } from '../../placement/replication.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { Hooks, PathHook } from '../../wiring/hooks.ts'
import { liveFactors } from '../../wiring/live-settings.ts'
import type { IpnsFeature } from '../ipns/ipns-feature.ts'
import { tryIpnsName } from '../ipns/keys.ts'
import type { KeptRecord } from '../ipns/record-keeper.ts'
import type { TrashFeature } from '../trash/trash-feature.ts'
import { EmptiedNames } from './emptied-names.ts'
import { memberWithKey, serveKuboLabels } from './kubo-labels.ts'
import { withOwnNames } from './name-paths.ts'
import { nameTable } from './name-table.ts'
import { Names } from './names.ts'
import { OwnNames } from './own-names.ts'
import { RemovedNames } from './removed-names.ts'
import { TrackedNames } from './tracked-names.ts'
import { trackedNamesBehind, trackedNamesSection } from './tracking-problems.ts'
import { versionHook } from './version-requests.ts'

export interface NamesFeature extends Feature<NamesApi> {
  readonly hooks: Pick<Hooks, 'versions' | 'paths' | 'stage' | 'placeStaged'>
  readonly names: Names
  /** The problems of a customer's names. */
  readonly problemsUnder: (prefix: string) => readonly DetectedProblem[]
  /** What the gateway may know of the names. */
  readonly directory: Pick<ContentApi, 'ownName' | 'ownKey' | 'hasOwnKeys'>
}

interface Needs {
  readonly ipns: IpnsFeature
  readonly denials: DenialHook
  readonly trash: TrashFeature
}

export function buildNames(core: Core, needs: Needs): NamesFeature {
  const { network, pinset, owners, agreed, ipfs } = core
  const { records } = needs.ipns
  const ownNames = new OwnNames({ names: () => pinset.table(nameTable), isOfCustomer: label => owners.prefixOf(label) !== undefined })
  const paths = withOwnNames({
    kubo: ipfs.kubo,
    ownName: name => ownNames.find(name),
    hasNames: () => pinset.table(nameTable).rows.size > 0
  })
  const names = buildNameCalls(core, needs, paths)
  const tracked = buildTrackedNames(core, names)
  const emptied = new EmptiedNames(core)
  const onChange = () => {
    records.changed()
    tracked.wake()
  }
  return {
    names,
    problemsUnder: prefix => emptied.problemsUnder(prefix),
    directory: directoryOf(core, ownNames),
    api: namesApi(core, names),
    hooks: {
      versions: versionHook(pinset),
      paths,
      stage: (target, staging, options) => names.stage(target, staging, options),
      placeStaged: (staging, options) => names.placeStaged(staging, options)
    },
    health: {
      sections: [trackedNamesSection.from(() => tracked.reportSection)],
      problems: ({ leaderReport }) => [...emptied.problemsUnder(''), ...trackedNamesBehind(trackedNamesSection.of(leaderReport))]
    },
    start(subscriptions) {
      serveKuboLabels({ rpc: network, kubo: ipfs.kubo })
      records.keep(() => keptRecords(core, names))
      subscriptions.use(emptied.start())
      subscriptions.use(pinset.onTableChange(nameTable, onChange))
      subscriptions.use(pinset.onReplaced(onChange))
      subscriptions.use(agreed.consensus.onChange(() => tracked.wake()))
    },
    workers: [tracked.worker]
  }
}

function namesApi({ lists, agreed: { requireState, requireFresh } }: Core, names: Names): NamesFeature['api'] {
  return {
    names: ({ reader: _, ...options } = {}) =>
      lists.of('pins', { signal: options.signal }, async () => {
        await requireFresh(options)
        return names.list(options)
      }),
    async name(name, options = {}) {
      await requireFresh(options)
      return names.get(name, options)
    },
    checkName: (name, options) => names.checkName(name, options),
    setName: (name, target, options) => names.setName(name, target, options),
    rollBackName: (name, options) => names.rollBackName(name, options),
    changeName: (name, options) => names.changeName(name, options),
    removeName: (name, options) => names.removeName(name, options),
    restoreName: (name, options) => names.restoreName(name, options),
    importName: (label, key, options) => names.importName(label, key, options),
    async exportName(name, options) {
      requireState()
      return names.exportName(name, options)
    },
    trackName: (label, source, options) => names.trackName(label, source, options)
  }
}

function directoryOf({ pinset, agreed }: Core, ownNames: OwnNames): NamesFeature['directory'] {
  return {
    ownName(name) {
      agreed.requireState()
      return ownNames.find(name)
    },
    ownKey(text) {
      const id = tryIpnsName(text)
      const name = pinset.table(nameTable).byLabel(text) ?? (id === undefined ? undefined : pinset.table(nameTable).byId(id))
      return name?.id ? { label: name.label } : undefined
    },
    hasOwnKeys: () => Iterator.from(pinset.table(nameTable).all()).some(({ id }) => id !== null)
  }
}

function buildNameCalls(core: Core, { ipns, denials, trash: { trash } }: Needs, paths: PathHook): Names {
  const { settings, network, pinset, agreed, ipfs, peers, copies } = core
  const { lookup } = ipns.records
  const memberKubos = { rpc: network, kubo: ipfs.kubo, members: () => peers.roster.peers }
  return new Names(
    {
      ...core,
      denials,
      removed: new RemovedNames({ pinset, rows: core.rows, trash, nowMs: peers.nowMs }),
      requireWritable: ({ signal }) => agreed.requireFresh({ consistency: 'linearizable', signal }),
      wait: copies.wait,
      resolve: (path, options) => resolvePath(paths, path, options),
      memberWithKey: (label, options) => memberWithKey(memberKubos, label, options),
      highestSequence: async (id, { isThorough, signal }) =>
        isThorough ? (await lookup.search(id, { signal }))?.sequence : lookup.knownSequence(id, { signal }),
      requirePeers: factors => requirePeers(factors, peers.candidates()),
      nowMs: peers.time.latestMs
    },
    liveFactors(settings)
  )
}

function buildTrackedNames(core: Core, names: Names): TrackedNames {
  const { pinset, ipfs, copies, health } = core
  return new TrackedNames({
    ...core,
    kubo: ipfs.kubo,
    names: () => pinset.table(nameTable),
    addVersion: (label, cid, options) => names.setName(label, cid, { ...options, mustExist: true }),
    async measure(cid, options) {
      const pin = await pinset.get(cid)
      if (pin === undefined) throw new ClusterError({ code: 'not_pinned', cid }, `${cid} was unpinned before it became a version`)
      return (await copies.measure([pin], options))[0] ?? null
    },
    onChange: () => health.reporter.schedule()
  })
}

function* keptRecords({ pinset }: Core, names: Names): Iterable<KeptRecord> {
  for (const name of pinset.table(nameTable).all()) {
    const { id: ipns, label, record, sequence } = name
    if (ipns === null || record === null || sequence === null) continue
    yield { ...record, sequence, ipns, kind: 'name', label, renew: options => names.renew(name, options) }
  }
}
