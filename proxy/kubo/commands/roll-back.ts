/** Takes back the pins of a call that has failed. */
import { isDeepStrictEqual } from 'node:util'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import type { AgreedPin } from '../../../src/api/core.ts'
import { deadline, type Tasks } from '../../../src/runtime/lifetime.ts'

/** Timeout for rolling back one pin. */
const timeoutMs = 10_000
/** The client gets its error after this time, even if the roots behind the failing one are still being rolled back. */
const dropWithinMs = 2_000

/**
 * Undoes the change that `pinning` made, unless the pin has been requested again since. Never rejects.
 * @param options.keepsNew keep the pin if this change created it
 */
export async function rollBack(
  api: ClusterApi,
  pinning: Promise<AgreedPin>,
  { keepsNew = false, stop }: { readonly keepsNew?: boolean; readonly stop: AbortSignal }
): Promise<void> {
  try {
    const { replaced, ...pin } = await pinning
    if (!replaced && keepsNew) return
    const { cid, allocations, timestamp } = pin
    const signal = deadline(timeoutMs, stop)
    const now = await api.allocation(cid, { signal }).catch(() => pin)
    // The cluster itself changes the version, when it replaces a holder that cannot make its copy.
    const isOnlyMoved =
      !isDeepStrictEqual(now.allocations, allocations) && isDeepStrictEqual({ ...now, allocations, version: pin.version }, pin)
    const options = { version: isOnlyMoved ? now.version : pin.version, seenCreated: timestamp, signal }
    // If the earlier request has expired meanwhile, the leader removes it: the clock of this peer may be wrong.
    if (replaced) await api.pin(cid, { rollBackTo: replaced, ...options })
    else await api.unpin(cid, { isRollback: true, ...options })
  } catch {
    // The change was never agreed, was replaced, or cannot be undone without a leader. The pin then stays, as if the client had left later.
  }
}

/** Waits for a rollback, but at most `withinMs`. It then goes on in the background. */
export async function awaitRollback(tasks: Pick<Tasks, 'run'>, rollback: Promise<unknown>, withinMs = dropWithinMs): Promise<void> {
  tasks.run('roll back pins', async () => void (await rollback))
  const late = Promise.withResolvers<void>()
  const timer = setTimeout(late.resolve, withinMs)
  await Promise.race([rollback, late.promise])
  clearTimeout(timer)
}
