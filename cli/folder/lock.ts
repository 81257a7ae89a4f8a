/**
 * Lets only one process at a time use the folder of a peer. The file `lock` contains the process id with the start time of the process,
 * because ids are used again. The file `pid` contains only the id, for people and scripts.
 *
 * Whether the process still runs is visible only in the same container or on the same machine. The final decision is made by the store,
 * which the kernel locks for the process that has it open: a process that takes over a stale lock opens the store next, and gives the lock
 * back if this fails.
 */

import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { link, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClusterError, cannotStart, tryParse } from '../../src/errors.ts'
import { reasonOfWrite } from '../../src/runtime/disk-fault.ts'
import { readIfExists } from '../../src/runtime/files.ts'
import { codeOf } from '../files.ts'

interface FolderLock extends AsyncDisposable {
  /** Releases the folder. A stale lock that was taken over is restored, because its process may run in another container. */
  giveBack(): Promise<void>
}

/**
 * Locks the folder for a process, until disposal or the end of the process.
 * @param folder must exist
 * @param options.pid a child that was just started; default: this process
 * @throws ClusterError `cannot_start` with the id of the process that holds the lock
 */
export async function lockFolder(folder: string, { pid = process.pid }: { pid?: number } = {}): Promise<FolderLock> {
  const file = join(folder, 'lock')
  const pidFile = join(folder, 'pid')
  const [ticks, boot] = [ticksOf(pid), presentBoot()]
  const mine = `${pid} ${ticks && boot ? `${ticks} ${boot}` : ''}\n`
  const fresh = `${file}.${randomBytes(6).toString('hex')}`
  let before: string | undefined
  try {
    await writeFile(fresh, mine, { flag: 'wx', mode: 0o600 })
    // A link to a complete file, so that no process reads a lock without its content.
    while (!(await didLink(fresh, file))) {
      const text = await readIfExists(file)
      const owner = text === undefined ? undefined : runningOwner(text)
      if (owner !== undefined) {
        throw cannotStart(`the folder ${folder} is in use by process ${owner}: stop that one first`)
      }
      if (text !== undefined) await removeStale(file, text, fresh)
      before = text
    }
    await writeFile(pidFile, `${pid}\n`, { mode: 0o644 })
  } catch (error) {
    if (error instanceof ClusterError) throw error
    // On a full disk, writing `pid` may fail after `lock` has succeeded. The next attempt must not find this process as the owner.
    if ((await readIfExists(file).catch(() => undefined)) === mine) await rm(file, { force: true }).catch(() => {})
    throw cannotStart(`the folder ${folder} cannot be used: ${reasonOfWrite(error, reasons)}`, error)
  } finally {
    await rm(fresh, { force: true }).catch(() => {}) // if the folder cannot be written, there is no such file
  }
  const end = async () => {
    if ((await readIfExists(file)) !== mine) return
    await rm(pidFile, { force: true })
    await rm(file, { force: true })
  }
  return {
    async giveBack() {
      const owner = before === undefined ? undefined : ownerIn(before)
      if (before === undefined || owner === undefined || (await readIfExists(file)) !== mine) return end()
      try {
        await writeFile(fresh, before, { flag: 'wx', mode: 0o600 })
        await rename(fresh, file)
        await writeFile(pidFile, `${owner.pid}\n`)
      } catch {
        // The disk may be full, which the caller of `giveBack` reports.
        await rm(fresh, { force: true })
        await end()
      }
    },
    [Symbol.asyncDispose]: end
  }
}

/** The running process that holds the lock; `undefined` if there is none. */
export async function lockOwnerOf(folder: string): Promise<number | undefined> {
  const text = await readIfExists(join(folder, 'lock'))
  return text === undefined ? undefined : runningOwner(text)
}

/**
 * Removes a stale lock. If two processes did this at the same time, the slower one would remove the new lock of the faster one, so a second
 * lock file guards this step.
 */
async function removeStale(file: string, stale: string, fresh: string): Promise<void> {
  const guard = `${file}.turn`
  if (await didLink(fresh, guard)) {
    try {
      if ((await readIfExists(file)) === stale) await rm(file, { force: true })
    } finally {
      await rm(guard, { force: true })
    }
    return
  }
  const other = await readIfExists(guard)
  if (other !== undefined && runningOwner(other) === undefined) await rm(guard, { force: true })
}

async function didLink(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to)
    return true
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false
    throw error
  }
}

interface LockOwner {
  readonly pid: number
  /** Start time of the process in ticks since the boot, and the id of the boot; `undefined` if they are unknown. */
  readonly ticks: string | undefined
  readonly boot: string | undefined
}

/** @returns `undefined` if the text is incomplete, which only a crash of the owner can cause */
function ownerIn(text: string): LockOwner | undefined {
  const [, digits, ticks, boot] = /^(\d+) (?:(\d+) (\S+))?.*\n$/.exec(text) ?? []
  return digits === undefined ? undefined : { pid: Number(digits), ticks, boot }
}

function runningOwner(text: string): number | undefined {
  const owner = ownerIn(text)
  if (owner === undefined) return undefined
  const { pid, ticks, boot } = owner
  const differ = (then: string | undefined, now: string | undefined) => then !== undefined && now !== undefined && then !== now
  if (differ(boot, presentBoot()) || differ(ticks, ticksOf(pid))) return undefined
  // Checked last, because the process may have ended meanwhile.
  return isAlive(pid) ? pid : undefined
}

export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
  } catch (error) {
    // EPERM: the process runs, and belongs to another user.
    if (codeOf(error) !== 'EPERM') return false
  }
  return !isZombie(pid)
}

/**
 * Whether the process has ended and its parent has not read the exit code, which the first process of a container may never do. All threads
 * are checked: the first one can end while others still have files open.
 */
function isZombie(pid: number): boolean {
  const isOver = (fields: readonly string[] | undefined) => /^[ZX]$/.test(fields?.[0] ?? '')
  if (!isOver(statusOf(`${pid}`))) return false
  return tryParse(() => readdirSync(`/proc/${pid}/task`))?.every(thread => isOver(statusOf(`${pid}/task/${thread}`) ?? ['X'])) ?? false
}

function ticksOf(pid: number): string | undefined {
  return statusOf(`${pid}`)?.[19]
}

/**
 * The fields of `/proc/…/stat` after the name, which is in brackets and can contain anything; `undefined` without `/proc` or without the
 * process.
 */
function statusOf(task: string): readonly string[] | undefined {
  const stat = textOf(`/proc/${task}/stat`)
  return stat?.slice(stat.lastIndexOf(')') + 2).split(' ')
}

function presentBoot(): string | undefined {
  return textOf('/proc/sys/kernel/random/boot_id')?.trim()
}

function textOf(file: string): string | undefined {
  return tryParse(() => readFileSync(file, 'utf8'))
}

const reasons: Readonly<Record<string, string>> = {
  EACCES: 'this user may not write there',
  EPERM: 'this user may not write there',
  ENOENT: 'it does not exist, "flotilla init" creates it',
  ENOTDIR: 'it is a file',
  EROFS: 'the file system is read-only'
}
