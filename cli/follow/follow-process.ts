/** The process of a follower: runs until it is stopped, or until nothing is followed any more. */
import { startFollower } from '../../cluster/features/followers/volunteer/follower.ts'
import { messageOf } from '../../src/errors.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { type Log, openLog } from '../../src/runtime/log.ts'
import { environment } from '../config/environment.ts'
import { UncaughtErrors } from '../daemon/uncaught-errors.ts'
import { lockFolder } from '../folder/lock.ts'
import { onStopSignal } from '../stop-signals.ts'
import { changeFollowConfig, followConfigVersion, readFollowConfig, writeStatus } from './follow-file.ts'
import { kuboLogin } from './kubo-login.ts'

const pollMs = 500
const writeMs = 2_000

/** @throws ClusterError `cannot_start` if another process uses the folder */
export async function runFollower(folder: string): Promise<void> {
  await using _locked = await lockFolder(folder)
  const log = openLog({ level: 'info', name: 'follower' }) as unknown as Log
  using _uncaught = new UncaughtErrors(log)
  const stop = new AbortController()
  onStopSignal(name => stop.abort(new Error(`stopped by ${name}`)))
  let config = await readFollowConfig(folder)
  let version = await followConfigVersion(folder)
  let failure: unknown
  const onFatal = (error: unknown) => {
    failure = error
    stop.abort(error)
  }
  const onEnded = async (name: string) => {
    config = await changeFollowConfig(folder, present => ({
      ...present,
      follows: present.follows.filter(follow => follow.name !== name || follow.end === null)
    }))
    log.info({ name }, 'no longer followed')
  }
  const kubo = kuboLogin(config.kubo, environment())
  {
    await using follower = await startFollower(
      { follows: () => config.follows, onEnded, clock: systemClock, log, onFatal },
      { folder, kubo }
    )
    log.info({ folder, kubo: kubo.api, lists: config.follows.map(({ name }) => name) }, 'following')
    let writtenMs = Number.NEGATIVE_INFINITY
    while (!stop.signal.aborted && config.follows.length > 0) {
      const found = await followConfigVersion(folder)
      if (found !== version) {
        version = found
        try {
          config = await readFollowConfig(folder)
        } catch (error) {
          // If the file is damaged, the previous configuration stays in effect.
          log.warn({ reason: messageOf(error) }, 'the change is ignored')
        }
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
      await new Promise(resolve => setTimeout(resolve, pollMs))
    }
  }
  if (failure !== undefined) throw failure
  log.info({}, config.follows.length === 0 ? 'nothing is followed any more' : 'stopped')
}
