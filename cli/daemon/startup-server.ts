/** Reports on the REST port why this peer cannot serve yet. */
import { setTimeout as sleep } from 'node:timers/promises'
import { openStartupServers } from '../../proxy/servers.ts'
import { messageOf } from '../../src/errors.ts'
import { aborted, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { ServerSettings } from './server-settings.ts'

/**
 * @param options.reason called for each request
 * @param options.startsWithinMs delay before the port is opened, since most peers are ready by then
 * @returns disposal closes the port, so that the real REST server can bind it
 */
export function startupServer(
  settings: ServerSettings,
  { reason, log, startsWithinMs = null }: { readonly reason: () => string; readonly log: Log; readonly startsWithinMs?: number | null }
): AsyncDisposable {
  const tasks = new Tasks(logFailures(log))
  tasks.run('startup server', async stop => {
    await sleep(startsWithinMs ?? 0, undefined, { signal: stop, ref: false })
    try {
      await using _server = await openStartupServers({ log }, settings, { reason, isStarting: startsWithinMs !== null })
      await aborted(stop)
    } catch (error) {
      // If the port is still in use later, the real REST server reports that.
      log.warn({ reason: messageOf(error) }, 'the REST port cannot say what this peer waits for')
    }
  })
  return tasks
}
