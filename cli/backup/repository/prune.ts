/**
 * Removes snapshots, and the blocks that only they have used.
 *
 * A pack is deleted only after a record has retired it, and a listing after that has shown no snapshot and no record that the plan does not
 * know. A create does the reverse (`draft.ts`). So one of the two gives way, whatever the locks say, and however long either is suspended.
 */

import { flawOf } from '../../../src/blocks/verify.ts'
import { refused } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Cid } from '../../../src/types.ts'
import { sizeOrDash } from '../../output.ts'
import { manifestFile, type Pack, packFile, recordIds, type Snapshot, startFile, type Unfinished, viewOf, writeRecord } from './catalog.ts'
import { idPattern, newId, type Verdict } from './documents.ts'
import { dropRule, snapshotsBeforeDrops } from './drops.ts'
import { inOrder } from './in-order.ts'
import { type Entry, sectionOf } from './index-file.ts'
import { readIndex, readPack } from './pack-reader.ts'
import { PackWriter } from './pack-writer.ts'
import type { Repository } from './repository.ts'
import { countsAsComplete, hasAllContent, keptBy, type Policy, seriesOf } from './retention.ts'
import type { StoredBlocks } from './stored-blocks.ts'
import { Survey } from './survey.ts'
import { ignoring, TargetError } from './target.ts'

export interface PruneOptions {
  /** Without one, all snapshots are kept. */
  readonly policy?: Policy | undefined
  /** Ids of snapshots that go whatever the policy says. */
  readonly remove?: readonly string[]
  /** Rewrite every pack with an unused block, not only those that are less than half used, and keep nothing for an interrupted create. */
  readonly isCompact?: boolean
}

export interface PrunePlan {
  /** With the rules that keep each. */
  readonly kept: ReadonlyMap<Snapshot, readonly string[]>
  readonly removed: readonly Snapshot[]
  /** Packs of which nothing is used. */
  readonly unused: readonly Pack[]
  /** Packs whose used blocks move to new ones. */
  readonly rewritten: readonly Pack[]
  /** Of packs. */
  readonly freedBytes: number
  /** Of unused packs that an interrupted create can go on with. */
  readonly resumableBytes: number
  /** Deletes nothing that a kept snapshot needs, wherever it fails or is killed. The next prune does the rest. */
  run(): Promise<void>
}

/** For so long after its last pack, the work of an interrupted create is kept. */
export const resumableMs = 14 * 86_400_000
/** Rewritten packs are deleted after so many, which bounds the extra space. */
const roundPacks = 64

/** Changes nothing. @throws ClusterError `refused` if a snapshot that would be kept is worse than the catalog says */
export async function planPrune(repository: Repository, blocks: StoredBlocks, options: PruneOptions): Promise<PrunePlan> {
  const { catalog } = blocks
  const kept = choose(catalog.snapshots, options)
  // A retired pack is still there, and what is used of it is copied.
  const survey = new Survey(repository, blocks, ({ isSound }) => isSound)
  const verdicts: Record<string, Verdict> = {}
  for (const snapshot of kept.keys()) {
    const { id, state } = snapshot
    const verdict = await survey.judge(snapshot)
    if (verdict === 'unreadable')
      throw refused(`nothing was pruned, because the snapshot ${id} cannot be read, so its blocks are unknown: add --remove ${id}`)
    if (verdict > 0 && state !== 'damaged') throw damageFound(`the snapshot ${id} lacks blocks`)
    verdicts[id] = verdict
  }

  const resumable = new Set(
    catalog.unfinished.filter(run => !options.isCompact && isResumable(run, repository, blocks)).map(({ id }) => id)
  )
  const [unused, rewritten]: [Pack[], Pack[]] = [[], []]
  let [freedBytes, resumableBytes] = [0, 0]
  for (const pack of catalog.packs.values()) {
    const { bytes = 0, hasDamagedBlock = false } = survey.usage.get(pack.name) ?? {}
    const isFlawed = pack.isRetired || blocks.damageIn(pack).length > 0
    const isSparse = options.isCompact ? pack.bytes - bytes > headerBytesMax : bytes < pack.bytes / 2
    if (hasDamagedBlock && !pack.isRetired) continue
    if (!isFlawed && resumable.has(runOf(pack))) resumableBytes += bytes === 0 ? pack.bytes : 0
    else if (bytes === 0 || isFlawed || isSparse) {
      ;(bytes === 0 ? unused : rewritten).push(pack)
      freedBytes += Math.max(0, (pack.file?.bytes ?? 0) - bytes)
    }
  }
  const orphans = catalog.unfinished.flatMap(({ id, files }) =>
    files.flatMap(({ name }) => (name === startFile && resumable.has(id) ? [] : `snapshots/${id}/${name}`))
  )
  const removed = catalog.snapshots.filter(snapshot => !kept.has(snapshot))
  const run = () => new Pruning(repository, blocks, { survey, verdicts }).run({ removed, unused, rewritten, orphans })
  return { kept, removed, unused, rewritten, freedBytes, resumableBytes, run }
}

/** More than the header of a pack, and less than the header with any section. */
const headerBytesMax = 32

function choose(snapshots: readonly Snapshot[], { policy, remove = [] }: PruneOptions): PrunePlan['kept'] {
  const unknown = remove.find(id => !snapshots.some(snapshot => snapshot.id === id))
  if (unknown !== undefined) throw refused(`there is no snapshot ${unknown}: flotilla backup ls lists them`)
  const left = snapshots.filter(({ id }) => !remove.includes(id))
  for (const [what, isGood] of [
    ['complete snapshot', countsAsComplete],
    ['snapshot with all content', hasAllContent]
  ] as const) {
    const last = snapshots.findLast(isGood)
    if (last !== undefined && !left.some(isGood))
      throw refused(`${last.id} is the last ${what}, and is never removed: make a new one first`)
  }
  const rules = policy && keptBy(policy, left)
  const drops = snapshotsBeforeDrops(snapshots)
  const reasonsFor = ({ id }: Snapshot) => [...(rules?.get(id) ?? []), ...(drops.has(id) ? [dropRule] : [])]
  const judged = left.map(snapshot => [snapshot, reasonsFor(snapshot)] as const)
  return new Map(judged.filter(([, reasons]) => policy === undefined || reasons.length > 0))
}

/** No later run of its series has ended, and it is recent by the clock of the target. */
function isResumable({ id, start, files }: Unfinished, { lock, options }: Repository, { catalog }: StoredBlocks): boolean {
  if (start === undefined || catalog.snapshots.some(other => other.sequence > start.sequence && seriesOf(other) === seriesOf(start)))
    return false
  const sinceMs = (lock?.targetMs ?? options.clock.wallMs()) - resumableMs
  // The packs of an earlier attempt stay as long as a later one relies on them.
  const later = catalog.unfinished.filter(
    other => other.start && other.start.sequence > start.sequence && seriesOf(other.start) === seriesOf(start)
  )
  if ([...files, ...later.flatMap(({ files }) => files)].some(({ modifiedMs }) => modifiedMs > sinceMs)) return true
  return catalog.packs.values().some(pack => runOf(pack) === id && (pack.file?.modifiedMs ?? 0) > sinceMs)
}

function runOf({ name }: Pack): string {
  return name.split('-', 2).join('-')
}

function damageFound(what: string): Error {
  return refused(`the prune has stopped, because ${what}: run flotilla backup check, then flotilla backup create, which repairs`)
}

interface Work extends Pick<PrunePlan, 'removed' | 'unused' | 'rewritten'> {
  /** Files of runs that have no manifest. */
  readonly orphans: readonly string[]
}

class Pruning {
  readonly #repository: Repository
  readonly #blocks: StoredBlocks
  readonly #survey: Survey
  readonly #verdicts: Readonly<Record<string, Verdict>>
  readonly #writer: PackWriter
  /** The records in the target, as far as this run knows. */
  #records: readonly string[]
  readonly #deleted = new Set<string>()

  constructor(repository: Repository, blocks: StoredBlocks, { survey, verdicts }: { survey: Survey; verdicts: Record<string, Verdict> }) {
    const { clock, packBytes, signal } = repository.options
    this.#repository = repository
    this.#blocks = blocks
    this.#survey = survey
    this.#verdicts = verdicts
    this.#writer = new PackWriter({ target: repository.target }, { runId: newId(clock.wallMs()), packBytes, signal })
    this.#records = [...blocks.catalog.records.keys()]
  }

  async run(work: Work): Promise<void> {
    const { target, options } = this.#repository
    // A check may have found since that the kept snapshots are the damaged ones.
    if (await this.#hasNewRecord(this.#records)) throw this.#overtaken()
    await this.#repository.removeLeftovers(options)
    try {
      await this.#runRounds(work)
    } catch (error) {
      throw error instanceof TargetError && error.kind === 'full' ? this.#tooFull(error) : error
    }
    if (target.hasKeptDeleted?.())
      options.onNote?.(
        'The bucket keeps deleted files as old versions: they take space, and can be read, until a lifecycle rule expires them.'
      )
  }

  async #runRounds({ removed, unused, rewritten, orphans }: Work): Promise<void> {
    const usedBytesOf = ({ name }: Pack) => this.#survey.usage.get(name)?.bytes ?? 0
    const { true: retired = [], false: sparse = [] } = Object.groupBy(rewritten, ({ isRetired }) => `${isRetired}` as const)
    sparse.sort((one, other) => usedBytesOf(one) - usedBytesOf(other))
    // What needs no copying goes first, so that a full target gets space. But our first record says that the kept snapshots do not need the
    // packs which an earlier prune has retired.
    const copied = unused.length + retired.length > 0 ? retired : sparse.splice(0, 1)
    const isUnverified = this.#blocks.catalog.snapshots.some(({ id, verdict }) => id in this.#verdicts && verdict !== this.#verdicts[id])
    if (unused.length + copied.length + orphans.length === 0 && !isUnverified) return await this.#removeSnapshots(removed)
    await this.#copy(copied)
    await this.#delete([...unused, ...copied], { removed, orphans })
    while (sparse.length > 0) {
      const label = `rewriting packs, ${sparse.length} to go`
      // The rounds grow, so that each fits into about the space that the earlier ones have freed.
      const packs = sparse.splice(0, Math.min(this.#deleted.size + 1, roundPacks))
      await this.#copy(packs, label)
      await this.#delete(packs, { removed: [], orphans: [] })
    }
  }

  async #removeSnapshots(removed: readonly Snapshot[]): Promise<void> {
    const { target, options } = this.#repository
    for (const { id, files } of removed) {
      options.onProgress(`removing the snapshot ${id}`)
      // Without its manifest but with this file, it would look like an interrupted run.
      const names = new Set([startFile, manifestFile, ...files.map(({ name }) => name)])
      for (const name of names) await target.delete(`snapshots/${id}/${name}`, options)
    }
  }

  /** Copies the used blocks to new packs, verified. */
  async #copy(packs: readonly Pack[], label = 'rewriting packs'): Promise<void> {
    const { target, options } = this.#repository
    const { signal, onProgress } = options
    const load = (pack: Pack) =>
      Promise.all([pack, readPack(target, pack, { signal }), readIndex(target, pack, { mayWrite: false, signal })])
    try {
      for await (const [pack, bytes, index] of inOrder(packs, 2, load)) {
        let copiedBytes = 0
        for (const entry of await this.#usedOf(pack, index?.entries ?? [])) {
          const [from, to] = sectionOf(entry)
          const block = { cid: entry.cid, bytes: bytes?.subarray(entry.offset, to) ?? new Uint8Array() }
          if (flawOf(block)) continue
          await this.#writer.put(block, entry.links)
          copiedBytes += to - from
        }
        if (copiedBytes !== this.#survey.usage.get(pack.name)?.bytes) throw damageFound(`the pack ${pack.name} is damaged or gone`)
        onProgress(`${label}: ${sizeOrDash(this.#writer.written.bytes)} copied`)
      }
      await this.#writer.flush()
    } finally {
      await this.#writer.settled()
    }
  }

  /** The entries of the sound copies that are in use, in their order. They are looked up sorted, which is faster in a large index. */
  async #usedOf(pack: Pack, entries: readonly Entry[]): Promise<readonly Entry[]> {
    const offsets = new Map<Cid, number>()
    for await (const cids of batches(entries.map(({ cid }) => cid).sort(), 1_000))
      for (const stored of await this.#blocks.find(cids)) {
        const copy = stored?.copies[0]
        if (copy?.pack.name === pack.name && copy.isSound && this.#survey.isUsed(copy)) offsets.set(copy.cid, copy.offset)
      }
    return entries.filter(({ cid, offset }) => offsets.get(cid) === offset)
  }

  /** The snapshots go only after the record is written, so that they stay if the target is too full for it. */
  async #delete(packs: readonly Pack[], { removed, orphans }: Pick<Work, 'removed' | 'orphans'>): Promise<void> {
    const { target, options } = this.#repository
    const { catalog, found } = this.#blocks
    const retired = packs.map(({ name }) => name)
    const view = viewOf(catalog, { added: this.#writer.stored, retired: this.#deleted.union(new Set(retired)) })
    const damaged = catalog.packs.values().flatMap(({ name, damage, file, bytes }) => {
      // The listing shows a wrong size by itself, for as long as it is wrong.
      const ranges = [...(file?.bytes === bytes ? damage : damage.slice(0, -1)), ...(found.get(name) ?? [])]
      return ranges.length > 0 ? [[name, [...new Map(ranges.map(range => [range.join(), range])).values()]] as const] : []
    })
    const knows = [...new Set([...view.knows, ...this.#records])]
    const record = { isLoss: true, ...view, knows, retired, damaged: Object.fromEntries(damaged), verdicts: this.#verdicts }
    const write = () => writeRecord(target, record, { after: catalog, wallMs: options.clock.wallMs(), signal: options.signal })
    const id = await write().catch(async error => {
      ignoring('full')(error)
      if (target.freesSpaceLate) throw error
      for (const name of this.#redundantFiles(packs, removed)) await target.delete(name, options)
      return write()
    })
    if ((await this.#hasNewRecord([...this.#records, id])) || (await this.#hasNewSnapshot(removed))) {
      await target.delete(`records/${id}.json`)
      throw this.#overtaken()
    }

    await this.#removeSnapshots(removed)
    // An index without its pack would look like a loss once the record is gone.
    const files = [
      ...orphans.map(name => [name]),
      ...packs.map(({ name, indexFiles }) => [...new Set([...indexFiles, `index/${name}.idx`]), packFile(name)])
    ]
    const remove = async (names: readonly string[]) => {
      for (const name of names) await target.delete(name, options)
    }
    let done = 0
    for await (const _ of inOrder(files, 8, remove)) options.onProgress(`deleting: ${++done} of ${files.length}`)
    // The new record says all that they said. The latest one stays for good, for a create that is still suspended.
    await remove(this.#records.map(id => `records/${id}.json`))
    this.#records = [id]
    for (const name of retired) this.#deleted.add(name)
  }

  /** Files that make room for a record, and whose loss costs nothing: an index is rebuilt from its pack, and a manifest repeats the start. */
  #redundantFiles(packs: readonly Pack[], removed: readonly Snapshot[]): readonly string[] {
    const intact = packs.filter(pack => this.#blocks.damageIn(pack).length === 0)
    // An index is larger than the names of 16 packs.
    const indexes = intact.slice(0, 8 + packs.length / 16).flatMap(({ name, indexFiles }) => indexFiles[0] ?? `index/${name}.idx`)
    return [...indexes, ...removed.map(({ id }) => `snapshots/${id}/${startFile}`)]
  }

  async #hasNewRecord(known: readonly string[]): Promise<boolean> {
    return (await recordIds(this.#repository.target, this.#repository.options)).some(id => !known.includes(id))
  }

  async #hasNewSnapshot(removed: readonly Snapshot[]): Promise<boolean> {
    const known = new Set([...Object.keys(this.#verdicts), ...removed.map(({ id }) => id)])
    for await (const { name } of this.#repository.target.list('snapshots/', this.#repository.options)) {
      const [id = '', file] = name.split('/')
      if (file === manifestFile && idPattern.test(id) && !known.has(id)) return true
    }
    return false
  }

  #tooFull(cause: TargetError): TargetError {
    const { size } = this.#deleted
    const done = size === 0 ? 'nothing was pruned' : `the prune has stopped after deleting ${counted(size, 'pack')}`
    const reason = `${this.#repository.target.location} is full, and a prune must write before it deletes`
    return new TargetError('full', `${done}, because ${reason}: raise the quota or free some space there, and run it again`, cause)
  }

  #overtaken(): Error {
    return refused(
      `the prune has stopped, because another command has written to ${this.#repository.target.location} meanwhile: run it again`
    )
  }
}
