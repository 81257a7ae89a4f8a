/** Waits until a full disk accepts writes again. */
import { randomBytes } from 'node:crypto'
import { open, rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { diskFaultOf } from '../../src/runtime/disk-fault.ts'

/** A peer starts again when a fiftieth of the disk is free, within these limits. */
const leastBytes = 4 << 20
const mostBytes = 256 << 20
const checkMs = 1_000
/** Time between two attempts to write. Each writes `leastBytes`. */
const attemptMs = 5_000
/** Upper bound for the size of a file of the store: a table or a write-ahead log. */
const fileBytes = 16 << 20

/**
 * Resolves when the disk of `folder` has free space and a test write succeeds. Quotas, file size limits and a lack of inodes show only on a
 * write.
 *
 * @throws Error when `signal` aborts, or if the disk has another fault
 */
export async function untilSpace(folder: string, { signal }: { readonly signal: AbortSignal }): Promise<void> {
  for (;;) {
    // Only these timers keep the process alive, since the peer is closed.
    await sleep(checkMs, undefined, { signal })
    const { bsize, blocks, bavail } = await statfs(folder)
    if (bavail * bsize < Math.max(leastBytes, Math.min(mostBytes, (blocks * bsize) / 50))) continue
    if (await takesWrites(folder)) return
    await sleep(attemptMs, undefined, { signal })
  }
}

async function takesWrites(folder: string): Promise<boolean> {
  const path = join(folder, 'write-test')
  try {
    await using file = await open(path, 'w', 0o600)
    // Unlinked at once, so nothing is left if this process is killed.
    await rm(path)
    // Random, because some file systems store zeros without using space.
    await file.writeFile(randomBytes(leastBytes))
    // A hole before the last byte uses no space either, but counts for the size of the file.
    await file.write(new Uint8Array(1), 0, 1, fileBytes)
    // Some file systems report a full disk only on sync.
    await file.datasync()
    return true
  } catch (error) {
    if (diskFaultOf(error) !== 'full') throw error
    return false
  }
}
