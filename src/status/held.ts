/** How much space the content of removed pins takes, in words that promise no more than emptying the trash can free. */
import type { HeldSpace, PeerHealth } from '../types.ts'

/**
 * Such as "at most 21 MB". The reported sizes count a shared block for each pin, so each is cut to the size of its Kubo.
 * @returns `undefined` while no size is known
 */
export function heldSize(
  { bytes, isComplete }: HeldSpace,
  peers: readonly Pick<PeerHealth, 'heldBytes' | 'usedBytes'>[],
  format: (bytes: number) => string
): string | undefined {
  if (!isComplete && bytes === 0) return undefined
  const excessBytes = peers.reduce((sum, { heldBytes = 0, usedBytes = heldBytes }) => sum + Math.max(0, heldBytes - usedBytes), 0)
  return `at most ${format(bytes - excessBytes)} in ${isComplete ? 'all Kubos' : 'the copies that are counted so far'}`
}
