/** Tells an error about one block from a failure of the whole Kubo. Kubo's errors differ only in their text. */

import { messageOf } from '../../src/errors.ts'
import { KuboError } from '../../src/kubo/kubo-error.ts'
import { ResponseTooLong } from '../../src/runtime/http-call.ts'
import type { Cid } from '../../src/types.ts'

/**
 * - `absent`: Kubo lacks the block, or would never store one with such a hash.
 * - `corrupt`: Kubo has hashed the stored bytes, and they are wrong. Without `Datastore.HashOnRead` it sends them instead.
 * - `blocked`: Kubo's own denylist has the block. Kubo does not say whether it stores it.
 * - `oversized`: Kubo has the block, but it does not fit into a CAR.
 * - `unreadable`: any other error, such as one of the disk. It may pass, and proves nothing about the stored bytes.
 */
export type BlockFault = 'absent' | 'corrupt' | 'blocked' | 'oversized' | 'unreadable'

/** A block that a running Kubo does not give. */
export interface FaultyBlock {
  readonly cid: Cid
  readonly fault: BlockFault
  /** Kubo's error, if there was one. */
  readonly message: string
}

const patterns: readonly (readonly [BlockFault, RegExp])[] = [
  ['absent', /could not find \w+$|insecure hash|digest too (small|large)|hashes must be at/],
  ['corrupt', /block in storage has different hash than requested|data in file did not match/],
  ['blocked', /blocked and cannot be provided/]
]

/** @param error of a call about one block @returns `undefined` if Kubo is down or silent, or has refused the call */
export function blockFaultOf(error: unknown): BlockFault | undefined {
  if (error instanceof ResponseTooLong) return 'oversized'
  if (!(error instanceof KuboError && error.hasCommandFailed)) return undefined
  // A Kubo that is stopping ends its commands with this error.
  if (error.message.endsWith('context canceled')) return undefined
  return patterns.find(([, pattern]) => pattern.test(error.message))?.[0] ?? 'unreadable'
}

/** @throws `error`, unless it is about the block */
export function faultyBlock(cid: Cid, error: unknown): FaultyBlock {
  const fault = blockFaultOf(error)
  if (fault === undefined) throw error
  return { cid, fault, message: messageOf(error) }
}
