/**
 * Streams files, folders, stdin (`-`) and the content of URLs as a multipart form for Kubo, each folder before its entries. Only a few
 * chunks are in memory at a time.
 */

import { isUtf8 } from 'node:buffer'
import { randomUUID } from 'node:crypto'
import { createReadStream, readFileSync, type Stats } from 'node:fs'
import { lstat, readdir, readlink, stat } from 'node:fs/promises'
import { basename, resolve } from 'node:path'
import { escapedName } from '../../../src/client/redeploy.ts'
import { invalid, messageOf } from '../../../src/errors.ts'
import { withoutLogin } from '../../../src/secret.ts'
import { codeOf } from '../../files.ts'
import { HttpClient } from '../../http-client.ts'
import { noteLine } from '../../output.ts'

interface FolderOptions {
  readonly recursive: boolean
  readonly hidden: boolean
}

interface Entry {
  readonly kind: 'file' | 'folder' | 'link'
  /** Path in the upload, separated by `/`. Names and paths are bytes, because file names need not be UTF-8. */
  readonly name: Buffer
  readonly source: Source
  readonly bytes: number
}

export interface LocalFile extends Pick<Entry, 'name' | 'bytes'> {
  readonly source: Buffer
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
    const form = new UploadForm(() => entriesOf(paths, options))
    const names = new Set(paths.map(path => nameOf(sourceOf(path)).toString()))
    if (names.size < paths.length) throw invalid('two of the paths end with the same name: expected different ones, or add them one by one')
    for await (const { source, bytes } of entriesOf(paths, options, () => form.hiddenLeftOut++)) {
      form.totalBytes += bytes
      form.isMeasured &&= Buffer.isBuffer(source)
    }
    return form
  }

  /** @param files those of one folder follow each other. Their folders are implied */
  static ofFiles(files: readonly LocalFile[]): UploadForm {
    const form = new UploadForm(() => files.values().map(file => ({ kind: 'file', ...file })))
    for (const { bytes } of files) form.totalBytes += bytes
    return form
  }

  get type(): string {
    return `multipart/form-data; boundary=${this.#boundary}`
  }

  /** Small files are read at once and sent together: a stream and a write for each would cost more than Kubo needs to store them. */
  async *bytes(): AsyncGenerator<Uint8Array, void, undefined> {
    const parts: Buffer[] = []
    let partsBytes = 0
    const append = (part: Buffer) => {
      parts.push(part)
      partsBytes += part.length
    }
    const flush = () => {
      partsBytes = 0
      return Buffer.concat(parts.splice(0))
    }
    for await (const { kind, name, source, bytes } of this.#entries()) {
      const head = [
        `--${this.#boundary}`,
        `Content-Disposition: form-data; name="file"; filename="${escapedName(name)}"`,
        `Content-Type: ${contentTypes[kind]}`
      ]
      append(Buffer.from(`${head.join('\r\n')}\r\n\r\n`))
      if (kind === 'link' && Buffer.isBuffer(source)) append(await readlink(source, 'buffer').catch(throwUnreadable(source)))
      if (kind === 'file' && Buffer.isBuffer(source) && bytes < chunkBytes) {
        append(reading(source, () => readFileSync(source)))
        this.sentBytes += bytes
      } else if (kind === 'file') {
        yield flush()
        yield* this.#contentOf(source)
      }
      append(Buffer.from('\r\n'))
      if (partsBytes >= chunkBytes) yield flush()
    }
    append(Buffer.from(`--${this.#boundary}--\r\n`))
    yield flush()
  }

  async *#contentOf(source: Source): AsyncGenerator<Uint8Array, void, undefined> {
    await using connections = new AsyncDisposableStack()
    const chunks = (await chunksOf(source, connections))[Symbol.asyncIterator]()
    try {
      for (;;) {
        const { done, value } = await chunks.next().catch(throwUnreadable(source))
        if (done) return
        this.sentBytes += value.length
        yield value
      }
    } finally {
      await chunks.return?.()
    }
  }
}

async function* entriesOf(paths: readonly string[], options: FolderOptions, onHidden = () => {}): AsyncGenerator<Entry, void, undefined> {
  for (const path of paths) {
    const source = sourceOf(path)
    const name = nameOf(source)
    if (!Buffer.isBuffer(source)) {
      yield { kind: 'file', name, source, bytes: 0 }
      continue
    }
    // A link that the user names is followed. Links inside of folders are not.
    const stats = await stat(source).catch(throwUnreadable(source))
    if (stats.isDirectory() && !options.recursive) throw invalid(`"${path}" is a folder: add -r to take all that is in it`)
    yield* entriesUnder({ path: source, name, stats, hidden: options.hidden, onHidden })
  }
}

async function* entriesUnder({ path, name, stats, hidden, onHidden }: WalkState): AsyncGenerator<Entry, void, undefined> {
  if (stats.isFile()) return yield { kind: 'file', name, source: path, bytes: stats.size }
  if (stats.isSymbolicLink()) return yield { kind: 'link', name, source: path, bytes: 0 }
  if (!stats.isDirectory()) throw invalid(`"${path}" is neither a file nor a folder: expected one of them`)
  yield { kind: 'folder', name, source: path, bytes: 0 }
  for (const inner of (await readdir(path, 'buffer').catch(throwUnreadable(path))).sort(Buffer.compare)) {
    if (inner.toString('latin1').startsWith('.') && !hidden) {
      onHidden()
      continue
    }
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

const slash = Buffer.from('/')

interface WalkState {
  readonly path: Buffer
  readonly name: Buffer
  readonly stats: Stats
  readonly hidden: boolean
  readonly onHidden: () => void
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
  try {
    return Buffer.from(decodeURIComponent(last).replaceAll('/', '_'))
  } catch {
    return Buffer.from(last)
  }
}

async function chunksOf(source: Source, connections: AsyncDisposableStack): Promise<AsyncIterable<Uint8Array>> {
  if (Buffer.isBuffer(source)) return createReadStream(source, { highWaterMark: chunkBytes })
  if (source === '-') {
    if (process.stdin.isTTY) noteLine('reading a file from stdin, until Ctrl-D')
    return process.stdin
  }
  const http = connections.use(new HttpClient())
  // Asks for the file as it is stored, without transfer compression.
  const answer = await http.fetch(source, { headers: { 'accept-encoding': 'identity' } }).catch(throwUnreadable(source))
  if (answer.ok && answer.body !== null) return answer.body
  await answer.body?.cancel()
  throw invalid(`"${source}" cannot be read: the server answers ${answer.status} ${answer.statusText}`.trimEnd())
}

/** @throws ClusterError `invalid` if `read` fails */
export function reading<T>(source: Buffer, read: () => T): T {
  try {
    return read()
  } catch (error) {
    return throwUnreadable(source)(error)
  }
}

export function throwUnreadable(source: Source): (error: unknown) => never {
  const name = source === '-' ? 'stdin' : `"${source}"`
  return error => {
    if (codeOf(error) !== 'ENOENT') throw invalid(`${name} cannot be read: ${messageOf(error)}`)
    // Node.js substitutes U+FFFD for the bytes of an argument that are not UTF-8.
    const isLost = name.includes('\ufffd') && Buffer.isBuffer(source) && isUtf8(source)
    const hint = isLost ? 'its name is not UTF-8, so it can be added only with its folder, by -r' : 'expected a file or a folder'
    throw invalid(`"${source}" is not there: ${hint}`)
  }
}
