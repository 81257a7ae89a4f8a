/** Tells the faults of one Kubo, which another Kubo would not have, from those of the content. Kubo's errors differ only in their text. */

/**
 * - `write_failed`: Kubo cannot store a block.
 * - `database_failed`: a write to the journal of Kubo's LevelDB has failed. Every later write then fails too, until Kubo is restarted.
 * - `login_refused`: `API.Authorizations` has refused the call.
 */
export type KuboFault = 'write_failed' | 'database_failed' | 'login_refused'

const writeErrors = /(no space left on device|disk quota exceeded|read-only file system|\b(write|sync) \S+ input\/output error)$/

/** @param message from Kubo @returns `undefined` if the message is not known, which does not show that Kubo is sound */
export function kuboFaultOf(message: string): KuboFault | undefined {
  if (isLoginRefusal(message)) return 'login_refused'
  if (!writeErrors.test(message)) return undefined
  return /\d+\.log: /.test(message) ? 'database_failed' : 'write_failed'
}

/** Whether a message of Kubo says that its disk has no block or no inode left for it. */
export function isOutOfSpace(message: string): boolean {
  return /no space left on device|disk quota exceeded/.test(message)
}

export function isLoginRefusal(message: string): boolean {
  return message.startsWith('Kubo RPC Access Denied')
}
