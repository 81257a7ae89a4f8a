/** A peer's own disk, which can fill up, fail or stall. The mounts are private to this process, and end with it. */
import { execFile } from 'node:child_process'
import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'

const run = promisify(execFile)
const chunk = new Uint8Array(1 << 20)

export type DiskKind = 'plain' | 'small' | 'failing'

/** `data` of a peer's folder. */
export class Disk {
  readonly #folder: string
  readonly #kind: DiskKind
  #isStalled = false

  private constructor(folder: string, kind: DiskKind) {
    this.#folder = folder
    this.#kind = kind
  }

  static async mount(folder: string, kind: DiskKind): Promise<Disk> {
    const disk = new Disk(folder, kind)
    if (kind === 'small') await run('mount', ['-t', 'tmpfs', '-o', 'size=64m', 'small', disk.#data])
    if (kind === 'failing') {
      // The disk under the file system is a sparse file: if there is no space for its blocks, writes fail as on a broken disk.
      await run('mkdir', ['-p', disk.#below])
      await run('mount', ['-t', 'tmpfs', '-o', 'size=128m', 'below', disk.#below])
      await run('truncate', ['-s', '256m', disk.#image])
      await run('mkfs.ext4', ['-q', '-E', 'lazy_itable_init=1,lazy_journal_init=1', '-J', 'size=4', disk.#image])
      await disk.#attach()
    }
    return disk
  }

  /** Fills the peer's disk, or the one under its sparse file, so that even writes to reserved blocks fail. */
  async fill(): Promise<void> {
    const file = await open(this.#filler, 'w')
    try {
      // Until it fails: that is what it is for.
      for (;;) await file.write(chunk)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    } finally {
      await file.close()
    }
  }

  async free(): Promise<void> {
    await rm(this.#filler, { force: true })
  }

  /** Writes do not fail and do not end, until {@link resume}. */
  async stall(): Promise<void> {
    await run('fsfreeze', ['-f', this.#data])
    this.#isStalled = true
  }

  async resume(): Promise<void> {
    if (this.#isStalled) await run('fsfreeze', ['-u', this.#data])
    this.#isStalled = false
  }

  /** As after a repair: what reached the disk is there, the rest is not. No file may be open. */
  async replace(): Promise<void> {
    await run('umount', [this.#data])
    // Exits with 1 if it has repaired something.
    await run('e2fsck', ['-p', this.#image]).catch(error => {
      if ((error as { code?: unknown }).code !== 1) throw error
    })
    await this.#attach()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#kind === 'plain') return
    await this.resume()
    await run('umount', [this.#data])
    if (this.#kind === 'failing') await run('umount', [this.#below])
  }

  async #attach(): Promise<void> {
    await run('mount', ['-o', 'loop,errors=remount-ro', this.#image, this.#data])
  }

  get #data(): string {
    return join(this.#folder, 'data')
  }

  get #below(): string {
    return join(this.#folder, 'below')
  }

  get #image(): string {
    return join(this.#below, 'image')
  }

  get #filler(): string {
    return join(this.#kind === 'failing' ? this.#below : this.#data, 'filler')
  }
}
