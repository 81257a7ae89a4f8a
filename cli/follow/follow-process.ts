/** The process of a follower: runs until it is stopped, or until nothing is followed any more. */
import { startFollower } from '../../cluster/following/follower.ts'
import { messageOf } from '../../src/errors.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { type Log, openLog } from '../../src/runtime/log.ts'
import { environment } from '../config/environment.ts'
import { StrayErrors } from '../daemon/stray-errors.ts'
import { lockFolder } from '../folder/lock.ts'
import { changeWishes, readWishes, versionOfWishes, type Wishes, writeStatus } from './follow-file.ts'
import { kuboLogin } from './kubo-login.ts'

const lookMs = 500
const writeMs = 2_000

/** @throws ClusterError `cannot_start` if another process uses the folder */
export async function runFollower(folder: string): Promise<void> {
  await using _locked = await lockFolder(folder)
  const log = openLog({ level: 'info', name: 'follower' }) as unknown as Log
  using _stray = new StrayErrors(log)
  const stop = new AbortController()
  for (const name of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) process.once(name, () => stop.abort(new Error(`stopped by ${name}`)))
  let wishes = await readWishes(folder)
  let version = await versionOfWishes(folder)
  let failure: unknown
  const onFatal = (error: unknown) => {
    failure = error
    stop.abort(error)
  }
  const onEnded = async (name: string) => {
    wishes = await changeWishes(folder, present => ({
      ...present,
      follows: present.follows.filter(follow => follow.name !== name || follow.end === null)
    }))
    log.info({ name }, 'no longer followed')
  }
  const kubo = kuboLogin(wishes.kubo, environment())
  {
    await using follower = await startFollower(
      { follows: () => wishes.follows, onEnded, clock: systemClock, log, onFatal },
      { folder, kubo }
    )
    log.info({ folder, kubo: kubo.api, lists: wishes.follows.map(({ name }) => name) }, 'following')
    let writtenMs = Number.NEGATIVE_INFINITY
    while (!stop.signal.aborted && wishes.follows.length > 0) {
      const found = await versionOfWishes(folder)
      if (found !== version) {
        version = found
        wishes = await changed(folder, wishes, log)
        follower.hurry()
      }
      if (performance.now() - writtenMs >= writeMs) {
        writtenMs = performance.now()
        const { kuboError, kuboWarning, kuboMaxBytes, status } = follower
        await writeStatus(folder, { writtenAt: Date.now(), kuboError, kuboWarning, kuboMaxBytes, lists: status }).catch(error =>
          log.warn({ reason: messageOf(error) }, 'the status cannot be written')
        )
      }
      // This timer keeps the process alive.
      await new Promise(resolve => setTimeout(resolve, lookMs))
    }
  }
  if (failure !== undefined) throw failure
  log.info({}, wishes.follows.length === 0 ? 'nothing is followed any more' : 'stopped')
}

/** Rereads the configuration. If the file is damaged, the previous one stays in effect. */
async function changed(folder: string, before: Wishes, log: Log): Promise<Wishes> {
  try {
    return await readWishes(folder)
  } catch (error) {
    log.warn({ reason: messageOf(error) }, 'the change is ignored')
    return before
  }
}
