/**
 * The two files through which a follower's commands and its process communicate, so that it needs no port: `follow.json` has the user's
 * configuration, and `status.json` the last status of the process. Both are replaced atomically.
 */

import { stat } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import type { FollowStatus, WantedFollow } from '../../cluster/features/followers/volunteer/follower.ts'
import { isIpnsName } from '../../src/api/followers.ts'
import { cannotStart, messageOf } from '../../src/errors.ts'
import { readIfExists, writeAtomically } from '../../src/runtime/files.ts'
import { environment, pathIn } from '../config/environment.ts'
import { makePrivateFolder } from '../files.ts'
import { lockFolder } from '../folder/lock.ts'

const follow = z.object({
  name: z.string().min(1),
  ipns: z.string().refine(isIpnsName, 'not the name of a list'),
  addresses: z.array(z.string()),
  space: z.number().nonnegative(),
  isPaused: z.boolean().default(false),
  hours: z
    .tuple([z.int().min(0).max(1_440), z.int().min(0).max(1_440)])
    .nullable()
    .default(null),
  except: z.array(z.string()).default([]),
  confirmedAt: z.number().default(0),
  end: z.enum(['remove', 'keep']).nullable().default(null)
})
const config = z.object({ kubo: z.string(), follows: z.array(follow) })

/** The content of `follow.json`. */
export interface FollowConfig {
  /** Address of the RPC API of the follower's Kubo. It may have a password: only `kubo-login.ts` reads it. */
  readonly kubo: string
  readonly follows: readonly WantedFollow[]
}

export interface WrittenStatus {
  /** Unix milliseconds. */
  readonly writtenAt: number
  readonly kuboError: string
  readonly kuboMaxBytes: number | null
  /** What the version of Kubo lacks; empty if nothing. STORED(0.2.0): its status file lacks this field. */
  readonly kuboWarning?: string
  readonly lists: readonly FollowStatus[]
}

const defaultKubo = '/ip4/127.0.0.1/tcp/5001'
/** How long a writer waits for the lock. */
const lockTimeoutMs = 10_000

/** $FLOTILLA_FOLLOW_PATH, else `~/.flotilla-follow`. @param given on the command line */
export function followFolder(given?: string): string {
  return given === undefined ? (pathIn(environment(), 'FLOTILLA_FOLLOW_PATH') ?? join(homedir(), '.flotilla-follow')) : resolve(given)
}

/** @throws ClusterError `cannot_start` if the file is damaged */
export async function readFollowConfig(folder: string): Promise<FollowConfig> {
  const file = join(folder, 'follow.json')
  const text = await textOf(file)
  if (text === undefined) return { kubo: defaultKubo, follows: [] }
  try {
    return config.parse(JSON.parse(text))
  } catch (error) {
    if (error instanceof z.ZodError) throw cannotStart(`${file} cannot be read: ${z.prettifyError(error)}`, error)
    // The message of `JSON.parse` quotes the text, which may have the password of Kubo.
    throw cannotStart(`${file} is not JSON: look for a missing or extra comma, quote or bracket`)
  }
}

/**
 * Changes the file under a lock, because both the commands and the process write it.
 * @param change is called twice, so that no folder is made if it throws
 */
export async function changeFollowConfig(folder: string, change: (config: FollowConfig) => FollowConfig): Promise<FollowConfig> {
  change(await readFollowConfig(folder))
  await makePrivateFolder(folder)
  await using _lock = await waitForLock(join(folder, 'turn'))
  const changed = change(await readFollowConfig(folder))
  await replace(join(folder, 'follow.json'), `${JSON.stringify(changed, null, 2)}\n`)
  return changed
}

async function waitForLock(folder: string): Promise<AsyncDisposable> {
  await makePrivateFolder(folder)
  for (const endMs = performance.now() + lockTimeoutMs; ; await sleep(20)) {
    try {
      return await lockFolder(folder)
    } catch (error) {
      if (performance.now() > endMs) throw error
    }
  }
}

/** A number that changes whenever the file is replaced. */
export async function followConfigVersion(folder: string): Promise<number> {
  return stat(join(folder, 'follow.json')).then(
    ({ mtimeMs, ino }) => mtimeMs + ino,
    () => 0
  )
}

export async function readStatusFile(folder: string): Promise<WrittenStatus | undefined> {
  const text = await textOf(join(folder, 'status.json'))
  return text === undefined ? undefined : (JSON.parse(text) as WrittenStatus) // written by this program
}

export async function writeStatus(folder: string, status: WrittenStatus): Promise<void> {
  await replace(join(folder, 'status.json'), `${JSON.stringify(status)}\n`)
}

async function textOf(file: string): Promise<string | undefined> {
  return readIfExists(file).catch(error => Promise.reject(cannotStart(`${file} cannot be read: ${messageOf(error)}`, error)))
}

async function replace(file: string, text: string): Promise<void> {
  await writeAtomically(file, text).catch(error => Promise.reject(cannotStart(`${file} cannot be written: ${messageOf(error)}`, error)))
}
