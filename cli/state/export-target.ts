/**
 * Writes an export to a file or a pipe. A file is replaced as a whole or not at all, and never by an export without pins; symbolic links are followed; other targets are
 * refused.
 */

import { constants } from 'node:fs'
import { open, readlink, realpath, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { type ClusterError, invalid, messageOf, refused } from '../../src/errors.ts'
import { writeAtomically } from '../../src/runtime/files.ts'

/** Writes all `bytes`. */
export type WriteExport = (bytes: AsyncIterable<Uint8Array>) => Promise<void>

/**
 * Recognises also the system's names for stdout. Opening such a name would fail if stdout is a socket, and could overwrite a file that
 * stdout appends to.
 */
export function isStdout(file: string): boolean {
  return ['-', '/dev/stdout', '/dev/fd/1', '/proc/self/fd/1'].includes(file)
}

/** @throws ClusterError `invalid` before anything is written, if an export cannot be written to `file` */
export async function exportTarget(file: string): Promise<WriteExport> {
  const found = await stat(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw cannotWrite(file, error)
  })
  if (found === undefined) {
    const target = await danglingTarget(file)
    return bytes => writeWhole(target, bytes)
  }
  if (found.isDirectory()) throw invalid(`${file} is a folder: name a file in it`)
  if (found.isBlockDevice()) throw invalid(`${file} is a disk, and an export would overwrite it: name a file`)
  if (!found.isFile()) return bytes => writeInto(file, bytes)
  const target = await realpath(file)
  return bytes => writeWhole(target, found.size === 0 ? bytes : unlessEmpty(bytes, file))
}

/** After a script has unpinned everything, the next export would otherwise overwrite the only backup. */
async function* unlessEmpty(bytes: AsyncIterable<Uint8Array>, file: string): AsyncIterable<Uint8Array> {
  let length = 0
  for await (const chunk of bytes) {
    length += chunk.length
    yield chunk
  }
  if (length === 0) throw refused(`there are no pins to export, so ${file} was not replaced: remove it first, or name another file`)
}

/** The target of a symbolic link to a missing file; `file` itself if it is not a link. */
async function danglingTarget(file: string): Promise<string> {
  const next = await readlink(file).catch(() => undefined)
  return next === undefined ? file : danglingTarget(resolve(dirname(file), next))
}

async function writeWhole(file: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
  // Errors of the source pass unchanged; those of the file system get the name of the file.
  await writeAtomically(file, bytes).catch(error => Promise.reject('syscall' in error ? cannotWrite(file, error) : error))
}

async function writeInto(file: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
  await using handle = await open(file, constants.O_WRONLY).catch(error => {
    throw cannotWrite(file, error)
  })
  for await (const chunk of bytes) await handle.writeFile(chunk)
}

function cannotWrite(file: string, error: unknown): ClusterError {
  return refused(`cannot write to ${file}: ${messageOf(error)}`, error)
}
