/**
 * Reads pins from files: exports of any version, lists of `ipfs-cluster-ctl`, `ipfs` and pinning services, one CID on each line, and tables
 * with a column of CIDs. Input that is unclear is refused with its line number, and nothing is skipped silently. Uses constant memory and
 * linear time.
 *
 * The readers of JSON and of tables are imported when a file needs them, because they bring libraries that would slow every command's start.
 */

import { fromHeaderText, streamErrorTrailer } from '../api/json/fault.ts'
import { type Json, objectOf } from '../api/json/fields.ts'
import { pinFields, pinFromJson, pinTypes } from '../api/json/pins.ts'
import { textField, texts } from '../api/json/values.ts'
import { type ClusterError, invalid, messageOf, refused } from '../errors.ts'
import { shorten, tryCid } from '../text/codec.ts'
import { nearMiss } from '../text/near-miss.ts'
import { mayHaveCid, typedCid, typedTarget } from '../text/typed-cid.ts'
import type { Cid, IpfsPath, Pin } from '../types.ts'
import { type ServicePage, type ServiceUpload, servicePageOf, serviceUploadOf } from './service-lists.ts'
import { unstatedIn } from './stated-fields.ts'
import { textLines } from './text-file.ts'

/** These notes are filled in while the file is read. */
export interface PinFileNotes {
  /** Whether the file is an export of this version: UTF-8, one pin on each line. It is valid after the last pin. */
  isExport: boolean
  /** Whether the file only lists CIDs, as a table, a Kubo or a service does, and has no JSON of a pin. It is valid after the last pin. */
  isList: boolean
  /** Whether a pin in it states only some of its fields. */
  isPartial?: boolean
  /** Skipped lines of `ipfs pin ls`: blocks that are pinned through another pin of the list. */
  indirect: number
  /** Number of bare CIDs, without a type or a name. */
  bare?: number
  /** Pins of a pinning service that had failed there. */
  failedThere?: number
  /** Skipped items of a hosting service, which the user had unpinned there. */
  unpinnedThere?: number
  /** The items on a service's pages in the file, how many the service has in all, and whether the last page names a next one. */
  servicePages?: { readonly listed: number; readonly total: number; readonly hasNext: boolean }
  /** Set by a caller that wants only CIDs. Any document with a `cid`, such as a status, is then accepted. */
  readonly needsOnlyCids?: boolean
  /** Set by a caller that takes only JSON documents of pins. Other programs add unknown fields, so only near misses are refused. */
  readonly takesOnlyPins?: boolean
  /** Fields that this version does not know and has left out, at most {@link unknownFieldsMax}. */
  unknownFields?: readonly string[]
  /** Whether the last page of `GET /pins/page` in the file has a next one. */
  hasNextPage?: boolean
  /** Columns of a table that are not options of a pin. */
  unusedColumns?: readonly string[]
  /** The line of a table's header, if a title or empty rows above it were skipped. */
  headerLine?: number
}

interface Reader {
  /** @param isPiece the line continues in the next text. Only JSON may have such long lines. */
  read(text: string, line: number, isPiece: boolean): readonly Pin[] | Promise<readonly Pin[]>
  /** Call this after the last line. @param line its number */
  end?(line: number): void
}

/** @throws ClusterError `invalid` with the line number */
export async function* pinsInFile(bytes: AsyncIterable<Uint8Array>, notes: PinFileNotes): AsyncGenerator<Pin, void, undefined> {
  notes.isList = true
  let reader: Reader | undefined
  const encoding = { isPlain: true }
  let pins = 0
  let last = 0
  for await (const { lines, first, isPiece = false } of textLines(bytes, encoding, { inPieces: true })) {
    let line = first - 1
    for (const text of lines) {
      line++
      for (const part of partsOf(text)) {
        if (part === '' || part.trim() === '' || (reader === undefined && isComment(part))) continue
        reader ??= await readerOf(part, line, notes)
        for (const pin of await reader.read(part, line, isPiece)) {
          pins++
          if (pin.unstated !== undefined) notes.isPartial = true
          yield pin
        }
      }
    }
    last = line
  }
  reader?.end?.(last)
  notes.isExport &&= encoding.isPlain
  if (pins > 0 || notes.takesOnlyPins) return
  if (notes.unpinnedThere) throw refused('all pins in it were unpinned at the service, or are pending')
  if (notes.indirect > 0) throw refused('all pins in it are indirect: take what "ipfs pin ls --type=recursive" prints')
  throw refused('there are no pins in it: an export that has failed leaves such a file')
}

/**
 * The CIDs of a file that {@link pinsInFile} reads, of what `pin ls` prints, or of any JSON documents with a `cid`.
 * @throws ClusterError `invalid` with the line number, `refused` if there are none
 */
export async function* cidsInFile(bytes: AsyncIterable<Uint8Array>, options?: ListOptions): AsyncGenerator<Cid, void, undefined> {
  for await (const { cid } of listedInFile(bytes, options)) yield cid
}

export interface ListOptions {
  /** Gets a sentence on what was skipped, after the last CID. */
  readonly onNote?: (note: string) => void
}

/** A CID in a list, with the requests that the line is about if it is not about all. */
export interface Listed extends Pick<Pin, 'cid' | 'matched'> {
  /** Set in a list of the trash. */
  readonly entry?: string
}

/** Reads the same files as {@link cidsInFile}, and also yields which requests each line is about. */
export async function* listedInFile(bytes: AsyncIterable<Uint8Array>, { onNote }: ListOptions = {}): AsyncIterable<Listed> {
  const notes: PinFileNotes = { isExport: true, isList: false, indirect: 0, needsOnlyCids: true }
  yield* pinsInFile(bytes, notes)
  if (notes.headerLine !== undefined) onNote?.(skippedAbove(notes.headerLine))
}

/** The note for {@link PinFileNotes.headerLine}. */
export function skippedAbove(headerLine: number): string {
  return `the table begins in line ${headerLine}: what stands above its header has no CID, and was skipped`
}

/**
 * CIDs and paths, one on each line. Lines with more fields are refused, because those would be lost.
 * @param advice tells the user what to do with such a line
 * @throws ClusterError `invalid` with the line number, `refused` if there are none
 */
export async function* targetsInFile(
  bytes: AsyncIterable<Uint8Array>,
  parse: typeof typedTarget = typedTarget,
  advice = '"flotilla state import" reads lists with names, tables and exports'
): AsyncGenerator<Cid | IpfsPath, void, undefined> {
  let count = 0
  for await (const { lines, first } of textLines(bytes, { isPlain: true })) {
    let line = first - 1
    for (const text of lines) {
      line++
      for (const part of partsOf(text)) {
        if (part.trim() === '' || isComment(part)) continue
        count++
        yield at(line, () => targetOf(part, parse, advice))
      }
    }
  }
  if (count === 0) throw refused('there are no CIDs in it')
}

function targetOf(text: string, parse: typeof typedTarget, advice: string): Cid | IpfsPath {
  try {
    return parse(withoutComment(text))
  } catch (error) {
    if (!/^\s*[[{]|^\s*cid\b|[^/\s]\s*[\s,;]\s*\S/i.test(text)) throw error
    throw new Error(`expected a CID or a path alone: ${advice}`, { cause: error })
  }
}

function isComment(text: string): boolean {
  return /^\s*#/.test(text)
}

/** Removes a comment after a CID. After a path, `#` could be a part of a file name. */
function withoutComment(text: string): string {
  return text.replace(/^(\s*(?:\/ip[fn]s\/)?[^\s/#]+\/?)\s+#.*$/s, '$1')
}

/**
 * Reads JSON documents of pins only: an export, a list or pages. There may be no pins.
 *
 * @returns the pins, and notes that are complete after the last one. Reading throws ClusterError `invalid` with the line number
 */
export function pinsOfExport(bytes: AsyncIterable<Uint8Array>): { readonly pins: AsyncIterable<Pin>; readonly notes: PinFileNotes } {
  const notes = { isExport: true, isList: false, indirect: 0, takesOnlyPins: true }
  return { pins: pinsInFile(bytes, notes), notes }
}

/** Chooses the reader by the first line that is not empty. The reader still has to read this line. */
async function readerOf(text: string, line: number, notes: PinFileNotes): Promise<Reader> {
  if (notes.takesOnlyPins || /^\s*[{[]/.test(text)) return jsonReader(notes)
  notes.isExport = false
  // The name after a CID may look like the header of a table.
  if (tryCid(/\S+/.exec(text)?.[0] ?? '') !== undefined) return listReader(notes)
  if (/^\s*"?sep=.?"?\s*$/i.test(text)) return afterSeparator(notes)
  return (await tableReader(text, line, notes)) ?? listOrTitle(text, line, notes)
}

/** At most this many lines are skipped above the header of a table. */
const titleLinesMax = 100

/** Chooses by the first line, which is not the header of a table. The reader still has to read this line. */
function listOrTitle(text: string, line: number, notes: PinFileNotes): Reader {
  if (isComment(text) || mayHaveCid(text)) return listReader(notes)
  try {
    at(line, () => pinsOfListLine(text, { ...notes }))
    return listReader(notes)
  } catch (refusal) {
    return belowTitle(refusal, notes)
  }
}

/**
 * Skips lines without anything like a CID up to the header of a table, which can neither drop nor invent a pin.
 * @param refusal of the first line, for a file that turns out to be no such table
 */
function belowTitle(refusal: unknown, notes: PinFileNotes): Reader {
  let table: Reader | undefined
  let skipped = 0
  return {
    async read(text, line, isPiece) {
      if (table !== undefined) return table.read(text, line, isPiece)
      if (isPiece || mayHaveCid(text) || skipped++ > titleLinesMax) throw refusal
      table = await tableReader(text, line, notes)
      notes.headerLine = line
      return table?.read(text, line, isPiece) ?? []
    },
    end(line) {
      if (table === undefined) throw refusal
      table.end?.(line)
    }
  }
}

/** Skips the line `sep=…` of spreadsheets. The header of the table also shows the separator. */
function afterSeparator(notes: PinFileNotes): Reader {
  let reader: Reader | undefined
  let isFirst = true
  return {
    async read(text, line, isPiece) {
      if (isFirst) {
        isFirst = false
        return []
      }
      reader ??= await readerOf(text, line, notes)
      return reader.read(text, line, isPiece)
    },
    end: line => reader?.end?.(line)
  }
}

async function jsonReader(notes: PinFileNotes): Promise<Reader> {
  const { JsonDocuments } = await import('./json-documents.ts')
  const documents = new JsonDocuments()
  return {
    read: (text, line, isPiece) =>
      documents.take(text, line, isPiece).flatMap(document => at(document.line, () => pinsOfDocument(document.value, notes))),
    end() {
      documents.end()
      notes.isExport &&= documents.isOneALine
    }
  }
}

async function tableReader(head: string, line: number, notes: PinFileNotes): Promise<Reader | undefined> {
  const { PinTable } = await import('./tables.ts')
  const table = at(line, () => PinTable.under(head, { needsOnlyCids: notes.needsOnlyCids ?? false }))
  if (table === undefined) return undefined
  notes.unusedColumns = table.unused
  let isHead = true
  // An error in a row over several lines is reported with its first line.
  let first = line
  return {
    read(text, line, isPiece) {
      if (isPiece) throw tooLong(line)
      if (!table.isInRow) first = line
      const row = isHead ? undefined : at(first, () => table.read(text))
      isHead = false
      return row === undefined ? [] : at(first, () => kuboPin(row.cid, { Type: row.type || 'recursive', Name: row.name }, notes))
    },
    end: () => at(first, () => table.end())
  }
}

function listReader(notes: PinFileNotes): Reader {
  return {
    read(text, line, isPiece) {
      if (isPiece) throw tooLong(line)
      return isComment(text) ? [] : at(line, () => pinsOfListLine(text, notes))
    }
  }
}

function tooLong(line: number): ClusterError {
  return invalid(`line ${line} is longer than a CID and a name can be`)
}

/** Splits at carriage returns, which old spreadsheets write in place of line feeds. */
function partsOf(text: string): readonly string[] {
  const end = text.indexOf('\r')
  return end === -1 || end === text.length - 1 ? [text] : text.split('\r')
}

function at<T>(line: number, work: () => T): T {
  try {
    return work()
  } catch (error) {
    // The message may quote a cell or a key that has line breaks.
    throw invalid(`line ${line}: ${messageOf(error).replace(/\r\n?|\n/g, '\\n')}`, error)
  }
}

// JSON

function pinsOfDocument(value: unknown, notes: PinFileNotes): readonly Pin[] {
  if (typeof value === 'string' && !notes.takesOnlyPins) {
    notes.isExport = false
    notes.bare = (notes.bare ?? 0) + 1
    return [plainPin(value, {})]
  }
  const given = objectOf(value, 'pin')
  const upload = notes.takesOnlyPins ? undefined : serviceUploadOf(given)
  if (upload !== undefined) return pinsOfUpload(upload, notes)
  const from = isCurrentFormat(given) ? given : fromLegacyFormat(given, notes)
  if (from.cid !== undefined) return [pinOf(from, notes)]
  notes.isExport = false
  if (Array.isArray(from.pins)) {
    notes.hasNextPage = Boolean(from.next)
    return from.pins.map(pin => pinOf(objectOf(pin, 'pin'), notes))
  }
  const failure = failureIn(from)
  if (failure) throw new Error(`the call that wrote this has failed: ${failure}`)
  if (from.trailers !== undefined) return []
  if (notes.takesOnlyPins) return [pinOf(from, notes)]
  const page = servicePageOf(from)
  // `ipfs pin ls --enc=json`, and the same with --stream.
  if (from.Keys !== undefined)
    return Object.entries(objectOf(from.Keys, 'Keys')).flatMap(([cid, pin]) => kuboPin(cid, objectOf(pin, cid), notes))
  if (from.Cid !== undefined)
    return from.Status === undefined ? kuboPin(String(from.Cid), from, notes) : [hostedPin(fromRemoteList(from), notes)]
  if (page !== undefined) return pinsOfPage(page, notes)
  if (from.pin !== undefined) return [hostedPin(from, notes)]
  return [pinOf(from, notes)]
}

function pinsOfPage({ items, total, hasNext }: ServicePage, notes: PinFileNotes): readonly Pin[] {
  const before = notes.servicePages ?? { listed: 0, total: 0 }
  // In the pinning service API, a later page counts only the pins from there on.
  notes.servicePages = { listed: before.listed + items.length, total: Math.max(before.total, total), hasNext }
  return items.flatMap(value => {
    const item = objectOf(value, 'result')
    const upload = serviceUploadOf(item)
    return upload === undefined ? hostedPin(item, notes) : pinsOfUpload(upload, notes)
  })
}

function pinsOfUpload({ cid, name, isUnpinned, unusedFields }: ServiceUpload, notes: PinFileNotes): readonly Pin[] {
  notes.isExport = false
  for (const field of unusedFields) noteUnknown(field, notes)
  if (!isUnpinned) return [plainPin(textField({ cid }, 'cid'), { name })]
  notes.unpinnedThere = (notes.unpinnedThere ?? 0) + 1
  return []
}

/** The message of an error that was saved instead of pins: from a command, from the REST API, or the last line of a broken stream. */
function failureIn({ error, code, message, trailers }: Json): string | undefined {
  if (trailers !== undefined) return fromHeaderText(textField(objectOf(trailers, 'trailers'), streamErrorTrailer))
  if (typeof error === 'object' && error !== null) return textField(error as Json, 'message')
  return code !== undefined && typeof message === 'string' ? message : undefined
}

function isCurrentFormat({ cid, type, recursive }: Json): boolean {
  return typeof cid !== 'object' && typeof type !== 'number' && recursive === undefined
}

/** Type numbers in exports of ipfs-cluster before 1.0. */
const legacyTypes: Readonly<Record<string, string>> = { 2: 'pin', 4: 'meta-pin', 8: 'clusterdag-pin', 16: 'shard-pin' }

/**
 * Converts a pin of ipfs-cluster before 1.0: its CIDs are links, its type is a number, and before 0.8 it has `recursive` in place of the
 * mode.
 */
function fromLegacyFormat({ recursive, ...from }: Json, notes: PinFileNotes): Json {
  notes.isExport = false
  const text = (link: unknown) => (typeof link === 'object' && link !== null && '/' in link ? link['/'] : link)
  return {
    ...from,
    cid: text(from.cid),
    ...(from.type !== undefined && { type: legacyTypes[String(from.type)] ?? from.type }),
    ...(from.pin_update !== undefined && { pin_update: text(from.pin_update) }),
    ...(from.reference !== undefined && { reference: text(from.reference) }),
    ...(recursive !== undefined && { max_depth: recursive === false ? 0 : -1 })
  }
}

const pinFieldNames = pinFields.map(({ name }) => name)
/** A pin in a page also has what was observed of its copies. */
const knownFields = new Set([...pinFieldNames, 'size', 'peer_map', 'owners', 'owner_count'])
const unknownFieldsMax = 20
const fieldLengthMax = 100

function pinOf(from: Json, notes: PinFileNotes): Pin {
  if (notes.needsOnlyCids && from.cid !== undefined) return { ...plainPin(textField(from, 'cid'), {}), ...requestsNamedIn(from) }
  // Every export and list has these two fields; a hand-written file does not.
  const isByProgram = from.max_depth !== undefined && from.timestamp !== undefined
  if (from.peer_map !== undefined && !isByProgram)
    throw new Error('it is the status of a pin, not a pin: take "pin ls" or "state export" instead of "status"')
  for (const field in from) {
    if (knownFields.has(field)) continue
    // A misspelt option would be lost. A field of a later version must not block a restore.
    const meant = isByProgram ? undefined : nearMiss(field, pinFieldNames)
    if (meant !== undefined && from[meant] === undefined) throw new Error(`the field "${field}" is not known: did you mean "${meant}"?`)
    if (!isByProgram && !notes.takesOnlyPins)
      throw new Error(`the field "${shorten(field)}" is not known: a pin has ${pinFieldNames.join(', ')}`)
    noteUnknown(field, notes)
  }
  notes.isList &&= Object.keys(from).length === 1
  requireKnownChoices(from)
  return statedPin(from)
}

function statedPin(from: Json): Pin {
  const unstated = unstatedIn(from)
  return unstated.length === 0 ? pinFromJson(from) : { ...pinFromJson(from), unstated }
}

/** Returns the requests that a document is about, if it is a pin in a filtered list, a request, or an entry in the trash. */
function requestsNamedIn({ matched, id, owner, entry }: Json): Omit<Listed, 'cid'> {
  if (matched != null) return { matched: texts.read(matched, 'matched') }
  return { ...(typeof id === 'string' && owner !== undefined && { matched: [id] }), ...(typeof entry === 'string' && { entry }) }
}

function noteUnknown(name: string, notes: PinFileNotes): void {
  const field = name.slice(0, fieldLengthMax)
  const { unknownFields = [] } = notes
  if (unknownFields.length < unknownFieldsMax && !unknownFields.includes(field)) notes.unknownFields = [...unknownFields, field]
}

/** A default in place of an unknown type or mode would pin something else than the file means. */
function requireKnownChoices({ type, mode }: Json): void {
  // ipfs-cluster writes "bad-type" if the type is missing.
  if (type && type !== 'bad-type' && !pinTypes.some(known => known === type))
    throw new Error(`the field "type" is not one of ${pinTypes.join(', ')}`)
  if (mode && mode !== 'recursive' && mode !== 'direct') throw new Error('the field "mode" is neither recursive nor direct')
}

// Text

/** A CID alone, or a line of `ipfs pin ls`, `ipfs pin remote ls` or `flotilla pin ls`. */
function pinsOfListLine(text: string, notes: PinFileNotes): readonly Pin[] {
  const [, cid = '', type, name = ''] =
    /^\s*(\S+)(?:\s+(recursive|direct|indirect|queued|pinning|pinned|failed)\b(?:\s(.*))?)?\s*$/.exec(text.trimEnd()) ?? []
  if (/\| Repl\. Factor: |^\S+ {2}(?:everywhere(?:, at least \d+)?|1 copy|\d+ (?:to \d+ )?copies)(?: {2}|$)/.test(text)) {
    if (notes.needsOnlyCids) return [plainPin(/\S+/.exec(text)?.[0] ?? '', {})]
    throw new Error('it is a list for people: take what "ipfs-cluster-ctl --enc=json pin ls" or "flotilla pin ls --json" prints')
  }
  if (cid === '') {
    const alone = withoutComment(text)
    if (alone !== text) return pinsOfListLine(alone, notes)
  }
  if (cid === '' || /[^,;|][,;|]+[^,;|]/.test(cid)) {
    throw new Error('expected an export, a CID a line, the output of "ipfs pin ls", or a table whose first line is "cid,name"')
  }
  if (type === undefined) notes.bare = (notes.bare ?? 0) + 1
  if (type === undefined || /^(recursive|direct|indirect)$/.test(type))
    return kuboPin(cid, { Type: type ?? 'recursive', Name: name }, notes)
  return [hostedPin(fromRemoteList({ Cid: cid, Status: type, Name: name }), notes)]
}

/** A line of `ipfs pin remote ls` as a result of the pinning service. */
function fromRemoteList({ Cid: cid, Status: status, Name: name }: Json): Json {
  return { status, pin: { cid, name } }
}

/** @see https://ipfs.github.io/pinning-services-api-spec/#section/Schemas/PinStatus-object */
function hostedPin({ status, created, pin }: Json, notes: PinFileNotes): Pin {
  const { cid, name, meta, origins } = objectOf(pin, 'pin')
  if (status === 'failed') notes.failedThere = (notes.failedThere ?? 0) + 1
  const read = plainPin(textField({ cid }, 'cid'), { name: name ?? '', metadata: meta, origins, timestamp: created })
  // flotilla's own service shows pins without a time in 1969.
  return read.timestamp < 0 ? { ...read, timestamp: 0 } : read
}

function kuboPin(cid: string, { Type: type, Name: name }: Json, notes: PinFileNotes): readonly Pin[] {
  if (type === 'indirect') {
    notes.indirect++
    return []
  }
  if (type !== 'recursive' && type !== 'direct') throw new Error(`the type of pin ${cid} is neither recursive nor direct`)
  return [plainPin(cid, { mode: type, name: String(name ?? '') })]
}

/** A pin without a time, so that importing the same list again changes nothing. Some programs pad names with NULs. */
function plainPin(cid: string, { name = '', ...options }: Json): Pin {
  return statedPin({ cid: typedCid(cid), name: String(name).replace(/\0+$/, '') || undefined, ...options })
}
