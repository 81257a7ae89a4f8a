/** File operations that the commands and the peer share. */
import { open, readFile } from 'node:fs/promises'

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
