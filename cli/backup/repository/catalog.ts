/**
 * What a target holds, from its listings and its small files, and the state of each snapshot.
 *
 * A *loss* is anything that takes blocks away: the record of a prune, the record of a check that found damage, a pack that is missing or cut
 * short. A snapshot counts as whole only on the word of a manifest or a record that knew every present loss. This needs no clock and no lock.
 */
import { tryParse } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import {
  type BackupRecord,
  documentBytes,
  idPattern,
  type Manifest,
  manifestSchema,
  newId,
  parseDocument,
  recordSchema,
  type Start,
  startSchema,
  type Verdict,
  type View
} from './documents.ts'
import { type Erasure, readErasures } from './erasures.ts'
import { inOrder } from './in-order.ts'
import { type ByteRange, ignoring, type ListedFile, type Target } from './target.ts'

export interface Catalog {
  /** The oldest first. */
  readonly snapshots: readonly Snapshot[]
  /** Runs of create that have no manifest: running, interrupted, or half removed. */
  readonly unfinished: readonly Unfinished[]
  readonly packs: ReadonlyMap<string, Pack>
  /** The records are kept by their ids. */
  readonly records: ReadonlyMap<string, BackupRecord>
  readonly losses: readonly string[]
}

/**
 * `incomplete`: create could not save everything. `damaged`: saved pins lack blocks. `unverified`: something was lost since it was last
 * verified. `unreadable`: its own files are damaged.
 */
export type SnapshotState = 'complete' | 'incomplete' | 'damaged' | 'unverified' | 'unreadable'

export interface Snapshot extends Omit<Manifest, 'time'> {
  readonly id: string
  /** Unix milliseconds at which the run began. */
  readonly time: number
  readonly state: SnapshotState
  /** What it lacks beside content, although nobody has chosen that. It is then incomplete. */
  readonly lacks: Manifest['waived']
  /** Whether it got the content of all pins when it was made, from a cluster with a majority. */
  readonly hadAllContent: boolean
  /** `undefined` if it is unverified. */
  readonly verdict: Verdict | undefined
  /** These erasures apply to the snapshot, the oldest first. Its state and its verdict are about what they have left. */
  readonly erasures: readonly Erasure[]
  /** Its pins of which all or a part was erased. */
  readonly erasedPins: number
  /** These files are in the folder of the snapshot. */
  readonly files: readonly ListedFile[]
}

export interface Unfinished {
  readonly id: string
  readonly start: Start | undefined
  readonly files: readonly ListedFile[]
}

export interface Pack {
  /** The id of the run, a number, and the size. */
  readonly name: string
  /** As written. */
  readonly bytes: number
  /** `undefined` if only its index is left. */
  readonly file: ListedFile | undefined
  /** More than one if the first was damaged. */
  readonly indexFiles: readonly string[]
  readonly isRetired: boolean
  /** Recorded by a check, or evident from the listing. */
  readonly damage: readonly ByteRange[]
}

export const manifestFile = 'snapshot.json'
export const startFile = 'started.json'

export function partFile(part: string, number: number): string {
  return `${part}.${String(number).padStart(6, '0')}.gz`
}

export function packFile(name: string): string {
  return `packs/${name}.car`
}

export async function readCatalog(target: Target, { signal }: Abortable = {}): Promise<Catalog> {
  for (;;) {
    const records = await readRecords(target, { signal })
    // In the reverse order of writing, so that a running create does not look like damage.
    const runs = await readRuns(target, { signal })
    const { erasures, damaged } = await readErasures(target, { signal })
    const packs = await readPacks(target, [...records.values()], { signal })
    // A prune has changed the target between the listings.
    if ((await recordIds(target, { signal })).join() !== [...records.keys()].join()) continue
    const losses = [
      ...damaged,
      ...[...records].flatMap(([id, { isLoss }]) => (isLoss ? id : [])),
      ...packs
        .values()
        .flatMap(({ name, bytes, file, isRetired }) => (isRetired || file?.bytes === bytes ? [] : [`${name}@${file?.bytes ?? 0}`]))
    ]
    const [lost, names] = [new Set(losses), standingPacks(packs)]
    const holds = ({ knows, packs: { count, last } }: View) =>
      lost.isSubsetOf(new Set(knows)) && count <= names.length && (names[count - 1] ?? '') <= last
    const current = [...records].flatMap(([id, record]) => (holds({ ...record, knows: [id, ...record.knows] }) ? record : []))
    const snapshots = runs.flatMap(({ id, files, manifest }) => {
      if (manifest === undefined) return []
      const verdict = !hasParts(manifest, files) ? 'unreadable' : (verdictOn(id, current) ?? (holds(manifest) ? 0 : undefined))
      return snapshotOf(
        { id, files, manifest, verdict },
        erasures.filter(({ snapshots }) => id in snapshots)
      )
    })
    snapshots.sort((one, other) => one.sequence - other.sequence || one.time - other.time)
    const unfinished = runs.flatMap(({ id, files, manifest, start }) => (manifest === undefined ? { id, files, start } : []))
    return { snapshots, unfinished, packs, records, losses }
  }
}

/** @param changes the packs that the run has added, and those that it retires */
export function viewOf(
  { losses, packs }: Catalog,
  { added = [], retired = new Set() }: { readonly added?: readonly string[]; readonly retired?: ReadonlySet<string> } = {}
): View {
  const names = [...standingPacks(packs), ...added].filter(name => !retired.has(name)).sort()
  return { knows: [...losses], packs: { count: names.length, last: names.at(-1) ?? '' } }
}

/** The sorted names of those that exist and are not retired. */
export function standingPacks(packs: Catalog['packs']): readonly string[] {
  return [...packs.values().flatMap(({ name, file, isRetired }) => (file && !isRetired ? [name] : []))].sort()
}

/** One of the packs that the listing shows in an archive class. */
export function archivedPack({ packs }: Catalog): Pack | undefined {
  return packs.values().find(({ file, isRetired }) => file?.isArchived && !isRetired)
}

/** @param record its `sequence` is added @returns its id */
export async function writeRecord(
  target: Target,
  record: Omit<BackupRecord, 'sequence'>,
  { after, wallMs, signal }: Abortable & { readonly after: Catalog; readonly wallMs: number }
): Promise<string> {
  const id = newId(wallMs)
  await target.put(`records/${id}.json`, documentBytes({ sequence: nextSequence(after.records.values()), ...record }), { signal })
  return id
}

export function snapshotOf(
  { manifest, ...rest }: Pick<Snapshot, 'id' | 'files' | 'verdict'> & { readonly manifest: Manifest },
  erasures: readonly Erasure[] = []
): Snapshot {
  const erasedPins = erasures.at(-1)?.snapshots[rest.id] ?? 0
  // STORED(0.8.0): its manifests call a snapshot complete even if it lacks the keys or the state.
  const lacks = lackOf(manifest)
  const isComplete = manifest.isComplete && lacks === undefined
  const hadAllContent = manifest.isComplete || (lacks !== undefined && manifest.missingPins === 0 && !manifest.isUnconfirmed)
  const state = stateOf({ isComplete }, rest.verdict)
  return { ...manifest, ...rest, erasures, erasedPins, time: Date.parse(manifest.time), lacks, isComplete, hadAllContent, state }
}

/** What a snapshot is without beside content, by choice or not. */
export function omissionOf({ parts, keys }: Pick<Manifest, 'parts' | 'keys'>): Manifest['waived'] {
  if (!('state' in parts)) return 'state'
  return keys === 'left_out' ? 'keys' : undefined
}

export function lackOf(manifest: Pick<Manifest, 'parts' | 'keys' | 'waived'>): Manifest['waived'] {
  const omission = omissionOf(manifest)
  return omission === manifest.waived ? undefined : omission
}

function stateOf({ isComplete }: Pick<Manifest, 'isComplete'>, verdict: Verdict | undefined): SnapshotState {
  if (verdict === undefined) return 'unverified'
  if (verdict !== 0) return verdict === 'unreadable' ? verdict : 'damaged'
  return isComplete ? 'complete' : 'incomplete'
}

/** Sorted. */
export async function recordIds(target: Target, { signal }: Abortable): Promise<readonly string[]> {
  const files = await Array.fromAsync(target.list('records/', { signal }))
  return files.flatMap(({ name }) => (name.endsWith('.json') && idPattern.test(name.slice(0, -5)) ? name.slice(0, -5) : [])).sort()
}

export function nextSequence(documents: Iterable<{ readonly sequence: number } | undefined>): number {
  return Iterator.from(documents).reduce((highest, document) => Math.max(highest, document?.sequence ?? 0), 0) + 1
}

/** The latest verdict; of simultaneous ones, a bad one. */
function verdictOn(id: string, records: readonly BackupRecord[]): Verdict | undefined {
  const isBad = ({ verdicts }: BackupRecord) => Number(verdicts[id] !== 0)
  const judging = records.filter(({ verdicts }) => id in verdicts)
  return judging.sort((one, other) => one.sequence - other.sequence || isBad(one) - isBad(other)).at(-1)?.verdicts[id]
}

function hasParts({ parts }: Manifest, files: readonly ListedFile[]): boolean {
  const names = new Set(files.map(({ name }) => name))
  return 'roots' in parts && Object.entries(parts).every(([part, hashes]) => hashes.every((_, at) => names.has(partFile(part, at))))
}

/** Files that are read at the same time. */
const readsMax = 8

const noView: View = { knows: [], packs: { count: 0, last: '' } }
/** A damaged record may have said anything, so it puts every snapshot in doubt. */
const damagedRecord: BackupRecord = { sequence: 0, isLoss: true, ...noView, retired: [], damaged: {}, verdicts: {} }

async function readRecords(target: Target, { signal }: Abortable): Promise<ReadonlyMap<string, BackupRecord>> {
  const read = async (id: string): Promise<readonly [string, BackupRecord]> => {
    const bytes = await target.get(`records/${id}.json`, { signal }).catch(ignoring('unreadable'))
    return [id, (bytes && parseDocument(recordSchema, bytes)) ?? damagedRecord]
  }
  return new Map(await Array.fromAsync(inOrder(await recordIds(target, { signal }), readsMax, read)))
}

async function readRuns(target: Target, { signal }: Abortable): Promise<readonly (Unfinished & { manifest: Manifest | undefined })[]> {
  const folders = Map.groupBy(await Array.fromAsync(target.list('snapshots/', { signal })), ({ name }) => name.split('/')[0] ?? '')
  const read = async ([id, listed]: readonly [string, readonly ListedFile[]]) => {
    const files = listed.map(file => ({ ...file, name: file.name.slice(id.length + 1) }))
    const get = async (file: string) =>
      files.some(({ name }) => name === file)
        ? await target.get(`snapshots/${id}/${file}`, { signal }).catch(error => ignoring('unreadable')(error) ?? Buffer.alloc(0))
        : undefined
    const bytes = await get(manifestFile)
    const manifest = bytes && parseDocument(manifestSchema, bytes)
    const start = manifest ?? parseDocument(startSchema, (await get(startFile)) ?? Buffer.alloc(0))
    return { id, files, start, manifest: manifest ?? (bytes && damagedManifest(id, start)) }
  }
  const runs = [...folders].filter(([id]) => idPattern.test(id))
  return Array.fromAsync(inOrder(runs, readsMax, read))
}

/** It has no parts, and so is unreadable. */
function damagedManifest(id: string, start: Start | undefined): Manifest {
  const time = tryParse(() => new Date(id.replace(/^(....)(..)(..T..)(..)(..Z).*/, '$1-$2-$3:$4:$5')).toISOString())
  const nothing = { pins: 0, missingPins: 0, isComplete: false, written: { blocks: 0, bytes: 0 }, parts: {}, details: null }
  return {
    time: time ?? new Date(0).toISOString(),
    sequence: 0,
    cluster: '',
    origins: [],
    prefix: '',
    ...start,
    ...nothing,
    neverHadPins: 0,
    continues: [],
    keys: 'none',
    ...noView
  }
}

async function readPacks(target: Target, records: readonly BackupRecord[], { signal }: Abortable): Promise<ReadonlyMap<string, Pack>> {
  const found = new Map<string, { file?: ListedFile; indexFiles: string[] }>()
  for (const folder of ['index/', 'packs/'])
    for await (const file of target.list(folder, { signal })) {
      const [, name, ending] = /^(\d{8}T\d{6}Z-[\da-f]{8}-\d+-\d{1,9})\.(car|(?:[\da-f]+\.)?idx)$/.exec(file.name) ?? []
      if (name === undefined || (ending === 'car') !== (folder === 'packs/')) continue
      const pack = found.getOrInsert(name, { indexFiles: [] })
      if (ending === 'car') pack.file = file
      else pack.indexFiles.push(`${folder}${file.name}`)
    }
  const retired = new Set(records.flatMap(({ retired }) => retired))
  const recorded = new Map<string, readonly ByteRange[]>()
  for (const { damaged } of records.toSorted((one, other) => one.sequence - other.sequence))
    for (const [name, ranges] of Object.entries(damaged))
      recorded.set(name, ranges.length === 0 ? [] : [...(recorded.get(name) ?? []), ...ranges])
  const packs = new Map<string, Pack>()
  for (const [name, { file, indexFiles }] of found) {
    const bytes = Number(name.split('-').at(-1))
    const size = file?.bytes ?? 0
    const damage = [...(recorded.get(name) ?? [])]
    if (size !== bytes) damage.push([Math.min(size, bytes), Math.max(size, bytes)])
    packs.set(name, { name, bytes, file, indexFiles, isRetired: retired.has(name), damage })
  }
  return packs
}
