/** File operations that several commands share. */
import { randomBytes } from 'node:crypto'
import { link, mkdir, open, rename, rm, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'

/** Makes a folder for secrets, which only its owner can read and which git ignores. An existing folder is not changed. */
export async function makePrivateFolder(folder: string): Promise<void> {
  const made = await mkdir(folder, { recursive: true, mode: 0o700 })
  if (made !== undefined) await writeFile(join(folder, '.gitignore'), '*\n')
}

/**
 * Writes a temporary file, syncs it and renames it, so that a crash leaves the old file or the new one. Only the owner can read it.
 * @param options.replace `false` fails with EEXIST if the file exists
 */
export async function writeAtomically(
  file: string,
  content: string | Uint8Array | AsyncIterable<Uint8Array>,
  { replace = true } = {}
): Promise<void> {
  const temporary = join(dirname(file), `.${basename(file)}.${randomBytes(6).toString('hex')}`)
  try {
    await using handle = await open(temporary, 'wx', 0o600)
    await writeFile(handle, content)
    await handle.sync()
    // Unlike a rename, a link fails if the file exists.
    await (replace ? rename : link)(temporary, file)
  } finally {
    await rm(temporary, { force: true })
  }
}

/** The code of a system error, such as `ENOENT`; empty for other errors. */
export function codeOf(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? ''
}
