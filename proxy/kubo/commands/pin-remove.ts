/** `pin/rm`: removes the caller's request. It answers once that is agreed, and the Kubos remove their pins afterwards. */
import { ignoreNotPinned, isFault } from '../../../src/errors.ts'
import { sideBySide } from '../../../src/runtime/root-window.ts'
import type { RootTurn } from '../../../src/runtime/turn.ts'
import type { Cid } from '../../../src/types.ts'
import { kuboError } from '../http/upstream.ts'
import { type CommandContext, pinOf } from './context.ts'
import { pinsText, resolvedArguments } from './pin-add.ts'

const notPinned = 'not pinned or pinned indirectly'

export async function pinRemove(context: CommandContext): Promise<void> {
  const { answer, signal } = context
  const removals = sideBySide({
    items: signal => resolvedArguments({ ...context, signal }),
    run: ({ cid }, turn) => unpin(context, cid, turn).then(() => cid),
    signal
  })
  const removed = await Array.fromAsync(removals)
  await answer.write(pinsText(context, 'PinOutput', removed, cid => `unpinned ${cid}\n`))
  answer.end()
}

async function unpin({ api, author, call, kubo, leases }: CommandContext, cid: Cid, turn: RootTurn): Promise<void> {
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
    return
  }
  // Kubo must remove nothing behind an argument that may still fail.
  await turn.whenFirst()
  // Kubo's pin of a held CID is all that keeps its content. A queued unpin may wait for a new version that needs the blocks.
  const { heldUntil, peers } = await api.status(cid, { local: true, signal })
  const isQueued = peers.values().some(({ status }) => status === 'unpin_queued' || status === 'unpinning')
  if (heldUntil !== undefined || isQueued) throw kuboError(notPinned)
  // Not a pin of the cluster. It may be a pin of this Kubo alone, and no other command through the proxy could remove it.
  await leases.beforeManualUnpin(cid, { signal })
  await kubo.json('pin/rm', { arg: cid, recursive: String(isRecursive) }, signal)
  await leases.afterManualUnpin(cid)
}
