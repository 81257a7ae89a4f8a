/** A backup in a folder. A file is written to `tmp/`, synced and renamed, so a crash leaves it whole or absent. Only the owner can read it. */

import { randomBytes } from 'node:crypto'
import { link, mkdir, open, readdir, rename, rm, rmdir, stat, unlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { batches } from '../../../src/runtime/batches.ts'
import { diskFaultOf, reasonOfWrite } from '../../../src/runtime/disk-fault.ts'
import { syncFolder } from '../../../src/runtime/files.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { codeOf } from '../../files.ts'
import { type ByteRange, type ListedFile, type Target, TargetError } from './target.ts'

export class FolderTarget implements Target {
  readonly location: string

  /** @param folder an absolute path; the first write makes it */
  constructor(folder: string) {
    this.location = folder
  }

  async put(name: string, bytes: Uint8Array, { signal }: Abortable = {}): Promise<void> {
    signal?.throwIfAborted()
    const file = join(this.location, name)
    const temporary = join(this.location, 'tmp', randomBytes(8).toString('hex'))
    try {
      await makeFolder(dirname(temporary))
      await writeFile(temporary, bytes, { flag: 'wx', mode: 0o600, flush: true })
      await makeFolder(dirname(file))
      // An append-only folder (chattr +a) refuses a rename, and exFAT and many network shares refuse a link.
      await rename(temporary, file).catch(error =>
        isDenied(error) ? link(temporary, file).catch(ignoringCodes('EEXIST')) : Promise.reject(error)
      )
      await sync(dirname(file))
    } catch (error) {
      throw this.#error('write', name, error)
    } finally {
      await rm(temporary, { force: true }).catch(() => {})
    }
  }

  async get(name: string, { range, signal }: Abortable & { readonly range?: ByteRange } = {}): Promise<Buffer | undefined> {
    signal?.throwIfAborted()
    try {
      await using handle = await open(join(this.location, name), 'r')
      if (range === undefined) return await handle.readFile()
      const bytes = Buffer.allocUnsafe(range[1] - range[0])
      for (let length = 0; ;) {
        const { bytesRead } = await handle.read(bytes, length, bytes.length - length, range[0] + length)
        length += bytesRead
        if (bytesRead === 0 || length === bytes.length) return bytes.subarray(0, length)
      }
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return undefined
      throw this.#error('read', name, error)
    }
  }

  async *list(folder: string, { signal }: Abortable = {}): AsyncIterable<ListedFile> {
    const path = join(this.location, folder)
    const fail = (error: unknown) => (codeOf(error) === 'ENOENT' ? undefined : Promise.reject(this.#error('list', folder, error)))
    // File systems and file managers make these in the top folder of a disk, where we may not be allowed to read them.
    const names = ((await readdir(path).catch(fail)) ?? []).filter(name => !/^(\.|lost\+found$|#recycle$|@eaDir$)/.test(name))
    for await (const some of batches(names, 64)) {
      signal?.throwIfAborted()
      for (const [name, found] of await Promise.all(some.map(async name => [name, await stat(join(path, name)).catch(fail)] as const))) {
        if (found?.isFile()) yield { name, bytes: found.size, modifiedMs: found.mtimeMs }
        else if (found?.isDirectory())
          for await (const file of this.list(`${folder}${name}/`, { signal })) yield { ...file, name: `${name}/${file.name}` }
      }
    }
  }

  async delete(name: string, { signal }: Abortable = {}): Promise<void> {
    signal?.throwIfAborted()
    const file = join(this.location, name)
    try {
      await unlink(file)
      // The order of deletions must survive a power failure: a snapshot must not come back without its packs.
      await sync(dirname(file))
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw this.#error('delete', name, error)
    }
    // The folder of a snapshot goes with its last file.
    if (name.split('/').length > 2) await rmdir(dirname(file)).catch(() => {})
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  #error(verb: string, name: string, error: unknown): TargetError {
    const fault = diskFaultOf(error)
    const isUnreadable = fault === 'broken' && verb === 'read'
    const kind = fault === 'full' ? 'full' : fault === 'read_only' || isDenied(error) ? 'denied' : isUnreadable ? 'unreadable' : 'failed'
    const advice = kind === 'full' ? '. Free some space, for example with flotilla backup prune, and run the command again' : ''
    return new TargetError(kind, `cannot ${verb} ${join(this.location, name)}: ${reasonOfWrite(error, reasons)}${advice}`, error)
  }
}

const reasons = {
  EACCES: 'this user has no permission',
  EPERM: 'the file system does not permit it',
  EROFS: 'the file system is read-only',
  ENOTDIR: 'a part of the path is a file, not a folder',
  EIO: 'the disk reports an input/output error'
}

function isDenied(error: unknown): boolean {
  return ['EACCES', 'EPERM'].includes(codeOf(error))
}

function ignoringCodes(...codes: readonly string[]): (error: unknown) => void {
  return error => {
    if (!codes.includes(codeOf(error))) throw error
  }
}

/** Some network file systems cannot sync a folder. */
function sync(folder: string): Promise<void> {
  return syncFolder(folder).catch(ignoringCodes('EINVAL', 'ENOTSUP'))
}

/** A new folder survives a power failure only if its parent is synced. */
async function makeFolder(folder: string): Promise<void> {
  const first = await mkdir(folder, { recursive: true, mode: 0o700 })
  for (let made = folder; first !== undefined && made.length >= first.length; made = dirname(made)) await sync(dirname(made))
}
