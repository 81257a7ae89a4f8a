/** File operations that several commands share. */
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

/** Makes a folder for secrets, which only its owner can read and which git ignores. An existing folder is not changed. */
export async function makePrivateFolder(folder: string): Promise<void> {
  const made = await mkdir(folder, { recursive: true, mode: 0o700 })
  if (made !== undefined) await writeFile(join(folder, '.gitignore'), '*\n')
}

/** The code of a system error, such as `ENOENT`; empty for other errors. */
export function codeOf(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? ''
}
