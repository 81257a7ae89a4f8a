/** A small disk that a test can fill. */
import { execFile } from 'node:child_process'
import { mkdtemp, rm, rmdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

const run = promisify(execFile)

/** Usually the context of a test. */
interface DiskOwner {
  after(unmount: () => Promise<void>): void
  skip(reason: string): void
}

/**
 * A file system in memory, until the test ends; `undefined`, with the test skipped, if this machine lets nobody make one.
 * @param options.canFreeze makes it an ext4 in a sparse file instead, for `fsfreeze`
 */
export async function smallDisk(context: DiskOwner, { mebibytes = 150, canFreeze = false } = {}): Promise<string | undefined> {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-small-disk-'))
  try {
    await (canFreeze ? mountImage(folder, mebibytes) : run('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', folder]))
    context.after(async () => {
      await run('umount', [folder])
      await rmdir(folder)
    })
    return folder
  } catch (error) {
    await rmdir(folder)
    context.skip(`no small disk can be mounted here: ${error}`)
    return undefined
  }
}

async function mountImage(folder: string, mebibytes: number): Promise<void> {
  const image = `${folder}.image`
  try {
    await run('mkfs.ext4', ['-q', image, `${mebibytes}m`])
    await run('mount', ['-o', 'loop', image, folder])
  } finally {
    // The loop device keeps the file open.
    await rm(image, { force: true })
  }
}
