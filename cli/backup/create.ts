/**
 * Makes a snapshot. The agreed state and the pins are read first, and the pins are spooled to disk, so that a backup of hours holds no list
 * of the cluster open. One pass walks the content. A second one writes the pins, in the order of the export, and gives those that were not
 * whole another try.
 */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { clusterSource } from '../../src/blocks/cluster-ends.ts'
import type { BlockSink, BlockSource, MissingBlock } from '../../src/blocks/types.ts'
import { walk } from '../../src/blocks/walk.ts'
import { ignoreNotPinned, refused } from '../../src/errors.ts'
import { exportBytes, exportLine } from '../../src/pin-files/lines.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Secret } from '../../src/secret.ts'
import type { Cid, PeerId, PeerStatus, Pin } from '../../src/types.ts'
import { copiesOf } from '../state/copies.ts'
import { describeMissing } from '../state/fill.ts'
import { spooledInput } from '../stored-input.ts'
import { ArrivingPins } from './arriving-pins.ts'
import { ClusterReads } from './cluster-reads.ts'
import type { Meter } from './meter.ts'
import { type LeftOut, pinsOfLines, pinsUnder } from './pins.ts'
import { type Changes, EarlierPins, type PinWithPast, requireSamePassphrase, wasWhole } from './previous-run.ts'
import type { Snapshot } from './repository/catalog.ts'
import type { Trend } from './repository/documents.ts'
import type { SnapshotDraft } from './repository/draft.ts'
import { comparable, nextTrend, snapshotsBeforeDrops, type Turnover } from './repository/drops.ts'
import { repairOlder } from './repository/repair.ts'
import type { Repository } from './repository/repository.ts'
import type { StoredBlocks } from './repository/stored-blocks.ts'
import { ignoring } from './repository/target.ts'
import { savedPins } from './saved-pins.ts'
import { fetchState, type Saved } from './saved-state.ts'
import { TurnoverCounter } from './turnover.ts'

type Cluster = Pick<ClusterApi, 'overview' | 'saveState' | 'exportState' | 'statuses' | 'allocation' | 'readBlocks' | 'findPins'>

/** `fetching`: its holders have not got it yet. Pins that were `unpinned` during the run, or are `denied`, do not belong into the snapshot. */
export type Unsaved = LeftOut<MissingBlock['kind'] | 'fetching' | 'unpinned'>

export interface CreateOptions {
  /** Empty for all pins. */
  readonly prefix: string
  readonly passphrase?: Secret<string> | undefined
  /** What the snapshot leaves out, and is complete without. */
  readonly waived?: Snapshot['waived']
  /** The passphrase may differ from that of earlier snapshots. */
  readonly changePassphrase?: boolean | undefined
  /** If more than this share of the pins goes, a prune keeps the snapshot before. */
  readonly dropShareMax?: number | undefined
  readonly meter: Meter
  readonly onUnsaved: (pin: Unsaved) => void
}

export interface Created {
  readonly snapshot: Snapshot
  readonly state: Omit<Saved, 'document'>
  readonly repaired: Awaited<ReturnType<typeof repairOlder>>
  readonly changes: Changes | undefined
  /** The large drop that this run has found: the snapshot from before it, and how many pins went. */
  readonly drop: { readonly id: string; readonly pins: number } | undefined
  /** The snapshots of the target that are still damaged or unreadable. */
  readonly damagedSnapshots: number
}

const batchPins = 1_000
const progressMs = 500
/** A busy cluster always fetches some pins. A run waits this long for them in all, as long as they get on. */
const fetchWaitMs = 60_000
const fetchPollMs = 1_000
const idlePollsMax = 3

/** @throws if the cluster or the target fails, or on an abort. The blocks so far are then stored, and the next run goes on from there */
export async function createSnapshot(cluster: Cluster, repository: Repository, options: CreateOptions): Promise<Created> {
  const { prefix, passphrase, waived, dropShareMax, meter } = options
  const { signal, clock, onProgress } = repository.options
  await using blocks = await repository.openBlocks()
  const { clusterId } = await cluster.overview({ signal })
  const reads = new ClusterReads(repository.options)
  // Before the pins, so that no version of a name is newer than they are.
  const { document, ...state } = await reads.read(({ allowsUnconfirmed }) =>
    fetchState(cluster, { prefix, passphrase, waived, allowsUnconfirmed, signal })
  )
  const series = { cluster: clusterId, origins: [...state.origins], prefix }
  const { snapshots } = repository
  const previous = comparable(snapshots, series).at(-1)
  if (passphrase && state.keys === 'saved' && !options.changePassphrase) await requireSamePassphrase(repository, passphrase, series)
  const { pins, index: logIndex } = await reads.read(mode => cluster.exportState({ ...mode, signal }))
  const { isUnconfirmed } = reads
  let count = 0
  const counted = async function* () {
    for await (const pin of pinsUnder(pins, prefix)) {
      count++
      yield pin
    }
  }
  await using spool = await spooledInput(exportBytes(counted()))
  if (prefix !== '' && count === 0 && !state.hasItems && previous === undefined)
    throw refused(`no snapshot was made, because no pin, token or name begins with ${prefix}: check --prefix against "flotilla pin ls"`)
  const draft = await repository.begin(blocks, series)
  const run = new Run({ cluster, repository, draft }, { ...options, isUnconfirmed, namedCids: state.namedCids })
  meter.start(count)
  using _progress = clock.every(progressMs, () => onProgress(meter.describe()))
  try {
    const isLacking = await run.saveContent(pinsOfLines(spool.read().chunks), { count, base: baseOf(repository, blocks, prefix) })
    const changes = await run.savePins(pinsOfLines(spool.read().chunks), { isLacking, previous })
    if (document !== null) await draft.write('state', JSON.stringify(document))
    const repaired = await repairOlder(repository, draft, run.ends)
    // One clock that is ahead must not make removed pins look expired.
    const passedMs = Math.min(clock.wallMs(), state.takenAt ?? Number.POSITIVE_INFINITY)
    const turnover = changes && (await run.countTurnover(pinsOfLines(spool.read().chunks), { changes, passedMs }))
    const trend = nextTrend(snapshots, { ...series, ...draft.counts }, { wentPins: changes?.wentWithContent, turnover, dropShareMax })
    const snapshot = await draft.commit({
      isComplete: true,
      isUnconfirmed,
      logIndex,
      continues: state.continues,
      keys: state.keys,
      waived,
      trend
    })
    const damagedSnapshots = snapshots.filter(({ id, verdict }) => (draft.verdicts.get(id) ?? verdict) !== 0).length
    return { snapshot, state, repaired, changes, drop: newDrop(snapshots, trend), damagedSnapshots }
  } catch (error) {
    // If the target has failed, that is the error to report.
    await draft.flush().catch(() => {})
    throw error
  }
}

/** The snapshot whose pins need no walk. There is none while anything is in doubt: the walk is what finds and replaces lost blocks. */
function baseOf({ snapshots }: Repository, { found }: StoredBlocks, prefix: string): Snapshot | undefined {
  const base = snapshots.findLast(snapshot => prefix.startsWith(snapshot.prefix))
  return base?.verdict === 0 && found.size === 0 ? base : undefined
}

function newDrop(earlier: readonly Snapshot[], { drops }: Trend): Created['drop'] {
  const known = snapshotsBeforeDrops(earlier)
  const found = Object.entries(drops).find(([id]) => !known.has(id))
  return found && { id: found[0], pins: found[1] }
}

interface Parts {
  readonly cluster: Cluster
  readonly repository: Repository
  readonly draft: SnapshotDraft
}

interface RunOptions extends CreateOptions {
  readonly isUnconfirmed: boolean
  readonly namedCids: Saved['namedCids']
}

class Run {
  readonly ends: { readonly sources: readonly BlockSource[]; readonly sink: BlockSink; readonly signal: AbortSignal | undefined }
  readonly #parts: Parts
  readonly #options: RunOptions
  readonly #arriving: ArrivingPins
  readonly #turnover = new TurnoverCounter()
  #waitedMs = 0

  constructor(parts: Parts, options: RunOptions) {
    const { cluster, repository, draft } = parts
    const { signal, clock } = repository.options
    this.#parts = parts
    this.#options = options
    this.#arriving = new ArrivingPins(cluster)
    const put: BlockSink['put'] = async (block, call) => {
      await draft.sink.put(block, call)
      await options.meter.add(block, call)
    }
    this.ends = { sources: [clusterSource(cluster, { clock })], sink: { look: draft.sink.look, put }, signal }
  }

  /** @returns whether the pin at a position lacks blocks. It costs a bit for each pin */
  async saveContent(
    pins: AsyncIterable<Pin>,
    { count, base }: { count: number; base: Snapshot | undefined }
  ): Promise<(at: number) => boolean> {
    const { meter } = this.#options
    const bits = new Uint8Array(Math.ceil(count / 8))
    const earlier = new EarlierPins(this.#parts.repository, base)
    const roots = async function* () {
      let at = -1
      for await (const { pin, before } of earlier.beside(pins)) {
        at++
        if (wasWhole({ pin, before })) meter.end(pin.cid)
        else yield { cid: pin.cid, mode: pin.mode, at }
      }
    }
    for await (const { root, missing } of walk(roots(), this.ends)) {
      meter.end(root.cid)
      if (missing.length > 0) bits[root.at >> 3] = (bits[root.at >> 3] ?? 0) | (1 << (root.at & 7))
    }
    return at => ((bits[at >> 3] ?? 0) & (1 << (at & 7))) !== 0
  }

  async savePins(
    pins: AsyncIterable<Pin>,
    { isLacking, previous }: { isLacking: (at: number) => boolean; previous: Snapshot | undefined }
  ): Promise<Changes | undefined> {
    const { repository, draft } = this.#parts
    const earlier = new EarlierPins(repository, previous)
    let position = 0
    for await (const batch of batches(earlier.beside(pins), batchPins)) {
      this.ends.signal?.throwIfAborted()
      const unsaved = await this.#retry(batch.filter(() => isLacking(position++)))
      for (const pin of unsaved.values()) this.#options.onUnsaved(pin)
      const kept = batch.filter(({ pin }) => !['unpinned', 'denied'].includes(unsaved.get(pin.cid)?.kind ?? ''))
      await draft.write('pins', kept.map(({ pin }) => exportLine(pin)).join(''))
      for (const one of kept) {
        const { cid, mode, name } = one.pin
        const { reason: missing, isNeverHad } = unsaved.get(cid) ?? {}
        earlier.count(one)
        if (one.before === undefined && missing === undefined) this.#turnover.addNew(one.pin)
        await draft.addRoot({ cid, isDirect: mode === 'direct', name, missing, isNeverHad, wasSavedBefore: wasEverSaved(one) })
      }
    }
    return earlier.changes
  }

  /** Call it after {@link savePins}. @returns `undefined` if the earlier pins cannot be read */
  async countTurnover(
    pins: AsyncIterable<Pin>,
    { changes: { previous, went }, passedMs }: { changes: Changes; passedMs: number }
  ): Promise<Turnover | undefined> {
    // If none went, the earlier pins have nothing to explain.
    if (went === 0) return this.#turnover.ofNewPins
    return this.#turnover.count(savedPins(this.#parts.repository, previous), pins, passedMs).catch(ignoring('unreadable'))
  }

  /** @returns the pins that still lack blocks */
  async #retry(retried: readonly PinWithPast[]): Promise<ReadonlyMap<Cid, Unsaved>> {
    const unsaved = new Map<Cid, Unsaved>()
    if (retried.length === 0) return unsaved
    const pins = retried.map(({ pin }) => pin)
    if (this.#options.isUnconfirmed) return this.#retryUnconfirmed(pins)
    const { cluster } = this.#parts
    const { signal } = this.ends
    await this.#waitForFetches(pins.map(({ cid }) => cid))
    // The cluster is asked before the walk, so that a pin which arrives meanwhile is either listed or saved.
    const neverSaved = retried.flatMap(one => (wasEverSaved(one) || one.pin.type !== 'pin' ? [] : one.pin.cid))
    const arriving = await this.#arriving.among(neverSaved, { signal })
    const lacking = (await Array.fromAsync(walk(pins, this.ends))).filter(({ missing }) => missing.length > 0)
    // Afterwards, because an unpin during the walk explains what it has missed.
    const copies = await copiesOf(
      cluster,
      lacking.map(({ root }) => root.cid),
      { signal }
    )
    for (const [at, { root, missing }] of lacking.entries()) {
      const { cid, name, type } = root
      const holders = copies[at] ?? new Map()
      const isPinned = holders.size > 0 || (type === 'meta-pin' && !!(await cluster.allocation(cid, { signal }).catch(ignoreNotPinned)))
      // A member that has not answered, or that has damaged bytes, may have had the content.
      const isNeverHad = isPinned && arriving.has(cid) && missing.every(({ kind }) => kind === 'absent' || kind === 'unsupported')
      // A saved name would lead to nothing, so its content is missing even if a deploy has replaced it meanwhile.
      const isNamed = this.#options.namedCids.has(cid)
      unsaved.set(cid, { cid, name, isNeverHad, ...explain(missing, isPinned || isNamed ? holders : undefined) })
    }
    return unsaved
  }

  /** Without a majority, no status is evidence that a pin was removed or has never arrived, so only the walk counts. */
  async #retryUnconfirmed(pins: readonly Pin[]): Promise<ReadonlyMap<Cid, Unsaved>> {
    const unsaved = new Map<Cid, Unsaved>()
    for await (const { root, missing } of walk(pins, this.ends))
      if (missing.length > 0) unsaved.set(root.cid, { cid: root.cid, name: root.name, ...explain(missing, new Map()) })
    return unsaved
  }

  async #waitForFetches(all: readonly Cid[]): Promise<void> {
    const { signal, clock } = this.#parts.repository.options
    let [cids, before] = [all, '']
    for (let idlePolls = 0; idlePolls < idlePollsMax && this.#waitedMs < fetchWaitMs; this.#waitedMs += fetchPollMs) {
      const copies = await copiesOf(this.#parts.cluster, cids, { signal })
      cids = cids.filter((_, at) => isFetching(copies[at]))
      if (cids.length === 0) return
      const now = copies.flatMap(holders => [...holders.values()].map(({ status, progress }) => `${status} ${progress?.nodes}`)).join()
      idlePolls = now === before ? idlePolls + 1 : 0
      before = now
      await clock.sleep(fetchPollMs, { signal })
    }
  }
}

function wasEverSaved(one: PinWithPast): boolean {
  return wasWhole(one) || one.before?.wasSavedBefore === true
}

/** @param holders `undefined` if the cluster no longer has the pin */
function explain(missing: readonly MissingBlock[], holders: ReadonlyMap<PeerId, PeerStatus> | undefined): Pick<Unsaved, 'kind' | 'reason'> {
  const denied = missing.find(({ kind }) => kind === 'denied')
  if (denied) return { kind: 'denied', reason: describeMissing([denied]) }
  if (holders === undefined) return { kind: 'unpinned', reason: 'it was unpinned during the backup' }
  const kind = missing.find(({ kind }) => kind !== 'absent')?.kind ?? 'absent'
  if (kind !== 'absent' || !isFetching(holders)) return { kind, reason: describeMissing(missing.filter(block => block.kind === kind)) }
  const states = [...holders.values()].map(({ peerName, status, error }) => `${peerName}: ${error || status}`)
  return { kind: 'fetching', reason: `it is still being fetched (${states.join('; ')})` }
}

function isFetching(holders: ReadonlyMap<PeerId, PeerStatus> | undefined): boolean {
  const statuses = [...(holders?.values() ?? [])].map(({ status }) => status)
  return !statuses.includes('pinned') && statuses.some(status => status === 'pinning' || status === 'pin_queued')
}
