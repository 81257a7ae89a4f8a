/** A small disk that a test can fill. */
import { execFile } from 'node:child_process'
import { statfsSync } from 'node:fs'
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
 * @param options.isLikeLarge gives it the blocks and the share of inodes of a large ext4, which it is if images can be mounted
 */
export async function smallDisk(
  context: DiskOwner,
  { mebibytes = 150, canFreeze = false, isLikeLarge = false } = {}
): Promise<string | undefined> {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-small-disk-'))
  try {
    const inMemory = (more = '') => run('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m${more}`, 'tmpfs', folder])
    if (isLikeLarge)
      await mountImage(folder, mebibytes, ['-b', '4096', '-i', '16384']).catch(() => inMemory(`,nr_inodes=${64 * mebibytes}`))
    else await (canFreeze ? mountImage(folder, mebibytes) : inMemory())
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

/** The larger of what `df` and `df -i` show, from 0 to 1. */
export function usedShareOf(disk: string): number {
  const { blocks, bfree, bavail, files, ffree } = statfsSync(disk)
  return Math.max((blocks - bfree) / (blocks - bfree + bavail), 1 - ffree / files)
}

async function mountImage(folder: string, mebibytes: number, options: readonly string[] = []): Promise<void> {
  const image = `${folder}.image`
  try {
    await run('mkfs.ext4', ['-q', ...options, image, `${mebibytes}m`])
    await run('mount', ['-o', 'loop', image, folder])
  } finally {
    // The loop device keeps the file open.
    await rm(image, { force: true })
  }
}
