/**
 * What this peer's Kubo holds: one record on disk for each CID, so that a million pins need no memory. A record has one writer at a time: the
 * operation for its CID or, if there is none, the reconciler or the scrubber.
 */
import { Listeners } from '../../src/runtime/listeners.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import { type CopyErrorCode, codeOfLegacyText, copyErrorCodes } from '../kubo/copy-errors.ts'
import { isSameBytes, key, keyText, numberKey, numberOf, prefixRange } from '../state/store/keys.ts'
import type { Store, WriteOp } from '../state/store/store.ts'

export interface CopyRecord {
  /**
   * Pinned by this cluster, or about to be, so the cluster may remove it. False for manual pins, even if the cluster
   * wants them too.
   */
  readonly isOurs: boolean
  readonly isPinned: boolean
  /** Kubo lists the pin, but some of its blocks are missing or cannot be read. `error` says which. */
  readonly isDamaged: boolean
  readonly mode: PinMode
  /** Log index of the version of the pin that Kubo has. 0 if it has none. */
  readonly version: number
  /** When it was written: an even number is that of a sweep, and an odd one means the tracker, after the sweep below it began. */
  readonly generation: number
  /** When the record last changed its meaning, in Unix milliseconds. */
  readonly timestamp: number
  /** Why the last attempt failed. Empty if it did not. */
  readonly error: string
  /** Only meaningful with an `error`. */
  readonly errorCode?: CopyErrorCode | undefined
  /** How many attempts failed in a row; at most 15 are stored. Only meaningful with an `error`, and then 1 if absent. */
  readonly attempts?: number
  /**
   * The name that Kubo's pin got from the cluster, or had when the cluster first saw it. If the pin has another one now, it was
   * replaced by a manual pin. Absent if it is not known. May be one of two names ({@link eitherName}).
   */
  readonly name?: string | undefined
  /** Set if Kubo keeps this copy only because the trash holds its CID: its size, or `null` if that is unknown. Dropped if there is a `version`. */
  readonly heldBytes?: number | null | undefined
}

/** The copies that are held in this Kubo. */
export interface HeldCopies {
  readonly copies: number
  readonly bytes: number
  /** Copies whose size is unknown. */
  readonly unsized: number
}

export interface RecordChange {
  readonly cid: Cid
  /** The record as `get` returned it. */
  readonly before: CopyRecord | undefined
  /** The new record. `null` deletes it. */
  readonly after: CopyRecord | null
}

/** The record of a cancelled pin has the version that the pin had when it was cancelled. */
export function isCancelled({ error, errorCode }: CopyRecord): boolean {
  return error !== '' && errorCode === 'cancelled'
}

/** The name in the record of a pin that gets a new one: by two calls at once, or because Kubo makes a direct pin recursive. */
export function eitherName(one: string, other: string): string {
  return one === other ? one : `${one}\0${other}`
}

/** The newer of the names in {@link eitherName}. */
export function lastName(name: string): string {
  return name.slice(name.lastIndexOf('\0') + 1)
}

/** Whether the pin may have the name `present` without being a manual one. */
export function isName(name: string, present: string): boolean {
  return name === present || name.split('\0').includes(present)
}

export function isManualPin(record: CopyRecord | undefined): record is CopyRecord & { readonly isOurs: false } {
  return record?.isPinned === true && !record.isOurs
}

interface WriteOptions {
  /** A caller waits for this write, so it does not wait for others to share its batch. */
  readonly isHurried?: boolean
}

/** @param written resolves once reads see the new records */
export type RecordListener = (changes: readonly RecordChange[], written: Promise<void>) => void

type Updater = (cid: Cid, now: CopyRecord | undefined) => CopyRecord | null | undefined

const prefix = 'k/'
/** Each record with an error is stored here again, so that failed copies are listed without reading the others. */
const failurePrefix = 'j/f/'
const generationKey = key('p/generation')
const errorBytesMax = 300
const unwrittenMax = 64
const rewrittenMax = 200

export class Records {
  readonly #store: Store
  /** For each {@link update} that is reading, the CIDs written since it began. */
  readonly #updates = new Set<Set<Cid>>()
  /** Lists that are being opened. Each has the records written since, by the CID's bytes as text. */
  readonly #openingLists = new Set<Map<string, CopyRecord | null>>()
  readonly #counts = new Counts()
  readonly #listeners = new Listeners<Parameters<RecordListener>>()
  #sweeps = 0
  /** No earlier process has had these records. Known after {@link start}. */
  areNew = false
  /** Number of calls of {@link writeLater} whose records are not in the store yet. */
  #unwritten = 0
  /** The same for all writes. */
  #writing = 0
  /** No write has come since the last flush. */
  #isFlushed = false

  constructor(store: Store) {
    this.#store = store
  }

  /** Call it once, before the first sweep. */
  async start(): Promise<void> {
    const value = await this.#store.get(generationKey)
    this.areNew = value === undefined
    this.#sweeps = value === undefined ? 0 : numberOf('', value)
  }

  /**
   * Makes the counts and {@link failures} exact, because an earlier release may have written records without its rows. It takes a small
   * part of the time of a sweep, and does not need Kubo.
   */
  async count(signal: AbortSignal): Promise<void> {
    await this.#store.clear(prefixRange(failurePrefix))
    const failed: Cid[] = []
    const rewrite = () => this.update(failed.splice(0), (_, now) => now)
    for await (const [cid, record] of this.all()) {
      signal.throwIfAborted()
      if (hasError(record) && failed.push(cidFromBytes(cid)) === rewrittenMax) await rewrite()
    }
    await rewrite()
  }

  /** The records with an error, by CID bytes, as they were at the first step. */
  async *failures({ after }: { after?: Cid | undefined } = {}): AsyncIterable<readonly [Cid, CopyRecord]> {
    for await (const page of this.#store.pages(prefixRange(failurePrefix, after && cidBytes(after))))
      for (const [row, value] of page) yield [cidFromBytes(row.subarray(failurePrefix.length)), decode(value)]
  }

  /** The number of manual pins. As exact as {@link pinned}. */
  get manual(): number {
    return this.#counts.manual
  }

  /** The number of wanted pins that Kubo has. Exact once all records were listed from the beginning. */
  get pinned(): number {
    return this.#counts.pinned
  }

  /** As exact as {@link pinned}. */
  get held(): HeldCopies {
    const { held: copies, heldBytes: bytes, unsized } = this.#counts
    return { copies, bytes, unsized }
  }

  /** The number of wanted pins that Kubo once had, and does not have whole now. As exact as {@link pinned}. */
  get lost(): number {
    return this.#counts.lost
  }

  /** Those among {@link lost} with blocks that Kubo cannot read. */
  get unreadable(): number {
    return this.#counts.unreadable
  }

  /** The generation of records that the tracker writes now: newer than the running sweep, older than the next one. */
  get generation(): number {
    return this.#sweeps + 1
  }

  /**
   * Begins a new sweep. Its generation is stored before any record has it, so that records of an earlier run never look new.
   *
   * @returns the generation
   */
  async nextSweep(): Promise<number> {
    const sweep = this.#sweeps + 2
    this.#sweeps = sweep
    await this.#store.write([{ type: 'put', key: generationKey, value: numberKey('', sweep) }], { sync: false })
    return sweep
  }

  /** Whether an operation has failed since the last sweep began. */
  hasFailed(record: CopyRecord | undefined): boolean {
    return record !== undefined && record.error !== '' && record.generation >= this.generation
  }

  async get(cid: Cid): Promise<CopyRecord | undefined> {
    const value = await this.#store.get(recordKey(cid))
    return value && decode(value)
  }

  /** Writes records without forcing them to the disk: after a crash the next sweep corrects them. Reads see them at once. */
  async write(changes: readonly RecordChange[], { isHurried = false }: WriteOptions = {}): Promise<void> {
    if (changes.length === 0) return
    for (const { cid, before, after } of changes) {
      this.#counts.add(after)
      this.#counts.add(before, -1)
      for (const changed of this.#updates) changed.add(cid)
      for (const opening of this.#openingLists) opening.set(keyText(cidBytes(cid)), after)
    }
    // Without `canWait`, reads see a write only once it has ended: an operation that begins before would write the old record back.
    const written = this.#store.write(changes.flatMap(writesOf), { sync: false, canWait: true })
    this.#isFlushed = false
    if (isHurried) this.#flush()
    this.#listeners.notify(changes, written)
    this.#writing++
    try {
      await written
    } finally {
      this.#writing--
    }
  }

  /** Called at the beginning of each write. Must neither throw nor wait. */
  onChange(listener: RecordListener): Disposable {
    return this.#listeners.add(listener)
  }

  /**
   * Like {@link write}, but returns as soon as reads see the records, unless many are not written yet. For records that a sweep would correct after
   * a crash. Never throws: a store that cannot write stops the peer.
   */
  async writeLater(changes: readonly RecordChange[]): Promise<void> {
    const done = () => void this.#unwritten--
    const written = this.write(changes).then(done, done)
    if (++this.#unwritten >= unwrittenMax) await written
  }

  /** Writes at once the records that an operation waits for. If there are none, the other rows of the store keep waiting for the next record. */
  hurry(): void {
    if (this.#writing > this.#unwritten && !this.#isFlushed) this.#flush()
  }

  /** Ends the wait for a shared batch. Never throws: the callers of those writes get the error. */
  #flush(): void {
    this.#isFlushed = true
    this.#store.write([], { sync: false }).catch(() => {})
  }

  /**
   * Changes records. `change` gets the present record, and returns the new one, or `undefined` to keep it. If another writer changes a record while
   * it is read, that record is kept, because it is newer.
   *
   * @returns the CIDs of the records that were kept for this reason
   */
  async update(cids: readonly Cid[], change: Updater, options?: WriteOptions): Promise<readonly Cid[]> {
    const written = new Set<Cid>()
    this.#updates.add(written)
    let records: readonly (CopyRecord | undefined)[]
    try {
      records = await Promise.all(cids.map(cid => this.get(cid)))
    } finally {
      this.#updates.delete(written)
    }
    await this.write(
      cids.flatMap((cid, position) => {
        const before = records[position]
        const after = written.has(cid) ? undefined : change(cid, before)
        return after === undefined ? [] : [{ cid, before, after }]
      }),
      options
    )
    return written.size === 0 ? [] : cids.filter(cid => written.has(cid))
  }

  /** Like {@link update}, but reads a record again if another writer has changed it meanwhile. Use it if no sweep would repeat the change. */
  async updateAll(cids: readonly Cid[], change: Updater, options?: WriteOptions): Promise<void> {
    for (let left = cids; left.length > 0;) left = await this.update(left, change, options)
  }

  /**
   * Lists the records after `after`, by CID bytes, as they were at the first step. A list that is read from beginning to end corrects the
   * counts.
   */
  async *all({ after }: { after?: Uint8Array | undefined } = {}): AsyncIterable<readonly [cid: Uint8Array, CopyRecord]> {
    // Records written while the list is being opened may or may not be in it. Count them separately.
    const unsure = new Map<string, CopyRecord | null>()
    this.#openingLists.add(unsure)
    const listed = new Counts()
    const before = new Counts()
    const opened = () => {
      if (!this.#openingLists.delete(unsure)) return
      for (const record of unsure.values()) listed.add(record)
      Object.assign(before, this.#counts)
    }
    try {
      for await (const [storeKey, value] of this.#store.rows(prefixRange(prefix, after))) {
        opened()
        const cid = storeKey.subarray(prefix.length)
        const record = decode(value)
        if (unsure.size === 0 || !unsure.has(keyText(cid))) listed.add(record)
        yield [cid, record]
      }
      opened()
      // The counts already contain the changes since the list was opened.
      if (after === undefined) this.#counts.correct({ by: listed, from: before })
    } finally {
      this.#openingLists.delete(unsure)
    }
  }
}

function writesOf({ cid, before, after }: RecordChange): WriteOp[] {
  const value = after && encode(after)
  const writes: WriteOp[] = [value ? { type: 'put', key: recordKey(cid), value } : { type: 'delete', key: recordKey(cid) }]
  if (value && hasError(after)) writes.push({ type: 'put', key: key(failurePrefix, cidBytes(cid)), value })
  else if (hasError(before)) writes.push({ type: 'delete', key: key(failurePrefix, cidBytes(cid)) })
  return writes
}

function hasError(record: CopyRecord | null | undefined): boolean {
  return record != null && (record.error !== '' || record.isDamaged)
}

/** Whether both would be stored as the same bytes. */
export function isSameRecord(one: CopyRecord, other: CopyRecord): boolean {
  return isSameBytes(encode(one), encode(other))
}

function recordKey(cid: Cid): Uint8Array {
  return key(prefix, cidBytes(cid))
}

/** Whether Kubo holds this version of the wanted pin. */
export function meets(record: CopyRecord, pin: { readonly mode: PinMode; readonly version: number }): boolean {
  return hasMode(record, pin.mode) && !record.isDamaged && record.version >= pin.version
}

/** A recursive pin also serves as a direct one. */
export function hasMode({ isPinned, mode }: CopyRecord, wanted: PinMode): boolean {
  return isPinned && (mode === wanted || mode === 'recursive')
}

/** Whether Kubo once had this wanted pin, and does not have it whole now. */
export function isLostCopy(record: CopyRecord): boolean {
  const { isPinned, isDamaged, version } = record
  // The record of a cancelled pin has a version, too.
  return version > 0 && (!isPinned || isDamaged) && !isCancelled(record)
}

/** Whether the record stands for a copy that is held. */
export function isHeldCopy({ heldBytes, isOurs, isPinned, version }: CopyRecord): boolean {
  return heldBytes !== undefined && isOurs && isPinned && version === 0
}

/** Counts records with a wanted pin, held copies, and manual pins. */
class Counts {
  pinned = 0
  held = 0
  heldBytes = 0
  unsized = 0
  lost = 0
  unreadable = 0
  manual = 0

  correct({ by, from }: { readonly by: Counts; readonly from: Counts }): void {
    this.pinned += by.pinned - from.pinned
    this.held += by.held - from.held
    this.heldBytes += by.heldBytes - from.heldBytes
    this.unsized += by.unsized - from.unsized
    this.lost += by.lost - from.lost
    this.unreadable += by.unreadable - from.unreadable
    this.manual += by.manual - from.manual
  }

  add(record: CopyRecord | null | undefined, step: 1 | -1 = 1): void {
    if (record?.isPinned && !record.isOurs) this.manual += step
    if (record && isHeldCopy(record)) {
      this.held += step
      if (record.heldBytes == null) this.unsized += step
      else this.heldBytes += step * record.heldBytes
    }
    if (!record || record.version === 0) return
    if (record.isPinned && !record.isDamaged) this.pinned += step
    else if (isLostCopy(record)) this.lost += step
    if (record.isDamaged && isLostCopy(record) && record.errorCode === 'unreadable') this.unreadable += step
  }
}

const headerBytes = 25
/** Stored in the upper half of the first byte. */
const attemptsMax = 15
/** Stored instead of the attempts if the text of the record is only a name. Beside an error, the name comes after it and a zero byte. */
const namedFlag = 1
/** A held copy has no version, so that field has its size instead: this number minus the bytes, or -1 if they are unknown. */
const heldBase = -2
/**
 * The code of an error is the fraction of the generation: its position, from 1, in these steps. So earlier releases, which write no
 * fraction, can still read the record.
 */
const codeStep = 1 / 256

function encode(record: CopyRecord): Uint8Array {
  const { isOurs, isPinned, isDamaged, mode, version, generation, timestamp, error, attempts = 1, name, heldBytes } = record
  const isNamed = error === '' && name !== undefined
  const reason = Buffer.from(error).subarray(0, errorBytesMax)
  const text = isNamed ? Buffer.from(name) : Buffer.concat([reason, Buffer.from(name === undefined ? '' : `\0${name}`)])
  const value = Buffer.allocUnsafe(headerBytes + text.length)
  value[0] = (isOurs ? 1 : 0) | (isPinned ? 2 : 0) | (mode === 'direct' ? 4 : 0) | (isDamaged ? 8 : 0)
  // STORED(0.2.0): its records have no attempts, which reads as one attempt.
  if (error !== '' && attempts > 1) value[0] |= Math.min(attempts, attemptsMax) << 4
  if (isNamed) value[0] |= namedFlag << 4
  value.writeDoubleBE(isHeldCopy(record) ? heldBase - (heldBytes ?? -1) : version, 1)
  const codeNumber = error === '' ? 0 : 1 + copyErrorCodes.indexOf(record.errorCode ?? 'other')
  value.writeDoubleBE(generation + codeNumber * codeStep, 9)
  value.writeDoubleBE(timestamp, 17)
  text.copy(value, headerBytes)
  return value
}

function decode(value: Uint8Array): CopyRecord {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  const flags = bytes.readUInt8(0)
  const attempts = flags >> 4
  const text = bytes.toString('utf8', headerBytes)
  const end = attempts === namedFlag ? 0 : text.indexOf('\0')
  const error = end < 0 ? text : text.slice(0, end)
  const name = attempts === namedFlag ? text : end < 0 ? undefined : text.slice(end + 1)
  const version = bytes.readDoubleBE(1)
  const generation = bytes.readDoubleBE(9)
  const codeNumber = (generation % 1) / codeStep
  const isDamaged = (flags & 8) !== 0
  return {
    isOurs: (flags & 1) !== 0,
    isPinned: (flags & 2) !== 0,
    isDamaged,
    mode: flags & 4 ? 'direct' : 'recursive',
    version: Math.max(0, version),
    generation: Math.floor(generation),
    timestamp: bytes.readDoubleBE(17),
    error,
    ...(error !== '' && {
      errorCode: codeNumber === 0 ? codeOfLegacyText(error, { isDamaged }) : (copyErrorCodes[codeNumber - 1] ?? 'other')
    }),
    ...(attempts > namedFlag && { attempts }),
    ...(name !== undefined && { name }),
    ...(version < 0 && { heldBytes: version > heldBase ? null : heldBase - version })
  }
}
