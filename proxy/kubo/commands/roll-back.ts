/** Takes back the pins of a call that has failed. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import type { AgreedPin } from '../../../src/api/core.ts'
import { isFault } from '../../../src/errors.ts'
import { deadline, type Tasks } from '../../../src/runtime/lifetime.ts'

/** Timeout for rolling back one pin. */
const timeoutMs = 10_000
/** The client gets its error after this time, even if the roots behind the failing one are still being rolled back. */
const dropWithinMs = 2_000
/** A pin that another call has renewed is read again after pauses that grow by a factor, and for this long. */
const watch = { firstPauseMs: 100, growth: 1.2, pauseMaxMs: 10_000, forMs: 3_600_000 } as const

/**
 * Undoes the change that `pinning` made, unless the pin has been requested again since. Never rejects.
 * @param options.keepsNew keep the pin if this change created it
 */
export async function rollBack(
  api: ClusterApi,
  pinning: Promise<AgreedPin>,
  { keepsNew = false, tasks }: { readonly keepsNew?: boolean; readonly tasks: Pick<Tasks, 'run' | 'signal'> }
): Promise<void> {
  const agreed = await pinning.catch(() => undefined)
  if (agreed === undefined || (!agreed.replaced && keepsNew)) return
  if ((await undo(api, agreed, tasks.signal)) === 'renewed') tasks.run('watch a renewed pin', stop => undoOnceRestored(api, agreed, stop))
}

/** The call that has renewed the pin may fail too, at any member. Its rollback then restores the request of this one. */
async function undoOnceRestored(api: ClusterApi, agreed: AgreedPin, stop: AbortSignal): Promise<void> {
  let pauseMs: number = watch.firstPauseMs
  for (let waitedMs = 0; waitedMs < watch.forMs; waitedMs += pauseMs) {
    await sleep(pauseMs, undefined, { signal: stop }).catch(() => {})
    if (stop.aborted || (await undo(api, agreed, stop)) !== 'renewed') return
    pauseMs = Math.min(pauseMs * watch.growth, watch.pauseMaxMs)
  }
}

/** One attempt. Never rejects. @returns `renewed` if the pin has another request in the place of this one, and so stays */
export async function undo(api: ClusterApi, { replaced, ...pin }: AgreedPin, stop: AbortSignal): Promise<'over' | 'renewed'> {
  const { cid, allocations, version, timestamp } = pin
  const signal = deadline(timeoutMs, stop)
  const undoAt = (version: number): Promise<unknown> => {
    const options = { version, seenCreated: timestamp, signal }
    // If the earlier request has expired meanwhile, the leader removes it: the clock of this peer may be wrong.
    return replaced ? api.pin(cid, { rollBackTo: replaced, ...options }) : api.unpin(cid, { isRollback: true, ...options })
  }
  try {
    await undoAt(version).catch(async error => {
      if (!isFault(error, 'conflict')) throw error
      // The version also changes when the cluster replaces a holder, and when a later call is rolled back. A renewal changes the time.
      const now = await api.allocation(cid, { signal })
      if (!isDeepStrictEqual({ ...now, allocations, version }, pin)) throw error
      await undoAt(now.version)
    })
    return 'over'
  } catch (error) {
    // After any other error the pin is gone, or cannot be undone without a leader. It then stays, as if the client had left later.
    return isFault(error, 'conflict') ? 'renewed' : 'over'
  }
}

/** Waits for a rollback, but at most `withinMs`. It then goes on in the background. */
export async function awaitRollback(tasks: Pick<Tasks, 'run'>, rollback: Promise<unknown>, withinMs = dropWithinMs): Promise<void> {
  tasks.run('roll back pins', async () => void (await rollback))
  const late = Promise.withResolvers<void>()
  using _timer = setTimeout(late.resolve, withinMs)
  await Promise.race([rollback, late.promise])
}
