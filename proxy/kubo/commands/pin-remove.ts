/** `pin/rm`: removes the caller's request. If that was the last, it answers when the Kubo behind the proxy has removed the pin too. */
import { ignoreNotPinned, isFault } from '../../../src/errors.ts'
import { sideBySide } from '../../../src/runtime/root-window.ts'
import type { RootTurn } from '../../../src/runtime/turn.ts'
import type { Cid } from '../../../src/types.ts'
import { kuboError } from '../http/upstream.ts'
import { type CommandContext, pinOf, waitUntilRemoved } from './context.ts'
import { pinsText, resolvedArguments } from './pin-add.ts'

const notPinned = 'not pinned or pinned indirectly'

export async function pinRemove(context: CommandContext): Promise<void> {
  const { answer, signal } = context
  const removed: Cid[] = []
  const removals = sideBySide({
    items: signal => resolvedArguments({ ...context, signal }),
    run: async ({ cid }, turn) => ({ cid, isOfCluster: await unpin(context, cid, turn) }),
    signal
  })
  for await (const { cid, isOfCluster } of removals) {
    // Kubo works on the later pins meanwhile, so they need no waits of their own yet.
    if (isOfCluster) await waitUntilRemoved(context, cid)
    removed.push(cid)
  }
  await answer.write(pinsText(context, 'PinOutput', removed, cid => `unpinned ${cid}\n`))
  answer.end()
}

/** @returns whether it was a pin of the cluster */
async function unpin({ api, author, call, kubo, leases }: CommandContext, cid: Cid, turn: RootTurn): Promise<boolean> {
  const { signal } = turn
  const isRecursive = call.flag('recursive', true)
  // This peer may lag behind the one that has acknowledged the pin.
  const pin =
    (await pinOf({ api, signal }, cid)) ?? (await api.allocation(cid, { consistency: 'linearizable', signal }).catch(ignoreNotPinned))
  if (pin !== undefined) {
    if (pin.mode === 'recursive' && !isRecursive) throw kuboError(`${cid} is pinned recursively`)
    await api.unpin(cid, { author, turn, signal }).catch(async error => {
      if (!isFault(error, 'not_pinned')) throw error
      // Clients look for the words of Kubo. Its pin must stay, because it may be the copy that the other requests need.
      throw kuboError((await pinOf({ api, signal }, cid)) ? `${notPinned}: ${error.message}` : notPinned)
    })
    return true
  }
  // Kubo must remove nothing behind an argument that may still fail.
  await turn.whenFirst()
  // Kubo's pin of a held CID is all that keeps its content. A queued unpin may wait for a new version that needs the blocks.
  const { heldUntil, peers } = await api.status(cid, { local: true, signal })
  const isQueued = peers.values().some(({ status }) => status === 'unpin_queued')
  if (heldUntil !== undefined || isQueued) throw kuboError(notPinned)
  // Not a pin of the cluster. It may be a pin of this Kubo alone, and no other command through the proxy could remove it.
  await leases.beforeManualUnpin(cid, { signal })
  await kubo.json('pin/rm', { arg: cid, recursive: String(isRecursive) }, signal)
  await leases.afterManualUnpin(cid)
  return false
}
