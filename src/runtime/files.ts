/** File operations that the commands and the peer share. */

import { randomBytes } from 'node:crypto'
import { link, open, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'

/**
 * Writes a temporary file, syncs it and renames it, so that a crash leaves the old file or the new one. By default only the owner can read it.
 * @param options.replace `false` fails with EEXIST if the file exists
 */
export async function writeAtomically(
  file: string,
  content: string | Uint8Array | AsyncIterable<Uint8Array>,
  { replace = true, mode = 0o600 } = {}
): Promise<void> {
  const temporary = join(dirname(file), `.${basename(file)}.${randomBytes(6).toString('hex')}`)
  try {
    await using handle = await open(temporary, 'wx', mode)
    await writeFile(handle, content)
    await handle.sync()
    // Unlike a rename, a link fails if the file exists.
    await (replace ? rename : link)(temporary, file)
  } finally {
    await rm(temporary, { force: true })
  }
}

/**
 * Replaces a file that one writer saves again and again, and whose loss does little harm. Unlike {@link writeAtomically} it does not wait
 * for the disk, and it reuses one temporary file, so that crashes do not pile them up. Only the owner can read it.
 */
export async function writeStateFile(file: string, text: string): Promise<void> {
  await writeFile(`${file}.new`, text, { mode: 0o600 })
  await rename(`${file}.new`, file)
}

/** Makes a new name in the folder durable. Otherwise a power failure may bring the old file back. Windows cannot open a folder. */
export async function syncFolder(folder: string): Promise<void> {
  if (process.platform === 'win32') return
  await using handle = await open(folder, 'r')
  await handle.sync()
}

/** The text of a file; `undefined` if it does not exist. */
export async function readIfExists(file: string): Promise<string | undefined> {
  return (await readBytesIfExists(file))?.toString()
}

export function readBytesIfExists(file: string): Promise<Buffer | undefined> {
  return readFile(file).catch(error => (error.code === 'ENOENT' ? undefined : Promise.reject(error)))
}
