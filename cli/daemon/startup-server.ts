/** Says on the REST port why this peer cannot serve yet, for as long as that takes. */
import { setTimeout as sleep } from 'node:timers/promises'
import { openStartupServers } from '../../proxy/servers.ts'
import { messageOf } from '../../src/errors.ts'
import { aborted, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { DoorSettings } from './server-settings.ts'

/**
 * @param options.reason asked for again with each call
 * @param options.startsWithinMs for a peer that is starting: most are ready by then, so the port is opened only after that
 * @returns closes the port, so that the real door can take it
 */
export function waitingDoor(
  settings: DoorSettings,
  { reason, log, startsWithinMs = null }: { readonly reason: () => string; readonly log: Log; readonly startsWithinMs?: number | null }
): AsyncDisposable {
  const tasks = new Tasks(logFailures(log))
  tasks.run('waiting door', async stop => {
    await sleep(startsWithinMs ?? 0, undefined, { signal: stop, ref: false })
    try {
      await using _door = await openStartupServers({ log }, settings, { reason, isStarting: startsWithinMs !== null })
      await aborted(stop)
    } catch (error) {
      // The real door will name the port that is taken, if it still is by then.
      log.warn({ reason: messageOf(error) }, 'the REST port cannot say what this peer waits for')
    }
  })
  return tasks
}
