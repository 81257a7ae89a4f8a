/** The Kubo that was fetched or built before, for all later starts on this machine. */
import { randomBytes } from 'node:crypto'
import { access, constants, copyFile, mkdir, rename, rm } from 'node:fs/promises'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { environment } from '../../config/environment.ts'
import { runProgram } from './run-program.ts'

/** The version that is fetched or built. An installed Kubo may have another one. */
export const kuboVersion = '0.43.1'

const answerMs = 20_000

/** Where the program is, if it is there. */
export function cachedKubo(): string {
  return join(environment().XDG_CACHE_HOME || join(homedir(), '.cache'), 'flotilla', 'kubo', kuboVersion, 'ipfs')
}

/** Whether a file is a Kubo that runs on this machine. */
export async function isKubo(file: string, { signal }: Abortable): Promise<boolean> {
  try {
    await access(file, constants.X_OK)
    return /^\d+\.\d+/.test((await runProgram(file, ['version', '--number'], { as: 'kubo', timeoutMs: answerMs, signal })).trim())
  } catch {
    signal?.throwIfAborted()
    return false
  }
}

/**
 * Copies the program to the cache under a temporary name, and renames it after it has run. So another process can do the same, and a
 * program that does not work never replaces one that does.
 *
 * @returns its path in the cache
 */
export async function cacheKubo(program: string, { signal }: Abortable): Promise<string> {
  const cached = cachedKubo()
  const fresh = `${cached}.${randomBytes(6).toString('hex')}`
  await mkdir(dirname(cached), { recursive: true })
  try {
    await copyFile(program, fresh)
    if (!(await isKubo(fresh, { signal }))) throw new Error('what came out does not run')
    await rename(fresh, cached)
    return cached
  } finally {
    await rm(fresh, { force: true })
  }
}
