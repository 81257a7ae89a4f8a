/** Finds damage, and records it in the target: `ls` then shows it, and the next create stores those blocks again, on whichever machine. */
import { flawOf } from '../../../src/blocks/verify.ts'
import { refused } from '../../../src/errors.ts'
import type { Cid } from '../../../src/types.ts'
import { sizeOrDash } from '../../output.ts'
import { archivedPack, type Catalog, type Pack, packFile, readCatalog, type Snapshot, viewOf, writeRecord } from './catalog.ts'
import type { Verdict } from './documents.ts'
import { inOrder } from './in-order.ts'
import { sectionOf } from './index-file.ts'
import { damagedRangesOf, overlapsAny, readIndex, readPack } from './pack-reader.ts'
import type { Root } from './parts.ts'
import type { Repository } from './repository.ts'
import { type Copy, isLasting, type StoredBlocks } from './stored-blocks.ts'
import { Survey } from './survey.ts'
import { ignoring, TargetError } from './target.ts'

export interface CheckOptions {
  /** Whether to read a pack, and verify its blocks. */
  readonly reads: (pack: string, known: { readonly isDamaged: boolean }) => boolean
  /** A block without an intact copy, in a pack that is damaged or lost. */
  readonly onDamagedBlock?: (block: { readonly cid: Cid; readonly pack: string }) => void
  /** @param pin.blocks the first that it lacks */
  readonly onDamagedPin?: (pin: { readonly snapshot: Snapshot; readonly root: Root; readonly blocks: readonly Cid[] }) => void
}

export interface CheckResult {
  /** By snapshot, the oldest first. */
  readonly verdicts: Readonly<Record<string, Verdict>>
  /** That snapshots use. */
  readonly blocks: number
  readonly packs: number
  readonly read: { readonly packs: number; readonly bytes: number }
  readonly rebuiltIndexes: number
  /** `isNew`: no earlier check has recorded all of its damage. */
  readonly damagedPacks: readonly { readonly name: string; readonly isMissing: boolean; readonly isNew: boolean }[]
  /** `false` if there was something to record, and the target refused it. */
  readonly isRecorded: boolean
}

/** @throws ClusterError `refused` if a prune has run meanwhile; TargetError if a restore could not read intact packs */
export async function checkRepository(repository: Repository, { reads, onDamagedBlock, onDamagedPin }: CheckOptions): Promise<CheckResult> {
  const { target } = repository
  const { signal, clock } = repository.options
  await using blocks = await repository.openBlocks()
  const { catalog } = blocks
  const archived = archivedPack(catalog)
  // This fails the check, unless the pack was restored in the bucket, which the listing does not show.
  if (archived) await target.get(packFile(archived.name), { range: [0, 1], signal })
  const packs = [...catalog.packs.values()].filter(({ isRetired }) => !isRetired)
  const misread = await misreadSample(repository, blocks, packs)
  // Only the whole pack shows whether it is damaged, or was read wrongly.
  const suspected = new Set(misread.map(({ pack }) => pack.name))
  const read = await verifyPacks(
    repository,
    blocks,
    packs.filter(({ name, file, damage }) => file && (suspected.has(name) || reads(name, { isDamaged: damage.length > 0 })))
  )
  await requireNoPrune(repository, catalog)

  const damaged = packs.filter(pack => blocks.damageIn(pack).length > 0)
  for (const pack of damaged)
    for (const entry of (await readIndex(target, pack, { mayWrite: false, signal }))?.entries ?? [])
      if (overlapsAny(blocks.damageIn(pack), sectionOf(entry)) && !blocks.findNow(entry.cid)?.copies[0].isSound)
        onDamagedBlock?.({ cid: entry.cid, pack: pack.name })

  const survey = new Survey(repository, blocks, isLasting)
  const verdicts: Record<string, Verdict> = {}
  for (const snapshot of catalog.snapshots)
    verdicts[snapshot.id] = await survey.judge(snapshot, root => onDamagedPin?.({ snapshot, root, blocks: survey.lackedBy(root) }))
  await requireNoPrune(repository, catalog)

  const news = damaged.flatMap(({ name, damage }) => {
    const ranges = blocks.found.get(name)?.filter(([from, to]) => !damage.some(known => known[0] <= from && to <= known[1])) ?? []
    return ranges.length > 0 ? [[name, ranges] as const] : []
  })
  const healed = [...blocks.found].filter(([, ranges]) => ranges.length === 0)
  const changed = catalog.snapshots.filter(({ id, verdict }) => verdicts[id] !== verdict)
  const isLoss = news.length > 0 || changed.some(({ id }) => verdicts[id] !== 0)
  const record = { isLoss, ...viewOf(catalog), retired: [], damaged: Object.fromEntries([...news, ...healed]), verdicts }
  const isRecorded =
    (!isLoss && changed.length + healed.length === 0) ||
    (await writeRecord(target, record, { after: catalog, wallMs: clock.wallMs(), signal }).catch(ignoring('denied', 'full'))) !== undefined
  if (misread.some(copy => !overlapsAny(blocks.damageIn(copy.pack), sectionOf(copy)))) throw wrongRanges(target.location)
  const damagedPacks = damaged.map(({ name, file }) => ({ name, isMissing: file === undefined, isNew: name in record.damaged }))
  return { verdicts, blocks: survey.blocks, packs: packs.length, read, rebuiltIndexes: blocks.rebuilt.size, damagedPacks, isRecorded }
}

/** Reads a block from the middle of the first and of the last pack as a restore does, by range. @returns those that did not come intact */
async function misreadSample({ target, options }: Repository, blocks: StoredBlocks, packs: readonly Pack[]): Promise<readonly Copy[]> {
  const { signal } = options
  const sound = packs.filter(pack => blocks.damageIn(pack).length === 0)
  const sample = new Map<Cid, Copy>()
  for (const pack of sound.filter((_, at) => at === 0 || at === sound.length - 1)) {
    const entries = (await readIndex(target, pack, { mayWrite: false, signal }))?.entries.filter(({ size }) => size > 0) ?? []
    const middle = entries[Math.floor(entries.length / 2)]
    const copy = middle && blocks.findNow(middle.cid)?.copies[0]
    if (copy) sample.set(copy.cid, copy)
  }
  for await (const block of blocks.read([...sample.keys()], 0, { signal })) if (flawOf(block) === undefined) sample.delete(block.cid)
  return [...sample.values()]
}

function wrongRanges(location: string): TargetError {
  const advice = 'check the server and any proxy before it, or copy the backup to a folder and restore from there'
  return new TargetError(
    'failed',
    `${location} does not send the right bytes for a part of an intact file, so a restore would fail: ${advice}`
  )
}

/** Adds what it finds to `blocks.found`. */
async function verifyPacks({ target, options }: Repository, blocks: StoredBlocks, packs: readonly Pack[]): Promise<CheckResult['read']> {
  const { signal, onProgress } = options
  const total = packs.reduce((sum, { bytes }) => sum + bytes, 0)
  const read = { packs: 0, bytes: 0 }
  const load = (pack: Pack) => Promise.all([pack, readPack(target, pack, { signal }), readIndex(target, pack, { mayWrite: false, signal })])
  for await (const [pack, bytes, index] of inOrder(packs, 3, load)) {
    const damage = damagedRangesOf(pack, bytes ?? Buffer.alloc(0), index?.entries ?? [])
    if (damage.length + pack.damage.length > 0) blocks.found.set(pack.name, damage)
    read.packs++
    read.bytes += pack.bytes
    onProgress(`reading packs: ${sizeOrDash(read.bytes)} of ${sizeOrDash(total)}`)
  }
  return read
}

/** What a prune has deleted while this process was suspended would look like damage. */
async function requireNoPrune({ target, options }: Repository, catalog: Catalog): Promise<void> {
  const now = await readCatalog(target, options)
  const ids = new Set(now.snapshots.map(({ id }) => id))
  const isPruned = now.records.entries().some(([id, { retired }]) => !catalog.records.has(id) && retired.length > 0)
  if (isPruned || catalog.snapshots.some(({ id }) => !ids.has(id)))
    throw refused(`${target.location} was pruned during this check: run the command again`)
}
