/**
 * Streams files, folders, stdin (`-`) and the content of URLs as a multipart form for Kubo, each folder before its entries. Only a few
 * chunks are in memory at a time. It breaks off if a file or a folder is no longer as it was listed.
 */

import { randomUUID } from 'node:crypto'
import { lstatSync, readdirSync, readlinkSync, type Stats, statSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import { partHead } from '../../../src/client/redeploy.ts'
import { changedMeanwhile } from '../../../src/client/site-files.ts'
import { invalid, tryParse } from '../../../src/errors.ts'
import { withoutLogin } from '../../../src/secret.ts'
import { type LocalFile, piecesOf, reading, throwUnreadable, untilTimeDiffers, versionOf } from './local-file.ts'
import { downloadChunks, stdinChunks } from './streams.ts'

interface FolderOptions {
  readonly recursive: boolean
  readonly hidden: boolean
}

interface Entry extends Pick<LocalFile, 'name' | 'bytes'> {
  readonly kind: 'file' | 'folder' | 'link'
  pieces(pieceBytes?: number): AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/** A byte of the content. */
interface Sample {
  readonly file: LocalFile
  readonly offset: number
}

interface ListedEntry extends Entry {
  readonly source: Source
  /** Differs after a change: of a file's content, a link's target, or the names in a folder. */
  readonly version: string | Buffer
  /** The time of a file's last change. */
  readonly changedMs?: number
  readonly file?: LocalFile
}

/** A path, a web address, or stdin. */
type Source = Buffer | URL | '-'

const contentTypes = { file: 'application/octet-stream', folder: 'application/x-directory', link: 'application/symlink' } as const
const chunkBytes = 256 * 1_024
const samplesMax = 8

export class UploadForm {
  readonly #entries: () => Iterable<Entry>
  #sampleDistance = chunkBytes
  readonly boundary = `flotilla-${randomUUID()}`
  /** Size of all files, measured before the upload. */
  totalBytes = 0
  /** Whether `totalBytes` is complete. The sizes of stdin and of URLs are not known in advance. */
  isMeasured = true
  /** Bytes of file content that were sent so far. */
  sentBytes = 0
  hiddenLeftOut = 0
  /** The first byte of the files, and a few others at equal distances. */
  samples: Sample[] = []

  private constructor(entries: () => Iterable<Entry>) {
    this.#entries = entries
  }

  /** Checks all paths, so that mistakes are found before the upload. @throws ClusterError `invalid` */
  static async of(paths: readonly string[], options: FolderOptions): Promise<UploadForm> {
    // The upload walks the folders again, so that millions of files need only a number each in memory.
    const versions: number[] = []
    const form = new UploadForm(function* () {
      let position = 0
      for (const entry of entriesOf(paths, options)) {
        if (crc32(entry.version) !== versions[position++]) throw changedMeanwhile(`"${entry.source}"`)
        yield entry
      }
    })
    if (new Set(namesOf(paths)).size < paths.length)
      throw invalid('two of the paths end with the same name: expected different ones, or add them one by one')
    let latestMs = 0
    for (const { source, bytes, version, changedMs = 0, file } of entriesOf(paths, options, count => (form.hiddenLeftOut += count))) {
      versions.push(crc32(version))
      latestMs = Math.max(latestMs, changedMs)
      if (file !== undefined) form.#sample(file)
      form.totalBytes += bytes
      form.isMeasured &&= Buffer.isBuffer(source)
    }
    await untilTimeDiffers(latestMs)
    return form
  }

  /** @param files those of one folder follow each other. Their folders are implied */
  static ofFiles(files: readonly Omit<Entry, 'kind'>[]): UploadForm {
    const form = new UploadForm(() => files.values().map(file => ({ kind: 'file', ...file })))
    for (const { bytes } of files) form.totalBytes += bytes
    return form
  }

  get type(): string {
    return `multipart/form-data; boundary=${this.boundary}`
  }

  *entries(): Iterable<Entry & { readonly type: string }> {
    for (const entry of this.#entries()) yield { ...entry, type: contentTypes[entry.kind] }
  }

  /** Small files are read at once and sent together: a stream and a write for each would cost more than Kubo needs to store them. */
  async *bytes(): AsyncGenerator<Uint8Array, void, undefined> {
    const parts: Uint8Array[] = []
    let partsBytes = 0
    const append = (part: Uint8Array) => {
      parts.push(part)
      partsBytes += part.length
    }
    const flush = () => {
      partsBytes = 0
      const taken = parts.splice(0)
      return taken.length === 1 && taken[0] ? taken[0] : Buffer.concat(taken)
    }
    for (const { kind, name, type, bytes, pieces } of this.entries()) {
      append(partHead(this.boundary, { name, type }))
      for await (const piece of pieces()) {
        if (kind === 'file') this.sentBytes += piece.length
        append(piece)
        // What a slow stream has delivered does not wait for its next piece.
        if (partsBytes >= chunkBytes || (bytes === 0 && kind === 'file' && piece.length > 0)) yield flush()
      }
      append(Buffer.from('\r\n'))
      if (partsBytes >= chunkBytes) yield flush()
    }
    append(Buffer.from(`--${this.boundary}--\r\n`))
    yield flush()
  }

  /** The total is not known yet, so the distance doubles whenever there are too many samples. */
  #sample(file: LocalFile): void {
    const nextOffset = (): number => this.samples.length * this.#sampleDistance - this.totalBytes
    while (nextOffset() < file.bytes) {
      if (this.samples.push({ file, offset: nextOffset() }) <= samplesMax) continue
      this.samples = this.samples.filter((_, at) => at % 2 === 0)
      this.#sampleDistance *= 2
    }
  }
}

/** The names of the paths in the upload. @throws ClusterError `invalid` */
export function namesOf(paths: readonly string[]): readonly string[] {
  return paths.map(path => nameOf(sourceOf(path)).toString())
}

/** It is synchronous, because the way through the thread pool takes longer than the calls. */
function* entriesOf(
  paths: readonly string[],
  options: FolderOptions,
  onHidden: WalkState['onHidden'] = () => {}
): Generator<ListedEntry, void, undefined> {
  for (const path of paths) {
    const source = sourceOf(path)
    const name = nameOf(source)
    if (!Buffer.isBuffer(source)) {
      yield { kind: 'file', name, source, bytes: 0, version: '', pieces: () => chunksOf(source) }
      continue
    }
    // A link that the user names is followed. Links inside of folders are not.
    const stats = reading(source, () => statSync(source))
    if (stats.isDirectory() && !options.recursive) throw invalid(`"${path}" is a folder: add -r to take all that is in it`)
    yield* entriesUnder({ path: source, name, stats, hidden: options.hidden, onHidden })
  }
}

function* entriesUnder({ path, name, stats, hidden, onHidden }: WalkState): Generator<ListedEntry, void, undefined> {
  if (stats.isFile()) {
    const file: LocalFile = { name, source: path, bytes: stats.size, version: versionOf(stats) }
    return yield { kind: 'file', ...file, file, changedMs: stats.ctimeMs, pieces: pieceBytes => piecesOf(file, pieceBytes) }
  }
  if (stats.isSymbolicLink()) {
    const target = reading(path, () => readlinkSync(path, 'buffer'))
    return yield { kind: 'link', name, source: path, bytes: 0, version: target, pieces: () => [target] }
  }
  if (!stats.isDirectory()) throw invalid(`"${path}" is neither a file nor a folder: expected one of them, or a stream on stdin by "-"`)
  const all = reading(path, () => readdirSync(path, 'buffer')).sort(Buffer.compare)
  const names = hidden ? all : all.filter(inner => !inner.toString('latin1').startsWith('.'))
  onHidden(all.length - names.length)
  const version = Buffer.concat([slash, ...names.flatMap(inner => [inner, slash])])
  yield { kind: 'folder', name, source: path, bytes: 0, version, pieces: () => [] }
  for (const inner of names) {
    const at = Buffer.concat([path, slash, inner])
    yield* entriesUnder({
      path: at,
      name: Buffer.concat([name, slash, inner]),
      stats: reading(at, () => lstatSync(at)),
      hidden,
      onHidden
    })
  }
}

async function* chunksOf(source: URL | '-'): AsyncIterable<Uint8Array> {
  try {
    yield* source === '-' ? stdinChunks() : downloadChunks(source)
  } catch (error) {
    throwUnreadable(source)(error)
  }
}

const slash = Buffer.from('/')

interface WalkState {
  readonly path: Buffer
  readonly name: Buffer
  readonly stats: Stats
  readonly hidden: boolean
  readonly onHidden: (count: number) => void
}

function sourceOf(path: string): Source {
  if (path === '-') return '-'
  if (!/^https?:\/\//i.test(path)) return Buffer.from(path)
  if (!URL.canParse(path)) throw invalid(`"${withoutLogin(path)}" is no web address: expected text like https://example.org/file.pdf`)
  const url = new URL(path)
  // The message must not repeat the password.
  if (url.username !== '' || url.password !== '')
    throw invalid(
      `the address of ${url.host} has a password, which every process list shows: fetch the file with another program, and add it by "-"`
    )
  return url
}

/** Resolves a path first, so that `.` has the name of its folder. What comes by stdin has no name. */
function nameOf(source: Source): Buffer {
  if (source === '-') return Buffer.alloc(0)
  if (Buffer.isBuffer(source)) return Buffer.from(basename(resolve(source.toString())))
  const last = source.pathname.split('/').findLast(part => part !== '') ?? source.hostname
  return Buffer.from(tryParse(() => decodeURIComponent(last).replaceAll('/', '_')) ?? last)
}
