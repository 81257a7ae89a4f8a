/**
 * Looks on the peer's machine for the disk that has Kubo's blocks. Kubo reports only the type and the free bytes of the disk of
 * `$IPFS_PATH`, and the same path may mean something else to the peer, so a folder counts only if its disk has both.
 */
import type { StatsFs } from 'node:fs'
import { isAbsolute, join, resolve } from 'node:path'
import type { RepositoryLayout } from '../../src/kubo/datastore.ts'
import { AbortScope, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { ReportedDisk } from '../kubo/kubo.ts'
import type { SeenDisk } from './disk-usage.ts'

type Stats = Pick<StatsFs, 'type' | 'bsize' | 'blocks' | 'bfree' | 'bavail' | 'files' | 'ffree'>

export interface DiskFinderParts {
  readonly statfs: (folder: string) => Promise<Stats>
  readonly readText: (file: string) => Promise<string>
  /** `undefined` while Kubo has not shown its configuration. */
  readonly layout: () => RepositoryLayout | undefined
}

export interface FoundDisk extends SeenDisk {
  readonly freeBytes: number
  /** The absolute paths of Kubo's datastores. Absent if the peer cannot enter them: the disk is then that of `$IPFS_PATH`. */
  readonly folders?: Pick<RepositoryLayout, 'blocks' | 'others'>
}

/** Two readings of one disk differ by what was written in between. */
const tolerance = { share: 0.001, bytes: 4 << 20 } as const
/** A disk that was found counts as lost only after so many readings in a row have differed from Kubo's. */
const missesMax = 3
const callMs = 2_000
/** Kubo's database stays on the disk of `$IPFS_PATH`. With less than this, that disk is the limit, however much room the blocks have. */
const databaseBytesMin = 16 << 20

export class DiskFinder {
  readonly #parts: DiskFinderParts
  readonly #ownFolder: string
  #found: { readonly folder: string; readonly misses: number } | undefined
  #blocksFolder: string | undefined
  /** A disk that hangs would otherwise take one thread of Node.js after the other. */
  readonly #pendingStats = new Map<string, Promise<Stats | undefined>>()
  readonly #pendingReads = new Map<string, Promise<string | undefined>>()

  /** @param settings.ownFolder is often on Kubo's disk too, also if both run in containers */
  constructor(parts: DiskFinderParts, { ownFolder }: { readonly ownFolder: string }) {
    this.#parts = parts
    this.#ownFolder = ownFolder
  }

  /** `undefined` if the peer sees no disk of Kubo. */
  async find(disk: ReportedDisk): Promise<FoundDisk | undefined> {
    const stats = await this.#findReported(disk)
    const folders = stats && (await this.#foldersOf(disk))
    const ofBlocks = folders && (await this.#stat(folders.blocks))
    this.#blocksFolder = ofBlocks && folders.blocks
    if (ofBlocks) return { ...seenDiskOf(ofBlocks), freeBytes: freeBytesOf(ofBlocks, disk), folders }
    return stats && { ...seenDiskOf(stats), freeBytes: disk.freeBytes }
  }

  /** The bytes that Kubo can write now, on the disk that was last found. */
  async freeBytes(disk: ReportedDisk): Promise<number> {
    const stats = this.#blocksFolder === undefined ? undefined : await this.#stat(this.#blocksFolder)
    return stats ? freeBytesOf(stats, disk) : disk.freeBytes
  }

  async #findReported(disk: ReportedDisk): Promise<Stats | undefined> {
    const found = this.#found
    for (const folder of new Set([found?.folder, disk.folder, this.#ownFolder])) {
      const stats = folder === undefined ? undefined : await this.#stat(folder)
      if (folder === undefined || stats === undefined || stats.type !== disk.fileSystem) continue
      const misses = hasSameFreeBytes(stats, disk) ? 0 : folder === found?.folder ? found.misses + 1 : missesMax
      if (misses >= missesMax) continue
      this.#found = { folder, misses }
      return stats
    }
    return (this.#found = undefined)
  }

  /** With `--repo-dir`, Kubo reports a folder that may be that of another Kubo. The file `api` says which one runs in it. */
  async #foldersOf({ folder }: ReportedDisk): Promise<FoundDisk['folders']> {
    const { layout, readText } = this.#parts
    const known = layout()
    if (known === undefined || folder === undefined || !isAbsolute(folder)) return undefined
    const address = await callOnce(this.#pendingReads, join(folder, 'api'), readText)
    if (address === undefined || !known.apiAddresses.some(configured => isListenerOf(configured, address))) return undefined
    return { blocks: resolve(folder, known.blocks), others: known.others.map(path => resolve(folder, path)) }
  }

  #stat(folder: string): Promise<Stats | undefined> {
    return callOnce(this.#pendingStats, folder, this.#parts.statfs)
  }
}

/** Joins a call for the same path that has not ended. @returns `undefined` if it fails or takes long */
async function callOnce<Result>(
  pending: Map<string, Promise<Result | undefined>>,
  path: string,
  call: (path: string) => Promise<Result>
): Promise<Result | undefined> {
  const result = pending.getOrInsertComputed(path, () =>
    call(path)
      .catch(() => undefined)
      .finally(() => pending.delete(path))
  )
  using limit = new AbortScope([], { ms: callMs })
  return await unlessAborted(result, limit.signal).catch(() => undefined)
}

/** Only the ports are compared, because Kubo writes a loopback address in place of `0.0.0.0`. */
function isListenerOf(configured: string, written: string): boolean {
  const portOf = (address: string): string => /\/tcp\/(\d+)/.exec(address)?.[1] ?? address.trim()
  return portOf(configured) === '0' || portOf(configured) === portOf(written)
}

function hasSameFreeBytes({ blocks, bavail, bsize }: Stats, { freeBytes }: ReportedDisk): boolean {
  return Math.abs(bavail * bsize - freeBytes) <= tolerance.share * blocks * bsize + tolerance.bytes
}

function freeBytesOf({ bavail, bsize }: Stats, { freeBytes }: ReportedDisk): number {
  return freeBytes < databaseBytesMin ? Math.min(freeBytes, bavail * bsize) : bavail * bsize
}

function seenDiskOf({ blocks, bfree, bsize, files, ffree }: Stats): SeenDisk {
  return { usedBytes: (blocks - bfree) * bsize, inodes: files > 0 ? { used: files - ffree, free: ffree } : null }
}
