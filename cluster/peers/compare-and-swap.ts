/** Proposes a change that is based on the present state, and prepares it again if another change came first. */
import { ClusterError } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { decodeResult } from '../state/operations.ts'

export interface Swap {
  /** Awaited before each attempt. Without it, `prepare` reads what this peer has applied so far. */
  readonly catchUp?: () => Promise<unknown>
  /** @returns the encoded operation, or `undefined` if nothing is to change */
  readonly prepare: () => Uint8Array | undefined
  readonly attemptsMax: number
  readonly conflictMessage: string
}

/** @returns whether something was changed @throws ClusterError `conflict` after the last attempt */
export async function compareAndSwap(
  consensus: Pick<Consensus, 'propose'>,
  { catchUp, prepare, attemptsMax, conflictMessage }: Swap,
  { signal }: Abortable
): Promise<boolean> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    if (catchUp !== undefined) await catchUp()
    const operation = prepare()
    if (operation === undefined) return false
    const { result } = await consensus.propose(operation, { signal })
    if (decodeResult(result).status === 'done') return true
  }
  throw new ClusterError({ code: 'conflict' }, conflictMessage)
}
