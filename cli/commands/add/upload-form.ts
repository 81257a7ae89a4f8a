/**
 * Streams files, folders, stdin (`-`) and the content of URLs as a multipart form for Kubo, each folder before its entries. Only a few
 * chunks are in memory at a time. It breaks off if a file or a folder is no longer as it was listed.
 */

import { randomUUID } from 'node:crypto'
import type { Stats } from 'node:fs'
import { lstat, readdir, readlink, stat } from 'node:fs/promises'
import { basename, resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import type { SiteFile } from '../../../src/client/redeploy.ts'
import { partHead } from '../../../src/client/redeploy.ts'
import { changedMeanwhile } from '../../../src/client/site-files.ts'
import { invalid, tryParse } from '../../../src/errors.ts'
import { withoutLogin } from '../../../src/secret.ts'
import { type LocalFile, piecesOf, throwUnreadable, untilTimeDiffers, versionOf } from './local-file.ts'
import { downloadChunks, stdinChunks } from './streams.ts'

interface FolderOptions {
  readonly recursive: boolean
  readonly hidden: boolean
}

interface Entry extends Pick<LocalFile, 'name' | 'bytes'>, Pick<SiteFile, 'pieces'> {
  readonly kind: 'file' | 'folder' | 'link'
}

interface ListedEntry extends Entry {
  readonly source: Source
  /** Differs after a change: of a file's content, a link's target, or the names in a folder. */
  readonly version: string | Buffer
  /** The time of a file's last change. */
  readonly changedMs?: number
}

/** A path, a web address, or stdin. */
type Source = Buffer | URL | '-'

const contentTypes = { file: 'application/octet-stream', folder: 'application/x-directory', link: 'application/symlink' } as const
const chunkBytes = 256 * 1_024

export class UploadForm {
  readonly #entries: () => AsyncIterable<Entry> | Iterable<Entry>
  readonly #boundary = `flotilla-${randomUUID()}`
  /** Size of all files, measured before the upload. */
  totalBytes = 0
  /** Whether `totalBytes` is complete. The sizes of stdin and of URLs are not known in advance. */
  isMeasured = true
  /** Bytes of file content that were sent so far. */
  sentBytes = 0
  hiddenLeftOut = 0

  private constructor(entries: () => AsyncIterable<Entry> | Iterable<Entry>) {
    this.#entries = entries
  }

  /** Checks all paths, so that mistakes are found before the upload. @throws ClusterError `invalid` */
  static async of(paths: readonly string[], options: FolderOptions): Promise<UploadForm> {
    // The upload walks the folders again, so that millions of files need only a number each in memory.
    const versions: number[] = []
    const form = new UploadForm(async function* () {
      let position = 0
      for await (const entry of entriesOf(paths, options)) {
        if (crc32(entry.version) !== versions[position++]) throw changedMeanwhile(`"${entry.source}"`)
        yield entry
      }
    })
    const names = new Set(paths.map(path => nameOf(sourceOf(path)).toString()))
    if (names.size < paths.length) throw invalid('two of the paths end with the same name: expected different ones, or add them one by one')
    let latestMs = 0
    for await (const { source, bytes, version, changedMs = 0 } of entriesOf(paths, options, count => (form.hiddenLeftOut += count))) {
      versions.push(crc32(version))
      latestMs = Math.max(latestMs, changedMs)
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
    return `multipart/form-data; boundary=${this.#boundary}`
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
    for await (const { kind, name, bytes, pieces } of this.#entries()) {
      append(partHead(this.#boundary, { name, type: contentTypes[kind] }))
      for await (const piece of pieces()) {
        if (kind === 'file') this.sentBytes += piece.length
        append(piece)
        // What a slow stream has delivered does not wait for its next piece.
        if (partsBytes >= chunkBytes || (bytes === 0 && kind === 'file' && piece.length > 0)) yield flush()
      }
      append(Buffer.from('\r\n'))
      if (partsBytes >= chunkBytes) yield flush()
    }
    append(Buffer.from(`--${this.#boundary}--\r\n`))
    yield flush()
  }
}

async function* entriesOf(
  paths: readonly string[],
  options: FolderOptions,
  onHidden: WalkState['onHidden'] = () => {}
): AsyncGenerator<ListedEntry, void, undefined> {
  for (const path of paths) {
    const source = sourceOf(path)
    const name = nameOf(source)
    if (!Buffer.isBuffer(source)) {
      yield { kind: 'file', name, source, bytes: 0, version: '', pieces: () => chunksOf(source) }
      continue
    }
    // A link that the user names is followed. Links inside of folders are not.
    const stats = await stat(source).catch(throwUnreadable(source))
    if (stats.isDirectory() && !options.recursive) throw invalid(`"${path}" is a folder: add -r to take all that is in it`)
    yield* entriesUnder({ path: source, name, stats, hidden: options.hidden, onHidden })
  }
}

async function* entriesUnder({ path, name, stats, hidden, onHidden }: WalkState): AsyncGenerator<ListedEntry, void, undefined> {
  if (stats.isFile()) {
    const file: LocalFile = { name, source: path, bytes: stats.size, version: versionOf(stats) }
    return yield { kind: 'file', ...file, changedMs: stats.ctimeMs, pieces: () => piecesOf(file) }
  }
  if (stats.isSymbolicLink()) {
    const target = await readlink(path, 'buffer').catch(throwUnreadable(path))
    return yield { kind: 'link', name, source: path, bytes: 0, version: target, pieces: () => [target] }
  }
  if (!stats.isDirectory()) throw invalid(`"${path}" is neither a file nor a folder: expected one of them, or a stream on stdin by "-"`)
  const all = (await readdir(path, 'buffer').catch(throwUnreadable(path))).sort(Buffer.compare)
  const names = hidden ? all : all.filter(inner => !inner.toString('latin1').startsWith('.'))
  onHidden(all.length - names.length)
  const version = Buffer.concat([slash, ...names.flatMap(inner => [inner, slash])])
  yield { kind: 'folder', name, source: path, bytes: 0, version, pieces: () => [] }
  for (const inner of names) {
    const at = Buffer.concat([path, slash, inner])
    yield* entriesUnder({
      path: at,
      name: Buffer.concat([name, slash, inner]),
      stats: await lstat(at).catch(throwUnreadable(at)),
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
