/**
 * Restores a snapshot, and takes nothing away from the cluster. The order matters: deny rules, which keep content out, tokens, which
 * tell an import who owns a pin, and the settings, which place it; then content and pins; at last names and published pinsets, which must not
 * lead to content that is not there.
 */

import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { isCurrent } from '../../src/api/json/shortage.ts'
import { blockCid, rawCid } from '../../src/blocks/cids.ts'
import type { BlockSink } from '../../src/blocks/types.ts'
import { walk } from '../../src/blocks/walk.ts'
import { isFault, refused } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { foundPins } from '../pin-pages.ts'
import { copiesOf } from '../state/copies.ts'
import { type Filled, fillCluster, hasPinExpired, isWholeAndPinned, lacking } from '../state/fill.ts'
import { isOutdated, isSameCluster } from './choose-snapshot.ts'
import type { Meter } from './meter.ts'
import { type LeftOut, pinsOfLines, pinsUnder, withoutErased, withoutPastExpiry } from './pins.ts'
import type { Snapshot } from './repository/catalog.ts'
import { unpackLinks } from './repository/index-file.ts'
import type { Repository } from './repository/repository.ts'
import { rootPairs } from './repository/root-pairs.ts'
import type { StoredBlocks } from './repository/stored-blocks.ts'
import { ignoring } from './repository/target.ts'
import { measureRestore, type RestoreSize, requireSpace } from './restore-size.ts'
import { type LaterState, type OpenStateOptions, openState, type StateOutcome } from './saved-state.ts'

type Cluster = Parameters<typeof fillCluster>[0] & Pick<ClusterApi, 'importPins' | 'restoreState' | 'denyRules'>

export type Unrestored = LeftOut<Exclude<Filled['outcome'], 'pinned'> | 'never_had'>

export interface RestoreOptions extends Omit<OpenStateOptions, 'isOneCid' | 'later'> {
  /** Empty for all pins. */
  readonly prefix: string
  /** Empty for all pins. */
  readonly cids: readonly Cid[]
  readonly pinsIncomplete?: boolean | undefined
  /** Requests whose expiry has passed come back without one. */
  readonly withExpired?: boolean | undefined
  /** Pins of which a part was erased come back as their remainders. Otherwise they are left out. */
  readonly remainders?: boolean | undefined
  readonly meter: Meter
  /** Called before anything is changed. */
  readonly onSize?: ((size: RestoreSize) => void) | undefined
  readonly onUnrestored: (pin: Unrestored) => void
  readonly onState: (outcome: StateOutcome) => void
}

export interface Restored {
  /** Pins that are whole and pinned in a Kubo. In a dry run, those that the backup has whole. */
  readonly pins: number
  /** Pins that the cluster did not have. */
  readonly added: number
}

const progressMs = 500

export async function restoreSnapshot(
  cluster: Cluster,
  repository: Repository,
  snapshot: Snapshot,
  options: RestoreOptions
): Promise<Restored> {
  const { prefix, cids, isTrial = false, meter, onUnrestored, onState } = options
  const { signal, clock, onProgress } = repository.options
  // Whatever can fail without the cluster does so before anything is changed.
  const later = await laterStates(repository, snapshot)
  const state = await openState(await stateOf(repository, snapshot), { ...options, isOneCid: cids.length > 0, later })
  await using blocks = await repository.openBlocks()
  const saved = () => pinsUnder(pinsOfLines(repository.readPart(snapshot, 'pins')), prefix)
  const all = options.withExpired ? () => withoutPastExpiry(saved(), clock) : saved
  const chosen = cids.length === 0 ? all : await withCids(all, { cids, blocks })
  const selected = (onErased?: RestoreOptions['onUnrestored'], pins = chosen()) => withoutErased(pins, snapshot, { ...options, onErased })
  const whereNeverHad = (isNeverHad: boolean) => selected(onUnrestored, pinsByHistory(chosen(), { repository, snapshot, isNeverHad }))
  const sizeParts = { cluster, blocks, clock, onProgress, signal }
  const size = await measureRestore(selected(), sizeParts)
  if (size.pins === 0 && prefix !== '' && (await saved().next()).done) {
    const advice = 'if the pins were removed before it, choose an earlier one with --at or --snapshot'
    throw refused(`no pin of the snapshot ${snapshot.id} has a name that begins with ${prefix}: ${advice}`)
  }
  options.onSize?.(size)
  await requireSpace(selected(), size, sizeParts)

  const { denied, ...before } = await state.restoreBefore(cluster, { signal })
  onState(before)
  const trial = isTrial ? await trialSink(cluster, blocks, { denied, signal }) : undefined
  const restored = { pins: 0, added: 0 }
  const pin = async (batch: readonly Pin[]) => {
    let added = 0
    try {
      for await (const step of cluster.importPins(Readable.from(batch), { existing: 'keep', isFilling: true, isTrial, signal }))
        added = step.added
    } finally {
      restored.added += added
    }
  }
  const isRestored = async (cid: Cid) =>
    trial
      ? (await Array.fromAsync(walk([{ cid }], { sources: [], sink: trial, signal })))[0]?.missing.length === 0
      : isWholeAndPinned(cluster, cid, { signal })
  const onBlock: Parameters<typeof fillCluster>[2]['onBlock'] = block => meter.add(block, { signal })
  const fill = (pins: AsyncIterable<Pin> | Iterable<Pin>, { pinsIncomplete }: Pick<RestoreOptions, 'pinsIncomplete'> = options) =>
    trial
      ? tryFill(trial, pins, { cluster, pin, nowMs: clock.wallMs(), signal })
      : fillCluster(cluster, pins, {
          sources: [blocks.source],
          pin,
          onBlock,
          denied,
          pinsIncomplete,
          clock,
          signal
        })
  let [lacksPins, hasFailed] = [false, false]
  meter.start(size.pins)
  using _progress = clock.every(progressMs, () => onProgress(meter.describe()))
  const outcomes = async function* () {
    yield* shardsFirst(whereNeverHad(false), { fill, blocks })
    if (snapshot.neverHadPins === 0) return
    // These pins were waiting for their content in the saved cluster, and do so again. They come last, so that they delay no others.
    for await (const filled of fill(whereNeverHad(true), { pinsIncomplete: true }))
      yield filled.outcome === 'incomplete'
        ? ({ ...filled, outcome: 'never_had', reason: 'the saved cluster never had its content' } as const)
        : filled
  }
  for await (const { root, outcome, reason } of outcomes()) {
    meter.end(root.cid)
    lacksPins ||= outcome === 'incomplete' && !options.pinsIncomplete
    hasFailed ||= outcome === 'failed'
    if (outcome === 'pinned') restored.pins++
    else onUnrestored({ cid: root.cid, name: root.name, kind: outcome, reason })
  }
  onState(await state.restoreAfter(cluster, { isRestored, lacksPins, hasFailed, signal }))
  return restored
}

/**
 * Restores the content of the pins that have no reachable copy, and changes no pin and no other state. It needs no snapshot, because the
 * index finds a block whichever run has saved it.
 */
export async function restoreLost(
  cluster: Cluster & Pick<ClusterApi, 'findPins' | 'shortage'>,
  repository: Repository,
  { isTrial, meter, onSize, onUnrestored }: Pick<RestoreOptions, 'isTrial' | 'meter' | 'onSize' | 'onUnrestored'>
): Promise<Restored> {
  const { signal, clock, onProgress } = repository.options
  await using blocks = await repository.openBlocks()
  await untilCounted(cluster, repository)
  const size = await measureRestore(pinsWithoutCopy(cluster, blocks, { signal }), { cluster, blocks, clock, onProgress, signal })
  onSize?.(size)
  const lost = pinsWithoutCopy(cluster, blocks, { onUnrestored, signal })
  const pin = async () => {}
  const outcomes = isTrial
    ? tryFill(await trialSink(cluster, blocks, { denied: [], signal }), lost, { cluster, pin, nowMs: clock.wallMs(), signal })
    : fillCluster(cluster, lost, { sources: [blocks.source], pin, onBlock: block => meter.add(block, { signal }), clock, signal })
  let pins = 0
  meter.start(size.pins)
  using _progress = clock.every(progressMs, () => onProgress(meter.describe()))
  for await (const { root, outcome, reason } of outcomes) {
    meter.end(root.cid)
    if (outcome === 'pinned') pins++
    else onUnrestored({ cid: root.cid, name: root.name, kind: outcome, reason })
  }
  return { pins, added: 0 }
}

/** The cluster lists the pins of its last count, which may be from before an import. Without a count it scans them all. */
async function untilCounted(cluster: Pick<ClusterApi, 'overview' | 'shortage'>, { options }: Repository): Promise<void> {
  const { clock, signal, onProgress } = options
  const startMs = clock.monotonicMs()
  for (;;) {
    const [count, totals] = await Promise.all([cluster.shortage({ signal }), cluster.overview({ signal })])
    if (count === null || count.ageMs < clock.monotonicMs() - startMs || isCurrent(count, totals)) return
    onProgress('waiting until the cluster has counted the copies of its latest pins')
    await clock.sleep(progressMs, { signal })
  }
}

/** The lost pins, and those that never arrived, as after an import. If the backup never had one either, such as a dead CID, that is no failure. */
async function* pinsWithoutCopy(
  cluster: Pick<ClusterApi, 'findPins'>,
  blocks: StoredBlocks,
  { onUnrestored, signal }: Partial<Pick<RestoreOptions, 'onUnrestored'>> & Abortable
): AsyncIterable<Pin> {
  yield* foundPins(cluster, { shortage: 'unreachable', signal })
  for await (const pin of foundPins(cluster, { shortage: 'arriving', signal })) {
    if (blocks.findNow(blockCid(pin.cid))) yield pin
    else onUnrestored?.({ cid: pin.cid, name: pin.name, kind: 'never_had', reason: 'it has not arrived, and the backup does not have it' })
  }
}

/** Those of the pins whose content the saved cluster never had, or all others. */
async function* pinsByHistory(
  pins: AsyncIterable<Pin>,
  { repository, snapshot, isNeverHad }: { readonly repository: Repository; readonly snapshot: Snapshot; readonly isNeverHad: boolean }
): AsyncGenerator<Pin> {
  if (snapshot.neverHadPins === 0 && !isNeverHad) return yield* pins
  for await (const { before: root, after: pin } of rootPairs(repository.roots(snapshot), pins))
    if (pin !== undefined && (root?.isNeverHad ?? false) === isNeverHad) yield pin
}

async function stateOf(repository: Repository, snapshot: Snapshot): Promise<unknown> {
  return JSON.parse((await text(repository.readPart(snapshot, 'state'))) || 'null')
}

/** The last state of each series that goes on from `restored`, the latest first: an old snapshot must not bring back what was withdrawn. */
async function laterStates(repository: Repository, restored: Snapshot): Promise<readonly LaterState[]> {
  const { snapshots } = repository
  const states = new Map<string, LaterState>()
  for (const snapshot of snapshots.slice(snapshots.findIndex(({ id }) => id === restored.id) + 1).reverse()) {
    const { id, origins, continues, prefix, parts } = snapshot
    const descends = (from: readonly string[]) => isSameCluster(snapshot, restored) || from.some(one => one === restored.origins[0])
    const series = JSON.stringify([origins[0], prefix])
    if (!('state' in parts) || states.has(series) || !descends(origins) || isOutdated(snapshot, snapshots)) continue
    const document = await stateOf(repository, snapshot).catch(ignoring('unreadable'))
    states.set(document == null ? id : series, { id, document, hadAllTokens: descends(continues) })
  }
  return [...states.values()]
}

/** Selects the pins of these CIDs, in either version, and the parts of a sharded pin. @throws ClusterError `refused` if one is not there */
async function withCids(
  all: () => AsyncIterable<Pin>,
  { cids, blocks }: { readonly cids: readonly Cid[]; readonly blocks: StoredBlocks }
): Promise<() => AsyncIterable<Pin>> {
  const wanted = new Set(cids.map(blockCid))
  const selected = async function* () {
    for await (const pin of all()) if (wanted.has(blockCid(pin.cid))) yield pin
  }
  const found = await Array.fromAsync(selected())
  const absent = cids.find(cid => !found.some(pin => blockCid(pin.cid) === blockCid(cid)))
  if (absent !== undefined) throw refused(`${absent} is not among the selected pins of that snapshot: see flotilla backup ls`)
  const parts = (await Promise.all(found.map(pin => partsOf(pin, blocks)))).flat()
  for (const cid of parts) wanted.add(cid)
  return parts.length > 0 ? selected : () => Readable.from(found)
}

/** The content of a meta-pin of ipfs-cluster is kept by other pins: the one that it refers to, and the shards that this links to. */
async function partsOf({ type, reference }: Pin, blocks: StoredBlocks): Promise<readonly Cid[]> {
  if (type !== 'meta-pin' || reference === null) return []
  const [shards = []] = await blocks.look([reference])
  return [blockCid(reference), ...shards]
}

/** A meta-pin comes last, and only if all its parts were restored. */
async function* shardsFirst(
  pins: AsyncIterable<Pin>,
  { fill, blocks }: { readonly fill: (pins: AsyncIterable<Pin> | Iterable<Pin>) => AsyncIterable<Filled>; readonly blocks: StoredBlocks }
): AsyncGenerator<Filled> {
  const metaPins: Pin[] = []
  const restoredParts = new Set<Cid>()
  const others = async function* () {
    for await (const pin of pins) {
      if (pin.type === 'meta-pin') metaPins.push(pin)
      else yield pin
    }
  }
  for await (const filled of fill(others())) {
    if (filled.root.type !== 'pin' && filled.outcome === 'pinned') restoredParts.add(blockCid(filled.root.cid))
    yield filled
  }
  const whole: Pin[] = []
  for (const root of metaPins) {
    const parts = await partsOf(root, blocks)
    if (parts.length > 0 && parts.every(cid => restoredParts.has(cid))) whole.push(root)
    else
      yield {
        root,
        outcome: 'incomplete',
        missing: [],
        reason: 'it is a sharded pin of ipfs-cluster, and not all its shards were restored'
      }
  }
  yield* fill(whole)
}

/** As `fillCluster`, by the index alone: no pack is read, and `pin` only tries. */
async function* tryFill(
  sink: BlockSink,
  pins: AsyncIterable<Pin> | Iterable<Pin>,
  {
    cluster,
    pin,
    nowMs,
    signal
  }: { readonly cluster: Cluster; readonly pin: (batch: readonly Pin[]) => Promise<void>; readonly nowMs: number } & Abortable
): AsyncGenerator<Filled> {
  for await (const batch of batches(walk(pins, { sources: [], sink, signal }), 1_000)) {
    const ended = batch.flatMap(({ root }) => (hasPinExpired(root, nowMs) ? root.cid : []))
    // A pin that was renewed since still gets its content.
    const holders = await copiesOf(cluster, ended, { signal })
    const expired = new Set(ended.filter((_, at) => !holders[at]?.size))
    const outcomes = batch.map(({ root, missing }): Filled => {
      if (expired.has(root.cid)) return { root, missing: [], outcome: 'expired', reason: 'it has expired' }
      return missing.length > 0 ? lacking(root, missing) : { root, missing, outcome: 'pinned', reason: '' }
    })
    await pin(outcomes.flatMap(({ root, outcome }) => (outcome === 'pinned' ? root : []))).catch(error => {
      if (!isFault(error, 'refused') || !error.fault.isDenied) throw error
    })
    yield* outcomes
  }
}

/** Has the blocks that a restore could send: those of the backup, unless a rule of the cluster or one in `denied` forbids them. */
async function trialSink(
  cluster: Cluster,
  blocks: StoredBlocks,
  { denied, signal }: { readonly denied: readonly Cid[] } & Abortable
): Promise<BlockSink> {
  const forbidden = new Set(denied.map(rawCid))
  for await (const { cid } of cluster.denyRules({ signal })) forbidden.add(rawCid(cid))
  return {
    async look(wanted) {
      const stored = await blocks.find(wanted.map(({ cid }) => cid))
      return wanted.map(({ cid }, at) => {
        const block = stored[at]
        if (forbidden.size > 0 && forbidden.has(rawCid(cid))) return { cid, kind: 'denied', reason: 'it was taken down' }
        if (block === undefined) return { cid, kind: 'absent', reason: 'the backup does not have it' }
        return block.copies[0].isSound
          ? { cid, links: unpackLinks(block.links) }
          : { cid, kind: 'damaged', reason: 'it is damaged in the backup' }
      })
    },
    put() {}
  }
}
