/**
 * Writes files of a pin or a backup into a folder. Content cannot write outside it: a name is one path segment, only real folders are entered, and
 * nothing that exists is replaced, so no folder can turn into a symlink. A file gets its name only when all of it is verified.
 *
 * Most file calls are synchronous, because for small files the way through the thread pool takes longer than the call.
 */
import { randomBytes } from 'node:crypto'
import {
  closeSync,
  lstatSync,
  lutimesSync,
  mkdirSync,
  openSync,
  readlinkSync,
  readSync,
  renameSync,
  type Stats,
  symlinkSync,
  unlinkSync,
  writeFile,
  writeFileSync
} from 'node:fs'
import { sep } from 'node:path'
import { promisify } from 'node:util'
import { ClusterError } from '../src/errors.ts'
import { EntryError } from '../src/files/block-reader.ts'
import { type Entry, type FileTree, shownCid, type UnreadableEntry } from '../src/files/file-tree.ts'
import { diskFaultOf, reasonOfWrite } from '../src/runtime/disk-fault.ts'
import type { Cid } from '../src/types.ts'

export interface ExtractionCounts {
  /** Files and symlinks that were written. */
  written: number
  /** Files and symlinks that were there already, with the same content. */
  unchanged: number
  failed: number
  /** Read so far, also for files that were only compared. */
  bytes: number
}

export interface ExtractionListeners {
  readonly onFailed: (failure: { readonly path: string; readonly cid: Cid; readonly reason: string }) => void
  readonly onProgress: (counts: Readonly<ExtractionCounts>) => void
}

const separator = Buffer.from(sep)
const reasons = {
  EACCES: 'this user has no permission',
  EPERM: 'the file system does not permit it',
  EROFS: 'the file system is read-only',
  EEXIST: 'a file has that name',
  ENOENT: 'there is no such folder',
  ENOTDIR: 'a part of the path is a file, not a folder',
  ENAMETOOLONG: 'the name is too long for the file system'
}

export class Extraction {
  readonly #tree: FileTree
  readonly #listeners: ExtractionListeners
  readonly #counts: ExtractionCounts = { written: 0, unchanged: 0, failed: 0, bytes: 0 }
  readonly #partialName = Buffer.from(`.flotilla-${randomBytes(6).toString('hex')}.partial`)

  constructor(tree: FileTree, listeners: ExtractionListeners) {
    this.#tree = tree
    this.#listeners = listeners
  }

  /**
   * Writes the entries of a folder, or one file, into `output`. Without `output`, it writes `root` itself into the current folder.
   * @throws ClusterError `storage_failed` if a disk fails; the error of the source if that fails as a whole
   */
  async run(root: Entry, output?: string): Promise<ExtractionCounts> {
    if (output === undefined) {
      await this.#tryWrite(root, Buffer.from('.'))
      return this.#counts
    }
    try {
      mkdirSync(output, { recursive: true, mode: root.type === 'folder' ? folderModeOf(root) : 0o777 })
    } catch (error) {
      throw cannotWrite(output, error)
    }
    for await (const entry of root.type === 'folder' ? this.#tree.entries(root) : [root]) await this.#tryWrite(entry, Buffer.from(output))
    return this.#counts
  }

  async #tryWrite(entry: Entry | UnreadableEntry, folder: Buffer): Promise<void> {
    try {
      if (entry.type === 'unreadable') throw new EntryError(entry.reason)
      await this.#write(entry, folder)
    } catch (error) {
      const path = String(joined(folder, entry.name))
      if (!(error instanceof EntryError)) {
        if (!isSystemError(error)) throw error
        // The message has the file's name, which must not pass for a fault of the disk.
        if (diskFaultOf(withoutMessage(error)) !== null) throw cannotWrite(path, error)
      }
      this.#counts.failed++
      const reason = error instanceof EntryError ? error.message : reasonOfWrite(withoutMessage(error), reasons)
      this.#listeners.onFailed({ path, cid: shownCid(entry), reason })
    }
    this.#listeners.onProgress(this.#counts)
  }

  async #write(entry: Entry, folder: Buffer): Promise<void> {
    if (!isOneSegment(entry.name)) throw new EntryError('its name is not a valid file name')
    const path = joined(folder, entry.name)
    const existing = lstatSync(path, { throwIfNoEntry: false })
    if (existing !== undefined && !(await this.#isSame(entry, path, existing)))
      throw new EntryError('something else has that name already, and was left as it is')
    if (entry.type === 'folder') {
      if (existing === undefined) mkdirSync(path, { mode: folderModeOf(entry) })
      for await (const child of this.#tree.entries(entry)) await this.#tryWrite(child, path)
    } else if (existing !== undefined) this.#counts.unchanged++
    else {
      if (entry.type === 'symlink') symlinkSync(targetOf(entry), path)
      else await this.#writeFile(entry, { path, partial: joined(folder, this.#partialName) })
      this.#counts.written++
    }
    // Node.js takes a negative number for the present time, but not its text.
    if (existing === undefined && entry.modifiedSeconds !== undefined) lutimesSync(path, new Date(), String(entry.modifiedSeconds))
  }

  async #writeFile(file: Entry, { path, partial }: { readonly path: Buffer; readonly partial: Buffer }): Promise<void> {
    // The mask drops setuid, which a customer's file must not get from a command that root runs.
    const descriptor = openSync(partial, 'wx', (file.mode ?? 0o644) & 0o777)
    try {
      try {
        await this.#writeContent(file, descriptor)
      } finally {
        closeSync(descriptor)
      }
      renameSync(partial, path)
    } catch (error) {
      unlinkSync(partial)
      throw error
    }
  }

  /** In a file of several blocks, one is written while the next is verified. */
  async #writeContent(file: Entry, descriptor: number): Promise<void> {
    let writing: Promise<void> | undefined
    try {
      for await (const bytes of this.#tree.content(file)) {
        await writing
        if (file.links.length === 0) writeFileSync(descriptor, bytes)
        else writing = promisify(writeFile)(descriptor, bytes)
        // The write is awaited in its turn.
        writing?.catch(() => {})
        this.#count(bytes)
      }
    } finally {
      await writing
    }
  }

  async #isSame(entry: Entry, path: Buffer, existing: Stats): Promise<boolean> {
    if (entry.type === 'folder') return existing.isDirectory()
    if (entry.type === 'symlink') return existing.isSymbolicLink() && readlinkSync(path, 'buffer').equals(targetOf(entry))
    if (!existing.isFile() || existing.size !== entry.size) return false
    const descriptor = openSync(path, 'r')
    try {
      for await (const bytes of this.#tree.content(entry)) {
        const present = Buffer.allocUnsafe(bytes.length)
        if (readSync(descriptor, present) !== bytes.length || !present.equals(bytes)) return false
        this.#count(bytes)
      }
      return true
    } finally {
      closeSync(descriptor)
    }
  }

  #count({ length }: Uint8Array): void {
    this.#counts.bytes += length
    this.#listeners.onProgress(this.#counts)
  }
}

export function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && 'syscall' in error
}

export function cannotWrite(path: string, error: unknown): ClusterError {
  return new ClusterError({ code: 'storage_failed' }, `cannot write ${path}: ${reasonOfWrite(error, reasons)}`, { cause: error })
}

function withoutMessage({ code, errno }: NodeJS.ErrnoException): Error {
  return Object.assign(new Error(`the file system refuses it (${code})`), { code, errno })
}

function isOneSegment(name: Buffer): boolean {
  return !/^\.{0,2}$|[/\0]/.test(name.toString('latin1')) && !name.includes(separator)
}

function joined(folder: Buffer, name: Buffer): Buffer {
  return Buffer.concat([folder, separator, name])
}

/** The owner must be able to fill the folder, also in a second run. */
function folderModeOf({ mode = 0o755 }: Entry): number {
  return (mode & 0o777) | 0o700
}

function targetOf({ data }: Entry): Buffer {
  if (!data?.length || data.includes(0)) throw new EntryError('the target of the symlink is not a valid path')
  return Buffer.from(data)
}
