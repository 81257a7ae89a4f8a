/** The errors of an upload that Kubo has stored. Sending it again may take hours, so they say that this is not needed. */
import { ClusterError, type Fault, messageOf } from '../errors.ts'
import type { Cid } from '../types.ts'

/** After these, the same pin may succeed later. A quota or a deny rule would refuse it again. */
const temporary: readonly Fault['code'][] = ['no_leader', 'not_ready', 'overloaded', 'timeout', 'not_enough_peers', 'pin_failed']

/** The cluster has not agreed on the pin. */
export function storedButNotPinned(error: unknown, cid: Cid): unknown {
  return withAdvice(error, cid, 'pin it before the next garbage collection')
}

/** The wait for its copies has failed. */
export function pinnedButNotCopied(error: unknown, cid: Cid): unknown {
  return withAdvice(error, cid, 'it stays pinned, and gets its copies later')
}

/** It names the root, because later files of the same call may not have arrived. */
function withAdvice(error: unknown, cid: Cid, advice: string): unknown {
  const message = `${messageOf(error).replace(/\.?\s*$/, '')}. ${cid} is stored, and need not be sent again: ${advice}`
  // A plain error is the timeout of the call. Callers tell other classes apart.
  if (!(error instanceof ClusterError)) return error?.constructor === Error ? new Error(message, { cause: error }) : error
  return temporary.includes(error.fault.code) ? new ClusterError(error.fault, message, { cause: error }) : error
}
