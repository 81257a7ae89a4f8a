/**
 * Makes a snapshot. The agreed state and the pins are read first, and the pins are spooled to disk, so that a backup of hours holds no list
 * of the cluster open. One pass walks the content. A second one writes the pins, in the order of the export, and gives those that were not
 * whole another try.
 */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { clusterSource } from '../../src/blocks/cluster-ends.ts'
import type { BlockSink, BlockSource, MissingBlock } from '../../src/blocks/types.ts'
import { walk } from '../../src/blocks/walk.ts'
import { ignoreNotPinned } from '../../src/errors.ts'
import { exportBytes, exportLine } from '../../src/pin-files/lines.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Secret } from '../../src/secret.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, PeerId, PeerStatus, Pin } from '../../src/types.ts'
import { copiesOf } from '../state/copies.ts'
import { describeMissing } from '../state/fill.ts'
import { spooledInput } from '../stored-input.ts'
import type { Meter } from './meter.ts'
import { type LeftOut, pinsOfLines, pinsUnder } from './pins.ts'
import type { Snapshot } from './repository/catalog.ts'
import type { Draft } from './repository/draft.ts'
import type { Root } from './repository/parts.ts'
import { repairOlder } from './repository/repair.ts'
import type { Repository } from './repository/repository.ts'
import type { StoredBlocks } from './repository/stored-blocks.ts'
import { ignoring } from './repository/target.ts'
import { type Saved, saveState } from './saved-state.ts'

type Cluster = Pick<ClusterApi, 'overview' | 'saveState' | 'exportState' | 'statuses' | 'allocation' | 'readBlocks'>

/** `fetching`: its holders have not got it yet. Pins that were `unpinned` during the run, or are `denied`, do not belong into the snapshot. */
export type Unsaved = LeftOut<MissingBlock['kind'] | 'fetching' | 'unpinned'>

export interface CreateOptions {
  /** Empty for all pins. */
  readonly prefix: string
  readonly passphrase?: Secret<string> | undefined
  readonly meter: Meter
  readonly onUnsaved: (pin: Unsaved) => void
}

export interface Created {
  readonly snapshot: Snapshot
  readonly state: Omit<Saved, 'document'>
  readonly repaired: Awaited<ReturnType<typeof repairOlder>>
}

const batchPins = 1_000
const progressMs = 500
/** A busy cluster always fetches some pins. A run waits this long for them in all, as long as they get on. */
const fetchWaitMs = 60_000
const fetchPollMs = 1_000
const idlePollsMax = 3

/** @throws if the cluster or the target fails, or on an abort. The blocks so far are then stored, and the next run goes on from there */
export async function createSnapshot(cluster: Cluster, repository: Repository, options: CreateOptions): Promise<Created> {
  const { prefix, passphrase, meter } = options
  const { signal, clock, onProgress } = repository.options
  await using blocks = await repository.openBlocks()
  const { clusterId } = await cluster.overview({ signal })
  // Before the pins, so that no version of a name is newer than they are.
  const { document, ...state } = await saveState(cluster, { prefix, passphrase, signal })
  const { pins } = await cluster.exportState({ consistency: 'linearizable', signal })
  let count = 0
  const counted = async function* () {
    for await (const pin of pinsUnder(pins, prefix)) {
      count++
      yield pin
    }
  }
  await using spool = await spooledInput(exportBytes(counted()))
  const draft = await repository.begin(blocks, { cluster: clusterId, origins: state.origins, prefix })
  const run = new Run({ cluster, repository, draft }, options)
  meter.start(count)
  using _progress = clock.every(progressMs, () => onProgress(meter.describe()))
  try {
    const lacking = await run.saveContent(pinsOfLines(spool.read().chunks), { count, base: baseOf(repository, blocks, prefix) })
    await run.savePins(pinsOfLines(spool.read().chunks), lacking)
    if (document !== null) await draft.write('state', JSON.stringify(document))
    const repaired = await repairOlder(repository, draft, run.ends)
    return { snapshot: await draft.commit({ isComplete: true, continues: state.continues, keys: state.keys }), state, repaired }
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

interface Parts {
  readonly cluster: Cluster
  readonly repository: Repository
  readonly draft: Draft
}

class Run {
  readonly ends: { readonly sources: readonly BlockSource[]; readonly sink: BlockSink; readonly signal: AbortSignal | undefined }
  readonly #parts: Parts
  readonly #options: CreateOptions
  #waitedMs = 0

  constructor(parts: Parts, options: CreateOptions) {
    const { cluster, repository, draft } = parts
    const { signal, clock } = repository.options
    this.#parts = parts
    this.#options = options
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
    await using saved = new SavedRoots(this.#parts.repository, base)
    const roots = async function* () {
      let at = -1
      for await (const pin of pins) {
        at++
        if (await saved.has(pin)) meter.end(pin.cid)
        else yield { cid: pin.cid, mode: pin.mode, at }
      }
    }
    for await (const { root, missing } of walk(roots(), this.ends)) {
      meter.end(root.cid)
      if (missing.length > 0) bits[root.at >> 3] = (bits[root.at >> 3] ?? 0) | (1 << (root.at & 7))
    }
    return at => ((bits[at >> 3] ?? 0) & (1 << (at & 7))) !== 0
  }

  async savePins(pins: AsyncIterable<Pin>, isLacking: (at: number) => boolean): Promise<void> {
    const { draft } = this.#parts
    let position = 0
    for await (const batch of batches(pins, batchPins)) {
      this.ends.signal?.throwIfAborted()
      const unsaved = await this.#retry(batch.filter(() => isLacking(position++)))
      for (const pin of unsaved.values()) this.#options.onUnsaved(pin)
      const kept = batch.filter(({ cid }) => !['unpinned', 'denied'].includes(unsaved.get(cid)?.kind ?? ''))
      await draft.write('pins', kept.map(exportLine).join(''))
      for (const { cid, mode, name } of kept)
        await draft.addRoot({ cid, isDirect: mode === 'direct', name, missing: unsaved.get(cid)?.reason })
    }
  }

  /** @returns the pins that still lack blocks */
  async #retry(pins: readonly Pin[]): Promise<ReadonlyMap<Cid, Unsaved>> {
    const unsaved = new Map<Cid, Unsaved>()
    if (pins.length === 0) return unsaved
    const { cluster } = this.#parts
    const { signal } = this.ends
    await this.#waitForFetches(pins.map(({ cid }) => cid))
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
      unsaved.set(cid, { cid, name, ...explain(missing, isPinned ? holders : undefined) })
    }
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

/** The roots that a snapshot has whole, read beside an export. Both are in the order of CID bytes; if not, some are missed, which costs only time. */
class SavedRoots implements AsyncDisposable {
  #roots: AsyncIterator<Root> | undefined
  #head: Root | undefined

  constructor(repository: Repository, snapshot: Snapshot | undefined) {
    this.#roots = snapshot && repository.roots(snapshot)[Symbol.asyncIterator]()
  }

  async has({ cid, mode }: Pin): Promise<boolean> {
    while (this.#roots !== undefined) {
      const head = (this.#head ??= (await this.#roots.next().catch(ignoring('unreadable')))?.value as Root | undefined)
      if (head === undefined) break
      const order = head.cid === cid ? 0 : Buffer.compare(cidBytes(head.cid), cidBytes(cid))
      if (order > 0) return false
      this.#head = undefined
      if (order === 0) return head.missing === undefined && (!head.isDirect || mode === 'direct')
    }
    this.#roots = undefined
    return false
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#roots?.return?.()
  }
}
