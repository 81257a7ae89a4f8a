/**
 * Log, hard state and configurations as rows of the store, with checks at the start. If the rows contradict each other, the peer does not
 * start, and nothing is repaired: a missing entry may be an acknowledged write.
 *
 * The start reads one row for every change of term and of members, and the last entries, so its time does not grow with the log.
 */

import { z } from 'zod'
import { ClusterError } from '../../../src/errors.ts'
import { uint } from '../../net/endpoint.ts'
import type { Configuration, Entry, Fetch, HardState, IndexedConfiguration, Position, Ready, Restored, Snapshot } from '../../raft/types.ts'
import type { KeySpaces } from '../../state/store/key-spaces.ts'
import { key, numberKey, numberOf, prefixRange } from '../../state/store/keys.ts'
import { seal, unseal } from '../../state/store/seal.ts'
import type { Rows, Store, WriteOp } from '../../state/store/store.ts'
import { check, configurationBytes, decodeEntry, encodeConfiguration, encodeEntry } from '../codec.ts'
import { damagedFolder, formatVersion, type Identity, identityWrite } from '../folder-identity.ts'
import { foundingState, readMarker } from './marker.ts'

const log = 'l/'
/** Prefix of the runs, which are the first entries of each term. */
const terms = 't/'
const configurations = 'g/'
const hardStateKey = key('m/hard-state')
/** The last entry that was removed by compaction. After a crash, rows up to it may still exist and are ignored. */
const truncatedKey = key('m/truncated')
const readyKey = key('m/ready')
const presentKey = key('m/present')

const hardState = z.tuple([uint, z.string().nullable(), uint])
const position = z.tuple([uint, uint])

/** Entries verified at the start, counted from the end. The others are verified when they are read. */
const verifiedAtStart = 1_000

/** Entries read at most for one append to a follower. */
const fetchedMax = 4_096

export class LogStorage {
  readonly #store: Store
  #lastIndex = 0
  /** The runs on disk. */
  #runs: Position[] = []
  /** Indexes of the configurations in the log, without the founding one. */
  #changes: number[] = []
  #truncated: Position = { index: 0, term: 0 }
  #writtenBytes = 0

  constructor(store: Store) {
    this.#store = store
  }

  /**
   * Writes the first rows of a folder: its identity, and the configuration before the first entry. They are on disk when it returns.
   *
   * @param options.present the members now, which a newcomer dials until its own log has the latest ones
   * @param options.isReady true if there is nothing to catch up with
   * @param options.state gets its first rows in the same batch
   */
  async found(
    identity: Identity,
    founding: Configuration,
    { isReady, present, state }: { readonly isReady: boolean; readonly present: Configuration; readonly state: KeySpaces }
  ): Promise<void> {
    const writes: WriteOp[] = [
      identityWrite(identity, formatVersion),
      { type: 'put', key: numberKey(configurations, 0), value: seal(encodeConfiguration(founding)) },
      { type: 'put', key: presentKey, value: seal(encodeConfiguration(present)) },
      ...foundingState(state, founding)
    ]
    if (isReady) writes.push(this.readyWrite())
    await this.#store.write(writes, { sync: true })
  }

  /** The configuration before the first entry, which every log of this cluster begins with. @throws ClusterError `cannot_start` */
  async founding(): Promise<Configuration> {
    return this.#configuration(numberKey(configurations, 0))
  }

  /** The members when this folder was created. @throws ClusterError `cannot_start` */
  async present(): Promise<Configuration> {
    return this.#configuration(presentKey)
  }

  async #configuration(row: Uint8Array): Promise<Configuration> {
    return orCannotStart(async () => {
      const value = await this.#store.get(row)
      check(value !== undefined, 'the members it began with are missing')
      return configurationBytes.parse(unseal(value))
    })
  }

  async isReady(): Promise<boolean> {
    return (await this.#store.get(readyKey)) !== undefined
  }

  /** The row that says that this peer may serve reads, also after a restart. */
  readyWrite(): WriteOp {
    return { type: 'put', key: readyKey, value: new Uint8Array() }
  }

  /** @throws ClusterError `cannot_start` if the rows contradict each other */
  async load(state: Rows): Promise<Restored> {
    return orCannotStart(async () => {
      const [index, term] = position.parse(await this.#sealed(truncatedKey, [0, 0]))
      this.#truncated = { index, term }
      return this.#load(await readMarker(state))
    })
  }

  async #load({ index: applied }: Snapshot): Promise<Restored> {
    const truncated = this.#truncated
    const runs = await this.#loadRuns()
    const found = await this.#loadConfigurations()
    const [term, vote, commit] = hardState.parse(await this.#sealed(hardStateKey, [0, null, 0]))
    const lastIndex = await this.#verifyEntries(runs, new Set(found.map(({ index }) => index)))
    check((runs.at(-1)?.term ?? 0) <= term, `the log has term ${runs.at(-1)?.term}, but this peer has not been in a term after ${term}`)
    check((runs.at(-1)?.index ?? 0) <= lastIndex, `the log ends at ${lastIndex}, before its last term begins`)
    check((found.at(-1)?.index ?? 0) <= lastIndex, `the log ends at ${lastIndex}, before its last change of members`)
    // These indexes are written in this order or in one batch, so a crash cannot mix them up.
    check(commit <= lastIndex, `entry ${commit} is committed, but the log ends at ${lastIndex}`)
    check(applied <= commit, `entry ${applied} is applied, but only ${commit} are committed`)
    check(truncated.index <= applied, `the log begins behind entry ${truncated.index}, but only ${applied} are applied`)
    this.#lastIndex = lastIndex
    this.#runs = [...runs]
    return { hardState: { term, vote, commit }, applied, truncated, lastIndex, terms: runs, configurations: found }
  }

  async #loadRuns(): Promise<Position[]> {
    const runs: Position[] = []
    let known = this.#truncated.term
    for await (const [row, value] of this.#store.rows(prefixRange(terms))) {
      const run = { index: numberOf(terms, row), term: uint.parse(unseal(value)) }
      // The first run may continue the term of the removed entries.
      check(run.term > known || (runs.length === 0 && run.term === known), `the term falls at entry ${run.index}`)
      known = run.term
      runs.push(run)
    }
    return runs
  }

  async #loadConfigurations(): Promise<IndexedConfiguration[]> {
    const found: IndexedConfiguration[] = []
    for await (const [row, value] of this.#store.rows(prefixRange(configurations))) {
      found.push({ index: numberOf(configurations, row), configuration: configurationBytes.parse(unseal(value)) })
    }
    check(found[0]?.index === 0, 'the members it began with are missing')
    this.#changes = found.slice(1).map(({ index }) => index)
    const effective = found.findLastIndex(({ index }) => index <= this.#truncated.index)
    return found.slice(Math.max(0, effective))
  }

  /** Checks the first entry and the last ones. @returns the index of the last entry */
  async #verifyEntries(runs: readonly Position[], configured: ReadonlySet<number>): Promise<number> {
    const range = { ...prefixRange(log), gte: numberKey(log, this.#truncated.index + 1) }
    let first = 0
    for await (const [row] of this.#store.rows(range, { limit: 1 })) first = numberOf(log, row)
    check(first === (runs[0]?.index ?? 0) && (first === 0 || first === this.#truncated.index + 1), `the log begins at entry ${first}`)
    let last = 0
    let expected: number | undefined
    let run = runs.length - 1
    for await (const [row, value] of this.#store.rows(range, { reverse: true, limit: verifiedAtStart })) {
      const at = numberOf(log, row)
      last ||= at
      check(expected === undefined || at === expected, `entry ${expected} is missing`)
      const entry = decodeEntry(value)
      while ((runs[run]?.index ?? 0) > at) run--
      check(entry.index === at && entry.term === runs[run]?.term, `entry ${at} is not what it should be`)
      check(entry.type !== 'configuration' || configured.has(at), `the change of members at entry ${at} has no row`)
      expected = at - 1
    }
    return last || this.#truncated.index
  }

  /** The rows for the core's new entries and hard state. Write them before the next call. */
  writesFor({ entries, hardState }: Pick<Ready, 'entries' | 'hardState'>): WriteOp[] {
    const writes: WriteOp[] = []
    const first = entries[0]
    if (first !== undefined && first.index <= this.#lastIndex) this.#truncate(first.index, writes)
    for (const entry of entries) {
      const value = encodeEntry(entry)
      this.#writtenBytes += value.length
      writes.push({ type: 'put', key: numberKey(log, entry.index), value })
      if (entry.term !== this.#runs.at(-1)?.term) this.#begin({ index: entry.index, term: entry.term }, writes)
      if (entry.type === 'configuration') this.#configure(entry.index, entry.configuration, writes)
      this.#lastIndex = entry.index
    }
    if (hardState !== null) writes.push(hardStateWrite(hardState))
    return writes
  }

  /** Deletes the entries that a new leader replaces, in the batch that brings the new ones. */
  #truncate(from: number, writes: WriteOp[]): void {
    for (let index = from; index <= this.#lastIndex; index++) {
      for (const prefix of [log, terms, configurations]) writes.push({ type: 'delete', key: numberKey(prefix, index) })
    }
    this.#runs = this.#runs.filter(({ index }) => index < from)
    this.#changes = this.#changes.filter(index => index < from)
    this.#lastIndex = from - 1
  }

  #begin(run: Position, writes: WriteOp[]): void {
    this.#runs.push(run)
    writes.push({ type: 'put', key: numberKey(terms, run.index), value: seal(run.term) })
  }

  #configure(index: number, configuration: Configuration, writes: WriteOp[]): void {
    this.#changes.push(index)
    writes.push({ type: 'put', key: numberKey(configurations, index), value: seal(encodeConfiguration(configuration)) })
  }

  /** Bytes of entries written since the start. */
  get writtenBytes(): number {
    return this.#writtenBytes
  }

  get lastIndex(): number {
    return this.#lastIndex
  }

  /** The last entry that was removed by compaction. */
  get truncated(): Position {
    return this.#truncated
  }

  /** The writes that truncate the log up to `last`. The entry rows are ignored from then on; {@link entryDeletions} removes them later. */
  truncationWrites(last: Position): WriteOp[] {
    const writes: WriteOp[] = [{ type: 'put', key: truncatedKey, value: seal([last.index, last.term]) }]
    const term = this.#runs.findLast(({ index }) => index <= last.index + 1)?.term
    const kept = this.#runs.filter(({ index }) => index > last.index + 1)
    for (const { index } of this.#runs) if (index <= last.index) writes.push({ type: 'delete', key: numberKey(terms, index) })
    this.#runs = []
    if (term !== undefined && last.index < this.#lastIndex) this.#begin({ index: last.index + 1, term }, writes)
    this.#runs.push(...kept)
    this.#forgetChanges(this.#changes.findLast(index => index <= last.index) ?? 0, writes)
    this.#truncated = last
    return writes
  }

  #forgetChanges(before: number, writes: WriteOp[]): void {
    for (const index of this.#changes) if (index < before) writes.push({ type: 'delete', key: numberKey(configurations, index) })
    this.#changes = this.#changes.filter(index => index >= before)
  }

  /** Index of the first entry that has a row, even if it is truncated; the last index plus one if there is none. */
  async firstRow(): Promise<number> {
    for await (const [row] of this.#store.rows(prefixRange(log), { limit: 1 })) return numberOf(log, row)
    return this.#lastIndex + 1
  }

  /** Deletions for the rows of truncated entries, `from` and `to` included. */
  entryDeletions(from: number, to: number): WriteOp[] {
    return Array.from({ length: to - from + 1 }, (_, offset) => ({ type: 'delete', key: numberKey(log, from + offset) }))
  }

  /**
   * The writes that continue the log after `snapshot`, whose rows are written in the same batch.
   *
   * @param options.lastIndex last entry of the log in the core. If it is after the snapshot, the later entries on disk stay
   */
  snapshotWrites(
    { index, term, configuration: indexed }: Snapshot,
    { lastIndex, hardState }: { readonly lastIndex: number; readonly hardState: HardState }
  ): WriteOp[] {
    const writes: WriteOp[] = []
    const isContinued = lastIndex > index && this.#runs.findLast(run => run.index <= index)?.term === term
    if (!isContinued && this.#lastIndex > index) this.#truncate(index + 1, writes)
    this.#lastIndex = Math.max(this.#lastIndex, index)
    // Older configurations are replaced by the one of the snapshot.
    this.#changes = this.#changes.filter(change => {
      if (change <= index) writes.push({ type: 'delete', key: numberKey(configurations, change) })
      return change > index
    })
    if (indexed.index > 0) {
      const later = this.#changes.splice(0)
      this.#configure(indexed.index, indexed.configuration, writes)
      this.#changes.push(...later)
    }
    return [...writes, ...this.truncationWrites({ index, term }), hardStateWrite(hardState)]
  }

  /** Entries from `from` to `to`, both included, up to about `bytesMax`, at least one. @throws Error if one is missing or damaged */
  async read(from: number, to: number, bytesMax: number): Promise<Entry[]> {
    const entries: Entry[] = []
    let bytes = 0
    for await (const [, value] of this.#store.rows({ gte: numberKey(log, from), lt: numberKey(log, to + 1) })) {
      const entry = decodeEntry(value)
      check(entry.index === from + entries.length, `entry ${from + entries.length} is missing`)
      bytes += value.length
      if (bytes > bytesMax && entries.length > 0) break
      entries.push(entry)
    }
    check(entries.length > 0, `entry ${from} is missing`)
    return entries
  }

  /**
   * Reads entries for a follower that the core has no longer in memory.
   *
   * @returns an empty list if they were removed by compaction, or replaced because this peer leads no more
   * @throws Error if they are missing without such a reason
   */
  async readFor({ index, bytesMax }: Fetch, isLeader: () => boolean): Promise<readonly Entry[]> {
    try {
      return await this.read(index, index + fetchedMax - 1, bytesMax)
    } catch (error) {
      if (!isLeader() || index <= this.#truncated.index) return []
      throw error
    }
  }

  async #sealed(row: Uint8Array, otherwise: unknown): Promise<unknown> {
    const value = await this.#store.get(row)
    return value === undefined ? otherwise : unseal(value)
  }
}

/** Runs `work`, and turns every error into `cannot_start`: the folder cannot be used as it is. */
export async function orCannotStart<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw error instanceof ClusterError ? error : damagedFolder(error)
  }
}

function hardStateWrite({ term, vote, commit }: HardState): WriteOp {
  return { type: 'put', key: hardStateKey, value: seal([term, vote, commit]) }
}
